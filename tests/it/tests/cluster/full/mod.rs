//! The tests that take too long for the default tier, which filters this module out.

mod accidents;
mod balancer;
mod balancing;
mod brokers;
mod budgets;
mod hung_disk;
mod latency_budget;
mod network;
mod pipelining;
mod planted_causes;
mod slow_requests;
mod stores;
mod uptime;
