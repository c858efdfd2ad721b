//! What balances and decommissions have left in the cluster, and whether a run still attends to it.

use super::brokers::{Broker, State};
use super::problems::{Problem, Severity};
use crate::balance::{RATES, Record};
use crate::cluster::Cluster;
use crate::failure::Exception;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// A driver renews its lease every five seconds, or after a step that takes longer.
const SILENCE_MAX: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub struct Balancing {
    pub record: Record,
    /// The driver that holds the lease has not renewed it.
    is_silent: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Run {
    None,
    Active,
    Interrupted,
}

impl Balancing {
    /// While a driver holds the lease, this waits for its next heartbeat, at most twice the client's timeout.
    pub fn load(cluster: &mut Cluster) -> Result<Self, Exception> {
        let first = Record::read(cluster)?;
        let start = Instant::now();
        let mut record = first.clone();
        let is_unchanged = |record: &Record| !record.drivers.is_empty() && record.drivers == first.drivers;
        while is_unchanged(&record) && start.elapsed() < SILENCE_MAX.min(cluster.timeout().saturating_mul(2))
        {
            std::thread::sleep(POLL_INTERVAL);
            record = Record::read(cluster)?;
        }
        Ok(Self { is_silent: is_unchanged(&record) && start.elapsed() >= SILENCE_MAX, record })
    }

    #[must_use]
    pub fn run(&self) -> Run {
        let Record { drivers, moves, own_rates, .. } = &self.record;
        if !drivers.is_empty() && !self.is_silent {
            Run::Active
        } else if self.is_silent || !moves.is_empty() || own_rates.iter().any(Option::is_some) {
            Run::Interrupted
        } else {
            Run::None
        }
    }

    /// The cluster-wide replication throttles, also those that an operator has set.
    pub fn rates(&self) -> impl Iterator<Item = (&'static str, u64)> {
        RATES.into_iter().zip(self.record.rates).filter_map(|(key, rate)| Some((key, rate??)))
    }

    /// The topics of the recorded moves.
    #[must_use]
    pub fn throttled_topics(&self) -> BTreeSet<&str> {
        self.record.moves.iter().map(|recorded| recorded.planned.topic.as_str()).collect()
    }

    #[must_use]
    pub fn problems(&self, brokers: &BTreeMap<i32, Broker>) -> Vec<Problem> {
        let warning = |kind, title, cause| Problem { severity: Severity::Warning, kind, title, cause };
        let mut problems = Vec::new();
        match self.run() {
            Run::Active => return problems,
            Run::None => {}
            Run::Interrupted => problems.push(warning(
                "balance_interrupted",
                "A balance or decommission was interrupted".to_owned(),
                "Its throttles stay set, and the rest of its moves do not start. Run it again to continue, or \
                 run `corelog cluster balance --cancel`."
                    .to_owned(),
            )),
        }
        for id in &self.record.leaving {
            let state = match brokers.get(id) {
                Some(Broker { replica_count: count @ 1.., .. }) => {
                    format!("It still holds {count} replicas.")
                }
                Some(Broker { state: State::Up, .. }) => "It is empty, and can be stopped.".to_owned(),
                _ => "It is empty and stopped.".to_owned(),
            };
            problems.push(warning(
                "decommission_unfinished",
                format!("The decommission of broker {id} is unfinished"),
                format!("{state} Finish with `corelog cluster decommission --broker {id}`, or add --cancel to keep it."),
            ));
        }
        let is_up = |id: &&i32| brokers.get(id).is_some_and(|broker| broker.state == State::Up);
        for id in self.record.cordoned.difference(&self.record.leaving).filter(is_up) {
            problems.push(warning(
                "stale_cordon",
                format!("Broker {id} is cordoned by an earlier decommission"),
                format!("It gets no replicas until `corelog cluster decommission --cancel --broker {id}`."),
            ));
        }
        problems
    }
}

impl Run {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Active => "active",
            Self::Interrupted => "interrupted",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds(record: &Record, is_silent: bool) -> Vec<&'static str> {
        let brokers = [(4, Broker { state: State::Up, replica_count: 2, ..Broker::default() })].into();
        let problems = Balancing { record: record.clone(), is_silent }.problems(&brokers);
        problems.iter().map(|problem| problem.kind).collect()
    }

    #[test]
    fn what_a_run_has_left_is_a_problem_unless_a_driver_is_alive() {
        let mut record = Record::default();
        record.rates[0] = Some(Some(7));
        assert_eq!(kinds(&record, false), [""; 0], "an operator's throttle");
        record.cordoned.extend([4, 5]);
        assert_eq!(kinds(&record, false), ["stale_cordon"]);
        record.leaving.insert(4);
        assert_eq!(kinds(&record, false), ["decommission_unfinished"]);
        record.own_rates[0] = Some(7);
        assert_eq!(kinds(&record, false), ["balance_interrupted", "decommission_unfinished"]);
        record.drivers.insert("one".into(), [0].into());
        assert_eq!(kinds(&record, false), [""; 0]);
        assert_eq!(kinds(&record, true), ["balance_interrupted", "decommission_unfinished"]);
    }
}
