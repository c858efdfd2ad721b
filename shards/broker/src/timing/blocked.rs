//! Measures for how long a connection's send buffer was full, which tells a client that does not read from a
//! response that waited for its core. Any large response fills the buffer for a moment.

use protocol::Mono;

use super::trace::Span;

#[derive(Default)]
pub struct Blocked {
    /// Set while the buffer is full.
    since: Option<Mono>,
    /// The sum of the earlier times for the responses in flight, and when the last of those times ended.
    ns: u64,
    until: Mono,
}

impl Blocked {
    /// `oldest` is the start of the connection's oldest request whose response is not sent.
    pub fn update(&mut self, now: Mono, is_blocked: bool, oldest: Mono) {
        if let Some(since) = self.since.take() {
            self.ns += Span::new(since, now).ns();
            self.until = now;
        }
        if is_blocked {
            self.since = Some(now);
            if self.until < oldest {
                self.ns = 0;
            }
        }
    }

    /// Whether the buffer was full for most of the `sending_ns` of a request that ran during `running`.
    pub fn explains(&self, running: Span, sending_ns: u64) -> bool {
        let earlier_ns = if self.until > running.from { self.ns } else { 0 };
        let ns = earlier_ns + self.since.map_or(0, |since| Span::new(since, running.to).ns());
        ns * 2 > sending_ns
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: i64) -> Mono {
        Mono(0).after_ms(ms)
    }

    #[test]
    fn only_a_buffer_that_was_full_for_most_of_this_response_explains_it() {
        let mut blocked = Blocked::default();
        // A response of a second, whose ten pieces each fill the buffer for `full_ms`.
        let mut is_explained = |from_ms: i64, full_ms: i64| {
            for piece_ms in (from_ms..from_ms + 1000).step_by(100).filter(|_| full_ms > 0) {
                blocked.update(at(piece_ms), true, at(from_ms));
                blocked.update(at(piece_ms + full_ms), false, at(from_ms));
            }
            blocked.explains(Span::new(at(from_ms), at(from_ms + 1000)), 1_000_000_000)
        };
        assert!(!is_explained(0, 1) && is_explained(1000, 90));
        assert!(!is_explained(2000, 0) && !is_explained(3000, 40));
    }

    #[test]
    fn buffer_that_is_still_full_counts_until_the_end() {
        let mut blocked = Blocked::default();
        blocked.update(at(10), true, at(0));
        assert!(blocked.explains(Span::new(at(0), at(1000)), 1_000_000_000));
    }
}
