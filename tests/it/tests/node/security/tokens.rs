//! Delegation tokens with the built-in tools, on a broker that forwards to a controller in another process.

use it::cluster::{BOTH, BROKER, Cluster, Voters, corelog, eventually};

use super::{PLAIN_MODULE, SCRAM_MODULE, login};

#[test]
fn a_delegation_token_authenticates_as_its_owner_across_a_restart_until_it_is_expired() {
    let plain = format!("{PLAIN_MODULE} username=node password=n user_node=n user_alice=a user_bob=b;");
    let scram = format!("{SCRAM_MODULE};");
    let settings = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
        ("listener.name.plaintext.plain.sasl.jaas.config", &plain),
        ("listener.name.plaintext.scram-sha-512.sasl.jaas.config", &scram),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:node"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("delegation.token.secret.key", "master-secret"),
        ("corelog.shards", "1"),
    ];
    let mut cluster = Cluster::format("tokens", &[BOTH, BROKER], Voters::Static, &settings);
    cluster.start(cluster.ids());
    let run = |cluster: &Cluster, login: &str, words: &str| {
        let file = cluster[2]
            .folder()
            .file("client.properties", &format!("security.protocol=SASL_PLAINTEXT\n{login}"));
        corelog(&format!(
            "{words} --bootstrap-server {} --command-config {}",
            cluster[2].address(),
            file.display()
        ))
    };
    let node = login("PLAIN", "node", "n");
    for topic in ["hers", "other"] {
        run(&cluster, &node, &format!("topics --create --topic {topic} --replication-factor 1")).unwrap();
    }
    run(&cluster, &node, "acls --add --allow-principal User:alice --operation Describe --topic hers")
        .unwrap();
    let alice = login("PLAIN", "alice", "a");
    let bob = login("PLAIN", "bob", "b");

    let create = "delegation-tokens --create --max-life-time-period -1 --renewer-principal User:carol";
    let created = run(&cluster, &alice, create).unwrap();
    let row: Vec<&str> = created.lines().last().unwrap().split_whitespace().collect();
    let id = row[0];
    let hmac = row[1];
    assert_eq!(row[2..5], ["User:alice", "User:alice", "[User:carol]"]);
    assert!(
        created.contains(&format!("Created delegation token with tokenId : {id}\n\nTOKENID ")),
        "{created}"
    );
    let token = login("SCRAM-SHA-512", id, hmac).replace(';', " tokenauth=true;");
    let is_alice =
        |cluster: &Cluster| (run(cluster, &token, "topics --list").ok()? == "hers\n").then_some(());
    eventually("the token logs in", || is_alice(&cluster));
    assert!(run(&cluster, &login("SCRAM-SHA-512", id, hmac), "topics --list").is_err(), "the id is no user");
    assert!(run(&cluster, &token, create).unwrap_err().contains("UnsupportedByAuthenticationException"));

    let describe = "delegation-tokens --describe";
    eventually("it is listed", || run(&cluster, &alice, describe).unwrap().contains(hmac).then_some(()));
    assert!(run(&cluster, &bob, describe).unwrap().contains("Total number of tokens : 0\n"));
    let renew = format!("delegation-tokens --renew --renew-time-period -1 --hmac {hmac}");
    assert!(run(&cluster, &bob, &renew).unwrap_err().contains("DelegationTokenOwnerMismatchException"));

    cluster[1].kill();
    cluster.start(1..2);
    eventually("it is renewed", || run(&cluster, &alice, &renew).ok());
    eventually("the token still logs in", || is_alice(&cluster));
    let expire = format!("delegation-tokens --expire --expiry-time-period -1 --hmac {hmac}");
    assert!(
        run(&cluster, &alice, &expire).unwrap().contains("Completed expire operation. New expiry date : ")
    );
    eventually("the token is rejected", || run(&cluster, &token, "topics --list").err());
    for node in cluster.ids() {
        let log = super::log_so_far(&cluster[node]);
        assert!(!log.contains("master-secret") && !log.contains(hmac));
    }
}
