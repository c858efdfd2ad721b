//! The real balancing driver empties a broker and fills it again, under transactional load. Each time the
//! tool, the controller or a target broker is killed in mid-move.
//!
//! Besides the audit of every run:
//! - B1: a run ends with its work done or cancelled, and with every replication factor as it was.
//! - B2: in the end all configs are as before, so no throttle, cordon or record of the driver stays.
//! - B3: an operator's throttles and reassignment are intact after every step.

use std::cell::RefMut;
use std::collections::{BTreeMap, BTreeSet};

use kafka_client::admin::configs::{Op, Resource};
use kafka_client::balance::{Admin, Driver, Event, Settings, State, Task, is_transient};
use metadata::records::ResourceKind;
use protocol::{BrokerId, Rng};
use sim::disk::Crash;
use sim::queue::MS;
use sim::seeds;

use crate::clients::tool::Tool;
use crate::clients::{Client, KEPT, LOOSE, TRIMMED};
use crate::cluster::Cluster;
use crate::plan::{Fault, FaultKind, FaultProfile, Plan, Target, Work, pick};
use crate::simulation::{Report, Simulation};
use crate::sum_up;

#[derive(Clone, Copy, Debug)]
enum Victim {
    Tool,
    Controller,
    Target,
}

struct Scenario {
    tool: Tool,
    rng: Rng,
    /// Each element of each config's value before the driver first ran.
    configs: BTreeSet<String>,
    /// The stopped broker for which the operator's reassignment waits.
    awaited: Option<i32>,
    /// The name of the next driver.
    process: u32,
}

const STEP_MS: u64 = 500;
const RUN_MS_MAX: u64 = 240_000;
const CANCEL_AFTER_MS: u64 = 4_000;
const RATE: u64 = 50_000;

#[test]
fn seeded_moves_outlive_the_tool_the_controller_and_their_target() {
    let outcome = seeds::run("BALANCE", 1, run);
    let count = outcome.reports.len();
    let marks = sum_up(outcome);
    for (within, what) in [
        (2, "the tool is killed"),
        (2, "the controller is killed in mid-move"),
        (2, "a target is killed in mid-move"),
        (50, "the tool is killed with a reassignment in flight"),
        (50, "a move to a dead target is cancelled"),
        (50, "a killed run is cancelled"),
    ] {
        assert!(count < within || marks.contains_key(what), "in {count} seeds not once: {what}");
    }
}

fn run(seed: u64) -> Report {
    let plan = Plan::with_layouts(seed, FaultProfile::Rough, &[(3, 0, 5), (1, 1, 6)]);
    let [a, b, c, leaving, spare] = plan.brokers[..] else { panic!("each layout has five brokers") };
    let victim = |number: u64| [Victim::Tool, Victim::Controller, Victim::Target][(number % 3) as usize];
    let mut simulation = Simulation::new(&plan);
    simulation.settle();
    simulation.add(Client::make_topics);
    simulation.settle();
    let tool = Tool::new(simulation);
    let rng = Rng::new(seed);
    let mut scenario = Scenario { tool, rng, configs: BTreeSet::new(), awaited: None, process: 0 };
    scenario.act_as_operator([a, b, c, leaving], spare);
    for work in [Work::Produce(KEPT), Work::Produce(TRIMMED), Work::Transact(0), Work::Read(KEPT)] {
        scenario.tool.simulation.add(|client| client.work(work));
    }
    scenario.tool.simulation.pass(2_000);

    scenario.drive_despite(
        victim(seed),
        &Task::Decommission(vec![leaving]),
        &State::AwaitingStop(vec![leaving]),
    );
    assert_eq!(scenario.counts(None, usize::MAX)[&leaving], 0, "B1 the broker is not empty");
    scenario.awaited = None;
    scenario.cluster().boot(spare as usize);
    scenario.wait_until_healthy();
    assert_eq!(scenario.drive(&Task::Cancel(vec![leaving])), Some(State::Done));
    scenario.drive_despite(victim(seed + 1), &Task::Balance, &State::Done);
    scenario.finish()
}

/// The broker that a move of the driver is adding, if one is in flight.
fn target(cluster: &Cluster, awaited: Option<i32>) -> Option<usize> {
    let mut adding = cluster.audit.image.partitions().flat_map(|(_, _, partition)| &partition.adding);
    adding.find(|id| Some(id.0) != awaited).map(|id| id.0 as usize)
}

impl Scenario {
    fn cluster(&self) -> RefMut<'_, Cluster> {
        RefMut::map(self.tool.simulation.world.borrow_mut(), |world| &mut world.cluster)
    }

    fn now_ms(&self) -> u64 {
        self.cluster().queue.now() / MS
    }

    /// Puts all partitions on `brokers`, sets throttles, and starts a reassignment to the stopped `spare`.
    fn act_as_operator(&mut self, brokers @ [a, b, c, _]: [i32; 4], spare: i32) {
        let mut targets = BTreeMap::new();
        for (topic, index, _) in self.cluster().audit.image.partitions() {
            let replicas = brokers.into_iter().cycle().skip(targets.len()).take(3).collect();
            targets.insert((topic.name.to_string(), index.0), Some(replicas));
        }
        targets.insert((LOOSE.to_owned(), 0), Some(vec![a, b, c]));
        self.retry(|tool| tool.reassign(&targets).is_ok_and(|rejected| rejected.is_empty()));
        for (resource, name, key, value) in [
            (Resource::Topic, KEPT, "leader.replication.throttled.replicas", format!("0:{a},1:{b},2:{c}")),
            (Resource::Topic, TRIMMED, "follower.replication.throttled.replicas", "*".to_owned()),
            (Resource::Broker, "", "leader.replication.throttled.rate", (RATE + 1).to_string()),
            (Resource::Broker, &a.to_string(), "follower.replication.throttled.rate", (RATE + 2).to_string()),
        ] {
            let changes = [(key.to_owned(), Op::Set, Some(value))];
            if !self.rng.one_in(3) {
                self.retry(|tool| tool.alter(resource, name, &changes).is_ok());
            }
        }
        self.tool.simulation.settle();
        let target = Target::Node(spare as usize);
        self.cluster().fault(Fault { at_ms: 0, for_ms: 10 * RUN_MS_MAX, target, kind: FaultKind::Stop });
        self.retry(|tool| tool.simulation.world.borrow().cluster.hosts[spare as usize].node.is_none());
        let targets = [((LOOSE.to_owned(), 0), Some(vec![a, b, spare]))].into();
        self.retry(|tool| tool.reassign(&targets).is_ok_and(|rejected| rejected.is_empty()));
        self.configs = self.current_configs();
        self.awaited = Some(spare);
    }

    #[track_caller]
    fn retry(&mut self, mut attempt: impl FnMut(&mut Tool) -> bool) {
        let deadline_ms = self.now_ms() + RUN_MS_MAX;
        while !attempt(&mut self.tool) {
            assert!(self.now_ms() < deadline_ms, "the operator waits in vain");
            self.tool.simulation.pass(STEP_MS);
        }
    }

    fn wait_until_healthy(&mut self) {
        let awaited = self.awaited;
        self.retry(|tool| {
            let Cluster { audit, hosts, .. } = &tool.simulation.world.borrow().cluster;
            let is_down = |id: &usize| hosts[*id].node.as_ref().is_none_or(|node| !node.ready);
            (0..hosts.len()).filter(is_down).all(|id| Some(id as i32) == awaited)
                && audit.image.partitions().all(|(_, _, partition)| partition.isr.len() >= 3)
        });
        // The brokers' metadata follows the controller's.
        self.tool.simulation.pass(2 * STEP_MS);
    }

    /// If the kill keeps the first run from its goal, a second one must reach it.
    fn drive_despite(&mut self, victim: Victim, task: &Task, goal: &State) {
        self.arm(victim);
        match self.drive(task) {
            Some(state) if state == *goal && self.tool.writes_left.is_none() => return,
            Some(_) => self.wait_until_healthy(),
            None => self.recover_from_kill(),
        }
        self.tool.restart();
        assert_eq!(self.drive(task).as_ref(), Some(goal), "B1 the second run of {task:?} after {victim:?}");
    }

    fn arm(&mut self, victim: Victim) {
        if let Victim::Tool = victim {
            self.tool.writes_left = Some(4 + self.rng.below(20));
            return;
        }
        let awaited = self.awaited;
        let for_ms = pick(&mut self.rng, &[200, 2_000, 4 * CANCEL_AFTER_MS]);
        let kind = FaultKind::Crash(
            pick(&mut self.rng, &[Crash::Process, Crash::Machine]),
            pick(&mut self.rng, &[0, 0, 5]),
        );
        self.tool.trigger = Some(Box::new(move |cluster| {
            let (target, what) = match (target(cluster, awaited), victim) {
                (None, _) => return false,
                (Some(node), Victim::Target) => (Target::Node(node), "a target is killed in mid-move"),
                (Some(_), _) => (Target::Controller, "the controller is killed in mid-move"),
            };
            cluster.audit.mark(what);
            cluster.fault(Fault { at_ms: 0, for_ms, target, kind });
            true
        }));
    }

    /// The next driver has the same name, or waits for the lease to expire, or cancels the moves.
    fn recover_from_kill(&mut self) {
        self.cluster().audit.mark("the tool is killed");
        if target(&self.cluster(), self.awaited).is_some() {
            self.cluster().audit.mark("the tool is killed with a reassignment in flight");
        }
        self.process += u32::from(self.rng.one_in(2));
        if self.rng.one_in(3) {
            self.tool.restart();
            assert_eq!(self.drive(&Task::Cancel(Vec::new())), Some(State::Done), "B1 the cancellation");
            self.cluster().audit.mark("a killed run is cancelled");
        }
    }

    /// Runs one driver to its end. Returns `None` if the tool is killed first.
    fn drive(&mut self, task: &Task) -> Option<State> {
        let mut settings = Settings {
            throttle_bytes_per_second: RATE,
            cancel_after_ms: CANCEL_AFTER_MS,
            ..Settings::default()
        };
        // Hosts differ in their number of log dirs, and with load their counts would follow that.
        settings.goals.load_margin_percent = None;
        let mut driver = Driver::new(&format!("tool-{}", self.process), task.clone(), settings);
        let deadline_ms = self.now_ms() + RUN_MS_MAX;
        loop {
            let now_ms = self.now_ms();
            let result = driver.step(&mut self.tool, now_ms);
            self.cluster().audit.log(format_args!("DRIVER {task:?}: {result:?}"));
            assert!(now_ms < deadline_ms, "B1 {task:?} does not end: {result:?}");
            self.check_operators_work();
            match result {
                _ if self.tool.writes_left == Some(0) => return None,
                Err(error) => assert!(is_transient(&error), "B1 the driver gives up: {error}"),
                Ok(status) if status.state.is_final() || matches!(status.state, State::AwaitingStop(_)) => {
                    self.check_nothing_in_flight();
                    return Some(status.state);
                }
                Ok(status) => {
                    if status
                        .events
                        .iter()
                        .any(|event| matches!(event, Event::Abandoned(_, why) if why.ends_with("is down")))
                    {
                        self.cluster().audit.mark("a move to a dead target is cancelled");
                    }
                }
            }
            self.tool.simulation.pass(STEP_MS);
        }
    }

    fn check_operators_work(&self) {
        let lost = &self.configs - &self.current_configs();
        assert!(lost.is_empty(), "B3 the operator's configs are gone: {lost:?}");
        for (topic, _, partition) in self.cluster().audit.image.partitions() {
            assert_eq!(
                partition.replicas.len() - partition.adding.len(),
                3,
                "B1 {}: {partition:?}",
                topic.name
            );
            if let Some(awaited) = self.awaited.filter(|_| &*topic.name == LOOSE) {
                assert_eq!(
                    partition.adding,
                    [BrokerId(awaited)],
                    "B3 the operator's reassignment has changed"
                );
            }
        }
    }

    fn check_nothing_in_flight(&self) {
        assert_eq!(target(&self.cluster(), self.awaited), None, "B1 a run has ended in mid-move");
        let added = &self.current_configs() - &self.configs;
        assert!(added.iter().all(|config| !config.contains("throttled")), "B2 a throttle stays: {added:?}");
    }

    fn current_configs(&self) -> BTreeSet<String> {
        let cluster = self.cluster();
        let mut all = BTreeSet::new();
        for kind in [ResourceKind::TOPIC, ResourceKind::BROKER] {
            for (name, configs) in cluster.audit.image.configured(kind) {
                for (key, value) in configs.iter() {
                    all.extend(value.split(',').map(|element| format!("{kind:?} {name}: {key}={element}")));
                }
            }
        }
        all
    }

    /// How often each broker is among the first `depth` replicas of a partition, of one topic or of all.
    fn counts(&self, topic: Option<&str>, depth: usize) -> BTreeMap<i32, usize> {
        let cluster = self.cluster();
        let replicas = || {
            let partitions = cluster.audit.image.partitions();
            partitions
                .filter(|(of, _, _)| topic.is_none_or(|name| name == &*of.name))
                .flat_map(|(_, _, partition)| partition.replicas.iter().take(depth))
        };
        cluster
            .plan
            .brokers
            .iter()
            .map(|&id| (id, replicas().filter(|replica| replica.0 == id).count()))
            .collect()
    }

    /// Whether each broker's replicas, in all and of each topic, are within one of its share of the log dirs.
    /// A plan leaves such counts alone, also if an interrupted run has reached them by chance.
    fn counts_follow_disks(&self) -> bool {
        let dirs = |id: &i32| self.cluster().plan.nodes[*id as usize].dirs.len();
        let topics: BTreeSet<_> =
            self.cluster().audit.image.partitions().map(|(topic, _, _)| topic.name.clone()).collect();
        topics.iter().map(|name| Some(&**name)).chain([None]).all(|topic| {
            let counts = self.counts(topic, usize::MAX);
            are_proportional(&counts.iter().map(|(id, count)| (*count, dirs(id))).collect::<Vec<_>>())
        })
    }

    fn finish(mut self) -> Report {
        self.tool.simulation.world.borrow_mut().ends_at = 0;
        self.tool.simulation.settle();
        let changed = &self.current_configs() ^ &self.configs;
        assert!(changed.is_empty(), "B2 configs differ in the end: {changed:?}");
        let [leaders, replicas] = [1, usize::MAX].map(|depth| self.counts(None, depth));
        let is_even = |counts: &BTreeMap<i32, usize>| {
            counts.values().all(|a| counts.values().all(|b| a.abs_diff(*b) <= 1))
        };
        assert!(is_even(&leaders), "B1 uneven leaders: {leaders:?}");
        assert!(is_even(&replicas) || self.counts_follow_disks(), "B1 uneven: {replicas:?}");
        let mut simulation = self.tool.simulation;
        simulation.add(async |mut client| {
            client.drain().await;
            client.check_transactional_offsets().await;
            client.check_transaction_states().await;
        });
        simulation.settle();
        simulation.end()
    }
}

/// Whether each broker's replicas, given with its log dirs, are within one of its share. No layout here has a
/// share above a topic's partitions, which the planner would cap.
fn are_proportional(brokers: &[(usize, usize)]) -> bool {
    let (total, all_dirs) =
        brokers.iter().fold((0, 0), |sums, (count, dirs)| (sums.0 + count, sums.1 + dirs));
    brokers.iter().all(|(count, dirs)| (count * all_dirs).abs_diff(total * dirs) < all_dirs)
}

#[test]
fn uneven_counts_pass_only_if_they_follow_the_disks() {
    assert!(are_proportional(&[(4, 2), (2, 1), (3, 1)]));
    assert!(!are_proportional(&[(2, 2), (4, 1), (2, 1)]), "the small broker has the most");
    assert!(!are_proportional(&[(3, 1), (2, 1), (1, 1)]), "equal disks");
}
