//! Simulates KIP-848 clients with lost responses, member crashes and coordinator failovers.
//!
//! No partition ever has two owners. Once the group settles, every partition has an owner, the assignment is
//! balanced, and a replay of the log matches the coordinator.

use std::collections::{BTreeMap, BTreeSet};

use coordinator::groups::World;
use coordinator::messages::{Client, Output, Request, Response};
use coordinator::settings::Settings;
use coordinator::work::Work;
use coordinator::{Groups, RequestId};
use protocol::client::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use protocol::{ErrorCode, Now, Rng, Uuid};

use crate::replay::{compacted, load};
use crate::script::{AllTopics, Entry, Host};

type Partitions = BTreeSet<(Uuid, i32)>;

#[derive(Default)]
struct Member {
    epoch: i32,
    owned: Partitions,
    topics: &'static str,
    /// The member has changes that it has not reported yet.
    has_changes: bool,
}

struct Simulation {
    groups: Groups,
    settings: Settings,
    topics: AllTopics,
    now: Now,
    log: Vec<Entry>,
    members: BTreeMap<String, Member>,
}

impl Simulation {
    fn act(&mut self, event: impl FnOnce(&mut Groups, &World<'_>, &mut Vec<Output>)) -> Option<Response> {
        let (mut reply, mut works) = self.handle(event);
        while let Some(work) = works.pop() {
            let computed = work.run();
            let (late, more) = self.handle(|groups, world, out| groups.computed(world, computed, out));
            reply = reply.or(late);
            works.extend(more);
        }
        reply
    }

    fn handle(
        &mut self,
        event: impl FnOnce(&mut Groups, &World<'_>, &mut Vec<Output>),
    ) -> (Option<Response>, Vec<Work>) {
        let group_settings = |_: &str| crate::script::group_settings();
        let world = World {
            now: self.now,
            retention_time: self.now.wall,
            topics: &self.topics,
            settings: &self.settings,
            group_settings: &group_settings,
        };
        let mut out = Vec::new();
        event(&mut self.groups, &world, &mut out);
        let mut reply = None;
        let mut works = Vec::new();
        for output in out {
            match output {
                Output::Write(write) => {
                    self.groups.committed(write.id, usize::MAX);
                    self.log.extend(Entry::of(write));
                }
                Output::Response(_, response) => reply = Some(response),
                Output::Compute(work) => works.push(*work),
                Output::Log(_) => {}
                Output::WriteMarker(_) | Output::Prune(_) | Output::ShareState(..) => {
                    unreachable!("not from a consumer group")
                }
            }
        }
        (reply, works)
    }

    fn beat(
        &mut self,
        request: ConsumerGroupHeartbeatRequest<'static>,
    ) -> ConsumerGroupHeartbeatResponse<'static> {
        let client =
            Client { version: 1, id: "client".to_owned(), host: "/127.0.0.1".to_owned(), describable: None };
        let request = Request::ConsumerHeartbeat(request);
        match self.act(|groups, world, out| groups.request(world, RequestId(1), &client, request, out)) {
            Some(Response::ConsumerHeartbeat(reply)) => reply,
            other => panic!("a heartbeat is answered by one: {other:?}"),
        }
    }

    /// Sends a heartbeat as a client would. A lost response leaves the member unchanged.
    fn heartbeat(&mut self, id: &str, is_lost: bool) {
        let member = &self.members[id];
        let joins = member.epoch == 0;
        let is_full = joins || member.has_changes;
        let mut owned = BTreeMap::<Uuid, Vec<i32>>::new();
        for (topic, partition) in &member.owned {
            owned.entry(*topic).or_default().push(*partition);
        }
        let owned = owned.into_iter().map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
        let request = ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: id.to_owned().into(),
            member_epoch: member.epoch,
            rebalance_timeout_ms: if is_full { 300_000 } else { -1 },
            subscribed_topic_names: is_full.then(|| member.topics.split('+').map(Into::into).collect()),
            topic_partitions: is_full.then(|| owned.collect()),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        let reply = self.beat(request);
        let member = self.members.get_mut(id).expect("it was there");
        if is_lost {
            member.has_changes = true;
            return;
        }
        member.has_changes = false;
        match ErrorCode::try_from(reply.error_code).expect("a code that Kafka has") {
            ErrorCode::None => {
                member.epoch = reply.member_epoch;
                if let Some(assignment) = reply.assignment {
                    let topics = assignment.topic_partitions.into_iter();
                    let all = topics.flat_map(|topic| {
                        topic.partitions.into_iter().map(move |partition| (topic.topic_id, partition))
                    });
                    let all = all.collect();
                    // The next heartbeat reports the revoked and added partitions.
                    member.has_changes = member.owned != all;
                    member.owned = all;
                }
            }
            ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId => {
                *member = Member { topics: member.topics, ..Member::default() };
            }
            error => panic!("{error:?}"),
        }
        self.check_owners();
    }

    fn check_owners(&self) {
        let mut taken = Partitions::new();
        for (id, member) in &self.members {
            for partition in &member.owned {
                assert!(taken.insert(*partition), "{id} and another own {partition:?}");
            }
        }
    }

    /// Reloads the coordinator from its log, optionally compacted, and checks that the group is unchanged.
    fn restart(&mut self, is_compacted: bool) {
        let before = self.shown();
        self.groups = if is_compacted { load(&compacted(&self.log)) } else { load(&self.log) };
        self.act(|groups, world, out| groups.loaded(world, out));
        assert_eq!(self.shown(), before);
    }

    fn shown(&mut self) -> Option<Response> {
        let request = Request::ConsumerDescribe("g".to_owned());
        self.act(|groups, world, out| groups.request(world, RequestId(1), &Client::default(), request, out))
    }

    fn wait(&mut self, ms: i64) {
        self.now.mono = self.now.mono.after_ms(ms);
        self.now.wall.0 += ms;
        self.act(|groups, world, out| groups.tick(world, out));
    }
}

#[test]
fn every_partition_converges_to_exactly_one_owner() {
    for seed in 0..40 {
        let host = Host::new(seed);
        let mut rng = Rng::new(seed);
        let mut simulation = Simulation {
            groups: host.groups,
            settings: host.settings,
            topics: AllTopics::default(),
            now: host.now,
            log: Vec::new(),
            members: BTreeMap::new(),
        };
        let is_uniform = seed % 3 > 0;
        for turn in 0..80 {
            let ids: Vec<_> = simulation.members.keys().cloned().collect();
            match rng.below(10) {
                0 | 1 => {
                    let topics = if is_uniform { "t+u" } else { ["t", "u", "t+u"][rng.below(3) as usize] };
                    simulation.members.insert(format!("m{turn}"), Member { topics, ..Member::default() });
                }
                // A crashed member stops sending heartbeats.
                2 if !ids.is_empty() => {
                    let id = &ids[rng.below(ids.len() as u64) as usize];
                    simulation.members.remove(id);
                }
                3 => simulation.restart(rng.one_in(2)),
                4 => simulation.wait(rng.below(2_000) as i64),
                _ => {
                    for id in ids {
                        if !rng.one_in(3) {
                            simulation.heartbeat(&id, rng.one_in(6));
                        }
                    }
                    simulation.wait(500);
                }
            }
        }
        // Without further faults, crashed members expire and the others reconcile.
        for _ in 0..60 {
            simulation.wait(2_000);
            for id in simulation.members.keys().cloned().collect::<Vec<_>>() {
                simulation.heartbeat(&id, false);
            }
        }
        let wanted: BTreeSet<_> =
            simulation.members.values().flat_map(|member| member.topics.split('+')).collect();
        let owned: usize = simulation.members.values().map(|member| member.owned.len()).sum();
        assert_eq!(owned, wanted.len() * 4, "seed {seed}: {:?}", simulation.shown());
        let sizes = || simulation.members.values().map(|member| member.owned.len());
        if is_uniform {
            assert!(sizes().max().unwrap_or(0) - sizes().min().unwrap_or(0) <= 1, "seed {seed}");
        }
        simulation.restart(true);
    }
}
