//! The context that every floor of `partitions` gets with an event.

use protocol::Now;

use crate::messages::effect::Effects;
use crate::node::Node;

pub struct Cx<'a> {
    pub now: Now,
    pub node: &'a mut Node,
    pub effects: &'a mut Effects,
}
