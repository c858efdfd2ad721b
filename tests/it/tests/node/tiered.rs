//! Tiered storage on real nodes, with a folder or an S3 server as the store.

use std::net::{Ipv4Addr, SocketAddr};

use it::cluster::{BOTH, BROKER, eventually};
use it::node::{CLUSTER_ID, Node, free_ports};
use it::scrape::Scrape;
use it::seaweedfs::SeaweedFs;
use it::tiered::{METADATA_TOPIC, TOPIC, Tiered};
use protocol::Offset;

#[test]
fn a_topic_is_tiered_survives_a_kill_expires_and_leaves_no_object() {
    let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, free_ports::<1>()[0]));
    let mut tiered = Tiered::format("tiered", &[BOTH], &[("corelog.admin.listener", &admin.to_string())]);
    tiered.cluster.start([1]);
    tiered.create_topic();
    tiered.write_and_tier();
    eventually("the metrics count the segments in the store", || {
        let scrape = Scrape::of(admin);
        let labels = [("topic", TOPIC)];
        let count = tiered.objects().iter().filter(|name| name.ends_with(".log")).count() as f64;
        let counted = scrape.sum("kafka_server_brokertopicmetrics_remotelogmetadatacount", &labels);
        (counted == count
            && scrape.sum("kafka_server_brokertopicmetrics_remotecopybytes_total", &labels) > 0.0)
            .then_some(())
    });
    tiered.configure("retention.bytes=100000");
    let sizes = || {
        let names = ["retentionsizeinpercent", "localretentionsizeinpercent"];
        let scrape = Scrape::of(admin);
        let labels = [("topic", TOPIC), ("partition", "0")];
        names.map(|name| scrape.sum(&format!("kafka_log_remote_remotelogmanager_{name}"), &labels))
    };
    // 16 batches of 5,070 bytes and two markers, of which the last batch and its marker are local.
    eventually("the metrics compare the sizes with their limits", || {
        (sizes() == [81.0, 514_800.0]).then_some(())
    });
    tiered.configure("retention.bytes=-1");
    tiered.cluster[1].kill();
    tiered.cluster.start([1]);
    tiered.write_and_tier();
    tiered.verify(Offset::ZERO);
    tiered.verify(tiered.expire_oldest());
    tiered.delete_topic();
}

#[test]
fn brokers_share_compressed_and_encrypted_segments_on_s3_in_aivens_layout() {
    let Some(server) = SeaweedFs::start("secret") else { return };
    let endpoint = format!("http://127.0.0.1:{}", server.port());
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/../../storage/objects/tests/data/plugin");
    let [public, private] = ["public", "private"].map(|name| format!("{keys}/{name}.pem"));
    let settings = [
        ("remote.log.storage.manager.class.name", "io.aiven.kafka.tieredstorage.RemoteStorageManager"),
        ("rsm.config.chunk.size", "4096"),
        ("rsm.config.key.prefix", "cluster/"),
        ("rsm.config.custom.metadata.fields.include", "REMOTE_SIZE,OBJECT_PREFIX,OBJECT_KEY"),
        ("rsm.config.compression.enabled", "true"),
        ("rsm.config.encryption.enabled", "true"),
        ("rsm.config.encryption.key.pair.id", "one"),
        ("rsm.config.encryption.key.pairs", "one"),
        ("rsm.config.encryption.key.pairs.one.public.key.file", &public),
        ("rsm.config.encryption.key.pairs.one.private.key.file", &private),
        ("rsm.config.storage.backend.class", "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"),
        ("rsm.config.storage.s3.endpoint.url", &endpoint),
        ("rsm.config.storage.s3.bucket.name", "bucket"),
        ("rsm.config.storage.s3.region", "local"),
        ("rsm.config.storage.aws.access.key.id", "test"),
        ("rsm.config.storage.aws.secret.access.key", "secret"),
    ];
    let mut tiered = Tiered::format("tiered-s3", &[BOTH, BROKER], &settings);
    tiered.cluster.start([1, 2]);
    tiered.check_bucket();
}

/// The listener's own JAAS entry has no login, and only the client settings trust its certificate.
#[test]
fn metadata_crosses_brokers_on_a_secured_listener_with_its_own_client_settings() {
    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    const CLIENT: &str = "rlmm.config.remote.log.metadata.common.client";
    let data = concat!(env!("CARGO_MANIFEST_DIR"), "/../../protocol/security/tls/tests/data");
    let mut tiered = Tiered::format("tiered-secured", &[BOTH, BROKER], &[]);
    for id in tiered.cluster.ids() {
        let node = &tiered.cluster[id];
        let controller = if id == 1 { format!(",CONTROLLER://{}", node.controller()) } else { String::new() };
        let listeners = format!("PLAINTEXT://{},TIERS://{}{controller}", node.address(), node.external());
        let settings = format!(
            "listeners={listeners}\nadvertised.listeners={listeners}\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,TIERS:SASL_SSL,CONTROLLER:PLAINTEXT\n\
             ssl.keystore.type=PEM\nssl.keystore.location={data}/server.pem\nsasl.enabled.mechanisms=PLAIN\n\
             listener.name.tiers.plain.sasl.jaas.config={PLAIN} user_tiers=secret;\n\
             remote.log.metadata.manager.listener.name=TIERS\n\
             {CLIENT}.ssl.truststore.type=PEM\n{CLIENT}.ssl.truststore.location={data}/ca.crt\n\
             {CLIENT}.sasl.mechanism=PLAIN\n{CLIENT}.sasl.jaas.config={PLAIN} username=tiers password=secret;\n"
        );
        let text = std::fs::read_to_string(node.properties()).expect("it was written");
        node.folder().file("server.properties", &(text + &settings));
    }
    tiered.cluster.start([1, 2]);
    tiered.create_topic();
    tiered.reassign(METADATA_TOPIC, &[1]);
    for broker in [1, 2] {
        tiered.reassign(TOPIC, &[broker]);
        tiered.write_and_tier();
        tiered.verify(Offset::ZERO);
    }
    // With the only replica down, the other broker deletes the objects.
    tiered.cluster[2].stop();
    eventually("broker 2 is fenced", || {
        let mut connection = tiered.cluster.connect(tiered.cluster[1].address())?;
        (connection.metadata(None).ok()?.brokers.len() == 1).then_some(())
    });
    tiered.delete_topic();
}

#[test]
fn a_broker_whose_metadata_manager_names_another_cluster_does_not_start() {
    const SERVERS: &str = "rlmm.config.remote.log.metadata.common.client.bootstrap.servers";
    let mut other = Node::format("tiered-other", &[]);
    let meta = other.data().join("meta.properties");
    let text = std::fs::read_to_string(&meta).unwrap().replace(CLUSTER_ID, "b3RoZXItY2x1c3Rlci1pZA");
    std::fs::write(meta, text).unwrap();
    other.start();
    other.wait_until_it_serves();
    let servers = other.address().to_string();
    // With replication factor 2 and one broker, the metadata topic is never created.
    let factor = ("rlmm.config.remote.log.metadata.topic.replication.factor", "2");
    let mut tiered = Tiered::format("tiered-elsewhere", &[BOTH], &[(SERVERS, &servers), factor]);
    let assert_rejected = |node: &mut Node, reason: &str| {
        node.start();
        assert_eq!(node.wait().code(), Some(1));
        assert!(node.log().contains(reason), "{}", node.log());
    };
    assert_rejected(&mut tiered.cluster[1], "belongs to cluster b3RoZXItY2x1c3Rlci1pZA");

    // A new cluster whose bootstrap servers are not up yet.
    other.stop();
    tiered.cluster.start([1]);
    let args = "--create --topic t --config remote.storage.enable=true";
    eventually("the topic is created", || tiered.cluster.tool("topics", args).ok());
    tiered.cluster[1].stop();
    assert_rejected(&mut tiered.cluster[1], "has tiered topics but no __remote_log_metadata");
}

#[test]
fn a_broker_whose_metadata_manager_names_another_broker_of_its_cluster_starts() {
    let mut tiered = Tiered::format("tiered-bootstrap", &[BOTH, BROKER], &[]);
    let servers = tiered.cluster[1].address();
    let text = std::fs::read_to_string(tiered.cluster[2].properties()).unwrap()
        + &format!("rlmm.config.remote.log.metadata.common.client.bootstrap.servers={servers}\n");
    tiered.cluster[2].folder().file("server.properties", &text);
    tiered.cluster.start([1]);
    tiered.cluster.start([2]);
    tiered.create_topic();
    tiered.reassign(TOPIC, &[2]);
    tiered.write_and_tier();
}

#[test]
fn a_broker_with_a_tiered_topic_does_not_start_without_tiered_storage() {
    let mut tiered = Tiered::format("tiered-disabled", &[BOTH], &[]);
    tiered.cluster.start([1]);
    tiered.create_topic();
    let node = &mut tiered.cluster[1];
    node.stop();
    node.start_with(|command| {
        command.args(["--override", "remote.log.storage.system.enable=false"]);
    });
    assert_eq!(node.wait().code(), Some(1));
    assert!(node.log().contains("The topics are tiered"), "{}", node.log());
}
