//! The limit of a turn, and the scenarios that are known to exceed it.

/// About a millisecond.
pub const INSTRUCTIONS_MAX: u64 = 3_000_000;

/// The scenarios that are over the limit or within the tolerance of it, each with its longest turn in
/// thousands of instructions. Rows are only removed or lowered: a new long turn is fixed, not listed.
pub const OVER_THE_LIMIT: &[(&str, u64)] = &[
    ("produce_to_all_partitions", 4_338),
    ("follower_opens_a_session", 3_308),
    ("follower_acknowledges_all_partitions", 4_328),
    ("fetch_of_all_partitions", 4_886),
    ("session_advances_in_all_partitions", 5_286),
    ("fetch_of_all_partitions_times_out", 4_806),
    ("deletion_of_records_times_out", 2_573),
    ("all_producers_time_out", 2_913),
    ("offsets_of_all_groups", 7_754),
    ("many_groups_are_deleted", 9_632),
    ("commit_of_all_partitions", 2_610),
    ("offsets_of_all_partitions_are_deleted", 2_747),
    ("consumer_sessions_expire", 3_706),
    ("share_sessions_expire", 3_423),
    ("member_subscribes_to_a_pattern", 3_720),
    ("transactional_produce_to_all_partitions", 9_838),
    ("transactional_commit_of_all_partitions", 3_742),
    ("wide_transaction_commits", 9_569),
    ("wide_produce_waits_for_the_last_transaction", 4_322),
    ("share_group_initializes_many_partitions", 8_183),
    ("share_session_opens", 8_746),
    ("share_fetch_of_many_redeliveries", 2_772),
    ("share_acknowledgement_of_many_partitions", 7_510),
    ("share_state_is_initialized", 3_939),
    ("share_state_is_read", 3_866),
    ("share_state_is_written", 4_405),
    ("share_state_is_summarized", 3_446),
    ("share_state_is_deleted", 3_878),
    ("all_leaderships_leave", 4_267),
    ("leader_sends_records_of_all_partitions", 6_268),
    ("leader_disconnects", 4_122),
    ("all_leaderships_arrive", 3_182),
    ("configs_of_many_topics_change", 11_073),
    ("default_config_changes", 8_928),
    ("broker_of_other_partitions_is_fenced", 9_496),
    ("many_acls_are_deleted", 3_721),
    ("quotas_of_all_users_change", 3_262),
    ("all_tokens_expire", 3_585),
    ("follower_leaves_every_isr", 4_111),
    ("follower_catches_up_in_all_partitions", 15_359),
    ("many_topics_are_created", 3_660),
    ("topic_with_many_partitions_is_created", 3_520),
    ("many_topics_are_deleted", 3_248),
    ("follower_lags_in_all_partitions", 14_667),
];

/// Counts move by this much with the state of the allocator, and between machines.
const TOLERANCE_PERCENT: u64 = 15;

/// What is wrong with a scenario's longest turns at the two sizes.
pub fn judge(name: &str, large: u64, tenth: u64) -> Option<String> {
    if large.min(tenth) == 0 {
        return Some(format!("{name} has no counted turn."));
    }
    let count = large.max(tenth);
    let row = format!("(\"{name}\", {}),", count.div_ceil(1_000));
    let Some((_, thousands)) = OVER_THE_LIMIT.iter().find(|(listed, _)| *listed == name) else {
        return (count > INSTRUCTIONS_MAX).then(|| format!("Over the limit: {row}"));
    };
    if count * 100 > thousands * 1_000 * (100 + TOLERANCE_PERCENT) {
        Some(format!("Longer than the {thousands} in OVER_THE_LIMIT: {row}"))
    } else if count * 100 < INSTRUCTIONS_MAX * (100 - 2 * TOLERANCE_PERCENT) {
        Some(format!("Well within the limit, so remove it from OVER_THE_LIMIT: {row}"))
    } else {
        None
    }
}
