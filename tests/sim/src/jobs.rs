//! Interruptible jobs, whose file operations interleave with the core's turns.
//!
//! A job has its own thread, but never runs concurrently with anything else. It may yield to the simulator
//! before each file operation. The order of events therefore depends only on the seed.

use std::cell::RefCell;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use broker::JobResult;
use broker::messages::job::Job;
use protocol::Rng;
use protocol::compress::Scratch;

use crate::disk::SimDisk;

/// The result of resuming a job.
pub enum Progress {
    /// The job has yielded before a file operation.
    Paused,
    Done(JobResult),
}

/// A job in progress.
pub struct Running {
    go: SyncSender<()>,
    back: Receiver<Progress>,
    thread: JoinHandle<()>,
}

struct Baton {
    rng: Rng,
    go: Receiver<()>,
    back: SyncSender<Progress>,
}

thread_local! {
    static BATON: RefCell<Option<Baton>> = const { RefCell::new(None) };
}

/// Called before every file operation. On a job's thread, yields to the simulator at random.
pub fn pause() {
    BATON.with_borrow_mut(|baton| {
        let Some(held) = baton else { return };
        if !held.rng.one_in(3) {
            return;
        }
        let is_alive = held.back.send(Progress::Paused).is_ok() && held.go.recv().is_ok();
        if !is_alive {
            // The node has crashed: every operation from here on fails, without a pause.
            *baton = None;
        }
    });
}

impl Running {
    /// Spawns the job's thread, which waits until it is first resumed.
    #[must_use]
    pub fn new(job: Job, disk: SimDisk, seed: u64) -> Self {
        let (go, go_receiver) = sync_channel::<()>(1);
        let (back_sender, back) = sync_channel(1);
        let thread = std::thread::Builder::new()
            .name("sim-job".into())
            .spawn(move || {
                if go_receiver.recv().is_err() {
                    return;
                }
                let done = back_sender.clone();
                BATON.set(Some(Baton { rng: Rng::new(seed), go: go_receiver, back: back_sender }));
                let outcome = job(&disk, &mut Scratch::new());
                BATON.set(None);
                let _ = done.send(Progress::Done(outcome));
            })
            .expect("a thread can be started");
        Self { go, back, thread }
    }

    /// Resumes the job until it yields or ends.
    pub fn go_on(self) -> (Option<Self>, Progress) {
        let given = self.go.send(());
        match self.back.recv() {
            Ok(Progress::Paused) if given.is_ok() => (Some(self), Progress::Paused),
            Ok(progress) => {
                self.thread.join().expect("it has said its last word");
                (None, progress)
            }
            Err(_) => match self.thread.join() {
                Err(panic) => std::panic::resume_unwind(panic),
                Ok(()) => unreachable!("a job ends with an outcome"),
            },
        }
    }

    /// Runs the job to its end after a crash. The disk must already reject its handles.
    pub fn abandon(self) {
        drop((self.go, self.back));
        if let Err(panic) = self.thread.join() {
            std::panic::resume_unwind(panic);
        }
    }
}
