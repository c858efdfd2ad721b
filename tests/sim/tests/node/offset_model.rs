//! The simulator's own check of committed offsets.

use sim::groups::expected::{ExpectedState, Outcome, Part};

const PART: Part = (0, 0);

/// Commits two offsets in sequence, which are acknowledged at times 10 and 30.
fn expected() -> ExpectedState {
    let mut expected = ExpectedState::default();
    for sent_at in [0, 20] {
        let offset = expected.commits(PART, sent_at);
        expected.is_committed(PART, offset, Outcome::Granted, sent_at + 10);
    }
    expected
}

#[test]
fn offset_fetch_responses_may_be_read_out_of_order() {
    let mut expected = expected();
    expected.finds(PART, 2, (31, 32));
    expected.finds(PART, 1, (15, 40));
}

#[test]
#[should_panic(expected = "1 is committed")]
fn a_committed_offset_does_not_regress() {
    expected().finds(PART, 1, (31, 32));
}
