//! The messages that wait at the sender for room in a channel.
//!
//! They leave in order, with one exception, so that a flood from this shard does not delay a light client or
//! a follower: such a connection's request may overtake the requests of other connections, and responses.
//!
//! Invariants:
//! - no message overtakes one of its own connection, or one whose order against it may matter;
//! - apart from a burst, no more messages overtake than leave in order, however many clients are light.

use std::collections::VecDeque;

use broker::messages::ids::{ConnId, Requester, RequesterKind};
use broker::messages::mesh::Mesh;
use protocol::Map;

use super::ChannelMessage;

/// How many more requests may overtake than messages have left in order.
const LEAD_COUNT_MAX: usize = 1024;

/// Which requests must stay behind a message.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Blocks {
    Nothing,
    Connection(ConnId),
    All,
}

#[derive(Default)]
pub struct Backlog {
    /// Requests that leave before all of `rest`.
    ahead: VecDeque<ChannelMessage>,
    rest: VecDeque<ChannelMessage>,
    /// The messages in `rest`, by what they block. No count is 0.
    counts: Map<Blocks, usize>,
    /// The requests that have overtaken since `rest` was empty, less the messages that have left it.
    lead_count: usize,
}

impl Backlog {
    pub fn push(&mut self, message: ChannelMessage, is_urgent: bool) {
        let blocks = blocks(&message);
        let may_overtake = is_urgent
            && self.lead_count < LEAD_COUNT_MAX
            && matches!(blocks, Blocks::Connection(_))
            && !self.counts.contains_key(&blocks)
            && !self.counts.contains_key(&Blocks::All);
        if may_overtake {
            self.lead_count += usize::from(!self.rest.is_empty());
            self.ahead.push_back(message);
        } else {
            *self.counts.entry(blocks).or_default() += 1;
            self.rest.push_back(message);
        }
    }

    pub fn pop(&mut self) -> Option<ChannelMessage> {
        if let Some(message) = self.ahead.pop_front() {
            return Some(message);
        }
        let message = self.rest.pop_front()?;
        self.lead_count = if self.rest.is_empty() { 0 } else { self.lead_count.saturating_sub(1) };
        let blocks = blocks(&message);
        match self.counts.get_mut(&blocks) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.counts.remove(&blocks)),
        }
        Some(message)
    }

    /// Returns the message that was popped last. Nothing overtakes it any more.
    pub fn put_back(&mut self, message: ChannelMessage) {
        self.ahead.push_front(message);
    }

    pub fn len(&self) -> usize {
        self.ahead.len() + self.rest.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

fn blocks(message: &ChannelMessage) -> Blocks {
    let ChannelMessage::Mesh(message) = message else { return Blocks::All };
    match message {
        Mesh::PartitionRequest { requester, .. }
        | Mesh::Acknowledgement { requester, .. }
        | Mesh::CancelWatch { requester, .. } => match requester {
            Requester { kind: RequesterKind::Client { conn, .. }, .. } => Blocks::Connection(*conn),
            _ => Blocks::All,
        },
        // These concern the sender's partitions, and a request concerns the receiver's.
        Mesh::Response { .. } | Mesh::WatchFired(_) | Mesh::SnapshotStale(..) | Mesh::JobTime(..) => {
            Blocks::Nothing
        }
        _ => Blocks::All,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use broker::messages::ids::{CoreId, PartitionKey};
    use broker::messages::partition::PartitionRequest;
    use protocol::{PartitionIndex, Uuid};

    use super::*;

    pub fn request(conn: u64, row: u32) -> ChannelMessage {
        let kind = RequesterKind::Client { conn: ConnId(conn), sequence: 0 };
        ChannelMessage::Mesh(Mesh::PartitionRequest {
            requester: Requester { kind, row, core: CoreId(0) },
            key: PartitionKey { topic: Uuid([1; 16]), partition: PartitionIndex(0) },
            request: PartitionRequest::DescribeProducers,
        })
    }

    fn rows(backlog: &mut Backlog) -> Vec<u32> {
        let row = |message| match message {
            ChannelMessage::Mesh(Mesh::PartitionRequest { requester, .. }) => requester.row,
            _ => 0,
        };
        std::iter::from_fn(|| backlog.pop()).map(row).collect()
    }

    #[test]
    fn endless_urgent_requests_do_not_starve_the_others() {
        let mut backlog = Backlog::default();
        (0..100).for_each(|_| backlog.push(request(0, 0), false));
        for conn in 1..=2 * LEAD_COUNT_MAX as u64 {
            backlog.push(request(conn, 1), true);
            backlog.pop();
        }
        assert_eq!(rows(&mut backlog), [1; 100]);
        assert_eq!(backlog.lead_count, 0);
    }

    #[test]
    fn urgent_request_overtakes_only_the_requests_of_other_connections() {
        let mut backlog = Backlog::default();
        for (conn, row, is_urgent) in [(1, 1, false), (2, 2, false), (3, 3, true), (2, 4, true), (3, 5, true)]
        {
            backlog.push(request(conn, row), is_urgent);
        }
        backlog.push(ChannelMessage::Mesh(Mesh::BatchesRejected(Vec::new())), false);
        backlog.push(request(4, 6), true);
        assert_eq!(rows(&mut backlog), [3, 5, 1, 2, 4, 0, 6]);
        backlog.push(request(1, 7), false);
        backlog.push(request(2, 8), true);
        assert_eq!(rows(&mut backlog), [8, 7]);
        assert!(backlog.counts.is_empty());
    }
}
