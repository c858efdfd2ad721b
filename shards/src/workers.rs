//! Threads that take tasks from one FIFO queue: the base of the job queues, the file threads and closes.
//!
//! Adding a task takes no lock. With one, a shard or a worker that is preempted while it holds it would block
//! the other shards. A standard library channel wakes its receiver with a lock held.
//!
//! Invariants:
//! - the semaphore counts the tasks that have not begun, and one more once [`Workers`] is dropped;
//! - the threads end after that drop, once they have taken every task.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use crossbeam_queue::SegQueue;

use crate::sys::semaphore::Semaphore;

/// A queue and its threads. Dropping it waits for those that were not detached.
pub struct Workers<T> {
    queue: Arc<Queue<T>>,
    threads: Vec<JoinHandle<()>>,
}

/// A thread's end of the queue. `next` waits for a task.
pub struct Tasks<T>(Arc<Queue<T>>);

struct Queue<T> {
    tasks: SegQueue<T>,
    count: Semaphore,
}

impl<T: Send + 'static> Workers<T> {
    /// Creates a queue without threads.
    pub fn new() -> Self {
        let queue = Queue { tasks: SegQueue::new(), count: Semaphore::new() };
        Self { queue: Arc::new(queue), threads: Vec::new() }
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
        self.queue.tasks.push(task);
        self.queue.count.post();
    }

    /// Queues the task, or drops it if `count_max` tasks are queued. Each concurrent caller may add one more.
    pub fn put_or_drop(&self, task: T, count_max: usize) {
        if self.queue.tasks.len() < count_max {
            self.put(task);
        }
    }

    /// Only for a queue without threads.
    #[cfg(test)]
    pub fn take_queued(&self) -> std::collections::VecDeque<T> {
        std::iter::from_fn(|| self.queue.tasks.pop()).collect()
    }
}

impl<T> Drop for Workers<T> {
    fn drop(&mut self) {
        self.queue.count.post();
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl<T> Tasks<T> {
    /// For the only thread of a queue, which chooses its own order. Each call waits until one more task has
    /// been added, or [`Workers`] is dropped, and returns all tasks that the thread has not seen.
    pub fn wait_and_drain(&self) -> impl Iterator<Item = T> {
        self.0.count.wait();
        std::iter::from_fn(|| self.0.tasks.pop())
    }
}

impl<T> Iterator for Tasks<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.0.count.wait();
        let task = self.0.tasks.pop();
        if task.is_none() {
            // Ends the next thread.
            self.0.count.post();
        }
        task
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    #[test]
    fn each_task_of_several_callers_runs_once_and_all_threads_end() {
        let mut workers = Workers::new();
        let done = Arc::new(Mutex::new(Vec::new()));
        for done in vec![Arc::clone(&done); 4] {
            let work = move |tasks: Tasks<u32>| tasks.for_each(|task| done.lock().unwrap().push(task));
            workers.spawn("test".to_owned(), work).unwrap();
        }
        std::thread::scope(|scope| {
            let workers = &workers;
            for caller in 0..4 {
                scope.spawn(move || (0..5_000).for_each(|task| workers.put(caller * 5_000 + task)));
            }
        });
        drop(workers);
        done.lock().unwrap().sort_unstable();
        assert!(done.lock().unwrap().iter().copied().eq(0..20_000));
    }

    #[test]
    fn dropping_the_workers_waits_until_queued_tasks_have_run_in_order() {
        let mut workers = Workers::new();
        let done = Arc::new(Mutex::new(Vec::new()));
        (0..5).for_each(|task| workers.put_or_drop(task, 3));
        workers.put(9);
        let of_thread = Arc::clone(&done);
        workers.spawn("test".to_owned(), move |tasks| *of_thread.lock().unwrap() = tasks.collect()).unwrap();
        drop(workers);
        assert_eq!(*done.lock().unwrap(), [0, 1, 2, 9]);
    }
}
