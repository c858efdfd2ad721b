//! The calls of two user interfaces, each answer as Apache Kafka 4.4.0 gave it; see `consoles/README.md`.

use crate::here;
use crate::host::{Broker, Host};
use crate::report::Report;
use it::script::{self, Runner};

const CONSOLES: [&str; 2] = ["kafbat", "redpanda"];

/// Compares all or those named, each on a fresh node; with `record` writes anew what Kafka answers. Returns how many differ.
pub fn run(words: &[&str]) -> u32 {
    let mut report = Report::new("consoles");
    let (broker, only) = match words {
        ["record", only @ ..] => (Broker::KAFKA, only),
        only => (Broker::Corelog, only),
    };
    let program = here().join("clients/run").display().to_string();
    for name in CONSOLES.iter().filter(|name| only.is_empty() || only.contains(name)) {
        report.check(name, || {
            let host = Host::up(broker, "consoles", &[("corelog.shards", "4"), ("broker.rack", "north")])?;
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

/// Keys of our own, which test nodes have in their settings, are unknown ones to Kafka.
fn plain(line: &str) -> Option<String> {
    (!line.starts_with("  corelog.")).then(|| line.to_owned())
}
