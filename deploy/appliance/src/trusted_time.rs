//! Decides by which time data expires. Pure; times are seconds.
//!
//! The *trusted time* continues from the last run at the pace of the uptime, which no time server can change.
//! While the clock is far from it there is a *hold*, and data expires by the trusted time.
//!
//! Invariants:
//! - a step that is tolerated does not move the trusted time, so small steps and slewing add up to a hold;
//! - one time server confirms nothing, not even with the hardware clock, which the kernel sets from it;
//! - a hold ends when the clock and the trusted time meet, or after a bounded running time. Only another
//!   large step restarts that time, and a reboot does not;
//! - that bound does not apply to a lead that a time server has caused, since it may stay wrong for good. The
//!   exceptions are a new machine and a trusted time that is certainly wrong, where nothing speaks against
//!   it.

use crate::last_run::LastRun;

const HOUR: i64 = 3_600;
const DAY: i64 = 24 * HOUR;
/// A clock that is further than this from the trusted time starts a hold.
const TOLERANCE: i64 = HOUR;
/// Times that are at most this far apart agree.
const AGREEMENT: i64 = 60;
/// The trusted time follows the clock by one second in this many, which is more than an oscillator drifts.
const DRIFT_INTERVAL: i64 = 1_000;
/// The start of 2025. An earlier time comes from a hardware clock that was reset.
const PLAUSIBLE_TIME_MIN: i64 = 1_735_689_600;
/// Keeps the arithmetic on a corrupt record from overflowing.
const SECONDS_MAX: u64 = 1 << 40;

/// The system clock at an uptime.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    pub time: i64,
    pub uptime: i64,
}

/// An *origin* is a time minus the uptime, so it is constant until the time is stepped or slewed.
#[derive(Debug)]
pub struct TrustedTime {
    origin: i64,
    hardware_origin: i64,
    /// The latest clock that does not rest on one time server alone.
    acceptable_origin: i64,
    /// Without a last run, the uptime until which one time server may correct the hardware clock.
    new_until: i64,
    /// The system clock at the last update.
    clock_origin: i64,
    /// The uptime of the last update.
    uptime: i64,
    /// The running time of the hold, over all boots.
    held: i64,
    held_max: i64,
    is_held: bool,
}

#[derive(Debug, PartialEq)]
pub enum Change {
    Held,
    /// The clock was corrected, or several servers have confirmed it.
    Resolved,
    /// The hold has reached its bound.
    Accepted,
}

impl Reading {
    fn origin(self) -> i64 {
        self.time - self.uptime
    }
}

impl TrustedTime {
    /// `hardware` is from before any time server was asked. Call [`Self::update`] next.
    pub fn new(
        last: Option<LastRun>,
        hardware: Reading,
        uptime: i64,
        has_time_server: bool,
        hold_seconds: Option<u32>,
    ) -> Self {
        let seconds = |value: u64| value.min(SECONDS_MAX) as i64;
        let is_server_ahead = last.is_some_and(|last| last.is_server_ahead);
        let last = last.map(|last| (seconds(last.time) - uptime, seconds(last.held_seconds)));
        let doubtful = last.filter(|(origin, held)| {
            let gap = (hardware.origin() - origin).abs();
            // Without a time server nothing ends a hold early, so a night without power starts none.
            // With one, a hardware clock that was in doubt may have got its lead from that server.
            is_server_ahead || if has_time_server { gap > TOLERANCE || *held > 0 } else { gap > DAY }
        });
        let (origin, held) = doubtful.unwrap_or((hardware.origin(), 0));
        let hardware_origin = hardware.origin();
        let held_max = hold_seconds.map_or(DAY, i64::from);
        Self {
            origin,
            hardware_origin,
            acceptable_origin: if is_server_ahead { origin } else { origin.max(hardware_origin) },
            new_until: if last.is_none() { uptime + HOUR } else { 0 },
            clock_origin: hardware_origin,
            uptime,
            held,
            held_max,
            is_held: false,
        }
    }

    /// Whether the clock is far from the trusted time, and a hold is permitted.
    pub fn doubts(&self, now: Reading) -> bool {
        (now.origin() - self.origin).abs() > TOLERANCE && self.held_max > 0
    }

    /// Takes one reading of each time server that has responded. Their time is trusted if at least two agree
    /// and are the majority.
    pub fn on_servers(&mut self, readings: &[Reading]) {
        let origins = || readings.iter().map(|reading| reading.origin());
        let support = |origin: &i64| origins().filter(|other| (other - origin).abs() <= AGREEMENT).count();
        let agreed = origins().find(|origin| support(origin) > (readings.len() / 2).max(1));
        self.origin = agreed.unwrap_or(self.origin);
    }

    pub fn update(&mut self, now: Reading) -> Option<Change> {
        let drift_max = (now.uptime / DRIFT_INTERVAL - self.uptime / DRIFT_INTERVAL).max(0);
        if (now.origin() - self.clock_origin).abs() > TOLERANCE {
            self.held = 0;
        } else if self.is_held {
            self.held += now.uptime - self.uptime;
        }
        self.clock_origin = now.origin();
        self.uptime = now.uptime;
        let is_unfounded = self.uptime < self.new_until || self.origin + self.uptime < PLAUSIBLE_TIME_MIN;
        let acceptable = if is_unfounded { self.clock_origin } else { self.origin };
        self.acceptable_origin = self.acceptable_origin.max(acceptable);
        let lead = self.clock_origin - self.origin;
        let was_held = std::mem::take(&mut self.is_held);
        if lead.abs() <= TOLERANCE {
            self.origin += lead.clamp(-drift_max, drift_max);
            self.held = 0;
            was_held.then_some(Change::Resolved)
        } else if self.held >= self.held_max && !self.is_server_ahead() {
            self.origin = self.clock_origin;
            self.held = 0;
            Some(Change::Accepted)
        } else {
            self.is_held = true;
            (!was_held).then_some(Change::Held)
        }
    }

    /// Whether the hold has no bound.
    fn is_server_ahead(&self) -> bool {
        self.clock_origin - self.acceptable_origin > TOLERANCE && self.held_max > 0
    }

    pub fn is_held(&self) -> bool {
        self.is_held
    }

    /// The latest time by which data may expire. There is one without a hold too, since the broker may see a
    /// step before the next update does.
    pub fn expiry_time_max(&self) -> i64 {
        (self.origin + self.uptime + if self.is_held { 0 } else { TOLERANCE }).max(0)
    }

    /// A clock that is far behind is not recorded either, or its repair would count as a jump.
    pub fn record(&self) -> LastRun {
        let is_in_doubt = self.is_held || self.clock_origin - self.origin > AGREEMENT;
        let (origin, held) =
            if is_in_doubt { (self.origin, self.held.max(1)) } else { (self.clock_origin, 0) };
        let is_server_ahead = self.is_held && self.is_server_ahead();
        LastRun { time: (origin + self.uptime).max(0) as u64, held_seconds: held as u64, is_server_ahead }
    }

    pub fn source(&self) -> &'static str {
        let is_stepped = (self.clock_origin - self.hardware_origin).abs() > AGREEMENT;
        if is_stepped || self.is_server_ahead() { "the time server's clock" } else { "the hardware clock" }
    }

    pub fn warning(&self) -> String {
        let source = self.source();
        let lead = self.clock_origin - self.origin;
        let hours = lead.abs() / HOUR;
        if lead < 0 {
            return format!(
                "{source} is {hours} h behind the last run, and no two time servers have confirmed it"
            );
        }
        let duration = if self.is_server_ahead() {
            "as long as that lasts".into()
        } else {
            format!("{} more minutes, then data expires by {source}", (self.held_max - self.held + 59) / 60)
        };
        format!(
            "{source} is {hours} h past the last run, and no two time servers have confirmed it\n\
             retention by time is on hold for {duration}\n\
             correct that clock, name several appliance.ntp.servers, or accept it with \
             appliance.clock.hold.seconds=0"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAST: i64 = 21_000 * DAY;
    const MONTH: i64 = 30 * DAY;
    const CLEAN: Option<LastRun> =
        Some(LastRun { time: LAST as u64, held_seconds: 0, is_server_ahead: false });

    /// A clock that is `lead` ahead of the last run plus the uptime.
    fn at(uptime: i64, lead: i64) -> Reading {
        Reading { time: LAST + uptime + lead, uptime }
    }

    fn boot(last: Option<LastRun>, hardware_lead: i64, has_time_server: bool) -> TrustedTime {
        let mut time = TrustedTime::new(last, at(0, hardware_lead), 0, has_time_server, None);
        time.update(at(0, hardware_lead));
        time
    }

    #[test]
    fn hardware_clock_far_from_the_last_run_starts_a_hold() {
        let is_held = |hours, has_time_server| boot(CLEAN, hours * HOUR, has_time_server).is_held();
        assert_eq!([0, 24, 25].map(|hours| is_held(hours, false)), [false, false, true]);
        assert_eq!([1, 2].map(|hours| is_held(hours, true)), [false, true]);
        assert_eq!(boot(CLEAN, MONTH, false).expiry_time_max(), LAST);
    }

    #[test]
    fn a_hold_of_zero_seconds_accepts_every_clock() {
        let mut time = TrustedTime::new(CLEAN, at(0, MONTH), 0, true, Some(0));
        assert!(!time.doubts(at(0, MONTH)));
        for lead in [MONTH, 2 * MONTH] {
            assert_eq!(time.update(at(0, lead)), Some(Change::Accepted));
            assert!(time.expiry_time_max() > LAST + lead);
        }
    }

    #[test]
    fn one_server_that_steps_the_clock_before_the_broker_starts_causes_a_hold() {
        for last in [CLEAN, None] {
            let mut time = TrustedTime::new(last, at(2, 0), 9, true, None);
            time.on_servers(&[at(9, MONTH)]);
            assert_eq!(time.update(at(9, MONTH)), Some(Change::Held));
            assert_eq!(time.expiry_time_max(), LAST + 9);
            assert!(time.warning().starts_with("the time server's clock is 720 h past the last run"));
        }
    }

    #[test]
    fn step_while_the_broker_runs_is_capped_before_it_is_noticed() {
        let mut time = boot(CLEAN, 0, true);
        assert_eq!(time.update(at(9 * DAY, 0)), None);
        assert_eq!(time.expiry_time_max(), LAST + 9 * DAY + HOUR);
        assert_eq!(time.update(at(9 * DAY + 1, MONTH)), Some(Change::Held));
        assert_eq!(time.expiry_time_max(), LAST + 9 * DAY + 1);
        assert_eq!(time.update(at(9 * DAY + 2, 0)), Some(Change::Resolved));
    }

    #[test]
    fn small_steps_add_up_to_a_hold_also_across_reboots() {
        let mut time = boot(CLEAN, 0, true);
        let changes = [1, 2, 3].map(|steps| time.update(at(steps, steps * 1_500)));
        assert_eq!(changes, [None, None, Some(Change::Held)]);

        let mut last = CLEAN;
        let holds = [0, 1, 2].map(|steps| {
            let mut time = boot(last, steps * 1_500, true);
            time.update(at(0, (steps + 1) * 1_500));
            last = Some(time.record());
            time.is_held()
        });
        assert_eq!(holds, [false, false, true]);
    }

    #[test]
    fn slewing_causes_a_hold_and_the_drift_of_an_oscillator_never_does() {
        let first_hold = |ppm: i64| {
            let mut time = boot(CLEAN, 0, true);
            (1..24 * 3_650)
                .find(|hours| time.update(at(hours * HOUR, hours * HOUR * ppm / 1_000_000)).is_some())
        };
        assert_eq!([83_333, 500, -500].map(first_hold), [Some(13), None, None]);
    }

    #[test]
    fn only_a_majority_of_at_least_two_servers_ends_a_hold() {
        for (leads, is_confirmed) in [
            (&[][..], false),
            (&[MONTH], false),
            (&[MONTH, 0], false),
            (&[MONTH, MONTH, DAY, 2 * DAY], false),
            (&[MONTH, 0, 0], false),
            (&[MONTH, MONTH + 1], true),
            (&[0, MONTH, MONTH], true),
        ] {
            let mut time = boot(CLEAN, MONTH, true);
            time.on_servers(&leads.iter().map(|lead| at(1, *lead)).collect::<Vec<_>>());
            assert_eq!(time.update(at(2, MONTH)), is_confirmed.then_some(Change::Resolved), "{leads:?}");
        }
    }

    #[test]
    fn hold_of_the_hardware_clock_is_bounded_by_total_uptime_across_reboots() {
        let mut first = boot(CLEAN, MONTH, true);
        first.update(at(23 * HOUR, MONTH));
        let mut second = boot(Some(first.record()), MONTH + DAY, true);
        assert_eq!(second.expiry_time_max(), LAST + 23 * HOUR);
        assert!(second.warning().contains("60 more minutes"));
        assert_eq!(second.update(at(HOUR, MONTH + DAY)), Some(Change::Accepted));
        assert_eq!(
            second.record(),
            LastRun { time: (LAST + MONTH + DAY + HOUR) as u64, held_seconds: 0, is_server_ahead: false }
        );
        for has_time_server in [false, true] {
            assert!(!boot(Some(first.record()), DAY, has_time_server).is_held(), "the clock was corrected");
        }
    }

    #[test]
    fn one_server_that_stays_ahead_is_never_accepted() {
        // The hardware clock is right, shows an outage, or was reset.
        for hardware_lead in [0, 2 * HOUR, -9_000 * DAY] {
            let mut time = boot(CLEAN, hardware_lead, true);
            time.update(at(1, MONTH));
            // The kernel has set the hardware clock from the server.
            for mut time in
                [true, false].map(|it| boot(Some(time.record()), MONTH, it)).into_iter().chain([time])
            {
                assert_eq!(time.update(at(9 * DAY, MONTH)), None);
                assert!(time.expiry_time_max().abs_diff(LAST + 9 * DAY) <= 1);
                assert!(time.warning().contains("on hold for as long as that lasts"));
                let mut accepting = TrustedTime::new(Some(time.record()), at(0, MONTH), 0, true, Some(0));
                assert_eq!(accepting.update(at(0, MONTH)), Some(Change::Accepted));
                assert_eq!(time.update(at(9 * DAY, 0)), Some(Change::Resolved));
                assert!(!time.record().is_server_ahead);
            }
        }
    }

    #[test]
    fn one_server_corrects_a_new_machine_and_a_time_that_is_certainly_wrong() {
        let after_a_day = |last, hardware_lead, stepped_at| {
            let mut time = boot(last, hardware_lead, true);
            time.update(at(stepped_at, 0));
            time.update(at(stepped_at + DAY, 0))
        };
        assert_eq!(after_a_day(None, -MONTH, 60), Some(Change::Accepted));
        assert_eq!(after_a_day(None, -MONTH, 2 * HOUR), None);
        assert_eq!(after_a_day(Some(LastRun::default()), -LAST, 2 * HOUR), Some(Change::Accepted));
    }

    #[test]
    fn large_step_during_a_hold_gets_a_whole_hold() {
        let mut time = boot(CLEAN, 2 * MONTH, true);
        time.update(at(23 * HOUR, 2 * MONTH));
        time.update(at(23 * HOUR, MONTH));
        assert_eq!(time.update(at(46 * HOUR, MONTH)), None);
        assert_eq!(time.update(at(47 * HOUR, MONTH)), Some(Change::Accepted));
    }

    #[test]
    fn correcting_a_clock_that_was_behind_starts_no_hold() {
        let mut time = boot(CLEAN, -999 * DAY, false);
        time.update(at(HOUR, -999 * DAY));
        assert!(!boot(Some(time.record()), 2 * HOUR, false).is_held());
    }

    #[test]
    fn corrupt_record_causes_no_overflow() {
        let time =
            boot(Some(LastRun { time: u64::MAX, held_seconds: u64::MAX, is_server_ahead: false }), 0, true);
        assert_eq!(Some(time.record()), CLEAN);
    }
}
