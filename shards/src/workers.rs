//! Threads that take tasks from one FIFO queue: the base of the job queues, the file threads and write-back.
//!
//! A standard library channel is unsuitable: it wakes the receiver with its lock held, so a shard that is
//! preempted by the wake-up blocks the other shards.
//!
//! Invariant: the threads end after [`Workers`] is dropped, once they have taken every task.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

/// A queue and its threads. Dropping it waits for those that were not detached.
pub struct Workers<T> {
    queue: Arc<Queue<T>>,
    threads: Vec<JoinHandle<()>>,
}

/// A thread's end of the queue. `next` waits for a task.
pub struct Tasks<T>(Arc<Queue<T>>);

struct Queue<T> {
    state: Mutex<State<T>>,
    changed: Condvar,
}

struct State<T> {
    tasks: VecDeque<T>,
    is_closed: bool,
}

impl<T: Send + 'static> Workers<T> {
    /// Creates a queue without threads.
    pub fn new() -> Self {
        let state = Mutex::new(State { tasks: VecDeque::new(), is_closed: false });
        Self { queue: Arc::new(Queue { state, changed: Condvar::new() }), threads: Vec::new() }
    }

    pub fn spawn(&mut self, name: String, work: impl FnOnce(Tasks<T>) + Send + 'static) -> io::Result<()> {
        let tasks = Tasks(Arc::clone(&self.queue));
        self.threads.push(std::thread::Builder::new().name(name).spawn(move || work(tasks))?);
        Ok(())
    }

    /// Detaches the running threads, so that dropping `Workers` does not join them.
    pub fn detach(&mut self) {
        self.threads.clear();
    }

    /// Queues a task without a bound. The caller must limit its tasks in flight.
    pub fn put(&self, task: T) {
        self.put_or_drop(task, usize::MAX);
    }

    /// Queues the task, or drops it if `count_max` tasks are queued. The task is dropped after the lock is
    /// released, so its destructor may queue another task.
    pub fn put_or_drop(&self, task: T, count_max: usize) {
        let mut state = self.queue.lock();
        if state.tasks.len() < count_max {
            state.tasks.push_back(task);
            drop(state);
            self.queue.changed.notify_one();
        }
    }

    #[cfg(test)]
    pub fn take_queued(&self) -> VecDeque<T> {
        std::mem::take(&mut self.queue.lock().tasks)
    }
}

impl<T> Drop for Workers<T> {
    fn drop(&mut self) {
        self.queue.lock().is_closed = true;
        self.queue.changed.notify_all();
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl<T> Iterator for Tasks<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        let Queue { changed, .. } = &*self.0;
        let state = changed.wait_while(self.0.lock(), |state| state.tasks.is_empty() && !state.is_closed);
        state.unwrap_or_else(PoisonError::into_inner).tasks.pop_front()
    }
}

impl<T> Queue<T> {
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_the_workers_waits_until_queued_tasks_have_run_in_order() {
        let (mut workers, done) = (Workers::new(), Arc::new(Mutex::new(Vec::new())));
        (0..5).for_each(|task| workers.put_or_drop(task, 3));
        workers.put(9);
        let of_thread = Arc::clone(&done);
        workers.spawn("test".to_owned(), move |tasks| *of_thread.lock().unwrap() = tasks.collect()).unwrap();
        drop(workers);
        assert_eq!(*done.lock().unwrap(), [0, 1, 2, 9]);
    }
}
