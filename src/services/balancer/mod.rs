//! Automatic balancing: one broker runs the driver of `corelog cluster balance --execute` continuously.
//!
//! Every broker runs this service, because a dynamic config can enable it. While it is off or on standby, it
//! only reads its own node's metadata.
//!
//! Invariants:
//! - the driver's lease keeps two brokers, or a broker and a command, from moving replicas at once;
//! - a balancer that is turned off cancels its moves first, so that it leaves no throttle behind;
//! - an invalid dynamic config pauses it, but never keeps it from turning off. Controllers store any value
//!   for a key that Kafka does not have.

pub mod config;
pub mod report;

use crate::services::singleton::Candidates;
use crate::services::{Context, Failure, Service, retry};
use crate::view::inter_broker::InterBroker;
use config::Config;
use kafka_client::admin::configs::Resource;
use kafka_client::balance::{self, Driver, Status, Task};
use kafka_client::cluster::Cluster;
use kafka_client::failure::Exception;
use metadata::config::Props;
use metadata::config::static_config::StaticConfig;
use metadata::image::Image;
use protocol::BrokerId;
use report::State;
use std::time::{Duration, Instant};

const NAME: &str = "balancer";
/// How often the settings and the candidates are read.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The pause between steps while moves are in flight.
const STEP_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

pub struct Balancer {
    id: BrokerId,
    /// The balancer's entries of `server.properties`.
    file: Props,
    /// `None` unless this broker runs the balancer.
    active: Option<Active>,
    failing_since: Option<Instant>,
}

struct Active {
    driver: Driver,
    /// Whether the driver's task is to cancel the moves.
    is_cancelling: bool,
    client: Option<Cluster>,
    started_at: Instant,
    /// The end of the last step, and its result.
    last: Option<(Instant, balance::State)>,
}

impl Service for Balancer {
    fn name(&self) -> &'static str {
        NAME
    }

    fn is_enabled_at_start(&self) -> bool {
        Config::read(&self.file).is_ok_and(|config| config.is_enabled)
    }

    fn run_round(&mut self, context: &Context) -> Result<Duration, Failure> {
        // The watchdog reports a shard that does not respond.
        let Some(node) = InterBroker::read(&context.observer) else { return Ok(POLL_INTERVAL) };
        let props = config::merge([&self.file].into_iter().chain(node.image.cluster_config()));
        let config = match Config::read_dynamic(&props) {
            Ok(config) => config,
            Err(error) => {
                report_problem(State::Stalled, &error.message);
                return Ok(POLL_INTERVAL);
            }
        };
        let result = self.advance(&node, &config).map_err(Failure::from);
        self.failing_since = result.is_err().then(|| self.failing_since.unwrap_or_else(Instant::now));
        result.inspect_err(|failure| self.report_failure(failure))?;
        let is_moving = self.active.as_ref().is_some_and(Active::is_moving);
        Ok(config.interval.min(if is_moving { STEP_INTERVAL } else { POLL_INTERVAL }))
    }
}

impl Balancer {
    pub fn new(config: &StaticConfig) -> Self {
        let id = BrokerId(config.node.id);
        let file = config::merge([config.originals()]);
        Self { id, file, active: None, failing_since: None }
    }

    fn advance(&mut self, node: &InterBroker, config: &Config) -> Result<(), Exception> {
        let candidates = Candidates::new(NAME, &node.image);
        let elected = candidates.elected();
        report::current().active_broker = elected.map(|id| id.0);
        let is_needed = config.is_enabled || self.active.as_ref().is_some_and(Active::is_moving);
        let changes = candidates.changes(self.id, is_needed);
        if !changes.is_empty() {
            connect(node)?.alter_configs(Resource::Broker, "", &changes)?;
        }
        if is_needed && elected == Some(self.id) {
            self.active.take_if(|active| active.is_cancelling == config.is_enabled);
            return self.active.get_or_insert_with(|| Active::new(self.id, config)).maybe_step(node, config);
        }
        report::current()
            .update(if config.is_enabled { State::Standby } else { State::Off }, Status::default());
        match self.active.take() {
            Some(mut active) => active.driver.release(&mut connect(node)?),
            None => Ok(()),
        }
    }

    fn report_failure(&self, failure: &Failure) {
        let is_recent = self.failing_since.is_some_and(|since| since.elapsed() < retry::GRACE);
        match failure {
            Failure::Unavailable(why) if is_recent => report_problem(State::Waiting, why),
            Failure::Unavailable(why) | Failure::Denied(why) | Failure::Unusable(why) => {
                report_problem(State::Stalled, why)
            }
        }
    }
}

impl Active {
    fn new(id: BrokerId, config: &Config) -> Self {
        let is_cancelling = !config.is_enabled;
        let task = if is_cancelling { Task::Cancel(Vec::new()) } else { Task::Balance };
        let driver = Driver::new(&format!("{NAME}-{id}"), task, config.driver.clone());
        Self { driver, is_cancelling, client: None, started_at: Instant::now(), last: None }
    }

    /// Whether it may have moves in flight.
    fn is_moving(&self) -> bool {
        match &self.last {
            Some((_, state)) => matches!(state, balance::State::Moving | balance::State::Stalled),
            None => self.is_cancelling,
        }
    }

    fn maybe_step(&mut self, node: &InterBroker, config: &Config) -> Result<(), Exception> {
        let is_idle =
            self.last.as_ref().is_some_and(|(at, state)| state.is_final() && at.elapsed() < config.interval);
        if is_idle && self.driver.settings == config.driver {
            return Ok(());
        }
        self.driver.settings = config.driver.clone();
        let mut client = self.client.take().map_or_else(|| connect(node), Ok)?;
        let mut status = self.driver.step(&mut client, self.started_at.elapsed().as_millis() as u64)?;
        self.client = Some(client);
        self.last = Some((Instant::now(), status.state.clone()));
        if let balance::State::Waiting(what) = &status.state {
            status.problems.insert(0, format!("waiting for {what}"));
        }
        if status.state == balance::State::Done {
            status.problems.extend_from_slice(&status.imbalances);
        }
        let state =
            if self.is_cancelling && !self.is_moving() { State::Off } else { state_of(&status, &node.image) };
        report::current().update(state, status);
        Ok(())
    }
}

fn state_of(status: &Status, image: &Image) -> State {
    let is_unhealthy = || {
        image.brokers.values().any(|broker| broker.fenced)
            || image.partitions().any(|(.., partition)| partition.isr.len() < partition.replicas.len())
    };
    match status.state {
        balance::State::Done if status.imbalances.is_empty() => State::Balanced,
        balance::State::Done => State::Waiting,
        balance::State::Moving if status.in_flight.iter().all(|it| it.stall.is_none()) => State::Moving,
        balance::State::Waiting(_) | balance::State::AwaitingStop(_) => State::Waiting,
        balance::State::Incomplete if is_unhealthy() => State::Waiting,
        balance::State::Moving | balance::State::Stalled | balance::State::Incomplete => State::Stalled,
    }
}

fn report_problem(state: State, why: &str) {
    let mut report = report::current();
    let status = Status { problems: vec![why.to_owned()], ..report.status.clone() };
    report.update(state, status);
}

fn connect(node: &InterBroker) -> Result<Cluster, Exception> {
    let mut client = node.admin_client("corelog-balancer")?;
    client.set_timeout(REQUEST_TIMEOUT);
    Ok(client)
}
