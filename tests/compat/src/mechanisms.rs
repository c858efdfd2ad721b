//! OAUTHBEARER and GSSAPI against Apache Kafka, Java and librdkafka, with a KDC on loopback and keys from
//! files.
//!
//! One Kafka node and one Corelog node form a cluster. The quorum uses signed tokens and the brokers
//! Kerberos. Each node leads one partition and follows the other, so `acks=all` needs logins in both
//! directions. A PLAINTEXT listener serves the set-up.

use crate::here;
use crate::host::{KAFKA_VERSION, kafka_tool, start_kafka};
use crate::report::Report;
use it::cluster::{BOTH, Cluster, Voters, corelog, eventually};
use it::kdc::Kdc;
use it::node::Node;
use std::io::Write;
use std::process::Command;

const OAUTH: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearer";

/// Returns how many checks failed.
pub fn run() -> u32 {
    let mut report = Report::new("mechanisms");
    let Some(kdc) = Kdc::start(&[("node", &["kafka/localhost"]), ("app", &["app"])]) else {
        report.skip_or_fail_in_ci("OAUTHBEARER and GSSAPI", "no KDC");
        return report.close();
    };
    let mut cluster = Cluster::format("mechanisms", &[BOTH, BOTH], Voters::Static, &[]);
    cluster.ids().for_each(|id| secure(&cluster[id], &kdc));
    cluster[2].start_with(|command| _ = command.env("KAFKA_OPTS", options(&kdc)));
    start_kafka(KAFKA_VERSION, &mut cluster[1], |command| use_kdc(command, &kdc));
    check_clients(&mut report, &cluster, &kdc);
    drop(cluster);
    report.check("librdkafka logs in with an unsecured token, which is the only kind that kcat has", || {
        let entry = format!("{OAUTH}LoginModule required;");
        let node = Node::up(
            "mechanisms",
            &[
                ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT"),
                ("sasl.enabled.mechanisms", "OAUTHBEARER"),
                ("listener.name.external.oauthbearer.sasl.jaas.config", &entry),
            ],
        );
        let settings = "sasl.mechanism=OAUTHBEARER enable.sasl.oauthbearer.unsecure.jwt=true sasl.oauthbearer.config=principal=app";
        has(kcat(&node.external().to_string(), "-L", settings, &kdc)?, "1 brokers")
    });
    report.close()
}

fn url(name: &str) -> String {
    format!("file:{}", here().join("../../protocol/security/mechanisms/tests/data").join(name).display())
}

/// The system properties of every node and client.
fn options(kdc: &Kdc) -> String {
    format!(
        "{} -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={},{}",
        kdc.java_option(),
        url("rsa.json"),
        url("rsa.jwt")
    )
}

/// Java requests the service ticket by host name.
fn secure_address(node: &Node) -> String {
    format!("localhost:{}", node.external().port())
}

/// Appends the security settings. The last assignment of a key wins.
fn secure(node: &Node, kdc: &Kdc) {
    let others = format!("PLAINTEXT://{},CONTROLLER://{}", node.address(), node.controller());
    let mut settings = format!(
        "listeners={others},SECURE://{}\nadvertised.listeners={others},SECURE://{}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURE:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT\n\
         inter.broker.listener.name=SECURE\nsasl.mechanism.controller.protocol=OAUTHBEARER\n\
         sasl.enabled.mechanisms=GSSAPI,OAUTHBEARER\nlistener.name.controller.sasl.enabled.mechanisms=OAUTHBEARER\n\
         listener.name.secure.gssapi.sasl.jaas.config={}\nsasl.kerberos.service.name=kafka\n\
         sasl.oauthbearer.jwks.endpoint.url={}\nsasl.oauthbearer.token.endpoint.url={}\n\
         sasl.oauthbearer.expected.audience=kafka\nsasl.oauthbearer.expected.issuer=test-issuer\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:ANONYMOUS;User:kafka;User:alice;User:app\n",
        node.external(),
        secure_address(node),
        kdc.jaas("node", "kafka/localhost@EXAMPLE.TEST"),
        url("rsa.json"),
        url("rsa.jwt"),
    );
    for listener in ["secure", "controller"] {
        let prefix = format!("listener.name.{listener}.oauthbearer.sasl");
        settings += &format!(
            "{prefix}.jaas.config={OAUTH}LoginModule required;\n\
             {prefix}.server.callback.handler.class={OAUTH}ValidatorCallbackHandler\n\
             {prefix}.login.callback.handler.class={OAUTH}LoginCallbackHandler\n"
        );
    }
    let file = std::fs::File::options().append(true).open(node.properties());
    file.and_then(|mut file| file.write_all(settings.as_bytes())).expect("the folder is writable");
}

fn check_clients(report: &mut Report, cluster: &Cluster, kdc: &Kdc) {
    let admin = |words: &str| {
        eventually(words, || corelog(&format!("{words} --bootstrap-server {}", cluster[2].address())).ok())
    };
    admin("topics --create --topic t --replica-assignment 1:2,2:1 --config min.insync.replicas=2");
    let bootstrap = secure_address(&cluster[2]);
    let input = kdc.folder.file("input", &"record\n".repeat(10));
    let kerberos = format!("sasl.kerberos.service.name=kafka\nsasl.jaas.config={}", kdc.jaas("app", "app"));
    let oauth = format!(
        "sasl.jaas.config={OAUTH}LoginModule required;\nsasl.login.callback.handler.class={OAUTH}LoginCallbackHandler\n\
         sasl.oauthbearer.token.endpoint.url={}",
        url("rsa.jwt")
    );
    let mut end = 0;
    for (mechanism, login) in [("GSSAPI", kerberos), ("OAUTHBEARER", oauth)] {
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n{login}\n\
             partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner\n"
        );
        let config = kdc.folder.file("app.properties", &properties);
        let java = kafka_tool(KAFKA_VERSION);
        for (name, mut command) in
            [("kafka-clients", java), ("corelog console-producer", Command::new(it::binary()))]
        {
            end += 5;
            report.check(&format!("{name} produces to both nodes with {mechanism}"), || {
                command.args([
                    "console-producer",
                    "--topic",
                    "t",
                    "--bootstrap-server",
                    &bootstrap,
                    "--command-config",
                ]);
                command.arg(&config).stdin(std::fs::File::open(&input).map_err(|error| error.to_string())?);
                output(&mut command, kdc)?;
                has(admin("get-offsets --topic t"), &format!("t:0:{end}\nt:1:{end}\n"))
            });
        }
    }
    report.check("librdkafka and corelog get-offsets log in with the ticket of kinit", || {
        output(Command::new("kinit").args(["-k", "-t", &kdc.path("app"), "app"]), kdc)?;
        let settings = "sasl.mechanism=GSSAPI sasl.kerberos.min.time.before.relogin=0";
        has(kcat(&bootstrap, "-C -e -q -t t -p 1", settings, kdc)?, &"record\n".repeat(end))?;
        let properties = "security.protocol=SASL_PLAINTEXT\n\
            sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true serviceName=kafka;";
        let mut command = Command::new(it::binary());
        command.args(["get-offsets", "--bootstrap-server", &bootstrap, "--command-config"]);
        has(output(command.arg(kdc.folder.file("app.properties", properties)), kdc)?, &format!("t:0:{end}\n"))
    });
}

fn kcat(bootstrap: &str, words: &str, settings: &str, kdc: &Kdc) -> Result<String, String> {
    let mut command = Command::new("timeout");
    command
        .args(["60", "kcat", "-b", bootstrap, "-X", "security.protocol=SASL_PLAINTEXT"])
        .args(words.split(' '));
    output(command.args(settings.split(' ').flat_map(|setting| ["-X", setting])), kdc)
}

fn has(text: String, part: &str) -> Result<String, String> {
    if text.contains(part) { Ok(String::new()) } else { Err(format!("{text:?} lacks {part:?}")) }
}

fn use_kdc(command: &mut Command, kdc: &Kdc) {
    command.env("KAFKA_OPTS", options(kdc)).env("JAVA_TOOL_OPTIONS", options(kdc));
    command.env("KRB5_CONFIG", kdc.path("krb5.conf"));
}

fn output(command: &mut Command, kdc: &Kdc) -> Result<String, String> {
    use_kdc(command, kdc);
    let done = command.output().map_err(|error| error.to_string())?;
    let stdout = String::from_utf8_lossy(&done.stdout).into_owned();
    if done.status.success() { Ok(stdout) } else { Err(stdout + &String::from_utf8_lossy(&done.stderr)) }
}
