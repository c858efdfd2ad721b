//! Replays the requests of two web consoles and compares the responses with Kafka 4.4.0's; see
//! `consoles/README.md`.

use crate::here;
use crate::host::{Broker, Host};
use crate::report::Report;
use it::script::{self, Runner};

const CONSOLES: [&str; 2] = ["kafbat", "redpanda"];

/// Compares the named consoles, or all, each on a fresh node. `record` saves Kafka's responses instead.
/// Returns how many differ.
pub fn run(words: &[&str]) -> u32 {
    let mut report = Report::new("consoles");
    let (broker, only) = match words {
        ["record", only @ ..] => (Broker::KAFKA, only),
        only => (Broker::Corelog, only),
    };
    let program = here().join("clients/run").display().to_string();
    for name in CONSOLES.iter().filter(|name| only.is_empty() || only.contains(name)) {
        report.check(name, || {
            let host = Host::up(broker, "consoles", &[("corelog.shards", "4"), ("broker.rack", "north")]);
            let folder = host.node().folder();
            let words = it::tools::words(host.node(), folder);
            let runner = Runner { program: &["timeout", "600", &program], folder, words: &words, plain };
            let file = here().join(format!("consoles/{name}.txt"));
            match broker {
                Broker::Kafka(_) => script::record(&file, &runner),
                Broker::Corelog | Broker::Earlier => script::compare(&file, &runner).map_or(Ok(()), Err)?,
            }
            Ok(String::new())
        });
    }
    report.close()
}

/// Drops Corelog's own config keys, which Kafka does not know.
fn plain(line: &str) -> Option<String> {
    (!line.starts_with("  corelog.")).then(|| line.to_owned())
}
