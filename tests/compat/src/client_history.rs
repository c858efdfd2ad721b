//! Checks the histories that client programs print, one event per line; see `programs/README.md`.

use crate::host::{Broker, Host, Kills};
use crate::programs::{ProgramResult, run_program};
use crate::proxy::Proxy;
use history::{Decision, Event, on_off};
use it::node::free_ports;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time between kills, long enough for clients to reconnect.
const UPTIME: Duration = Duration::from_secs(5);

/// The number that `plain.py` gives its producer.
pub const PLAIN_PRODUCER: u32 = 0;

/// Runs a program through the EndTxn fault proxy while the node is killed repeatedly.
pub fn history(
    broker: Broker,
    program: &str,
    may_be_late: bool,
    transactions: u32,
) -> Result<String, String> {
    let [port] = free_ports::<1>();
    let advertised = format!("PLAINTEXT://127.0.0.1:{port}");
    let mut host = Host::up(broker, program, &[("advertised.listeners", &advertised)]);
    let proxy = Proxy::start(port, host.address(), may_be_late).map_err(|e| e.to_string())?;
    let words = [format!("127.0.0.1:{port}"), transactions.to_string()];
    let finished = run_program(program, &words, &mut host, Some(Kills::new(broker, UPTIME)))?;
    Ok(format!("{}, {} troubled ends, {} kills", check_history(&finished)?, proxy.faults(), finished.kills))
}

pub fn check_history(finished: &ProgramResult) -> Result<String, String> {
    check(finished, None)
}

/// Like [`check_history`], but a change of leader may duplicate or reorder the records that were pending.
pub fn check_plain_history(finished: &ProgramResult) -> Result<String, String> {
    check(finished, Some(PLAIN_PRODUCER))
}

fn check(finished: &ProgramResult, plain_producer: Option<u32>) -> Result<String, String> {
    let mut events = Vec::new();
    let mut epochs = BTreeMap::new();
    let mut remark = String::new();
    for line in finished.printed.lines() {
        match (event(line), leader_epoch(line)) {
            (Some(event), _) => events.push(event),
            (_, Some(epoch)) => epochs.extend([epoch]),
            _ => remark.push_str(line),
        }
    }
    if !finished.has_passed {
        return Err(remark);
    }
    let found = match plain_producer {
        Some(id) => on_off::judge(&events, id, |partition, offset| epochs[&(partition, offset)]).violations,
        None => history::check(&events),
    };
    if !found.is_empty() {
        let first: Vec<String> = found.iter().take(10).map(ToString::to_string).collect();
        return Err(format!("{} violations, the first are\n{}", found.len(), first.join("\n")));
    }
    Ok(format!("{remark}, {} events", events.len()))
}

/// Parses `epoch PARTITION OFFSET EPOCH`.
pub fn leader_epoch(line: &str) -> Option<((u32, i64), i32)> {
    let mut words = line.strip_prefix("epoch ")?.split(' ');
    Some(((words.next()?.parse().ok()?, words.next()?.parse().ok()?), words.next()?.parse().ok()?))
}

/// Returns `None` if the line is not an event.
pub fn event(line: &str) -> Option<Event> {
    let words: Vec<&str> = line.split(' ').collect();
    let number = |nth: usize| words.get(nth)?.parse::<u64>().ok();
    let small = |nth: usize| words.get(nth)?.parse::<u32>().ok();
    let decision = || match *words.get(2)? {
        "commit" => Some(Decision::Commit),
        "abort" => Some(Decision::Abort),
        _ => None,
    };
    let records = |from: usize| -> Option<Vec<(i64, u64)>> {
        let pairs = words.get(from..)?.iter().map(|pair| pair.split_once(':'));
        pairs.map(|pair| pair.and_then(|(at, value)| Some((at.parse().ok()?, value.parse().ok()?)))).collect()
    };
    Some(match words[0] {
        "write" => Event::Write {
            value: number(1)?,
            partition: small(2)?,
            producer: small(3)?,
            transaction: if *words.get(4)? == "-" { None } else { Some(small(4)?) },
        },
        "written" => Event::Written { value: number(1)?, offset: words.get(2)?.parse().ok()? },
        "end" => Event::End { transaction: small(1)?, decision: decision()? },
        "ended" => Event::Ended { transaction: small(1)?, decision: decision()? },
        "read" => Event::Read { reader: small(1)?, partition: small(2)?, records: records(3)? },
        "drained" => Event::Drained { partition: small(1)?, records: records(2)? },
        _ => return None,
    })
}
