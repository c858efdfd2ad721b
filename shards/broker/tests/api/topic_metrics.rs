//! The counts of each topic.

use broker::metrics::Topics;
use broker::timing::trace::ProducedTopics;

#[test]
fn produce_that_names_a_topic_twice_is_timed_once_for_it() {
    let mut topics = Topics::default();
    let [a, b] = ["a", "b"].map(|name| topics.enter(&name.into()));
    let mut produced = ProducedTopics::None;
    [a, b, a].into_iter().for_each(|slot| topics.on_batch(&mut produced, slot));
    topics.on_timed(produced, true);
    assert_eq!([a, b].map(|slot| topics.of(slot).timed_produces), [1, 1]);
}
