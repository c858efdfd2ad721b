//! One broker with its problems, log directories, replicas and configs.
//!
//! The cluster's metadata lists the replicas, so a broker that is down still has a page.

use super::context::{Context, is_internal};
use super::log_dirs::{Log, LogDirs};
use super::overview::{summary, with_log_dirs, with_short_timeout};
use super::page::{Page, choice, known};
use super::topics::config;
use super::warnings::Warnings;
use crate::api::broker::{self as api, BrokerConfigs, BrokerDetails, ReplicaState};
use crate::api::lists::Warning;
use crate::api::problems::Problem;
use crate::call::{Call, Failure};
use kafka_client::admin::configs::Resource;
use kafka_client::cluster::Partition;
use kafka_client::health::brokers::{self, Broker, State};
use kafka_client::health::problems;

struct Replica<'a> {
    topic: &'a str,
    partition: &'a Partition,
    state: ReplicaState,
    log: Option<Log>,
}

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<BrokerDetails, Failure> {
    let page = Page::of(call)?;
    let sort = choice(call, "sort", &["state", "name", "size"])?;
    let id = call.required("id")?;
    let unknown = || Failure::not_found(format!("The cluster has no broker {id:.300}."));
    let id: i32 = id.parse().map_err(|_| unknown())?;
    let connections = context.brokers()?;
    let topics = context.topics()?;
    let dirs = context.log_dirs(&connections)?;
    let brokers = with_log_dirs(brokers::list(&connections.registry, &topics.0), &dirs);
    let broker = brokers.get(&id).ok_or_else(unknown)?;

    let assigned = topics.partitions().filter(|(_, partition)| partition.replicas.contains(&id));
    let mut replicas: Vec<_> =
        assigned.map(|(topic, partition)| Replica::new(id, broker, topic, partition, &dirs)).collect();
    let mut warnings = Warnings::default();
    let is_current = context.is_current(&dirs, &mut warnings)?;
    let count = |state| is_current.then(|| replicas.iter().filter(|replica| replica.state == state).count());
    let software = context.software(&connections, &[])?;
    let offline_count = count(ReplicaState::Offline);
    let out_of_sync_count = count(ReplicaState::OutOfSync);

    replicas.retain(|replica| page.matches(replica.topic));
    match sort {
        "state" => replicas.sort_by_key(|it| (it.state, is_internal(it.topic), it.partition.leader >= 0)),
        "size" => replicas.sort_by_key(|replica| replica.log.map(|log| log.size_bytes)),
        _ => {}
    }
    Ok(BrokerDetails {
        summary: summary(id, broker, &software),
        log_dirs_error: dirs.brokers.get(&id).and_then(|dirs| dirs.as_ref().err()).map(Warning::from),
        problems: problems::of_broker(id, broker).into_iter().map(Problem::from).collect(),
        offline_count,
        out_of_sync_count,
        warnings: warnings.list(),
        replicas: page.rows(replicas, |replica| replica.row(&dirs)),
        configs: configs(id, broker, context),
    })
}

/// Only a broker itself describes its configs. Any other knows the dynamic defaults of the cluster.
fn configs(id: i32, broker: &Broker, context: &mut Context<'_>) -> BrokerConfigs {
    let name = if broker.state == State::Up { id.to_string() } else { String::new() };
    match with_short_timeout(context.cluster(), |it| it.describe_configs(Resource::Broker, &name, false)) {
        Ok(entries) => BrokerConfigs { rows: entries.iter().map(config).collect(), error: None },
        Err(exception) => {
            BrokerConfigs { rows: Vec::new(), error: Some(Warning::from(&Failure::from(exception))) }
        }
    }
}

impl<'a> Replica<'a> {
    fn new(id: i32, broker: &Broker, topic: &'a str, partition: &'a Partition, dirs: &LogDirs) -> Self {
        let log = dirs.log(id, topic, partition.index);
        let state = if broker.state == State::Fenced || (log.is_none() && dirs.has_offline_dir(id)) {
            ReplicaState::Offline
        } else if partition.leader == id {
            ReplicaState::Leader
        } else if partition.isr.contains(&id) {
            ReplicaState::Follower
        } else {
            ReplicaState::OutOfSync
        };
        Self { topic, partition, state, log }
    }

    fn row(&self, dirs: &LogDirs) -> api::Replica {
        api::Replica {
            topic: self.topic.to_owned(),
            partition: self.partition.index,
            state: self.state,
            leader: known(self.partition.leader),
            replicas: self.partition.replicas.clone(),
            isr: self.partition.isr.clone(),
            log_dir: self.log.and_then(|log| dirs.path(log)).map(str::to_owned),
            size_bytes: self.log.map(|log| log.size_bytes),
        }
    }
}
