//! Hostile clients against the built binary: bad frames, wire limits, costly requests and floods.

mod costs;
mod frames;
mod limits;
mod load;
mod memory;
