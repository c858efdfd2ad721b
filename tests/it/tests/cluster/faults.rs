//! Nodes are killed, frozen and restarted under load. No record may be lost, duplicated or reordered.
//!
//! The time for which partitions are unavailable is printed but not asserted. `CLUSTER_KILLS` sets the number
//! of kills, and `CLUSTER_SEED` their order.

use crate::SHORT_SESSIONS;
use it::cluster::{BOTH, Cluster};
use it::lacks;
use it::load::Load;
use protocol::Rng;
use std::ops::Range;
use std::time::{Duration, Instant};

/// The most kills per cluster, which keeps its logs small.
const KILLS_MAX: u64 = 50;

/// Kills of a leader, a follower, the active controller or all of three nodes.
pub struct Kills {
    count: u64,
    rng: Rng,
    /// How long it took after each kill of one node until all partitions took records.
    pauses: Vec<Duration>,
}

impl Kills {
    pub fn from_env() -> Self {
        let number =
            |name, default| std::env::var(name).map_or(default, |text| text.parse().expect("a number"));
        Self {
            count: number("CLUSTER_KILLS", 10),
            rng: Rng::new(number("CLUSTER_SEED", 1)),
            pauses: Vec::new(),
        }
    }

    /// The numbers of the kills that each cluster gets.
    pub fn per_cluster(&self) -> Vec<Range<u64>> {
        (0..self.count)
            .step_by(KILLS_MAX as usize)
            .map(|first| first..self.count.min(first + KILLS_MAX))
            .collect()
    }

    pub fn kill_and_restart(&mut self, cluster: &mut Cluster, load: &Load, number: u64) {
        let leader = wait_until_in_sync(cluster);
        let killed = match number % 10 {
            5 => cluster.ids().collect(),
            0 | 3 | 7 => vec![leader],
            1 | 4 | 8 => vec![cluster.quorum().leader],
            _ => vec![(leader + self.rng.below(2) as i32) % 3 + 1],
        };
        std::thread::sleep(Duration::from_micros(self.rng.below(50_000)));
        let since = Instant::now();
        killed.iter().for_each(|id| cluster[*id].kill());
        if killed.len() == 1 {
            load.wait_for_progress();
            self.pauses.push(since.elapsed());
        }
        cluster.start(killed);
    }

    pub fn print(self) {
        let Self { count, mut pauses, .. } = self;
        pauses.sort_unstable();
        // A skipped test has none.
        let Some(most) = pauses.last() else { return };
        let [median, p99] = [50, 99].map(|percent| pauses[(pauses.len() * percent).div_ceil(100) - 1]);
        println!(
            "{count} kills; until all partitions took records again: median {median:.0?}, p99 {p99:.0?}, most {most:.0?}"
        );
    }
}

fn under_load(word: &str, settings: &[(&str, &str)]) -> (Cluster, Load) {
    let own = [("min.insync.replicas", "2")];
    let cluster = Cluster::up(word, &[BOTH; 3], &[&own, settings].concat());
    let load = Load::start(&cluster, 3);
    (cluster, load)
}

/// Returns the leader of partition 0.
pub fn wait_until_in_sync(cluster: &Cluster) -> i32 {
    cluster.wait_for("t", "all are in sync", |partition| partition.isr.len() == 3)[0].leader
}

#[test]
fn kills_of_leaders_followers_controllers_and_all_at_once_lose_nothing() {
    let mut kills = Kills::from_env();
    for numbers in kills.per_cluster() {
        let (mut cluster, load) = under_load("kills", &SHORT_SESSIONS);
        numbers.for_each(|number| kills.kill_and_restart(&mut cluster, &load, number));
        load.wait_for_progress();
        load.check(&cluster);
    }
    kills.print();
}

#[test]
fn frozen_node_rejoins_the_isr_without_data_loss() {
    let (cluster, load) = under_load("frozen", &SHORT_SESSIONS);
    for is_controller in [false, true] {
        let controller = cluster.quorum().leader;
        let frozen = if is_controller { controller } else { controller % 3 + 1 };
        let since = Instant::now();
        cluster[frozen].signal("STOP");
        load.wait_for_progress();
        println!(
            "a frozen node (the controller: {is_controller}) held records up for {:.1?}",
            since.elapsed()
        );
        cluster[frozen].signal("CONT");
        // The node's stale metadata still shows it in the ISR. Creating a topic waits until every broker's
        // metadata has caught up.
        cluster.create(&format!("after-{is_controller}"), 1, 1);
        wait_until_in_sync(&cluster);
    }
    load.check(&cluster);
}

#[test]
fn rolling_restart_does_not_wait_for_the_session_timeout() {
    let (mut cluster, load) = under_load("roll", &[("broker.session.timeout.ms", "600000")]);
    for id in cluster.ids() {
        assert!(cluster[id].stop().success());
        let log = cluster[id].log();
        assert!(lacks(&log, "controlled shutdown timed out") && !log.contains("level=error"));
        load.wait_for_progress();
        cluster.start([id]);
        wait_until_in_sync(&cluster);
    }
    load.check(&cluster);
}

#[test]
fn five_nodes_continue_while_their_controller_is_dead_and_another_is_frozen() {
    let mut cluster = Cluster::up("five", &[BOTH; 5], &SHORT_SESSIONS);
    let load = Load::start(&cluster, 5);
    for round in 0..if crate::is_full() { 8 } else { 1 } {
        wait_until_in_sync(&cluster);
        let killed = cluster.quorum().leader;
        let frozen = (killed + round % 4) % 5 + 1;
        cluster[frozen].signal("STOP");
        cluster[killed].kill();
        load.wait_for_progress();
        cluster[frozen].signal("CONT");
        cluster.start([killed]);
        cluster.create(&format!("after-{round}"), 1, 1);
    }
    load.check(&cluster);
}
