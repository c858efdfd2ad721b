//! SASL, sessions, delegation tokens and ACLs on a whole simulated node: seeded runs against a model
//! (`simulation`), and scripts.

mod requests;
mod scripts;
mod simulation;
mod truncation;

use std::collections::BTreeSet;

/// The coverage events that the default seeds must reach.
const MARKS: [&str; 9] = [
    "served",
    "denied",
    "unauthenticated",
    "session expired",
    "login",
    "login rejected",
    "re-authentication",
    "token login",
    "removed token",
];

#[test]
fn seeded_requests_are_never_served_unauthenticated_or_unauthorized() {
    let outcome = sim::seeds::run("SECURITY", 6, simulation::run);
    assert!(outcome.failed.is_empty(), "seeds that fail: {:?}", outcome.failed);
    if outcome.reports.len() >= 6 {
        assert_eq!(outcome.reports.into_iter().flatten().collect::<BTreeSet<_>>(), BTreeSet::from(MARKS));
    }
}
