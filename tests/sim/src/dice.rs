//! Random choices about a node's environment: delays, and which operations take the slow path.
//!
//! In a scripted test nothing is random: events happen immediately and in order.

use protocol::Rng;

pub struct Dice {
    rng: Rng,
    is_script: bool,
}

impl Dice {
    /// Choices follow from `rng`.
    #[must_use]
    pub fn new(rng: Rng) -> Self {
        Self { rng, is_script: false }
    }

    /// Never chooses a delay.
    #[must_use]
    pub fn for_script() -> Self {
        Self { rng: Rng::new(7), is_script: true }
    }

    /// Whether this is a scripted test.
    #[must_use]
    pub fn is_script(&self) -> bool {
        self.is_script
    }

    /// A seed for choices that do not affect the order of events.
    pub fn seed(&mut self) -> u64 {
        self.rng.next_u64()
    }

    /// A number below `bound`.
    pub fn below(&mut self, bound: u64) -> u64 {
        if self.is_script { 0 } else { self.rng.below(bound) }
    }

    /// True once in `n` calls on average.
    pub fn one_in(&mut self, n: u64) -> bool {
        !self.is_script && self.rng.one_in(n)
    }
}
