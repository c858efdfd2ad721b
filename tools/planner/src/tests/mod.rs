//! Tests of the planner through its public interface. `PLANNER_SEEDS` multiplies the number of seeds.

mod clusters;
mod disks;
mod examples;
mod load;
mod optimum;
mod properties;
mod rules;
