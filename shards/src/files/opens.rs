//! File effects that wait while a file thread opens their file.
//!
//! Creating a segment waits for the directory's lock and the journal, and opening an old one may read the
//! disk, so a file thread does both.
//!
//! Invariant: the effects on one file resume in submission order, and no later effect overtakes them.

use std::sync::Arc;

use broker::messages::ids::Token;
use protocol::Map;
use storage::{Disk, FileRef};

use super::appends::Append;
use super::key_of;
use crate::backend::{Backend, FileOp, FileTask};
use crate::files::reads::Read;

/// An effect whose file is not open yet.
pub(super) enum Pending {
    Append(Append),
    Allocate { from: u64, len: u64 },
    Sync(Token),
    Read(Read),
}

impl Pending {
    pub fn is_append(&self) -> bool {
        matches!(self, Self::Append(_))
    }
}

/// The file opens in flight on one core. Their number is bounded, because the state machine limits its
/// effects in flight.
#[derive(Default)]
pub(super) struct Opens {
    pending: Map<usize, Vec<Pending>>,
    unstarted: Vec<FileRef>,
}

impl Opens {
    /// The list in which an effect on `file` has to wait, unless the file is ready.
    pub fn queue_of(&mut self, file: &FileRef) -> Option<&mut Vec<Pending>> {
        if file.get_if_open().is_some() {
            return if self.pending.is_empty() { None } else { self.pending.get_mut(&key_of(file)) };
        }
        Some(self.pending.entry(key_of(file)).or_insert_with(|| {
            self.unstarted.push(file.clone());
            Vec::new()
        }))
    }

    pub fn start<B: Backend>(&mut self, disk: &Arc<dyn Disk>, backend: &mut B) {
        while let Some(file) = self.unstarted.pop() {
            backend.start(FileTask::new(Token::NONE, file, -1, FileOp::Open(Arc::clone(disk))));
        }
    }

    /// Returns the pending effects of `file`, whose open has completed.
    pub fn take(&mut self, file: &FileRef) -> Vec<Pending> {
        self.pending.remove(&key_of(file)).unwrap_or_default()
    }
}
