//! Client quotas (KIP-13, KIP-124): how much users and client ids have used, and how long whoever uses more has to wait.
//!
//! What counts together, which quota is for whom and how a rate is measured are Kafka's: a user's client before a user, both before a
//! client id, a name before the default; samples of `quota.window.size.seconds`, `quota.window.num` of them.
//!
//! Where static quotas are configured, all clients share them, and those that are set for users and client ids hold for nobody.
//!
//! Every core counts what is used on all of them, and decides alone and at once. It tells the others what its clients have used
//! whenever that has come to one part in [`TOLD_PART`] of what the window allows, shared out over the cores; and at once when a sample
//! begins or a client has to wait. So samples begin and end together on all cores. Otherwise one core lets a new burst in while
//! another still counts the last one, and has its clients wait for both.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::messages::quota::{QuotaKind, QuotaUsage};
use metadata::access::{self, Payer};
use metadata::config::static_quotas::{LeastFree, StaticQuotas};
use metadata::image::Image;
use protocol::{Map, Mono};
use storage::Room;

/// How exact what the cores know of one another is.
const TOLD_PART: f64 = 64.0;
/// About how many bytes the quotas of clients may take before they are looked up anew, and what one takes besides its names.
const LIMITS_SIZE_MAX: usize = 4 << 20;
const LIMITS_ENTRY_SIZE: usize = 400;
/// Usages that are counted. Further ones are not until some are over: whoever makes up client ids escapes their quotas anyway.
const USAGES_COUNT_MAX: usize = 100_000;

/// A quota that a client has to keep to.
#[derive(Clone, Debug)]
struct Limit {
    payer: Payer,
    per_second: f64,
}

/// Quotas of all clients together.
struct Together {
    quotas: StaticQuotas,
    /// Who shares them.
    payer: Payer,
    /// The log dirs with too little room for more.
    full_dirs: BTreeSet<u16>,
}

impl Together {
    fn per_second(&self, kind: QuotaKind) -> f64 {
        match kind {
            // As little as can be counted.
            QuotaKind::Produce if !self.full_dirs.is_empty() => 1.0,
            QuotaKind::Produce => self.quotas.produce.max(1.0),
            QuotaKind::Fetch => self.quotas.fetch.max(1.0),
            QuotaKind::Request => self.quotas.request.max(1.0),
        }
    }
}

/// Those of a client, by their kinds.
type Limits = [Option<Limit>; QuotaKind::ALL.len()];

/// See the module's comment.
#[derive(Default)]
pub struct Quotas {
    window: Window,
    shards: u16,
    /// The kinds that anybody has a quota for. Mostly none, and then nothing is counted.
    are_set: [bool; QuotaKind::ALL.len()],
    /// In place of all others.
    together: Option<Box<Together>>,
    /// Whether there was ever a quota: whoever has to wait since then is still let go on.
    have_been: bool,
    /// By user and client id.
    limits: Map<Arc<str>, Map<Arc<str>, Limits>>,
    limits_size: usize,
    usages: Map<(QuotaKind, Payer), Usage>,
    /// When those that are over are looked for next.
    forget_at: Mono,
    /// How often something was used on this core and not counted, for want of room.
    pub uncounted: u64,
    /// What the other cores are to hear.
    told: Vec<QuotaUsage>,
}

/// How usage is sampled.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Window {
    samples_count: usize,
    sample_ms: u64,
}

impl Default for Window {
    fn default() -> Self {
        Self { samples_count: 11, sample_ms: 1000 }
    }
}

#[derive(Default)]
struct Usage {
    rate: Rate,
    /// What the other cores have not heard of.
    untold: f64,
}

impl Quotas {
    /// None is set but the static ones.
    #[must_use]
    pub fn new(shards: u16, window: Window, quotas: Option<StaticQuotas>) -> Self {
        let payer = Payer { user: "".into(), client_id: "".into() };
        let together = quotas.map(|quotas| Box::new(Together { quotas, payer, full_dirs: BTreeSet::new() }));
        let mut this = Self { window, shards: shards.max(1), together, ..Self::default() };
        this.together_changed();
        this
    }

    fn together_changed(&mut self) {
        if let Some(together) = &self.together {
            self.are_set = QuotaKind::ALL.map(|kind| together.per_second(kind) < f64::MAX);
            self.have_been |= self.are_set.contains(&true);
        }
    }

    /// It is known how much room there is where a log dir lies, or that it cannot be said.
    pub fn measured(&mut self, dir: u16, room: Option<Room>) {
        let Some(together) = &mut self.together else { return };
        let is_full = match (together.quotas.least_free, room) {
            (None, _) | (_, None) => false,
            (Some(LeastFree::Bytes(least)), Some(room)) => room.free_bytes <= least,
            (Some(LeastFree::Part(least)), Some(room)) => {
                room.free_bytes as f64 / room.total_bytes.max(1) as f64 <= least
            }
        };
        match is_full {
            true => together.full_dirs.insert(dir),
            false => together.full_dirs.remove(&dir),
        };
        self.together_changed();
    }

    /// Quotas have changed. Who has used how much is still known.
    pub fn changed(&mut self, image: &Image) {
        if self.together.is_some() {
            return;
        }
        self.limits.clear();
        self.limits_size = 0;
        self.have_been |= !image.quotas.is_empty();
        self.are_set =
            QuotaKind::ALL.map(|kind| image.quotas.values().any(|quotas| quotas.contains_key(kind.key())));
    }

    /// Whether some client may have to wait for what it has used.
    #[must_use]
    pub fn may_throttle(&self) -> bool {
        self.have_been
    }

    /// Whether anybody has a quota of that kind.
    #[must_use]
    pub fn are_set(&self, kind: QuotaKind) -> bool {
        self.are_set[kind as usize]
    }

    /// A client uses so much. How many milliseconds it has to wait before it goes on.
    pub fn charge(
        &mut self,
        image: &Image,
        kind: QuotaKind,
        client: (&str, &str),
        now: Mono,
        amount: f64,
    ) -> i32 {
        let Some(Limit { payer, per_second }) = self.limit(image, kind, client) else { return 0 };
        let key = (kind, payer.clone());
        if !self.has_room(now, &key) {
            self.uncounted += 1;
            return 0;
        }
        let allowed = per_second * self.window.seconds();
        let usage = self.usages.entry(key).or_default();
        let sample = usage.rate.sample_begin_ms();
        usage.rate.add(self.window, now, amount);
        usage.untold += amount;
        let wait_ms = usage.rate.excess_ms(self.window, now, per_second);
        // What is given back was told when its client had to wait.
        let is_urgent = wait_ms > 0 || amount < 0.0 || sample != usage.rate.sample_begin_ms();
        if self.shards > 1 && (is_urgent || usage.untold >= allowed / TOLD_PART / f64::from(self.shards)) {
            self.told.push(QuotaUsage { kind, payer, amount: std::mem::take(&mut usage.untold) });
        }
        let longest = if kind == QuotaKind::Request { self.window.sample_ms } else { i32::MAX as u64 };
        wait_ms.min(longest) as i32
    }

    /// Whether a usage can be counted. Once in a window those that are over are forgotten.
    fn has_room(&mut self, now: Mono, key: &(QuotaKind, Payer)) -> bool {
        if self.forget_at <= now {
            self.usages.retain(|_, usage| usage.rate.is_used(self.window, now));
            self.forget_at = now.after_ms(self.window.longest_ms() as i64);
        }
        // Client ids can be made up, users cannot.
        self.usages.len() < USAGES_COUNT_MAX || key.1.client_id.is_empty() || self.usages.contains_key(key)
    }

    /// More than this at once is more than the client's quota allows whatever it does.
    pub fn most_at_once(&mut self, image: &Image, kind: QuotaKind, client: (&str, &str)) -> f64 {
        let samples = self.window.samples_count as f64 - 1.0;
        let most = self.limit(image, kind, client).map(|limit| limit.per_second * samples);
        most.map_or(f64::INFINITY, |most| most * self.window.sample_ms as f64 / 1000.0)
    }

    /// Clients of another core have used something.
    pub fn heard(&mut self, now: Mono, used: Vec<QuotaUsage>) {
        for QuotaUsage { kind, payer, amount } in used {
            let key = (kind, payer);
            if self.has_room(now, &key) {
                self.usages.entry(key).or_default().rate.add(self.window, now, amount);
            }
        }
    }

    /// Takes out what the other cores are to hear.
    pub fn take_told(&mut self) -> Vec<QuotaUsage> {
        std::mem::take(&mut self.told)
    }

    /// The quota that a client has to keep to, if there is one.
    fn limit(&mut self, image: &Image, kind: QuotaKind, (user, client_id): (&str, &str)) -> Option<Limit> {
        if !self.are_set(kind) {
            return None;
        }
        if let Some(together) = &self.together {
            let is_excluded = together.quotas.excluded.iter().any(|excluded| excluded == user);
            let limit = Limit { payer: together.payer.clone(), per_second: together.per_second(kind) };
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

impl Window {
    /// By `quota.window.num` and `quota.window.size.seconds`.
    #[must_use]
    pub fn new(samples_count: i32, sample_seconds: i32) -> Self {
        Self { samples_count: samples_count.max(1) as usize, sample_ms: sample_seconds.max(1) as u64 * 1000 }
    }

    /// After so long everything is forgotten.
    #[must_use]
    pub fn longest_ms(self) -> u64 {
        self.samples_count as u64 * self.sample_ms
    }

    fn seconds(self) -> f64 {
        (self.samples_count as u64 * self.sample_ms) as f64 / 1000.0
    }
}

/// What was used in the last samples.
#[derive(Default)]
pub struct Rate {
    /// One more than the window has: the oldest may lie across its beginning.
    samples: Vec<Sample>,
    current: usize,
}

#[derive(Clone, Copy)]
struct Sample {
    begin_ms: u64,
    last_ms: u64,
    amount: f64,
}

impl Sample {
    fn new(now_ms: u64) -> Self {
        Self { begin_ms: now_ms, last_ms: now_ms, amount: 0.0 }
    }
}

impl Rate {
    /// So much is used.
    pub fn add(&mut self, window: Window, now: Mono, amount: f64) {
        let now_ms = now.0 / 1_000_000;
        if self.samples.is_empty() {
            self.samples.push(Sample::new(now_ms));
        }
        if now_ms - self.samples[self.current].begin_ms >= window.sample_ms {
            self.current = (self.current + 1) % (window.samples_count + 1);
            match self.samples.get_mut(self.current) {
                Some(oldest) => *oldest = Sample::new(now_ms),
                None => self.samples.push(Sample::new(now_ms)),
            }
        }
        let sample = &mut self.samples[self.current];
        sample.amount += amount;
        sample.last_ms = now_ms;
    }

    fn sample_begin_ms(&self) -> Option<u64> {
        self.samples.get(self.current).map(|sample| sample.begin_ms)
    }

    /// How long nothing may be used until the rate is no more than that.
    pub fn excess_ms(&mut self, window: Window, now: Mono, per_second: f64) -> u64 {
        let (rate, measured_ms) = self.measure(window, now);
        if rate > per_second { ((rate - per_second) / per_second * measured_ms).round() as u64 } else { 0 }
    }

    /// How much was used a second, and over how many milliseconds that was measured: never fewer than all samples but the one that
    /// is being taken.
    fn measure(&mut self, window: Window, now: Mono) -> (f64, f64) {
        let now_ms = now.0 / 1_000_000;
        let window_ms = window.samples_count as u64 * window.sample_ms;
        for sample in self.samples.iter_mut().filter(|sample| now_ms - sample.last_ms >= window_ms) {
            *sample = Sample::new(now_ms);
        }
        let begin_ms = self.samples.iter().map(|sample| sample.begin_ms).min().unwrap_or(now_ms);
        let elapsed_ms = now_ms - begin_ms;
        let missing = (window.samples_count as u64 - 1).saturating_sub(elapsed_ms / window.sample_ms);
        let measured_ms = (elapsed_ms + missing * window.sample_ms).max(1) as f64;
        let amount: f64 = self.samples.iter().map(|sample| sample.amount).sum();
        (amount / measured_ms * 1000.0, measured_ms)
    }

    /// Whether anything of it counts still.
    #[must_use]
    pub fn is_used(&self, window: Window, now: Mono) -> bool {
        let window_ms = window.samples_count as u64 * window.sample_ms;
        self.samples.iter().any(|sample| now.0 / 1_000_000 - sample.last_ms < window_ms)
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

    /// A quota of 100 a second over 11 samples: 1,000 may be used at once, and 1,100 make an excess of a tenth of ten seconds.
    #[test]
    fn whoever_uses_more_waits_until_the_rate_is_right_again() {
        let image = image(&[(&[("user", None)], 100.0)]);
        let mut quotas = Quotas::new(1, Window::default(), None);
        assert_eq!(
            quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(0), 1e9),
            0,
            "nobody has told of quotas"
        );
        quotas.changed(&image);
        assert_eq!(quotas.most_at_once(&image, QuotaKind::Produce, ("u", "c")), 1000.0);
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
            "all that is forgotten"
        );
    }

    #[test]
    fn made_up_client_ids_take_bounded_room() {
        let image = image(&[(&[("client-id", None)], 100.0)]);
        let mut quotas = Quotas::new(1, Window::default(), None);
        quotas.changed(&image);
        let charge = |quotas: &mut Quotas, number: usize, ms| {
            quotas.charge(&image, QuotaKind::Produce, ("u", &format!("{number:32000}")), at(ms), 1100.0)
        };
        assert!((0..200).all(|number| charge(&mut quotas, number, 0) == 1000), "each has its own quota");
        assert!(quotas.limits["u"].len() * 32_000 <= LIMITS_SIZE_MAX);
        assert!(quotas.usages.keys().all(|(_, payer)| payer.client_id.len() <= 128));

        let payers = (0..USAGES_COUNT_MAX)
            .map(|number| Payer { user: "".into(), client_id: number.to_string().into() });
        quotas.heard(
            at(0),
            payers.map(|payer| QuotaUsage { kind: QuotaKind::Produce, payer, amount: 1.0 }).collect(),
        );
        assert_eq!([charge(&mut quotas, 0, 0), charge(&mut quotas, 200, 0)], [12_000, 0]);
        assert_eq!((quotas.usages.len(), quotas.uncounted), (USAGES_COUNT_MAX, 1));
        assert_eq!((charge(&mut quotas, 200, 11_000), quotas.usages.len()), (1000, 1));
    }

    #[test]
    fn static_quotas_are_shared_by_all_but_those_who_are_excluded() {
        let image = image(&[(&[("user", None)], 1.0)]);
        let together = StaticQuotas {
            produce: 100.0,
            fetch: f64::MAX,
            request: f64::MAX,
            excluded: vec!["e".to_owned()],
            least_free: Some(LeastFree::Part(0.1)),
        };
        let mut quotas = Quotas::new(1, Window::default(), Some(together));
        quotas.changed(&image);
        assert!(quotas.may_throttle() && !quotas.are_set(QuotaKind::Fetch));
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(0), 1000.0), 0);
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("v", "d"), at(0), 100.0), 1000);
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("e", "c"), at(0), 1e9), 0);
        // A log dir without room lets nobody write, until it has some.
        let room = |free_bytes| Some(Room { total_bytes: 1000, free_bytes });
        quotas.measured(1, room(100));
        quotas.measured(0, room(900));
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(20_000), 100.0), 90_000);
        quotas.measured(1, room(101));
        assert_eq!(quotas.charge(&image, QuotaKind::Produce, ("u", "c"), at(20_000), 0.0), 0);
    }

    /// Four connections that always have something to send, for two minutes.
    #[test]
    fn a_client_waits_no_longer_on_four_cores_than_on_one() {
        let image = image(&[(&[("client-id", None)], 1e6)]);
        let [on_one, on_four] = [1, 4].map(|count| {
            let mut cores: Vec<_> = (0..count).map(|_| Quotas::new(count, Window::default(), None)).collect();
            cores.iter_mut().for_each(|quotas| quotas.changed(&image));
            let (mut next, mut longest) = (BTreeSet::from([(0, 0), (1, 1), (2, 2), (3, 3)]), 0);
            let mut rng = protocol::Rng::new(1);
            while let Some((ms, conn)) = next.pop_first().filter(|(ms, _)| *ms < 120_000) {
                let core = conn % cores.len();
                let wait_ms =
                    cores[core].charge(&image, QuotaKind::Produce, ("u", "c"), at(ms), 16_100.0) as u64;
                let told = cores[core].take_told();
                (0..cores.len())
                    .filter(|other| *other != core)
                    .for_each(|other| cores[other].heard(at(ms), told.clone()));
                next.insert((ms + wait_ms + 1 + rng.below(3), conn));
                longest = longest.max(wait_ms);
            }
            longest
        });
        assert!(on_four <= on_one * 11 / 10, "{on_four} ms, on one core {on_one}");
    }

    #[test]
    fn what_is_used_on_one_core_counts_on_all() {
        let image = image(&[(&[("client-id", None)], 100.0)]);
        let mut cores = [(); 4].map(|()| Quotas::new(4, Window::default(), None));
        cores.iter_mut().for_each(|quotas| quotas.changed(&image));
        let mut waits = Vec::new();
        for step in 0..100 {
            waits.push(cores[step % 4].charge(&image, QuotaKind::Produce, ("u", "c"), at(0), 11.0));
            for used in cores[step % 4].take_told() {
                for other in (0..4).filter(|core| *core != step % 4) {
                    cores[other].heard(at(0), vec![used.clone()]);
                }
            }
        }
        let first = waits.iter().position(|wait| *wait > 0).expect("the quota ends");
        assert!((90..95).contains(&first), "{first} of 91 pass");
    }
}
