//! Which brokers `corelog.failover=fast` fences early.

use super::*;

impl Script {
    fn with_short_sessions() -> Self {
        let mut script = Self::with_brokers(3);
        script.controller.settings.short_session_ms = Some(750);
        script.elected().committed();
        script
    }

    /// Lets these brokers heartbeat every 100 ms.
    fn beat(&mut self, ids: &[i32], for_ms: i64) -> &mut Self {
        for _ in 0..for_ms / 100 {
            self.wait(100).committed();
            for id in ids {
                self.heartbeat(*id, |_| {}).committed();
            }
        }
        self
    }

    fn fenced_ids(&self) -> Vec<i32> {
        self.log.image().brokers.values().filter(|it| it.fenced).map(|it| it.id.0).collect()
    }
}

const NONE: [i32; 0] = [];

#[test]
fn only_a_broker_that_has_heartbeated_fast_is_fenced_early() {
    let mut s = Script::with_short_sessions();
    for _ in 0..10 {
        s.beat(&[1, 2], 400).beat(&[1, 2, 3], 100);
    }
    assert_eq!(s.beat(&[1], 700).fenced_ids(), NONE);
    assert_eq!(s.beat(&[1], 100).fenced_ids(), [2]);
    assert_eq!(s.beat(&[1], 8_000).fenced_ids(), [2]);
    assert_eq!(s.beat(&[1], 500).fenced_ids(), [2, 3]);
    assert_eq!(s.controller.early_fencings(), 1);
}

#[test]
fn a_stuttering_controller_fences_a_dead_broker_as_early_as_kafka() {
    let mut s = Script::with_short_sessions();
    s.beat(&[1, 2, 3], 1_000);
    for _ in 0..19 {
        s.wait(400).committed().beat(&[1, 2], 100);
    }
    assert_eq!(s.fenced_ids(), [3]);
}

#[test]
fn the_frequent_heartbeats_of_a_restart_earn_no_short_session() {
    let mut s = Script::with_short_sessions();
    s.beat(&[1, 2, 3], 1_000).heartbeat(3, |it| it.want_shut_down = true).register(3, 33, -1);
    let registered = s.end - 1;
    for _ in 0..20 {
        s.beat(&[1, 2], 100).heartbeat(3, |it| it.current_metadata_offset = registered);
    }
    assert_eq!(s.beat(&[1, 2], 5_000).fenced_ids(), NONE);
}

#[test]
fn a_controller_that_is_paused_cut_off_or_new_fences_no_broker_early() {
    let mut s = Script::with_short_sessions();
    assert_eq!(s.beat(&[1, 2, 3], 1_000).wait(60_000).fenced_ids(), NONE);
    assert_eq!(s.beat(&[1, 2], 600).fenced_ids(), NONE);
    assert_eq!(s.beat(&[1, 2, 3], 100).beat(&[1], 5_000).fenced_ids(), NONE);
    assert_eq!(s.elected().beat(&[1, 2], 5_000).fenced_ids(), NONE);
}

#[test]
fn a_short_session_stands_still_while_the_heartbeat_waits_for_a_commit() {
    let mut s = Script::with_short_sessions();
    s.beat(&[1, 2, 3], 1_000).register(4, 4, -1).heartbeat(3, |_| {});
    for _ in 0..20 {
        s.wait(100).heartbeat(1, |_| {}).heartbeat(2, |_| {});
    }
    assert_eq!(s.committed().beat(&[1, 2], 700).fenced_ids(), [4]);
    assert_eq!(s.beat(&[1, 2], 100).fenced_ids(), [3, 4]);
}

/// Broker 3 has handed its partition over, and pauses its heartbeats.
fn in_a_grace_period() -> Script {
    let mut s = Script::with_short_sessions();
    s.create(&[topic("t", 3, 3)]).committed();
    s.beat(&[1, 2, 3], 1_000).heartbeat(3, |it| it.want_shut_down = true).committed();
    assert!(s.log.image().brokers.get(&BrokerId(3)).is_some_and(|it| it.in_controlled_shutdown));
    s
}

#[test]
fn the_short_session_of_a_stopping_broker_is_longer_by_its_grace_period() {
    let mut s = in_a_grace_period();
    assert_eq!(s.beat(&[1, 2], 2_700).fenced_ids(), NONE);
    assert_eq!(s.beat(&[1, 2], 100).fenced_ids(), [3]);
}

#[test]
fn a_stopping_broker_does_not_hide_that_the_controller_is_cut_off() {
    let mut s = in_a_grace_period();
    s.heartbeat(2, |it| it.want_shut_down = true).committed();
    assert_eq!(s.beat(&[], 1_500).fenced_ids(), NONE);
    assert_eq!(s.beat(&[1], 3_000).fenced_ids(), [2, 3]);
}
