//! Prints a plan and the progress of a run. Problems go to standard error.

use crate::Streams;
use crate::cli::numbers::size;
use crate::cli::{EarlyExit, table};
use kafka_client::balance::{Event, Snapshot, State, Status, Task};
use planner::{DirLoad, Load, Move, Obstacle, Plan, Problem, Reason, Warning};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// In the table of brokers.
const SIZE_COLUMN: usize = 3;

/// Prints what is new in each status.
#[derive(Default)]
pub(super) struct Printer {
    state: State,
    problems: BTreeSet<String>,
    warnings: BTreeSet<String>,
    progress_at: Option<Instant>,
}

impl Printer {
    /// These have been printed with the plan.
    pub(super) fn on_warned(&mut self, warnings: &[Warning]) {
        self.warnings.extend(warnings.iter().map(Warning::to_string));
    }

    pub(super) fn has_warned(&self) -> bool {
        !self.warnings.is_empty()
    }

    pub(super) fn status(&mut self, status: &Status, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        for event in &status.events {
            let line = format!("{}.\n", event.to_string().trim_end_matches('.'));
            match event {
                Event::Completed(_)
                | Event::Started(Move { reason: Reason::Leaders | Reason::LeaderTraffic, .. }) => {}
                Event::Started(_) | Event::Unregistered(_) => write!(streams.out, "{line}")?,
                Event::Stalled(..) | Event::Abandoned(..) | Event::Notice(_) => streams.note(&line),
            }
        }
        for imbalance in status.imbalances.iter().filter(|_| status.state.is_final()) {
            // A warning of the plan may have scrolled away.
            if self.warnings.insert(imbalance.clone()) || status.completed_count > 0 {
                streams.note(&format!("Warning: {imbalance}.\n"));
            }
        }
        let is_new = std::mem::replace(&mut self.state, status.state.clone()) != status.state;
        match &status.state {
            State::Waiting(what) if is_new => writeln!(streams.out, "Waiting for {what}.")?,
            State::AwaitingStop(ids) if is_new => {
                writeln!(streams.out, "{} empty, and can be stopped now.", brokers_are(ids))?
            }
            State::Moving | State::Stalled
                if self.progress_at.get_or_insert_with(Instant::now).elapsed() >= PROGRESS_INTERVAL
                    && !status.in_flight.is_empty() =>
            {
                self.progress_at = None;
                writeln!(streams.out, "{}", progress(status))?;
            }
            _ => {}
        }
        Ok(streams.out.flush()?)
    }

    pub(super) fn summary(&mut self, status: &Status, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        if status.completed_count > 0 {
            writeln!(
                streams.out,
                "Moves completed: {}. Copied: {}.",
                status.completed_count,
                size(status.copied_bytes)
            )?;
            // The problems of the plan may have scrolled away.
            self.problems.clear();
        }
        self.problems(&status.problems, streams);
        Ok(())
    }

    pub(super) fn problems(&mut self, all: &[String], streams: &mut Streams<'_>) {
        let new: Vec<String> =
            all.iter().filter(|problem| self.problems.insert((*problem).clone())).cloned().collect();
        problems(&new, streams);
    }
}

pub(super) fn moves(moves: &[Move], streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    if moves.is_empty() {
        return Ok(());
    }
    let row = |planned: &Move| {
        let dirs = planned.dirs.iter().map(|(id, path)| format!("{id}:{}", path.escape_debug()));
        let to: Vec<String> = std::iter::once(list(&planned.to)).chain(dirs).collect();
        let name = format!("{}-{}", planned.topic, planned.partition);
        vec![name, list(&planned.from), to.join(" "), size(planned.bytes), planned.reason.to_string()]
    };
    let rows: Vec<_> = moves.iter().map(row).collect();
    table::print(&["PARTITION", "FROM", "TO", "COPIES", "REASON"], &rows, streams)?;
    Ok(writeln!(streams.out)?)
}

/// The load of each broker and log dir before and after the plan, and the plan's totals.
pub(super) fn load(plan: &Plan, snapshot: &Snapshot, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let (head, mut rows) = load_table(plan);
    for (row, load) in rows.iter_mut().zip(&plan.before) {
        if !snapshot.is_up(load.broker) {
            row[SIZE_COLUMN] = "-".to_owned();
        }
        row.push(snapshot.broker_state(load.broker).to_owned());
    }
    table::print(&[head, &["STATE"]].concat(), &rows, streams)?;
    writeln!(streams.out)?;
    let head = ["BROKER", "LOG-DIR", "REPLICAS", "SIZE", "DISK", "CAPACITY", "STATE"];
    table::print(&head, &dir_rows(plan, snapshot), streams)?;
    writeln!(streams.out, "\nMoves planned: {}. To copy: {}.", plan.moves.len(), size(plan.bytes()))?;
    if !plan.later.is_empty() {
        writeln!(streams.out, "Moves expected after those, and counted above: {}.", plan.later.len())?;
    }
    if plan.elections > 0 {
        writeln!(streams.out, "Elections of preferred leaders: {}.", plan.elections)?;
    }
    plan.warnings.iter().for_each(|warning| streams.note(&format!("Warning: {warning}.\n")));
    if plan.is_partial {
        writeln!(
            streams.out,
            "The plan is partial: more moves may follow, and solve problems that it reports."
        )?;
    }
    for hint in plan.problems.iter().filter_map(hint).collect::<BTreeSet<_>>() {
        writeln!(streams.out, "{hint}")?;
    }
    let is_dead = |id: &i32| !snapshot.is_up(*id) && !snapshot.record.leaving.contains(id);
    let dead = plan.after.iter().filter(|load| load.replicas > 0).map(|load| load.broker).filter(is_dead);
    let dead: Vec<i32> = dead.collect();
    if !dead.is_empty() {
        writeln!(
            streams.out,
            "{} down. If that is for good, `corelog cluster decommission --broker {}` rebuilds the replicas.",
            brokers_are(&dead),
            list(&dead)
        )?;
    }
    if let count @ 1.. = snapshot.record.moves.len() {
        writeln!(streams.out, "Moves that an earlier run has started, counted as finished: {count}.")?;
    }
    if !snapshot.record.leaving.is_empty() {
        let leaving = Vec::from_iter(snapshot.record.leaving.iter().copied());
        writeln!(streams.out, "{} being decommissioned.", brokers_are(&leaving))?;
    }
    Ok(())
}

/// The columns of traffic are left out unless it was measured.
fn load_table(plan: &Plan) -> (&'static [&'static str], Vec<Vec<String>>) {
    const HEAD: [&str; 8] =
        ["BROKER", "REPLICAS", "LEADERS", "SIZE", "DISK", "PREFERRED", "WRITES", "LEADER-WRITES"];
    let cells = |load: &Load| {
        let counts = [load.broker.to_string(), load.replicas.to_string(), load.leading.to_string()];
        let rates = [load.bytes_per_second, load.leader_bytes_per_second].into_iter().flatten();
        let others = [size(load.bytes), percent(load.disk_percent), load.leaders.to_string()];
        counts.into_iter().chain(others).chain(rates.map(|rate| format!("{}/s", size(rate))))
    };
    let row = |(before, after)| cells(before).zip(cells(after)).map(change).collect();
    let rows: Vec<Vec<String>> = plan.before.iter().zip(&plan.after).map(row).collect();
    (&HEAD[..rows.first().map_or(HEAD.len(), Vec::len)], rows)
}

fn dir_rows(plan: &Plan, snapshot: &Snapshot) -> Vec<Vec<String>> {
    let cells = |load: &DirLoad| [load.replicas.to_string(), size(load.bytes), percent(load.percent)];
    let mut rows = Vec::new();
    for (before, after) in plan.before.iter().zip(&plan.after) {
        let name = |path: &str| vec![before.broker.to_string(), path.escape_debug().to_string()];
        for (dir, (before, after)) in
            snapshot.dirs(before.broker).iter().zip(before.dirs.iter().zip(&after.dirs))
        {
            let mut row = name(&dir.path);
            row.extend(cells(before).into_iter().zip(cells(after)).map(change));
            row.push(if dir.total_bytes > 0 { size(dir.total_bytes) } else { "-".to_owned() });
            row.push(if dir.cordoned { "cordoned" } else { "online" }.to_owned());
            rows.push(row);
        }
        for path in snapshot.failed_dirs(before.broker) {
            rows.push([name(path), ["-", "-", "-", "-", "failed"].map(str::to_owned).into()].concat());
        }
    }
    rows
}

fn change((before, after): (String, String)) -> String {
    if before == after { before } else { format!("{before} -> {after}") }
}

fn percent(percent: Option<u8>) -> String {
    percent.map_or("-".to_owned(), |percent| format!("{percent}%"))
}

fn hint(problem: &Problem) -> Option<&'static str> {
    match problem {
        Problem::DiskStaysFull { .. } | Problem::Unreachable { obstacle: Obstacle::NoSpace, .. } => Some(
            "A higher --disk-limit may allow more moves. Use 99 only if alike log dirs are separate disks.",
        ),
        Problem::Unreachable { obstacle: Obstacle::TooFewRacks, .. } => {
            Some("With --allow-rack-loss, partitions may end in fewer racks.")
        }
        Problem::Unreachable { obstacle: Obstacle::Cordoned(_), .. } => {
            Some("Lift the cordon (cordoned.log.dirs), or add a broker that can take the cordoned replicas.")
        }
        _ => None,
    }
}

pub(super) fn problems_of(plan: &Plan, snapshot: &Snapshot) -> Vec<String> {
    plan.problems.iter().map(ToString::to_string).chain(snapshot.hidden_topics_problem()).collect()
}

pub(super) fn problems(problems: &[String], streams: &mut Streams<'_>) {
    problems
        .iter()
        .for_each(|problem| streams.note(&format!("Problem: {}.\n", problem.trim_end_matches('.'))));
}

/// The last words of a run that succeeds, from the cluster as it was before.
pub(super) fn success(task: &Task, before: &Snapshot) -> String {
    match task {
        Task::Balance => "The cluster is balanced.".to_owned(),
        Task::Decommission(ids) => format!("{} empty and not registered.", brokers_are(ids)),
        Task::Cancel(ids) if !ids.is_empty() => {
            ids.iter().map(|id| cancellation(*id, before)).collect::<Vec<_>>().join("\n")
        }
        Task::Cancel(_) if before.record.moves.is_empty() => {
            "No move or throttle of a balance is left.".to_owned()
        }
        Task::Cancel(_) => {
            "The moves are cancelled and their throttles removed. Finished moves stay.".to_owned()
        }
    }
}

fn cancellation(id: i32, before: &Snapshot) -> String {
    match before.brokers.get(&id) {
        None => format!("Broker {id} is already unregistered. Start it to add it again."),
        Some(_) if before.record.leaving.contains(&id) => format!(
            "The decommission of broker {id} is cancelled. `corelog cluster balance --execute` gives it its share again."
        ),
        Some(broker) if !broker.is_fenced && before.has_stale_cordon(id) => {
            format!("The cordon of broker {id} is lifted.")
        }
        Some(_) => format!("Broker {id} was not being decommissioned."),
    }
}

fn brokers_are(ids: &[i32]) -> String {
    if let [id] = ids { format!("Broker {id} is") } else { format!("Brokers {} are", list(ids)) }
}

fn progress(status: &Status) -> String {
    let done = status.completed_count;
    let in_flight = status.in_flight.len();
    let copied = size(status.copied_bytes);
    let total = size(status.copied_bytes.saturating_add(status.remaining_bytes));
    let outlook = match status.remaining_ms.map(|ms| ms.div_ceil(1000)) {
        _ if status.state == State::Stalled => ", stalled".to_owned(),
        None => String::new(),
        Some(seconds @ ..120) => format!(", about {seconds} s left"),
        Some(seconds @ ..7200) => format!(", about {} min left", seconds / 60),
        Some(seconds) => format!(", about {} h {} min left", seconds / 3600, seconds / 60 % 60),
    };
    let count = done + in_flight + status.pending_count;
    format!("{done} of {count} moves done, {in_flight} in flight, {copied} of {total} copied{outlook}.")
}

pub(super) fn list(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_the_actual_leaders_and_only_measured_traffic() {
        let before = Load { broker: 3, replicas: 12, leaders: 4, ..Load::default() };
        let after = Load { leading: 4, ..before.clone() };
        let mut plan = Plan { before: vec![before], after: vec![after], ..Plan::default() };
        let (head, rows) = load_table(&plan);
        assert_eq!((head.len(), rows[0].join("|").as_str()), (6, "3|12|0 -> 4|0 B|-|4"));
        for (load, rate) in [(&mut plan.before[0], 0), (&mut plan.after[0], 1 << 20)] {
            load.bytes_per_second = Some(3 << 20);
            load.leader_bytes_per_second = Some(rate);
        }
        let (head, rows) = load_table(&plan);
        assert_eq!((head.len(), rows[0][6..].join("|").as_str()), (8, "3.0 MiB/s|0 B/s -> 1.0 MiB/s"));
    }

    #[test]
    fn the_progress_line_has_the_bytes_and_the_time_left() {
        let status = Status {
            completed_count: 3,
            pending_count: 9,
            copied_bytes: 512 << 20,
            remaining_bytes: 1 << 30,
            remaining_ms: Some(200_000),
            ..Status::default()
        };
        assert_eq!(
            progress(&status),
            "3 of 12 moves done, 0 in flight, 512.0 MiB of 1.5 GiB copied, about 3 min left."
        );
    }
}
