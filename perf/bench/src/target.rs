//! The cluster under test: client configs, and the topics and groups that a run creates and deletes.
//!
//! Invariants:
//! - every name contains the run's random id, and only names that this run has created are deleted;
//! - a result records only the client configs that [`TUNABLES`] lists and a few more, none of them secret.

use crate::args::RunArgs;
use crate::produce::RECORD_OVERHEAD;
use crate::workload::{Kind, TUNABLES, Workload};
use crate::{Props, explain, note};
use kafka_client::admin::configs::Resource;
use kafka_client::admin::offsets::{LATEST, PartitionName};
use kafka_client::client_config;
use kafka_client::cluster::{Cluster, Node, Route};
use kafka_client::consumer::ConsumerConfig;
use kafka_client::failure::Exception;
use kafka_client::health::software;
use kafka_client::producer::ProducerConfig;
use kafka_client::signals;
use kafka_client::warning::warn;
use protocol::ErrorCode;
use protocol::client::describe_log_dirs::DescribeLogDirsRequest;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// The configs that the run sets itself.
const RESERVED: [&str; 6] = [
    "group.id",
    "group.instance.id",
    "transactional.id",
    "auto.offset.reset",
    "partitioner.class",
    "partitioner.ignore.keys",
];
/// The default `buffer.memory` of all producers together.
const BUFFERS_BYTES_MAX: usize = 1 << 30;
const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);
/// For what a broker says of itself, which a run can do without.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// The setting with the brokers' software and version.
pub const SOFTWARE: &str = "broker software";

pub struct Target {
    pub id: String,
    /// The cluster and client settings that the result records.
    pub settings: Props,
    /// The topics that this run has created.
    pub topics: Vec<String>,
    pub brokers: u64,
    pub replication_factor: i16,
    name: String,
    props: Props,
    /// The client configs that the command line sets, which win over those of a kind.
    given_keys: Vec<String>,
    is_transactional: bool,
}

impl Target {
    /// Checks the configs and finds the brokers. Creates nothing.
    pub fn connect(args: &RunArgs, workload: &Workload) -> Result<Self, Exception> {
        let mut given = client_config::load(args.command_config.as_deref(), client_config::ALL)?;
        given.extend(client_config::checked(args.properties.clone(), client_config::ALL)?);
        let given_keys = given.keys().cloned().collect();
        let mut props = workload.client_config.clone();
        props.extend(given);
        for key in RESERVED.iter().filter(|key| props.remove(**key).is_some()) {
            warn(&format!("ignoring {key:?}: the benchmark chooses it."));
        }
        let recorded = TUNABLES.iter().chain(&[
            "security.protocol",
            "sasl.mechanism",
            "isolation.level",
            "max.request.size",
        ]);
        let mut settings: Props =
            recorded.filter_map(|key| Some(((*key).into(), props.get(*key)?.clone()))).collect();
        client_config::resolve(&mut props)?;

        let record_size = workload.size_max() + RECORD_OVERHEAD;
        let buffer_size = (BUFFERS_BYTES_MAX / workload.producers()).min(32 << 20).max(2 * record_size);
        props.entry("buffer.memory".into()).or_insert(buffer_size.to_string());
        props.entry("max.request.size".into()).or_insert(record_size.max(1 << 20).to_string());
        props.entry("client.id".into()).or_insert("corelog-bench".into());
        props.insert("auto.offset.reset".into(), "earliest".into());
        props.insert("allow.auto.create.topics".into(), "false".into());
        if args.transaction_ms.is_some() || workload.transaction_ms_max() > 0 {
            props.insert("isolation.level".into(), "read_committed".into());
        }
        let id = format!("{:016x}", RandomState::new().hash_one(std::process::id()));
        let mut target = Self {
            name: format!("{}-{id}", args.prefix),
            id,
            settings: Props::new(),
            topics: Vec::new(),
            props,
            given_keys,
            is_transactional: args.transaction_ms.is_some(),
            brokers: 0,
            replication_factor: 0,
        };
        ConsumerConfig::new(&target.props)?;
        let producer = ProducerConfig::new(&target.producer_props(0))?;
        for kind in &workload.kinds {
            ProducerConfig::new(&target.producer_props_of(kind, 0))?;
        }
        if record_size > producer.buffer_size_max.min(producer.request_size_max) {
            let cause = format!(
                "buffer.memory and max.request.size must be at least {record_size} for this workload"
            );
            return Err(Exception::terse(cause));
        }

        let mut cluster = Cluster::new(&args.bootstrap_server, false, target.props.clone())?;
        cluster.set_timeout(Duration::from_secs(args.timeout_s));
        let nodes = cluster.nodes()?;
        // With every broker in the list, clients survive a failure of the bootstrap broker.
        let servers = nodes.iter().map(|node| format!(",{}:{}", node.host, node.port));
        target
            .props
            .insert("bootstrap.servers".into(), args.bootstrap_server.clone() + &servers.collect::<String>());
        target.replication_factor = args.replication_factor.unwrap_or(nodes.len().clamp(1, 3) as i16);
        target.brokers = nodes.len().max(1) as u64;
        let effective = [
            ("bootstrap.servers", args.bootstrap_server.clone()),
            ("cluster id", cluster.id()?),
            ("brokers", nodes.len().to_string()),
            (SOFTWARE, software_of(&mut cluster, &nodes)),
            ("replication factor", target.replication_factor.to_string()),
            ("acks", if producer.acks < 0 { "all".into() } else { producer.acks.to_string() }),
            ("enable.idempotence", producer.is_idempotent.to_string()),
            ("linger.ms", producer.linger.as_millis().to_string()),
            ("batch.size", producer.batch_size.to_string()),
        ];
        settings.extend(effective.map(|(key, value)| (key.to_owned(), value)));
        settings
            .extend(args.topic_configs.iter().map(|(key, value)| (format!("topic {key}"), value.clone())));
        target.settings = settings;
        Ok(target)
    }

    pub fn producer_props(&self, index: usize) -> Props {
        let mut props = self.props.clone();
        if self.is_transactional {
            props.insert("transactional.id".into(), self.transactional_id(index));
        }
        props
    }

    pub fn producer_props_of(&self, kind: &Kind, index: usize) -> Props {
        let mut props = self.producer_props(index);
        props.extend(
            kind.producer_config.clone().into_iter().filter(|(key, _)| !self.given_keys.contains(key)),
        );
        if kind.transaction_ms.is_some() {
            props.insert("transactional.id".into(), self.transactional_id(index));
        }
        props
    }

    pub fn consumer_props(&self, topic: usize, subscription: usize) -> Props {
        let mut props = self.props.clone();
        props.insert("group.id".into(), self.group(topic, subscription));
        props
    }

    pub fn create_topics(&mut self, args: &RunArgs, workload: &Workload) -> Result<(), Exception> {
        let mut cluster = self.admin()?;
        cluster.set_timeout(Duration::from_secs(args.timeout_s));
        let configs: Vec<(&str, &str)> =
            args.topic_configs.iter().map(|(key, value)| (&**key, &**value)).collect();
        for (index, kind) in workload.topic_kinds().enumerate().take_while(|_| !signals::is_stopped()) {
            let name = format!("{}-{index}", self.name);
            let mut attempts = 0;
            let result = cluster.call("createTopics", Route::Controller, |connection| {
                attempts += 1;
                let partitions = kind.partitions_per_topic as i32;
                match connection.create_topic(&name, partitions, self.replication_factor, &configs) {
                    // On a retry, TOPIC_ALREADY_EXISTS means that an earlier attempt created the topic.
                    Err(error)
                        if attempts > 1 && error.code() == Some(ErrorCode::TopicAlreadyExists.code()) =>
                    {
                        Ok(())
                    }
                    result => result.map(drop),
                }
            });
            // A request that timed out may have been applied.
            if result.as_ref().err().is_none_or(|error| error.is(ErrorCode::RequestTimedOut) && attempts > 0)
            {
                self.topics.push(name);
            }
            result?;
        }
        Ok(())
    }

    /// The high watermarks by topic and partition; `None` where the cluster does not report one.
    pub fn end_offsets(&self, workload: &Workload) -> Vec<Option<i64>> {
        let name = |(topic, index): (usize, usize)| (self.topics[topic].clone(), index as i32);
        let wanted: Vec<_> = workload.partition_indexes().map(name).collect();
        self.admin()
            .map_or_else(|_| vec![None; wanted.len()], |mut cluster| offsets(&mut cluster, &wanted, LATEST))
    }

    /// The free space of the fullest log dir, among those that the brokers report to this user.
    pub fn free_bytes(&self) -> Option<u64> {
        let mut cluster = self.admin().ok()?;
        cluster.set_timeout(QUERY_TIMEOUT);
        let request = DescribeLogDirsRequest { topics: Some(Vec::new()), ..Default::default() };
        let nodes = cluster.nodes().ok()?;
        let of_broker = |node: &Node| {
            let free = cluster.call("describeLogDirs", Route::Broker(node.id), |connection| {
                let dirs = connection.call_highest(&request)?.results;
                Ok(dirs.iter().filter_map(|dir| u64::try_from(dir.usable_bytes).ok()).min())
            });
            free.ok()?
        };
        nodes.iter().filter_map(of_broker).min()
    }

    /// The longest time for which a broker keeps the files of a deleted topic. `default` stands for a broker
    /// that does not describe its configs to this user.
    pub fn delete_delay(&self, default: Duration) -> Duration {
        let Ok(mut cluster) = self.admin() else { return default };
        cluster.set_timeout(QUERY_TIMEOUT);
        let nodes = cluster.nodes().unwrap_or_default();
        let mut of_broker = |node: &Node| {
            let configs = cluster.describe_configs(Resource::Broker, &node.id.to_string(), false).ok()?;
            let entry = configs.into_iter().find(|entry| entry.name == "log.segment.delete.delay.ms")?;
            entry.value?.parse().ok().map(Duration::from_millis)
        };
        nodes.iter().map(|node| of_broker(node).unwrap_or(default)).max().unwrap_or(default)
    }

    /// Reads `cleanup.policy` from `--topic-config`, or else from the broker if the user may describe
    /// configs.
    pub fn is_compacted(&self) -> bool {
        let policy = self.settings.get("topic cleanup.policy").cloned().or_else(|| {
            let configs =
                self.admin().ok()?.describe_configs(Resource::Topic, self.topics.first()?, false).ok()?;
            configs.into_iter().find(|entry| entry.name == "cleanup.policy")?.value
        });
        policy.is_some_and(|policy| policy.contains("compact"))
    }

    /// Deletes the run's groups and topics, and reports any topics that remain. Returns whether none does.
    pub fn clean_up(&self, args: &RunArgs, workload: &Workload) -> bool {
        if self.topics.is_empty() {
            return true;
        }
        if args.keeps_topics {
            note(&format!("Kept the topics {}-*", self.name));
            return false;
        }
        let delete = || {
            let mut cluster = self.admin()?;
            for topics in self.topics.chunks(100) {
                cluster.delete_topics(topics).or_else(|error| {
                    if error.is(ErrorCode::UnknownTopicOrPartition) { Ok(()) } else { Err(error) }
                })?;
            }
            // A group that cannot be deleted is harmless: it has no offsets left, so the coordinator expires
            // it.
            let _ =
                workload.topic_kinds().take(self.topics.len()).enumerate().try_for_each(|(topic, kind)| {
                    (0..kind.subscriptions_per_topic)
                        .try_for_each(|index| cluster.delete_group(&self.group(topic, index)))
                });
            Ok::<_, Exception>(())
        };
        // After a signal the admin client makes one attempt only.
        if let Err(error) =
            delete().or_else(|error| if signals::is_stopped() { delete() } else { Err(error) })
        {
            warn(&format!("the topics {}-* were not deleted: {}", self.name, explain(&error)));
            return false;
        }
        true
    }

    fn transactional_id(&self, index: usize) -> String {
        format!("{}-producer-{index}", self.name)
    }

    fn group(&self, topic: usize, subscription: usize) -> String {
        format!("{}-{topic}-group-{subscription}", self.name)
    }

    /// Creates a new admin client, since brokers may have changed during the run.
    fn admin(&self) -> Result<Cluster, Exception> {
        admin(&self.props)
    }
}

pub fn admin(props: &Props) -> Result<Cluster, Exception> {
    let mut cluster = Cluster::new(&props["bootstrap.servers"], false, props.clone())?;
    cluster.set_timeout(ADMIN_TIMEOUT);
    Ok(cluster)
}

/// Each kind of software among the brokers that respond, with its version.
fn software_of(cluster: &mut Cluster, nodes: &[Node]) -> String {
    cluster.set_timeout(QUERY_TIMEOUT);
    let describe = |node: &Node| cluster.call("apiVersions", Route::Broker(node.id), software::describe).ok();
    let kinds: BTreeSet<String> = nodes.iter().filter_map(describe).collect();
    if kinds.is_empty() { "unknown".into() } else { Vec::from_iter(kinds).join(", ") }
}

/// The result of ListOffsets for each partition; `None` where it fails.
pub fn offsets(cluster: &mut Cluster, partitions: &[PartitionName], timestamp: i64) -> Vec<Option<i64>> {
    let wanted: Vec<_> = partitions.iter().map(|name| (name.clone(), timestamp)).collect();
    let offsets = cluster.offsets(&wanted).unwrap_or_default();
    partitions.iter().map(|name| offsets.get(name)?.as_ref().ok().copied()).collect()
}
