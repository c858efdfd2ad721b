//! Client quotas (KIP-13, KIP-124): tracks the usage of users and client ids, and computes throttle times.
//!
//! Quota entities, precedence and sampling follow Kafka. A user and client id pair precedes a user, which
//! precedes a client id, and a name precedes the default. A rate covers `quota.window.num` samples of
//! `quota.window.size.seconds`.
//!
//! If static quotas are configured, all clients share them, and user and client id quotas are ignored.
//!
//! All shards count an entity's usage in one [`Meter`], and each throttles without coordination. The shard
//! that first sees an entity creates the meter and sends it to the others; no message follows until the
//! meter is removed as idle. If two shards create a meter at once, every shard keeps the later one
//! and moves the other's usage into it.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::messages::ids::CoreId;
use crate::messages::meter::{Meter, Window};
use crate::messages::quota::{QuotaKind, QuotaMeter, QuotaReport};
use crate::timing::slow::printable;
use metadata::access::{self, QuotaKey};
use metadata::config::static_quotas::{MinFreeSpace, StaticQuotas};
use metadata::image::Image;
use protocol::{Map, Mono};
use storage::DiskSpace;

/// The approximate size at which the quota cache is cleared, and the bytes per entry without its names.
const LIMITS_SIZE_MAX: usize = 4 << 20;
const LIMITS_ENTRY_SIZE: usize = 400;
/// The most meters. Further entities are not tracked until some expire; a client that invents client ids
/// evades their quotas anyway.
const USAGES_COUNT_MAX: usize = 100_000;
/// As in Kafka, an idle entity keeps its meter, and so its MBean, for an hour.
const IDLE_MS_MAX: u64 = 3_600_000;
/// Beyond this many meters, those that have been idle longest go early. The metrics report 4,096.
const KEPT_COUNT_MAX: usize = 3_000;

/// The quota that applies to a client.
#[derive(Clone, Debug)]
struct Limit {
    payer: QuotaKey,
    per_second: f64,
}

/// The static quotas, which all clients share.
struct SharedQuotas {
    quotas: StaticQuotas,
    /// The single entity that all usage is charged to.
    payer: QuotaKey,
    /// The log dirs below the minimum free space.
    full_dirs: BTreeSet<u16>,
}

impl SharedQuotas {
    fn per_second(&self, kind: QuotaKind) -> f64 {
        match kind {
            // This is the lowest possible quota.
            QuotaKind::Produce if !self.full_dirs.is_empty() => 1.0,
            QuotaKind::Produce => self.quotas.produce.max(1.0),
            QuotaKind::Fetch => self.quotas.fetch.max(1.0),
            QuotaKind::Request => self.quotas.request.max(1.0),
        }
    }
}

/// A client's quotas, indexed by `QuotaKind`.
type Limits = [Option<Limit>; QuotaKind::ALL.len()];

/// A shard's cached quotas and their meters.
pub struct Quotas {
    window: Window,
    core: CoreId,
    /// Whether any quota of each kind exists. Usually none does, and usage is not tracked.
    are_set: [bool; QuotaKind::ALL.len()],
    /// Static quotas, which replace all others.
    shared: Option<Box<SharedQuotas>>,
    /// Whether a quota has ever existed, so that throttled clients are still unmuted after its removal.
    were_ever_set: bool,
    /// By user and client id.
    limits: Map<Arc<str>, Map<Arc<str>, Limits>>,
    limits_size: usize,
    usages: Map<(QuotaKind, QuotaKey), Arc<Meter>>,
    /// When idle meters are next removed.
    forget_at: Mono,
    /// How often usage went untracked because the meter limit was reached.
    pub uncounted: u64,
    /// Meters that the other shards do not have yet.
    pub(crate) created: Vec<QuotaMeter>,
}

impl Quotas {
    /// Starts with only the static quotas, if any.
    #[must_use]
    pub fn new(core: CoreId, window: Window, quotas: Option<StaticQuotas>) -> Self {
        let payer = QuotaKey { user: "".into(), client_id: "".into() };
        let shared =
            quotas.map(|quotas| Box::new(SharedQuotas { quotas, payer, full_dirs: BTreeSet::new() }));
        let mut this = Self {
            window,
            core,
            are_set: Default::default(),
            shared,
            were_ever_set: false,
            limits: Map::default(),
            limits_size: 0,
            usages: Map::default(),
            forget_at: Mono(0),
            uncounted: 0,
            created: Vec::new(),
        };
        this.on_shared_changed();
        this
    }

    fn on_shared_changed(&mut self) {
        if let Some(shared) = &self.shared {
            self.are_set = QuotaKind::ALL.map(|kind| shared.per_second(kind) < f64::MAX);
            self.were_ever_set |= self.are_set.contains(&true);
        }
    }

    /// Records a log dir's free space; `None` if it could not be measured.
    pub fn on_free_space(&mut self, dir: u16, space: Option<DiskSpace>) {
        let Some(shared) = &mut self.shared else { return };
        let is_full = match (shared.quotas.least_free, space) {
            (None, _) | (_, None) => false,
            (Some(MinFreeSpace::Bytes(least)), Some(space)) => space.free_bytes <= least,
            (Some(MinFreeSpace::Part(least)), Some(space)) => {
                space.free_bytes as f64 / space.total_bytes.max(1) as f64 <= least
            }
        };
        match is_full {
            true => shared.full_dirs.insert(dir),
            false => shared.full_dirs.remove(&dir),
        };
        self.on_shared_changed();
    }

    /// Clears the cache after a quota change. Recorded usage is kept.
    pub fn changed(&mut self, image: &Image) {
        if self.shared.is_some() {
            return;
        }
        self.limits.clear();
        self.limits_size = 0;
        self.were_ever_set |= !image.quotas.is_empty();
        self.are_set = QuotaKind::ALL.map(|kind| image.has_quota(kind.key()));
    }

    /// Whether any client may be throttled.
    #[must_use]
    pub fn may_throttle(&self) -> bool {
        self.were_ever_set
    }

    /// Whether any quota of this kind exists.
    #[must_use]
    pub fn are_set(&self, kind: QuotaKind) -> bool {
        self.are_set[kind as usize]
    }

    /// Records a client's usage. Returns its throttle time in milliseconds.
    pub fn charge(
        &mut self,
        image: &Image,
        kind: QuotaKind,
        client: (&str, &str),
        now: Mono,
        amount: f64,
    ) -> i32 {
        self.maybe_forget(now);
        let Some(Limit { payer, per_second }) = self.limit(image, kind, client) else { return 0 };
        let key = (kind, payer);
        if !self.has_capacity(&key) {
            self.uncounted += 1;
            return 0;
        }
        let meter = match self.usages.get(&key).filter(|meter| !meter.is_retired()) {
            Some(meter) => meter,
            None => {
                let meter = Arc::new(Meter::on_shard(self.window, now, self.core));
                self.created.push(QuotaMeter { kind, payer: key.1.clone(), meter: Arc::clone(&meter) });
                self.usages.entry(key).insert_entry(meter).into_mut()
            }
        };
        meter.add(now, amount);
        let wait_ms = meter.excess_ms(now, per_second);
        let longest = if kind == QuotaKind::Request { self.window.sample_ms } else { i32::MAX as u64 };
        meter.on_charged(per_second, wait_ms.min(longest));
        wait_ms.min(longest) as i32
    }

    /// The usage of each entity, in an order that holds while no entity comes or goes. `None` for one that
    /// has been idle for an hour.
    pub fn report(&self, now: Mono, from: usize) -> impl Iterator<Item = Option<QuotaReport>> {
        self.usages.iter().skip(from).map(move |((kind, payer), meter)| {
            let is_kept = meter.idle_ms(now).is_none_or(|idle_ms| idle_ms < IDLE_MS_MAX);
            is_kept.then(|| report(*kind, payer, meter.limit(), Some(meter), now))
        })
    }

    /// The quotas that apply to a client.
    #[must_use]
    pub fn report_client(
        &self,
        image: &Image,
        (user, client_id): (&str, &str),
        now: Mono,
    ) -> Vec<QuotaReport> {
        let kinds = QuotaKind::ALL.into_iter().filter(|kind| self.are_set(*kind));
        let reports = kinds.filter_map(|kind| {
            let cached = self.limits.get(user).and_then(|clients| clients.get(client_id));
            let (payer, limit) = match (&self.shared, cached) {
                (Some(shared), _) if shared.quotas.excluded.iter().any(|it| it == user) => return None,
                (Some(shared), _) => (shared.payer.clone(), shared.per_second(kind)),
                (None, Some(limits)) => limits[kind as usize].clone().map(|it| (it.payer, it.per_second))?,
                (None, None) => access::quota_of(image, kind.key(), user, client_id)?,
            };
            let key = (kind, payer);
            Some(report(kind, &key.1, limit, self.usages.get(&key).map(|meter| &**meter), now))
        });
        reports.collect()
    }

    /// Once per window, removes idle meters and the cached quotas, which the clients in use look up again.
    fn maybe_forget(&mut self, now: Mono) {
        if self.forget_at <= now {
            self.limits = Map::default();
            self.limits_size = 0;
            let idle_ms_max = self.idle_ms_max(now);
            self.usages.retain(|_, meter| {
                meter.maybe_retire(now, idle_ms_max);
                !meter.is_retired()
            });
            self.forget_at = now.after_ms(self.window.longest_ms() as i64);
        }
    }

    /// Whether the entity has or may get a meter.
    fn has_capacity(&self, key: &(QuotaKind, QuotaKey)) -> bool {
        // Per-user meters are exempt from the limit: a client can invent client ids, but not users.
        self.usages.len() < USAGES_COUNT_MAX || key.1.client_id.is_empty() || self.usages.contains_key(key)
    }

    /// The idle time at which a meter is removed, so that at most [`KEPT_COUNT_MAX`] stay, or those in use.
    fn idle_ms_max(&self, now: Mono) -> u64 {
        if self.usages.len() <= KEPT_COUNT_MAX {
            return IDLE_MS_MAX;
        }
        let mut all: Vec<Option<u64>> = self.usages.values().map(|meter| meter.idle_ms(now)).collect();
        all.select_nth_unstable(KEPT_COUNT_MAX).1.unwrap_or(0).min(IDLE_MS_MAX)
    }

    /// The largest amount that the client can use at once without being throttled.
    pub fn burst_max(&mut self, image: &Image, kind: QuotaKind, client: (&str, &str)) -> f64 {
        let samples = self.window.samples_count as f64 - 1.0;
        let most = self.limit(image, kind, client).map(|limit| limit.per_second * samples);
        most.map_or(f64::INFINITY, |most| most * self.window.sample_ms as f64 / 1000.0)
    }

    /// Another shard has created these meters.
    pub fn adopt(&mut self, now: Mono, meters: &[QuotaMeter]) {
        self.maybe_forget(now);
        for QuotaMeter { kind, payer, meter } in meters {
            let key = (*kind, payer.clone());
            if meter.is_retired() || !self.has_capacity(&key) {
                continue;
            }
            let own = self.usages.entry(key).or_insert_with(|| Arc::clone(meter));
            if own.is_retired() || own.origin < meter.origin {
                // This shard stops using the old meter. Each other shard drains it again when it switches.
                let amount = std::mem::replace(own, Arc::clone(meter)).take(now);
                meter.add(now, amount);
            }
        }
    }

    /// The quota that applies to the client, if any.
    fn limit(&mut self, image: &Image, kind: QuotaKind, (user, client_id): (&str, &str)) -> Option<Limit> {
        if !self.are_set(kind) {
            return None;
        }
        if let Some(shared) = &self.shared {
            let is_excluded = shared.quotas.excluded.iter().any(|excluded| excluded == user);
            let limit = Limit { payer: shared.payer.clone(), per_second: shared.per_second(kind) };
            return (!is_excluded).then_some(limit);
        }
        if let Some(limits) = self.limits.get(user).and_then(|clients| clients.get(client_id)) {
            return limits[kind as usize].clone();
        }
        if self.limits_size >= LIMITS_SIZE_MAX {
            self.limits.clear();
            self.limits_size = 0;
        }
        let limits = QuotaKind::ALL.map(|kind| {
            let (payer, per_second) = access::quota_of(image, kind.key(), user, client_id)?;
            Some(Limit { payer, per_second })
        });
        let limit = limits[kind as usize].clone();
        self.limits.entry(user.into()).or_default().insert(client_id.into(), limits);
        self.limits_size += LIMITS_ENTRY_SIZE + user.len() + client_id.len();
        limit
    }
}

fn report(kind: QuotaKind, payer: &QuotaKey, limit: f64, meter: Option<&Meter>, now: Mono) -> QuotaReport {
    QuotaReport {
        kind,
        user: printable(&payer.user),
        client_id: printable(&payer.client_id),
        limit,
        rate: meter.map_or(0.0, |meter| meter.rate(now).0),
        throttle_ms: meter.map_or(0.0, |meter| meter.throttle_ms(now)),
    }
}

#[cfg(test)]
mod tests {
    use metadata::access::QuotaEntity;
    use metadata::records::Record;

    use super::*;

    /// An entity's types and names.
    type Entity<'a> = &'a [(&'a str, Option<&'a str>)];

    fn image(quotas: &[(Entity<'_>, f64)]) -> Image {
        let mut image = Image::empty();
        for (parts, value) in quotas {
            let parts = parts.iter().map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned)));
            let key = QuotaKind::Produce.key().to_owned();
            let record = Record::ClientQuota { entity: QuotaEntity::new(parts), key, value: Some(*value) };
            image.apply(&record).expect("a quota fits any image");
        }
        image
    }

    fn at(ms: u64) -> Mono {
        Mono(ms * 1_000_000)
    }

    /// With a quota of 100 bytes/s over 11 samples, a burst of 1,000 bytes is allowed. 1,100 bytes exceed it
    /// by 10%, so the throttle time is 10% of ten seconds.
    #[test]
    fn client_over_producer_byte_rate_is_throttled() {
        let image = image(&[(&[("user", None)], 100.0)]);
        let mut quotas = Quotas::new(CoreId(0), Window::default(), None);
        assert_eq!(
            quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(0), 1e9),
            0,
            "no quota is published yet"
        );
        quotas.changed(&image);
        assert_eq!(quotas.burst_max(&image, QuotaKind::Produce, ("u", "c")), 1000.0);
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(0), 1000.0), 0);
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("u", "d"), at(0), 100.0), 1000);
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("v", "c"), at(0), 100.0), 0);
        assert_eq!(
            quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(5000), 0.0),
            1000,
            "ten seconds count"
        );
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(11_000), 0.0), 0);
        assert_eq!(quotas.charge(&image, QuotaKind::Fetch, ("u", "c"), at(1000), 1e9), 0);
        assert_eq!(
            quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(30_000), 1000.0),
            0,
            "the usage has expired"
        );
    }

    #[test]
    fn quota_memory_is_bounded_for_many_client_ids() {
        let image = image(&[(&[("client-id", None)], 100.0)]);
        let mut quotas = Quotas::new(CoreId(0), Window::default(), None);
        quotas.changed(&image);
        let charge = |quotas: &mut Quotas, number: usize, ms| {
            quotas.charge(&image, QuotaKind::Produce, ("u", &format!("{number:32000}")), at(ms), 1100.0)
        };
        assert!((0..200).all(|number| charge(&mut quotas, number, 0) == 1000), "each has its own quota");
        assert!(quotas.limits["u"].len() * 32_000 <= LIMITS_SIZE_MAX);
        assert!(quotas.usages.keys().all(|(_, payer)| payer.client_id.len() <= 128));

        let meter = Arc::new(Meter::on_shard(Window::default(), at(0), CoreId(1)));
        let others = (0..USAGES_COUNT_MAX).map(|number| QuotaMeter {
            kind: QuotaKind::Produce,
            payer: QuotaKey { user: "".into(), client_id: number.to_string().into() },
            meter: Arc::clone(&meter),
        });
        quotas.adopt(at(0), &others.collect::<Vec<_>>());
        assert_eq!([charge(&mut quotas, 0, 0), charge(&mut quotas, 200, 0)], [12_000, 0]);
        assert_eq!((quotas.usages.len(), quotas.uncounted), (USAGES_COUNT_MAX, 1));
        assert_eq!((charge(&mut quotas, 200, 11_000), quotas.usages.len()), (1000, 201));
    }

    #[test]
    fn static_quotas_are_shared_by_all_but_excluded_users() {
        let image = image(&[(&[("user", None)], 1.0)]);
        let shared = StaticQuotas {
            produce: 100.0,
            fetch: f64::MAX,
            request: f64::MAX,
            excluded: vec!["e".to_owned()],
            least_free: Some(MinFreeSpace::Part(0.1)),
        };
        let mut quotas = Quotas::new(CoreId(0), Window::default(), Some(shared));
        quotas.changed(&image);
        assert!(quotas.may_throttle() && !quotas.are_set(QuotaKind::Fetch));
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(0), 1000.0), 0);
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("v", "d"), at(0), 100.0), 1000);
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("e", "c"), at(0), 1e9), 0);
        // A full log dir throttles all producers until it has free space again.
        let space = |free_bytes| Some(DiskSpace { total_bytes: 1000, free_bytes });
        quotas.on_free_space(1, space(100));
        quotas.on_free_space(0, space(900));
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(20_000), 100.0), 90_000);
        quotas.on_free_space(1, space(101));
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(20_000), 0.0), 0);
    }

    /// Shards on which every client id has a quota of 100 a second.
    struct Shards {
        image: Image,
        quotas: Vec<Quotas>,
    }

    impl Shards {
        fn new(count: u16) -> Self {
            let image = image(&[(&[("client-id", None)], 100.0)]);
            let mut quotas: Vec<_> =
                (0..count).map(|core| Quotas::new(CoreId(core), Window::default(), None)).collect();
            quotas.iter_mut().for_each(|quotas| quotas.changed(&image));
            Self { image, quotas }
        }

        fn charge(&mut self, shard: usize, client_id: &str, ms: u64, amount: f64) -> i32 {
            self.quotas[shard].charge(&self.image, QuotaKind::Produce, ("u", client_id), at(ms), amount)
        }

        /// Delivers the meters that a shard has created, and counts them.
        fn share(&mut self, from: usize, ms: u64) -> usize {
            let meters = std::mem::take(&mut self.quotas[from].created);
            for to in (0..self.quotas.len()).filter(|to| *to != from) {
                self.quotas[to].adopt(at(ms), &meters);
            }
            meters.len()
        }
    }

    /// Four connections that always have something to send, for two minutes.
    #[test]
    fn throttle_time_is_the_same_on_four_shards_as_on_one() {
        let [on_one, on_four] = [1, 4].map(|count| {
            let mut shards = Shards::new(count);
            let mut next = BTreeSet::from([(0, 0), (1, 1), (2, 2), (3, 3)]);
            let mut waits = Vec::new();
            let mut shared_count = 0;
            let mut rng = protocol::Rng::new(1);
            while let Some((ms, conn)) = next.pop_first().filter(|(ms, _)| *ms < 120_000) {
                let shard = conn % usize::from(count);
                let wait_ms = shards.charge(shard, "c", ms, 1.61) as u64;
                shared_count += shards.share(shard, ms);
                next.insert((ms + wait_ms + 1 + rng.below(3), conn));
                waits.push(wait_ms);
            }
            assert_eq!(shared_count, 1);
            waits
        });
        assert!(on_one.iter().any(|wait_ms| *wait_ms > 0));
        assert_eq!(on_four, on_one);
    }

    #[test]
    fn concurrently_created_quota_meters_merge_without_losing_usage() {
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let mut shards = Shards::new(4);
            (0..3).for_each(|shard| assert_eq!(shards.charge(shard, "c", 0, 100.0), 0));
            for from in order {
                shards.share(from, 0);
                (0..4).for_each(|shard| _ = shards.charge(shard, "c", 0, 100.0));
            }
            // The shared meter has recorded 1,500 bytes in ten seconds.
            assert_eq!([0, 1, 2, 3].map(|shard| shards.charge(shard, "c", 0, 0.0)), [5000; 4], "{order:?}");
        }
    }

    #[test]
    fn idle_quota_entity_is_reported_for_an_hour_unless_there_are_too_many() {
        let mut shards = Shards::new(1);
        let rate_of = |shards: &Shards, client_id: &str, ms| {
            let mut rows = shards.quotas[0].report(at(ms), 0).flatten();
            rows.find(|row| row.client_id == client_id).map(|row| row.rate)
        };
        assert_eq!(shards.charge(0, "pausing", 0, 1100.0), 1000);
        shards.charge(0, "other", 60_000, 1.0);
        assert_eq!(
            [60_000, 3_600_000, 3_700_000].map(|ms| rate_of(&shards, "pausing", ms)),
            [Some(0.0), Some(0.0), None]
        );
        assert_eq!(shards.charge(0, "pausing", 70_000, 1100.0), 1000, "the old usage has expired");

        (1..KEPT_COUNT_MAX).for_each(|number| _ = shards.charge(0, &number.to_string(), 90_000, 1.0));
        shards.charge(0, "1", 120_000, 1.0);
        assert_eq!(["other", "pausing"].map(|it| rate_of(&shards, it, 120_000)), [None, Some(0.0)]);
    }

    #[test]
    fn a_meter_that_one_shard_has_dropped_is_replaced_on_all() {
        let mut shards = Shards::new(2);
        shards.charge(1, "other", 0, 1.0);
        shards.share(1, 0);
        shards.charge(0, "c", 1, 1.0);
        shards.share(0, 1);
        // Shard 1 looks for idle meters just before that of `c` expires, and shard 0 just after.
        shards.quotas[0].forget_at = at(IDLE_MS_MAX + 11_001);
        shards.charge(1, "other", IDLE_MS_MAX + 11_000, 1.0);
        shards.share(1, IDLE_MS_MAX + 10_999);
        shards.charge(0, "other", IDLE_MS_MAX + 11_001, 1.0);
        assert_eq!(shards.quotas.iter().map(|quotas| quotas.usages.len()).collect::<Vec<_>>(), [1, 2]);
        assert_eq!(shards.charge(1, "c", IDLE_MS_MAX + 11_002, 1000.0), 0);
        assert_eq!(shards.share(1, IDLE_MS_MAX + 11_002), 1);
        assert_eq!(shards.charge(0, "c", IDLE_MS_MAX + 11_002, 100.0), 1000);
    }
}
