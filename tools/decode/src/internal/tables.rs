//! The `protocol/schema` tables of Kafka's internal records, embedded in the binary and parsed on demand.

use protocol_codegen::schema::{self, Message};

macro_rules! family {
    ($name:ident, $folder:literal, $($table:literal),* $(,)?) => {
        const $name: &[&str] =
            &[$(include_str!(concat!("../../../../protocol/schema/", $folder, "/", $table, ".txt"))),*];
    };
}

family!(
    GROUP,
    "group",
    "000-legacy_offset_commit",
    "001-offset_commit",
    "002-group_metadata",
    "003-consumer_group_metadata",
    "004-consumer_group_partition_metadata",
    "005-consumer_group_member_metadata",
    "006-consumer_group_target_assignment_metadata",
    "007-consumer_group_target_assignment_member",
    "008-consumer_group_current_member_assignment",
    "010-share_group_member_metadata",
    "011-share_group_metadata",
    "012-share_group_target_assignment_metadata",
    "013-share_group_target_assignment_member",
    "014-share_group_current_member_assignment",
    "015-share_group_state_partition_metadata",
    "016-consumer_group_regular_expression",
    "017-streams_group_metadata",
    "019-streams_group_member_metadata",
    "020-streams_group_target_assignment_metadata",
    "021-streams_group_target_assignment_member",
    "022-streams_group_current_member_assignment",
    "023-streams_group_topology",
);

family!(
    METADATA,
    "metadata",
    "000-register_broker_record",
    "001-unregister_broker_record",
    "002-topic_record",
    "003-partition_record",
    "004-config_record",
    "005-partition_change_record",
    "007-fence_broker_record",
    "008-unfence_broker_record",
    "009-remove_topic_record",
    "010-delegation_token_record",
    "011-user_scram_credential_record",
    "012-feature_level_record",
    "014-client_quota_record",
    "015-producer_ids_record",
    "017-broker_registration_change_record",
    "018-access_control_entry_record",
    "019-remove_access_control_entry_record",
    "020-no_op_record",
    "021-zk_migration_state_record",
    "022-remove_user_scram_credential_record",
    "023-begin_transaction_record",
    "024-end_transaction_record",
    "025-abort_transaction_record",
    "026-remove_delegation_token_record",
    "027-register_controller_record",
    "028-clear_elr_record",
    "029-unregister_controller_record",
);

family!(TRANSACTION, "transaction", "000-transaction_log");
family!(SHARE, "share", "000-share_snapshot", "001-share_update");
family!(
    CLIENT,
    "client",
    "consumer_protocol_assignment",
    "consumer_protocol_subscription",
    "k_raft_version_record",
    "leader_change_message",
    "snapshot_footer_record",
    "snapshot_header_record",
    "voters_record",
);

/// A set of record schemas.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Family {
    /// `__consumer_offsets`.
    Group,
    /// `__transaction_state`.
    Transaction,
    /// `__share_group_state`.
    Share,
    /// `__cluster_metadata`.
    Metadata,
    /// Control records and the consumer protocol.
    Client,
}

impl Family {
    /// Parses the family's schemas.
    #[must_use]
    pub fn messages(self) -> Vec<Message> {
        let texts = match self {
            Self::Group => GROUP,
            Self::Transaction => TRANSACTION,
            Self::Share => SHARE,
            Self::Metadata => METADATA,
            Self::Client => CLIENT,
        };
        texts.iter().flat_map(|text| schema::parse(text)).collect()
    }
}

/// The schema with this name. Panics if the family does not have it.
#[must_use]
pub fn message(family: Family, name: &str) -> Message {
    let found = family.messages().into_iter().find(|message| message.name == name);
    found.unwrap_or_else(|| panic!("no table of {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_record_schema_is_embedded() {
        let schema = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../protocol/schema");
        for (folder, family) in [
            ("group", Family::Group),
            ("transaction", Family::Transaction),
            ("share", Family::Share),
            ("metadata", Family::Metadata),
        ] {
            let messages = family.messages();
            for entry in std::fs::read_dir(schema.join(folder)).expect("a part of the repository") {
                let text = std::fs::read_to_string(entry.expect("an entry").path()).expect("a table");
                for wanted in schema::parse(&text) {
                    assert!(messages.iter().any(|message| message.name == wanted.name), "{}", wanted.name);
                }
            }
        }
    }
}
