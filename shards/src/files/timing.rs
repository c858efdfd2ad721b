//! Collects the file operations that took long, until the loop tells its machine of them.

use std::path::PathBuf;

use broker::timing::slow::DiskOperation;
use broker::timing::trace::{STALL_NS_MIN, Span};
use storage::FileRef;

use super::disk;
use crate::backend::{FileOp, FileTask};

#[derive(Default)]
pub struct SlowOperations(pub Vec<SlowOperation>);

pub struct SlowOperation {
    pub span: Span,
    pub dir: PathBuf,
    pub place: Place,
}

#[derive(Clone, Copy)]
pub enum Place {
    /// A write on the core's thread, with whether the thread slept in it, if that is known.
    Inline {
        has_slept: Option<bool>,
    },
    Backend(DiskOperation),
}

impl SlowOperations {
    #[inline]
    pub fn record(&mut self, file: &FileRef, span: Span, place: Place) {
        if span.ns() >= STALL_NS_MIN
            && let Some(volume) = disk::volume_of(file)
        {
            self.0.push(SlowOperation { span, dir: volume.dir.clone(), place });
        }
    }

    pub fn on_completed(&mut self, task: &FileTask, now: protocol::Mono) {
        let operation = match task.op {
            // Nearly every open that takes long creates a segment.
            FileOp::Write { .. } | FileOp::Allocate { .. } | FileOp::Open(_) => DiskOperation::Write,
            FileOp::Sync | FileOp::MarkFailedSync { .. } => DiskOperation::Sync,
            FileOp::Read { .. } | FileOp::Direct(_) => DiskOperation::Read,
        };
        self.record(&task.file, Span::new(task.began, now), Place::Backend(operation));
    }
}
