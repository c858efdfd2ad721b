//! Merges the problems about slow requests into one. A single fault delays requests on every node and under
//! several causes, and a line for each would hide the other problems.

use serde_json::Value;

/// Replaces the problems of the kind `slow_requests` by the worst of them, which has the rest as `others`.
/// What is still waiting is worse than what has ended. The problems may have been merged before.
#[must_use]
pub fn merge_slow_problems(problems: Vec<Value>) -> Vec<Value> {
    let (merged, mut problems): (Vec<_>, Vec<_>) =
        problems.into_iter().partition(|it| it["kind"] == "slow_requests");
    let mut slow = Vec::new();
    for mut problem in merged {
        let others = problem.as_object_mut().and_then(|fields| fields.remove("others"));
        slow.push(problem);
        if let Some(Value::Array(others)) = others {
            slow.extend(others.into_iter().filter(Value::is_object));
        }
    }
    for field in ["delayMs", "waitingMs"] {
        let ms = |problem: &Value| problem[field].as_f64().unwrap_or_default();
        slow.sort_by(|one, other| ms(other).total_cmp(&ms(one)));
    }
    let mut slow = slow.into_iter();
    if let Some(mut worst) = slow.next() {
        worst["others"] = slow.collect();
        problems.push(worst);
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn slow_requests_of_all_nodes_are_one_problem_with_the_worst_first() {
        let slow = |cause: &str, delay_ms: u32, waiting_ms: u32| json!({"kind": "slow_requests", "requests": {"cause": cause}, "delayMs": delay_ms, "waitingMs": waiting_ms});
        let mut all = merge_slow_problems(vec![slow("host", 5, 0), slow("follower", 900, 0)]);
        all.extend([json!({"kind": "queue_full"}), slow("unknown", 70, 0), slow("disk", 0, 1)]);
        let all = merge_slow_problems(all);
        assert_eq!((all.len(), &all[0]["kind"]), (2, &json!("queue_full")));
        let ranked = std::iter::once(&all[1]).chain(all[1]["others"].as_array().unwrap());
        let causes: Vec<_> = ranked.map(|it| it["requests"]["cause"].as_str().unwrap()).collect();
        assert_eq!(causes, ["disk", "follower", "unknown", "host"]);
    }
}
