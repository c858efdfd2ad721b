//! Spreads a burst of messages over steps (`budget.rs`): the responses at the end of a rebalance, the markers
//! of a wide transaction, the parts of a wide request.
//!
//! Invariant: [`Timer::PacedMessages`] is among the steps while a message waits.

use super::Node;
use crate::messages::ids::CoreId;
use crate::messages::mesh::Mesh;
use crate::messages::timer::Timer;

impl Node {
    /// Like [`Self::send`], but the message waits for a step if this event has sent a step's worth already.
    /// Later messages may then overtake it.
    #[inline]
    pub fn send_paced(&mut self, to: CoreId, message: Mesh) {
        if self.outbox.len() < self.identity.slices.step_count {
            self.send(to, message);
        } else {
            self.send_later(to, message);
        }
    }

    /// Like [`Self::send_paced`], but the message overtakes none that waits for a step.
    pub fn send_in_order(&mut self, to: CoreId, message: Mesh) {
        if self.paced.is_empty() {
            self.send_paced(to, message);
        } else {
            self.send_later(to, message);
        }
    }

    /// Queues a message behind those that wait for a step.
    pub fn send_later(&mut self, to: CoreId, message: Mesh) {
        if self.paced.is_empty() {
            self.steps.push_back(Timer::PacedMessages);
        }
        self.paced.push_back((to, message));
    }

    /// Sends one step's worth of the waiting messages.
    pub fn continue_paced(&mut self) {
        let count = self.paced.len().min(self.identity.slices.step_count);
        self.outbox.extend(self.paced.drain(..count));
        self.metrics.deferred.message_slices += 1;
        if self.paced.is_empty() {
            self.paced.shrink_to_fit();
        } else {
            self.steps.push_back(Timer::PacedMessages);
        }
    }
}
