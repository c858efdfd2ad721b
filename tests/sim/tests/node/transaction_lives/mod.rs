//! Simulates transactions on one node, and verifies the clients' history with `history::check`.

mod producer;
mod reader;
mod simulation;

use sim::seeds::{self, Outcome};
use simulation::Report;

/// The default number of seeds.
const COUNT: u64 = 20;
/// The topic that all producers write to.
const TOPIC: &str = "t";
const PARTITIONS: usize = 4;

#[test]
fn seeded_transactions_keep_their_invariants() {
    let Outcome { reports, failed } = seeds::run("TRANSACTIONS", COUNT, simulation::run);
    let sum = |count: fn(&Report) -> u64| reports.iter().map(count).sum::<u64>();
    let starts = sum(|report| report.starts.into());
    let losses_of_power = sum(|report| report.losses_of_power.into());
    let transactions = sum(|report| report.transactions.into());
    let commits = sum(|report| report.commits.into());
    let fenced = sum(|report| report.fenced.into());
    let compactions = sum(|report| report.compactions);
    println!(
        "{transactions} transactions, {commits} committed, {fenced} given up; {starts} starts, {losses_of_power} losses of power, {compactions} compactions"
    );
    assert!(failed.is_empty(), "lives that fail: {failed:?}");
    let count = reports.len() as u64;
    let gets_somewhere = commits > count * 20 && starts > count * 3 && compactions > count;
    assert!(count < COUNT || gets_somewhere, "too little happens in them");
}
