//! Metadata records for tests that act as the controller.

use std::sync::Arc;

use metadata::cluster::{Broker, Endpoint};
use metadata::records::{Record, Resource};
use metadata::topics::{LeaderRecovery, Partition};
use protocol::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, Uuid};

/// A fixed id that ends with the byte `last`.
pub fn uuid(last: u8) -> Uuid {
    let mut bytes = [0; 16];
    bytes[0] = 9;
    bytes[15] = last;
    Uuid(bytes)
}

pub fn feature(name: &str, level: i16) -> Record {
    Record::FeatureLevel { name: name.to_owned(), level }
}

/// A broker with both listeners.
pub fn broker(id: i32, fenced: bool) -> Record {
    broker_on(id, fenced, &["PLAIN", "OTHER"])
}

/// A broker with those listeners.
pub fn broker_on(id: i32, fenced: bool, listeners: &[&str]) -> Record {
    let endpoints = listeners.iter().map(|name| Endpoint {
        listener: (*name).to_owned(),
        host: format!("{}-{id}.example", name.to_lowercase()),
        port: 9090 + id as u16,
        security_protocol: 0,
    });
    Record::RegisterBroker(Arc::new(Broker {
        id: BrokerId(id),
        epoch: BrokerEpoch(i64::from(id)),
        incarnation: uuid(200),
        endpoints: endpoints.collect(),
        features: Vec::new(),
        rack: (id == 2).then(|| "r2".to_owned()),
        fenced,
        in_controlled_shutdown: false,
        log_dirs: Vec::new(),
        cordoned: None,
        migrating_zk: false,
    }))
}

/// A partition in leader epoch 5.
pub fn partition(topic: u8, index: i32, replicas: &[i32], isr: &[i32], leader: i32) -> Record {
    partition_in(5, topic, index, replicas, isr, leader)
}

/// A partition in that leader epoch.
pub fn partition_in(epoch: i32, topic: u8, index: i32, replicas: &[i32], isr: &[i32], leader: i32) -> Record {
    let ids = |ids: &[i32]| ids.iter().map(|id| BrokerId(*id)).collect::<Vec<_>>();
    Record::Partition {
        topic: uuid(topic),
        index: PartitionIndex(index),
        partition: Arc::new(Partition {
            replicas: ids(replicas),
            directories: vec![Uuid::ZERO; replicas.len()],
            isr: ids(isr),
            removing: Vec::new(),
            adding: Vec::new(),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(epoch),
            partition_epoch: epoch,
            recovery: LeaderRecovery::Recovered,
        }),
    }
}

pub fn config(resource: Resource, key: &str, value: &str) -> Record {
    Record::Config { resource, key: key.to_owned(), value: Some(value.to_owned()) }
}
