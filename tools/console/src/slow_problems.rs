//! Merges the problems about slow requests into one. A single fault delays requests on every node and under
//! several causes, and a line for each would hide the other problems.

use crate::api::problems::Problem;

/// Replaces the problems of the kind `slow_requests` by the worst of them, which has the rest as `others`.
/// What is still waiting is worse than what has ended. The problems may have been merged before.
#[must_use]
pub fn merge_slow_problems(problems: Vec<Problem>) -> Vec<Problem> {
    let (merged, mut problems): (Vec<_>, Vec<_>) =
        problems.into_iter().partition(|it| it.kind == Problem::SLOW_REQUESTS);
    let mut slow = Vec::new();
    for mut problem in merged {
        let others = problem.others.take();
        slow.push(problem);
        slow.extend(others.into_iter().flatten());
    }
    let descending =
        |one: Option<f64>, other: Option<f64>| other.unwrap_or(0.0).total_cmp(&one.unwrap_or(0.0));
    slow.sort_by(|one, other| {
        descending(one.waiting_ms, other.waiting_ms).then(descending(one.delay_ms, other.delay_ms))
    });
    let mut slow = slow.into_iter();
    if let Some(worst) = slow.next() {
        problems.push(Problem { others: Some(slow.collect()), ..worst });
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_requests_of_all_nodes_are_one_problem_with_the_worst_first() {
        let slow = |cause: &str, delay_ms: u32, waiting_ms: u32| Problem {
            kind: Problem::SLOW_REQUESTS.into(),
            cause: cause.into(),
            delay_ms: Some(delay_ms.into()),
            waiting_ms: Some(waiting_ms.into()),
            ..Problem::default()
        };
        let mut all = merge_slow_problems(vec![slow("host", 5, 0), slow("follower", 900, 0)]);
        let queue_full = Problem { kind: "queue_full".into(), ..Problem::default() };
        all.extend([queue_full, slow("unknown", 70, 0), slow("disk", 0, 1)]);
        let all = merge_slow_problems(all);
        assert_eq!((all.len(), &*all[0].kind), (2, "queue_full"));
        let ranked = std::iter::once(&all[1]).chain(all[1].others.iter().flatten());
        assert_eq!(Vec::from_iter(ranked.map(|it| &it.cause)), ["disk", "follower", "unknown", "host"]);
    }
}
