//! The short broker sessions of `corelog.failover=fast`. They run beside the sessions of `brokers`, and can
//! only end one early.
//!
//! Invariants:
//! - A broker gets a short session only after a series of fast heartbeats, in one incarnation and at this
//!   controller. The exception is the silent previous leader, if its registration says that it sends them.
//! - A short session does not run while its broker waits for this controller's response. In a controlled
//!   shutdown it is longer by the grace period, during which the broker sends no heartbeat.
//! - All start over when this controller was paused, or when most brokers are silent at once: then the
//!   controller is more likely cut off than they are.

use std::collections::BTreeMap;

use protocol::{BrokerId, Mono, Offset};

use super::Request;
use crate::config::failover::{FAST_HEARTBEATS_FEATURE, GRACE_PERIOD_MS_MAX, HEARTBEAT_GAP_MS_MAX};
use crate::image::Image;
use crate::records::Record;

/// The length of the series that earns a short session.
const FAST_HEARTBEATS_COUNT: u8 = 5;
const CHECK_INTERVAL_MS: i64 = 100;
/// A check that is this late shows that the controller was paused.
const PAUSE_MS: i64 = 100;

pub(super) struct ShortSessions {
    timeout_ms: i64,
    /// Only unfenced brokers.
    brokers: BTreeMap<BrokerId, Heartbeats>,
    /// The offset of the last change to a broker. Brokers of any timing heartbeat early until they have it.
    changed_offset: Offset,
    check_at: Mono,
}

#[derive(Default)]
struct Heartbeats {
    /// The time and the metadata offset of the last one.
    last: Option<(Mono, Offset)>,
    fast_count: u8,
    silent_since: Mono,
    grace_ms: i64,
    /// The broker's response waits until this end offset is committed.
    pending_end: Option<Offset>,
}

impl ShortSessions {
    pub(super) fn new(timeout_ms: i64, now: Mono, end: Offset) -> Self {
        Self { timeout_ms, brokers: BTreeMap::new(), changed_offset: end.plus(-1), check_at: now }
    }

    pub(super) fn deadline(&self) -> Mono {
        self.running().map(|(_, since)| since.after_ms(self.timeout_ms)).fold(self.check_at, Mono::min)
    }

    /// Returns the start of a pause of this controller that has just ended.
    pub(super) fn detect_pause(&mut self, now: Mono) -> Option<Mono> {
        (now >= self.check_at.after_ms(PAUSE_MS)).then(|| {
            self.restart(now);
            std::mem::replace(&mut self.check_at, now)
        })
    }

    /// Returns the brokers whose short sessions have ended.
    pub(super) fn expire(&mut self, now: Mono, image: &Image) -> Vec<BrokerId> {
        self.check_at = now.after_ms(CHECK_INTERVAL_MS);
        let silent = self.silent_for(self.timeout_ms / 2, now).filter(|id| self.brokers[id].grace_ms == 0);
        if 2 * silent.count() > image.brokers.values().filter(|broker| broker.is_active()).count() {
            self.restart(now);
        }
        let expired: Vec<BrokerId> = self.silent_for(self.timeout_ms, now).collect();
        self.brokers.retain(|id, _| !expired.contains(id));
        expired
    }

    /// `image` includes the request's own records.
    pub(super) fn on_request(
        &mut self,
        now: Mono,
        request: Request<'_>,
        image: &Image,
        pending_end: Option<Offset>,
    ) {
        let (id, epoch, offset) = match request {
            Request::BrokerHeartbeat(it) => (it.broker_id, it.broker_epoch, Some(it.current_metadata_offset)),
            // The next heartbeat waits on the same connection.
            Request::AssignReplicasToDirs(it) => (it.broker_id, it.broker_epoch, None),
            _ => return,
        };
        let registration = image.brokers.get(&BrokerId(id)).filter(|it| !it.fenced && it.epoch.0 == epoch);
        let Some(registration) = registration else { return };
        let broker = self.brokers.entry(BrokerId(id)).or_default();
        broker.silent_since = now;
        broker.pending_end = pending_end;
        broker.grace_ms = if registration.in_controlled_shutdown { GRACE_PERIOD_MS_MAX } else { 0 };
        let Some(offset) = offset else { return };
        let is_leaving = matches!(request, Request::BrokerHeartbeat(it) if it.want_shut_down);
        broker.fast_count = match broker.last.replace((now, Offset(offset))) {
            Some(_) if broker.fast_count == FAST_HEARTBEATS_COUNT => FAST_HEARTBEATS_COUNT,
            Some((at, offset)) if now <= at.after_ms(HEARTBEAT_GAP_MS_MAX) && !is_leaving => {
                broker.fast_count + u8::from(offset >= self.changed_offset)
            }
            _ => 0,
        };
    }

    /// `image` includes the record.
    pub(super) fn on_record(&mut self, record: &Record, offset: Offset, image: &Image) {
        if matches!(
            record,
            Record::RegisterBroker(_) | Record::BrokerChange(_) | Record::UnregisterBroker { .. }
        ) {
            self.changed_offset = offset;
            self.brokers.retain(|id, _| image.brokers.get(id).is_some_and(|broker| !broker.fenced));
        }
    }

    pub(super) fn on_committed(&mut self, now: Mono, end: Offset) {
        for broker in self.brokers.values_mut() {
            if broker.pending_end.take_if(|pending| *pending <= end).is_some() {
                broker.silent_since = now;
            }
        }
    }

    /// A contact at `now` shows that the previous leader is alive, so its broker is treated as any other.
    pub(super) fn on_previous_leader(&mut self, now: Mono, id: BrokerId, contact: Mono, image: &Image) {
        self.brokers.remove(&id);
        let mut features = image.controllers.get(&id).into_iter().flat_map(|controller| &controller.features);
        if contact < now && features.any(|feature| feature.name == FAST_HEARTBEATS_FEATURE) {
            let fast =
                Heartbeats { fast_count: FAST_HEARTBEATS_COUNT, silent_since: now, ..Default::default() };
            self.brokers.insert(id, fast);
        }
    }

    pub(super) fn restart(&mut self, now: Mono) {
        self.brokers.values_mut().for_each(|broker| broker.silent_since = now);
    }

    fn silent_for(&self, ms: i64, now: Mono) -> impl Iterator<Item = BrokerId> {
        self.running().filter(move |(_, since)| since.after_ms(ms) <= now).map(|(id, _)| id)
    }

    fn running(&self) -> impl Iterator<Item = (BrokerId, Mono)> {
        let is_running = |it: &Heartbeats| it.fast_count == FAST_HEARTBEATS_COUNT && it.pending_end.is_none();
        let running = self.brokers.iter().filter(move |(_, it)| is_running(it));
        running.map(|(id, it)| (*id, it.silent_since.after_ms(it.grace_ms)))
    }
}
