//! Encodes the persister's requests as the share group state APIs (keys 83 to 87), and decodes their
//! responses.

use coordinator::share_state::{Operation, PartitionState, Request, Response, StateBatch};
use coordinator::state_batches;
use protocol::client::delete_share_group_state::{self as delete, DeleteShareGroupStateRequest};
use protocol::client::initialize_share_group_state::{self as initialize, InitializeShareGroupStateRequest};
use protocol::client::read_share_group_state::{self as read, ReadShareGroupStateRequest};
use protocol::client::read_share_group_state_summary::{self as summary, ReadShareGroupStateSummaryRequest};
use protocol::client::write_share_group_state::{self as write, WriteShareGroupStateRequest};
use protocol::{BrokerId, EncodeError, ErrorCode, Map, Uuid};

use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, Token};
use crate::messages::peer::Peer;
use crate::node::Node;
use crate::peers;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Api {
    Initialize,
    Read,
    Write,
    Delete,
    ReadSummary,
}

impl Api {
    pub fn of(operation: &Operation) -> Self {
        match operation {
            Operation::Initialize { .. } => Self::Initialize,
            Operation::Read { .. } => Self::Read,
            Operation::Write(_) => Self::Write,
            Operation::Delete => Self::Delete,
            Operation::ReadSummary => Self::ReadSummary,
        }
    }

    /// The requests are of this API and of one group, and ordered by topic. There is at least one.
    pub fn send(
        self,
        node: &mut Node,
        broker: BrokerId,
        requests: &[&Request],
        effects: &mut Effects,
    ) -> Result<Token, EncodeError> {
        // The five schemas have the same shape and no common trait.
        macro_rules! send {
            ($request:ident, $module:ident::$topic:ident, $operation:pat => { $($fields:tt)* }) => {{
                let partition = |request: &&Request| match &request.operation {
                    $operation => $module::PartitionData { partition: request.key.partition, $($fields)* },
                    _ => unreachable!("a route has one API"),
                };
                let topics = requests.chunk_by(|left, right| left.key.topic == right.key.topic).map(|requests| {
                    $module::$topic { topic_id: requests[0].key.topic, partitions: requests.iter().map(partition).collect() }
                });
                let request = $request { group_id: (&*requests[0].key.group).into(), topics: topics.collect() };
                peers::send(node, Issuer::Persister, Peer::Broker(broker), &request, None, effects)
            }};
        }
        match self {
            Self::Initialize => send!(InitializeShareGroupStateRequest, initialize::InitializeStateData,
                &Operation::Initialize { state_epoch, start_offset } => { state_epoch, start_offset }),
            Self::Read => send!(ReadShareGroupStateRequest, read::ReadStateData,
                &Operation::Read { leader_epoch } => { leader_epoch }),
            Self::Write => {
                send!(WriteShareGroupStateRequest, write::WriteStateData, Operation::Write(change) => {
                    state_epoch: change.state_epoch,
                    leader_epoch: change.leader_epoch,
                    start_offset: change.start_offset,
                    delivery_complete_count: change.delivery_complete_count,
                    state_batches: state_batches!(change.batches => write::StateBatch),
                })
            }
            Self::Delete => {
                send!(DeleteShareGroupStateRequest, delete::DeleteStateData, Operation::Delete => {})
            }
            Self::ReadSummary => send!(ReadShareGroupStateSummaryRequest, summary::ReadStateSummaryData,
                Operation::ReadSummary => { leader_epoch: 0 }),
        }
    }

    /// The responses by topic and partition; `None` if the body is malformed.
    pub fn decode(self, body: &[u8]) -> Option<Map<(Uuid, i32), Response>> {
        let mut responses = Map::default();
        macro_rules! decode {
            ($request:ident, $row:ident => $state:expr) => {
                for topic in peers::read::<$request<'_>>(body).ok()?.results {
                    for $row in topic.partitions {
                        let error =
                            ErrorCode::try_from($row.error_code).unwrap_or(ErrorCode::UnknownServerError);
                        let response = if error.is_none() {
                            Response::ok($state)
                        } else {
                            let message = $row.error_message.map(|message| message.into_owned().into());
                            Response { message, ..Response::error(error) }
                        };
                        responses.insert((topic.topic_id, $row.partition), response);
                    }
                }
            };
        }
        match self {
            Self::Initialize => decode!(InitializeShareGroupStateRequest, row => PartitionState::default()),
            Self::Read => decode!(ReadShareGroupStateRequest, row => PartitionState {
                state_epoch: row.state_epoch,
                start_offset: row.start_offset,
                batches: state_batches!(row.state_batches => StateBatch),
                ..PartitionState::default()
            }),
            Self::Write => decode!(WriteShareGroupStateRequest, row => PartitionState::default()),
            Self::Delete => decode!(DeleteShareGroupStateRequest, row => PartitionState::default()),
            Self::ReadSummary => decode!(ReadShareGroupStateSummaryRequest, row => PartitionState {
                state_epoch: row.state_epoch,
                leader_epoch: row.leader_epoch,
                start_offset: row.start_offset,
                delivery_complete_count: row.delivery_complete_count,
                batches: Vec::new(),
            }),
        }
        Some(responses)
    }
}
