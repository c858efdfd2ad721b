//! One module for each command, and the code that several commands share.

pub(crate) mod acls;
pub(crate) mod broker_api_versions;
pub(crate) mod client_metrics;
pub mod cluster_tool;
pub(crate) mod configs;
pub(crate) mod console_consumer;
pub(crate) mod console_producer;
pub(crate) mod consumer_groups;
pub(crate) mod delegation_tokens;
pub(crate) mod delete_records;
pub(crate) mod dump_log;
pub mod features;
pub(crate) mod get_offsets;
pub(crate) mod group_tools;
pub(crate) mod groups;
pub(crate) mod leader_election;
pub(crate) mod log_dirs;
pub mod maintenance;
pub(crate) mod metadata_quorum;
pub(crate) mod perf;
pub(crate) mod reassign_partitions;
pub(crate) mod replica_verification;
pub(crate) mod share_groups;
pub(crate) mod streams_application_reset;
pub(crate) mod streams_groups;
pub(crate) mod topics;
pub(crate) mod transactions;
pub(crate) mod undelete;
pub(crate) mod verifiable;

use crate::Tool;

/// All tools, in the order of the help.
pub static TOOLS: &[&Tool] = &[
    &topics::TOOL,
    &configs::TOOL,
    &acls::TOOL,
    &delegation_tokens::TOOL,
    &consumer_groups::TOOL,
    &share_groups::TOOL,
    &streams_groups::TOOL,
    &groups::TOOL,
    &get_offsets::TOOL,
    &delete_records::TOOL,
    &log_dirs::TOOL,
    &broker_api_versions::TOOL,
    &cluster_tool::TOOL,
    &features::TOOL,
    &metadata_quorum::TOOL,
    &leader_election::TOOL,
    &reassign_partitions::TOOL,
    &transactions::TOOL,
    &client_metrics::TOOL,
    &streams_application_reset::TOOL,
    &console_consumer::TOOL,
    &console_producer::TOOL,
    &console_consumer::share::TOOL,
    &perf::consumer::TOOL,
    &dump_log::TOOL,
    &perf::latency::TOOL,
    &perf::producer::TOOL,
    &replica_verification::TOOL,
    &perf::share_consumer::TOOL,
    &verifiable::consumer::TOOL,
    &verifiable::producer::TOOL,
    &verifiable::share_consumer::TOOL,
];
