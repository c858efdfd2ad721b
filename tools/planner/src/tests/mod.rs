//! Tests of the planner through its public interface. `PLANNER_SEEDS` multiplies the number of seeds.

mod clusters;
mod examples;
mod optimum;
mod properties;
mod rules;
