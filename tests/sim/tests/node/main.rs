//! Seeded runs and scripts on one simulated node.

mod coordinators;
mod crashes;
mod directories;
mod group_lives;
mod network_model;
mod offset_model;
mod security;
mod seeds;
mod settings;
mod transaction_lives;
