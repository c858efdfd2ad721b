//! `corelog bench capacity` against a limit that is known.
//!
//! The limit is a quota, which hides for the first ten seconds of a load. The check needs a quiet machine.

use crate::exchange::output_text;
use crate::host::{Broker, Host};
use crate::report::Report;
use protocol::client::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

const QUOTA_BYTES_PER_SECOND: f64 = 500_000.0;
/// A request with one value of 1 KiB: its header, the topic's id, the batch's header and the record's.
const REQUEST_SIZE: f64 = 1024.0 + 130.0;
const SEARCHES: usize = 3;
const TOLERANCE: f64 = 0.15;
/// Each record is a request of its own, so that its size does not depend on the load.
const UNBATCHED: &str = "--command-property linger.ms=0 --command-property batch.size=0";

/// Returns how many checks failed.
pub fn run() -> u32 {
    let mut report = Report::new("bench capacity");
    report.check("three searches are within 15 % of a quota and of each other", || {
        three_searches(&limited_host()?)
    });
    report.close()
}

/// A broker on which each client id has the quota.
fn limited_host() -> Result<Host, String> {
    let host = Host::up(Broker::Corelog, "capacity", &[]);
    let ops = vec![OpData { key: "producer_byte_rate".into(), value: QUOTA_BYTES_PER_SECOND, remove: false }];
    let entity = vec![EntityData { entity_type: "client-id".into(), entity_name: None }];
    let request =
        AlterClientQuotasRequest { entries: vec![RequestEntryData { entity, ops }], validate_only: false };
    let code = client::Connection::connect(host.address(), "capacity", Duration::from_secs(30))
        .and_then(|mut admin| Ok(admin.call_highest(&request)?.entries[0].error_code))
        .map_err(|error| error.to_string())?;
    if code == 0 { Ok(host) } else { Err(format!("AlterClientQuotas failed with error {code}")) }
}

fn three_searches(host: &Host) -> Result<String, String> {
    let known = QUOTA_BYTES_PER_SECOND / REQUEST_SIZE;
    // They start below the limit, near it and above it. Each has its own quota, so they run at the same time.
    let starts: [u64; SEARCHES] = [130, 400, 1000];
    let commands = starts.map(|start| search_command(host, start));
    let results = std::thread::scope(|scope| {
        let searches = commands.map(|command| scope.spawn(move || search(command)));
        searches.map(|search| search.join().expect("a search does not panic"))
    });
    let mut rates = Vec::new();
    for result in results {
        let capacity = &result?["capacity"];
        let rate = capacity["records_per_second"].as_f64().filter(|_| capacity["at_least"] == false);
        rates.push(rate.ok_or_else(|| format!("the cluster was not found to be the limit: {capacity}"))?);
    }
    let text = format!("{rates:?} records/s, and the quota allows {known:.0}");
    let lowest = rates.iter().copied().fold(f64::MAX, f64::min);
    let agrees = |rate: &f64| (rate / known - 1.0).abs() <= TOLERANCE && rate / lowest - 1.0 <= TOLERANCE;
    if rates.iter().all(agrees) { Ok(text) } else { Err(text) }
}

/// Returns the command, and the file of its result.
fn search_command(host: &Host, start: u64) -> (Command, std::path::PathBuf) {
    let file = host.node().folder().join(&format!("from-{start}.json"));
    let line = format!(
        "bench capacity smoke --bootstrap-server {} --budget p95=500ms --rate {start} --duration 30s \
         --command-property client.id=from-{start} {UNBATCHED} --output",
        host.address()
    );
    let mut command = Command::new(it::binary());
    command.args(line.split_whitespace()).arg(&file);
    (command, file)
}

fn search((mut command, file): (Command, std::path::PathBuf)) -> Result<Value, String> {
    println!("{}", output_text(command.output().map_err(|error| error.to_string())?)?);
    let bytes = std::fs::read(file).map_err(|error| error.to_string())?;
    serde_json::from_slice(&bytes).map_err(|error| error.to_string())
}
