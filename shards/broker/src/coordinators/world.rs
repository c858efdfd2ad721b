//! The broker state that coordinators borrow: the cluster's topics, the group and transaction settings, and
//! an unused producer id.

use std::cell::Cell;
use std::sync::Arc;

use coordinator::groups::World;
use coordinator::settings::{GroupSettings, Migration, Settings, StreamsSettings, Timing};
use coordinator::topics::{Names, Topic, TopicChanges, Topics};
use coordinator::{share_state, transactions};
use metadata::config::Props;
use metadata::config::dynamic::Layers;
use metadata::config::group::GroupConfig;
use metadata::config::relations::assignor_names;
use metadata::delta::TopicChange;
use metadata::features::{GROUP_VERSION, SHARE_VERSION, STREAMS_VERSION, TRANSACTION_VERSION};
use metadata::image::Image;
use metadata::records::{Resource, ResourceKind};
use protocol::{Now, PartitionIndex, ProducerId, Uuid};

use crate::messages::mesh::MetadataUpdate;
use crate::node::Node;
use crate::node::retention_hold::RetentionHold;

/// A view of the latest metadata. A job that borrows a coordinator gets a copy.
#[derive(Clone)]
pub struct View {
    image: Arc<Image>,
    layers: Arc<Layers>,
    settings: Settings,
    /// The settings of groups without config overrides.
    defaults: GroupSettings,
    transactions: transactions::Settings,
    share_state: share_state::Settings,
    /// An unused producer id, reserved for the next transactional id that needs one.
    pub fresh_producer_id: Cell<Option<ProducerId>>,
    /// The offset in the metadata log at which topics, partitions or brokers have changed last.
    version: u64,
    changes: Arc<TopicChanges>,
    retention_hold: RetentionHold,
}

impl View {
    #[must_use]
    pub fn new(node: &Node) -> Self {
        Self {
            image: Arc::clone(&node.image),
            layers: Arc::clone(&node.layers),
            settings: settings(node),
            defaults: of_group(&node.layers, &Props::new()),
            transactions: of_transactions(node),
            share_state: of_share_state(node),
            fresh_producer_id: Cell::new(None),
            version: 0,
            changes: Arc::default(),
            retention_hold: node.identity.shared.retention_hold.clone(),
        }
    }

    /// A copy for a job. It takes the unused producer id along, so that no other coordinator gets it.
    #[must_use]
    pub fn lend(&self) -> Self {
        Self { fresh_producer_id: Cell::new(self.fresh_producer_id.take()), ..self.clone() }
    }

    #[must_use]
    pub fn inline_entries_count(&self) -> usize {
        self.settings.slices.inline_entries_count
    }

    /// Refreshes the view after the node has applied a metadata update.
    pub fn publish(&mut self, node: &Node, published: &MetadataUpdate) {
        self.image = Arc::clone(&node.image);
        if !published.delta.topics.is_empty() || !published.delta.brokers.is_empty() {
            self.version = published.offset.0.max(0) as u64;
            self.record_changes(published);
        }
        if published.delta.features || !Arc::ptr_eq(&self.layers, &node.layers) {
            self.layers = Arc::clone(&node.layers);
            self.settings = settings(node);
            self.defaults = of_group(&node.layers, &Props::new());
            self.transactions = of_transactions(node);
        }
    }

    /// Records the metadata changes that affect groups. Changes of leaders, ISRs and fencing do not; replica
    /// changes matter only because of their racks.
    fn record_changes(&mut self, published: &MetadataUpdate) {
        if published.delta.topics.iter().any(|topic| topic.kind != TopicChange::Changed) {
            Arc::make_mut(&mut self.changes).names_version = self.version;
        }
        for broker in &published.delta.brokers {
            let [old, new] = [&broker.before, &broker.after].map(|it| it.as_ref()?.rack.as_ref());
            if old != new {
                return Arc::make_mut(&mut self.changes).record_all(self.version);
            }
        }
        let rack = |id| self.image.brokers.get(id)?.rack.as_ref();
        for topic in &published.delta.topics {
            let is_same = topic.partitions.iter().all(|it| match (&it.before, &it.after) {
                (Some(old), Some(new)) => {
                    old.replicas == new.replicas
                        || old.replicas.iter().filter_map(rack).eq(new.replicas.iter().filter_map(rack))
                }
                _ => false,
            });
            if !is_same || topic.kind != TopicChange::Changed {
                Arc::make_mut(&mut self.changes).record(self.version, &topic.topic.name);
            }
        }
    }

    pub fn with_transactions_world<R>(&self, now: Now, run: impl FnOnce(&transactions::World<'_>) -> R) -> R {
        run(&transactions::World {
            now,
            retention_time: self.retention_hold.apply(now).wall,
            settings: &self.transactions,
            fresh_producer_id: &self.fresh_producer_id,
        })
    }

    pub fn with_share_world<R>(&self, now: Now, run: impl FnOnce(&share_state::World<'_>) -> R) -> R {
        let partitions_count = |id| self.image.topic(id).map(|topic| topic.partitions.len() as i32);
        run(&share_state::World { now, settings: &self.share_state, partitions_count: &partitions_count })
    }

    pub fn with_groups_world<R>(&self, now: Now, run: impl FnOnce(&World<'_>) -> R) -> R {
        let group_settings = |group: &str| {
            let resource = Resource { kind: ResourceKind::GROUP, name: group.to_owned() };
            self.image
                .config(&resource)
                .map_or_else(|| self.defaults.clone(), |own| of_group(&self.layers, own))
        };
        run(&World {
            now,
            retention_time: self.retention_hold.apply(now).wall,
            topics: self,
            settings: &self.settings,
            group_settings: &group_settings,
        })
    }
}

impl Topics for View {
    fn named(&self, name: &str) -> Option<Topic> {
        self.image.topic_named(name).map(|topic| of_topic(topic))
    }

    fn with_id(&self, id: Uuid) -> Option<Topic> {
        self.image.topic(id).map(|topic| of_topic(topic))
    }

    fn names(&self) -> Names {
        let image = Arc::clone(&self.image);
        Names::new(move || image.topic_ids().iter().map(|(name, _)| name.to_string()).collect())
    }

    fn racks(&self, id: Uuid, partition: i32) -> Vec<String> {
        let replicas =
            self.image.partition(id, PartitionIndex(partition)).map(|partition| &partition.replicas);
        let brokers = replicas.into_iter().flatten().filter_map(|id| self.image.brokers.get(id));
        brokers.filter_map(|broker| broker.rack.clone()).collect()
    }

    fn version(&self) -> u64 {
        self.version
    }

    fn changes(&self) -> &TopicChanges {
        &self.changes
    }
}

/// A topic as groups see it.
#[must_use]
pub fn of_topic(topic: &metadata::topics::Topic) -> Topic {
    Topic { id: topic.id, name: topic.name.to_string(), partitions: topic.partitions.len() as i32 }
}

/// The broker-wide group settings.
#[must_use]
pub fn settings(node: &Node) -> Settings {
    let fixed = &node.identity.config.fixed;
    let dynamic = &node.layers.settings;
    let migration: String = dynamic.read("group.consumer.migration.policy");
    Settings {
        session_timeout_ms_min: fixed.group_min_session_timeout_ms,
        session_timeout_ms_max: fixed.group_max_session_timeout_ms,
        members_count_max: fixed.group_max_size,
        initial_rebalance_delay_ms: fixed.group_initial_rebalance_delay_ms,
        offset_metadata_size_max: fixed.offset_metadata_max_bytes,
        offsets_retention_ms: i64::from(fixed.offsets_retention_minutes) * 60_000,
        offsets_check_interval_ms: fixed.offsets_retention_check_interval_ms,
        is_consumer_protocol_on: has_consumer_protocol(node),
        consumer_members_count_max: dynamic.read("group.consumer.max.size"),
        consumer_assignors: assignor_names(&dynamic.read::<Vec<String>>("group.consumer.assignors")),
        consumer_migration: match migration.to_ascii_lowercase().as_str() {
            "disabled" => Migration::Disabled,
            "upgrade" => Migration::Upgrade,
            "downgrade" => Migration::Downgrade,
            _ => Migration::Both,
        },
        consumer_regex_refresh_interval_ms: i64::from(
            dynamic.read::<i32>("group.consumer.regex.refresh.interval.ms"),
        ),
        share_members_count_max: dynamic.read("group.share.max.size"),
        streams_members_count_max: dynamic.read("group.streams.max.size"),
        slices: node.identity.slices,
    }
}

fn of_share_state(node: &Node) -> share_state::Settings {
    let fixed = &node.identity.config.fixed;
    share_state::Settings {
        updates_per_snapshot: fixed.share_coordinator_snapshot_update_records_per_snapshot as u32,
        prune_interval_ms: i64::from(fixed.share_coordinator_state_topic_prune_interval_ms),
        cold_snapshot_interval_ms: i64::from(fixed.share_coordinator_cold_partition_snapshot_interval_ms),
        slice_count: node.identity.slices.step_count,
    }
}

/// The broker-wide transaction settings.
#[must_use]
pub fn of_transactions(node: &Node) -> transactions::Settings {
    let fixed = &node.identity.config.fixed;
    transactions::Settings {
        timeout_ms_max: fixed.transaction_max_timeout_ms,
        id_expiration_ms: i64::from(fixed.transactional_id_expiration_ms),
        abort_interval_ms: i64::from(fixed.transaction_abort_timed_out_cleanup_interval_ms),
        expiration_interval_ms: i64::from(fixed.transaction_remove_expired_cleanup_interval_ms),
        is_two_phase_on: fixed.transaction_two_phase_commit_enable,
        version: node.image.features.level(TRANSACTION_VERSION),
        slice_count: node.identity.slices.step_count,
    }
}

/// Whether groups of KIP-848 are served.
#[must_use]
pub fn has_consumer_protocol(node: &Node) -> bool {
    let protocols = &node.identity.config.fixed.group_coordinator_rebalance_protocols;
    node.image.features.level(GROUP_VERSION) >= 1 && protocols.iter().any(|protocol| protocol == "consumer")
}

/// Whether share groups are served. `group.coordinator.rebalance.protocols` does not decide that.
#[must_use]
pub fn has_share_groups(node: &Node) -> bool {
    node.image.features.level(SHARE_VERSION) >= 1
}

/// Whether streams groups are served.
#[must_use]
pub fn has_streams_groups(node: &Node) -> bool {
    let protocols = &node.identity.config.fixed.group_coordinator_rebalance_protocols;
    node.image.features.level(STREAMS_VERSION) >= 1 && protocols.iter().any(|protocol| protocol == "streams")
}

fn of_group(layers: &Layers, own: &Props) -> GroupSettings {
    let config = GroupConfig::resolve(layers, own);
    GroupSettings {
        consumer: Timing {
            session_timeout_ms: config.consumer_session_timeout_ms,
            heartbeat_interval_ms: config.consumer_heartbeat_interval_ms,
            assignment_interval_ms: config.consumer_assignment_interval_ms,
        },
        share: Timing {
            session_timeout_ms: config.share_session_timeout_ms,
            heartbeat_interval_ms: config.share_heartbeat_interval_ms,
            assignment_interval_ms: config.share_assignment_interval_ms,
        },
        streams: StreamsSettings {
            timing: Timing {
                session_timeout_ms: config.streams_session_timeout_ms,
                heartbeat_interval_ms: config.streams_heartbeat_interval_ms,
                assignment_interval_ms: config.streams_assignment_interval_ms,
            },
            initial_rebalance_delay_ms: config.streams_initial_rebalance_delay_ms,
            standbys_count: config.streams_num_standby_replicas,
            rack_aware_tags: config.streams_rack_aware_assignment_tags.into(),
            task_offset_interval_ms: config.streams_task_offset_interval_ms,
            acceptable_recovery_lag: config.streams_acceptable_recovery_lag,
        },
    }
}
