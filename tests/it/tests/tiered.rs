//! Tiered storage on real nodes, with a folder as the store.

use std::net::{Ipv4Addr, SocketAddr};

use it::cluster::{BOTH, BROKER, eventually};
use it::node::free_ports;
use it::scrape::Scrape;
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
        let (scrape, labels) = (Scrape::of(admin), [("topic", TOPIC)]);
        let count = tiered.objects().iter().filter(|name| name.ends_with(".log")).count() as f64;
        let counted = scrape.sum("kafka_server_brokertopicmetrics_remotelogmetadatacount", &labels);
        (counted == count
            && scrape.sum("kafka_server_brokertopicmetrics_remotecopybytes_total", &labels) > 0.0)
            .then_some(())
    });
    tiered.cluster[1].kill();
    tiered.cluster.start([1]);
    tiered.write_and_tier();
    tiered.verify(Offset::ZERO);
    tiered.verify(tiered.expire_oldest());
    tiered.delete_topic();
}

/// The listener's own JAAS entry has no login, and only the client settings trust its certificate.
#[test]
fn metadata_crosses_brokers_on_a_secured_listener_with_its_own_client_settings() {
    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    const CLIENT: &str = "rlmm.config.remote.log.metadata.common.client";
    let data = concat!(env!("CARGO_MANIFEST_DIR"), "/../../protocol/tls/tests/data");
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
    tiered.reassign(METADATA_TOPIC, 1);
    for broker in [1, 2] {
        tiered.reassign(TOPIC, broker);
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
