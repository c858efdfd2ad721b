//! What jobs bring back: one closed enum for all of them, so that a completion meets who started it and no other.

use protocol::EncodeError;
use storage::Room;
use storage::log::Hole;

use crate::api::produce::Validated;
use crate::api::telemetry::{Pushed, Subscribed};
use crate::coordinators;
use crate::event::{IoResult, Token};
use crate::mesh::RequestRef;
use crate::partitions::Opened;
use crate::partitions::checkpoints::Table;
use crate::partitions::cleaning::Stepped;
use crate::partitions::moving::Moved;
use crate::partitions::records::Found;
use crate::quorum;

/// A job's end. Whatever it was for travels with it.
pub enum Done {
    /// A batch of a request is validated.
    Validated(Box<Validated>),
    /// The body of the answer to a request.
    Body(RequestRef, Result<Box<[u8]>, EncodeError>),
    /// What a client is to tell of itself.
    Subscribed(Box<Subscribed>),
    /// What a client tells of itself.
    Pushed(Box<Pushed>),
    /// Work on the files of a partition.
    Files(Token, IoResult<()>),
    /// Damage in a partition's log is measured.
    Surveyed(Token, IoResult<Option<Hole>>),
    /// A batch of a partition was searched for a record.
    Found(Token, IoResult<Found>),
    /// A step of a partition's compaction.
    Cleaned(Token, Box<Stepped>),
    /// A step of a partition's move to another log dir.
    Moved(Token, Box<Moved>),
    /// A follower's log is cut, and this is left.
    Truncated(Token, IoResult<Box<storage::Loaded>>),
    /// Logs of partitions are open or made, or cannot be.
    Opened(Vec<(Token, IoResult<Opened>)>),
    /// Logs are closed for a clean stop, or cannot be.
    Closed(Vec<(Token, IoResult<()>)>),
    /// Directories of partitions that are wanted no more have other names, or cannot have them.
    Left(Vec<(Token, IoResult<()>)>),
    /// A directory without metadata was set aside.
    SetAside(IoResult<()>),
    /// How much is free where a log dir lies.
    Room(u16, IoResult<Room>),
    /// The checkpoint files of a log dir are written, with the clean marker or without; and what they say.
    Checkpoints(u16, IoResult<bool>, Table),
    /// A piece of a coordinator's log was taken apart.
    Loaded(Box<coordinators::Loaded>),
    /// What a coordinator wanted to be computed is.
    Computed(Box<coordinators::Computed>),
    /// Of the metadata log.
    Quorum(Box<quorum::Finished>),
    /// What nobody waits for.
    Nothing,
}

const _: () = assert!(size_of::<Done>() <= 48);
