//! The admin client of the share group. It sets the group's configs, monitors its lag, and reads its
//! dead-letter topic.

use history::share::Event;
use metadata::records::{Resource, ResourceKind};
use protocol::Offset;
use protocol::client::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::{Client, DEAD_LETTERS, KEPT, partitions_of};
use crate::share::{GROUP, ShareGroup};

impl Client {
    pub async fn configure_share_group(mut self, group: ShareGroup) {
        while self.world().cluster.audit.image.topic_named(DEAD_LETTERS).is_none() {
            self.make_topic(DEAD_LETTERS, 1).await;
            self.sleep(50).await;
        }
        let isolation = if group.reads_committed { "read_committed" } else { "read_uncommitted" };
        let mut configs = vec![
            ("share.delivery.count.limit", group.delivery_count_max.to_string()),
            ("share.record.lock.duration.ms", group.lock_ms.to_string()),
            (
                "share.auto.offset.reset",
                if group.starts_at_latest { "latest" } else { "earliest" }.to_owned(),
            ),
            ("share.isolation.level", isolation.to_owned()),
        ];
        if group.has_dead_letters {
            configs.push(("errors.deadletterqueue.topic.name", DEAD_LETTERS.to_owned()));
            configs.push(("errors.deadletterqueue.copy.record.enable", self.rng.one_in(2).to_string()));
        }
        let configs = configs.into_iter().map(|(name, value)| AlterableConfig {
            name: name.into(),
            config_operation: 0,
            value: Some(value.into()),
        });
        let resources = vec![AlterConfigsResource {
            resource_type: 32,
            resource_name: GROUP.into(),
            configs: configs.collect(),
        }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let resource = Resource { kind: ResourceKind::GROUP, name: GROUP.to_owned() };
        while self.world().cluster.audit.image.config(&resource).is_none() {
            self.send_to_any_broker(1, &request).await;
            self.sleep(50).await;
        }
    }

    pub(super) async fn monitor_share_group(&mut self) {
        while self.goes_on() {
            self.describe_lags(false).await;
            self.sleep(1_000).await;
        }
    }

    /// Returns the lags from DescribeShareGroupOffsets, and records the start offsets, which must never
    /// decrease.
    pub(super) async fn describe_lags(&mut self, is_settled: bool) -> Vec<i64> {
        let broker = self.coordinator(0, GROUP).await;
        let now = self.now();
        for partition in 0..partitions_of(KEPT) {
            let world = &mut *self.world();
            let end = world.cluster.audit.committed_end(world.kept(partition));
            world.share.ends.push((now, partition, end));
        }
        let before = self.world().share.starts.clone();
        let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: None }];
        let request = DescribeShareGroupOffsetsRequest { groups };
        let lags = self.request(broker, 1, &request, |client, response| {
            let group = &response.groups[0];
            client.log(format_args!("is told {group:?}"));
            let rows = group.topics.iter().flat_map(|topic| &topic.partitions);
            let mut lags = Vec::new();
            for row in rows.filter(|row| row.error_code == 0) {
                let world = &mut *client.world();
                let start = world.share.starts.entry(row.partition_index).or_insert(-1);
                *start = row.start_offset.max(*start);
                // An isolated coordinator may not know that it is deposed.
                let known = before.get(&row.partition_index).copied().unwrap_or(-1);
                assert!(
                    !is_settled || row.start_offset >= known,
                    "Q4 a start offset moves back: from {known}, {row:?}"
                );
                lags.push(row.lag);
            }
            (group.error_code == 0).then_some(lags)
        });
        let Some(lags) = lags.await.flatten() else {
            self.back_off().await;
            return Vec::new();
        };
        lags
    }

    pub async fn read_dead_letters(mut self) {
        let mut next = Offset::ZERO;
        loop {
            let Some(route) = self.route(DEAD_LETTERS, 0).await else {
                self.back_off().await;
                continue;
            };
            if next.0 >= self.world().cluster.audit.committed_end(route.key) {
                return;
            }
            let partitions = vec![FetchPartition {
                fetch_offset: next.0,
                partition_max_bytes: 1 << 20,
                ..Default::default()
            }];
            let topics = vec![FetchTopic { topic: DEAD_LETTERS.into(), partitions, ..Default::default() }];
            let request = FetchRequest { topics, ..Default::default() };
            let fetched = self.request(route.leader, 12, &request, |_, response| {
                let bytes = response.responses[0].partitions[0].records.as_deref().unwrap_or_default();
                client::decode_records(bytes, next).expect("S6 records are sound")
            });
            let Some((letters, behind)) = fetched.await.filter(|(letters, _)| !letters.is_empty()) else {
                self.back_off().await;
                continue;
            };
            next = behind;
            for letter in letters {
                let number = |name: &str| -> i64 {
                    let header = letter.headers.iter().find(|(key, _)| key == name.as_bytes());
                    let value = header
                        .and_then(|(_, value)| value.as_deref())
                        .expect("Q2 a dead letter lacks a header");
                    String::from_utf8_lossy(value).parse().expect("a number")
                };
                let record = (number("__dlq.errors.partition") as u32, number("__dlq.errors.offset"));
                self.world().share.events.push(Event::DeadLettered { record });
                self.mark("a dead letter is written");
            }
        }
    }
}
