//! The order of a DescribeClientQuotas response. The expected orders are those of Java 25's `HashMap`.

use metadata::access::QuotaEntity;
use metadata::records::Record;
use protocol::client::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest, EntryData};
use sim::rig::Rig;

/// `entity` is like `user=ann+client-id=app`. A type alone is its default.
fn quota(entity: &str, key: &str) -> Record {
    let part = |part: &str| match part.split_once('=') {
        Some((kind, name)) => (kind.to_owned(), Some(name.to_owned())),
        None => (part.to_owned(), None),
    };
    let entity = QuotaEntity::new(entity.split('+').map(part));
    Record::ClientQuota { entity, key: key.to_owned(), value: Some(1.0) }
}

fn describe(rig: &mut Rig, components: Vec<ComponentData<'static>>) -> Vec<EntryData<'static>> {
    rig.request(1, &DescribeClientQuotasRequest { components, strict: false }).entries.expect("no error")
}

#[test]
fn quota_values_are_in_kafkas_order() {
    let orders: [&[&str]; 5] = [
        &["consumer_byte_rate", "producer_byte_rate"],
        &["request_percentage", "producer_byte_rate"],
        &["consumer_byte_rate", "request_percentage", "producer_byte_rate"],
        &["consumer_byte_rate", "controller_mutation_rate", "request_percentage"],
        &["producer_byte_rate", "consumer_byte_rate", "controller_mutation_rate", "request_percentage"],
    ];
    for keys in orders {
        let mut rig = Rig::shards(&[]);
        rig.apply(&Vec::from_iter(keys.iter().map(|key| quota("user=ann", key))));
        let entries = describe(&mut rig, Vec::new());
        assert_eq!(Vec::from_iter(entries[0].values.iter().map(|value| &*value.key)), keys);
    }
}

#[test]
fn quota_entities_are_in_kafkas_order() {
    let all = "client-id=app+user=ann client-id=web user=eve user=bob client-id=app user user=ann";
    let mut rig = Rig::shards(&[]);
    rig.apply(&Vec::from_iter(all.split(' ').map(|entity| quota(entity, "producer_byte_rate"))));
    let mut entities = |components| {
        let entities = describe(&mut rig, components).into_iter().map(|entry| {
            let parts = entry.entity.iter().map(|part| match &part.entity_name {
                Some(name) => format!("{}={name}", part.entity_type),
                None => part.entity_type.to_string(),
            });
            Vec::from_iter(parts).join("+")
        });
        Vec::from_iter(entities).join(" ")
    };
    assert_eq!(entities(Vec::new()), all);
    let users = ComponentData { entity_type: "user".into(), match_type: 2, match_: None };
    assert_eq!(entities(vec![users]), "user=eve client-id=app+user=ann user=bob user user=ann");
    let app = ComponentData { entity_type: "client-id".into(), match_type: 0, match_: Some("app".into()) };
    assert_eq!(entities(vec![app]), "client-id=app+user=ann client-id=app");
}
