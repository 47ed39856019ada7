//! Helper threads for work that would keep the loop waiting: files, name lookups, cryptography.
//!
//! A [`Worker`] is one thread with state of its own, which handles orders in sequence. A [`Pool`]
//! runs independent closures on several threads. Both wake the loop after each order. The caller
//! bounds the number of pending orders. Only the log writer has a thread of another kind.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Instant;
use std::{fmt, io};

/// Stack size of each thread in bytes. Pages that are never used cost no memory.
const STACK_BYTES: usize = 512 << 10;
const NO_PANIC: &str = "no thread panics while it holds this lock";

/// Wakes the loop, without blocking.
pub type Wake = Arc<dyn Fn() + Send + Sync>;

/// The state and the work of a worker's thread.
pub trait Task: Send + 'static {
    /// The input of the thread.
    type Order: Send;
    /// Its output.
    type Report: Send;

    /// Handles one order.
    fn on_order(&mut self, order: Self::Order) -> Option<Self::Report>;

    /// When [`Task::on_deadline`] is to run, unless an order is waiting.
    fn deadline(&self) -> Option<Instant> {
        None
    }

    /// The deadline has passed.
    fn on_deadline(&mut self) -> Option<Self::Report> {
        None
    }
}

/// The handle of a task's thread. Dropping it discards pending orders and waits for the current one.
pub struct Worker<T: Task> {
    shared: Arc<WorkerChannel<T>>,
    threads: Vec<JoinHandle<()>>,
}

struct WorkerChannel<T: Task> {
    queues: Mutex<WorkerQueues<T>>,
    order_queued: Condvar,
    report_queued: Condvar,
    /// Lets the loop check for reports in each turn without taking the lock.
    has_reports: AtomicBool,
}

struct WorkerQueues<T: Task> {
    orders: VecDeque<T::Order>,
    reports: VecDeque<T::Report>,
    stop: bool,
}

impl<T: Task> Worker<T> {
    /// Starts the thread.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn start(name: &str, task: T, wake: &Wake) -> io::Result<Worker<T>> {
        let queues =
            WorkerQueues { orders: VecDeque::new(), reports: VecDeque::new(), stop: false };
        let shared = WorkerChannel {
            queues: Mutex::new(queues),
            order_queued: Condvar::new(),
            report_queued: Condvar::new(),
            has_reports: AtomicBool::new(false),
        };
        let mut worker = Worker { shared: Arc::new(shared), threads: Vec::new() };
        worker.add_thread(name, task, wake)?;
        Ok(worker)
    }

    fn add_thread(&mut self, name: &str, task: T, wake: &Wake) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        let wake = Arc::clone(wake);
        let builder = thread::Builder::new().name(name.to_owned()).stack_size(STACK_BYTES);
        self.threads.push(builder.spawn(move || shared.run(task, &*wake))?);
        Ok(())
    }

    /// Queues an order.
    pub fn order(&self, order: T::Order) {
        self.shared.lock().orders.push_back(order);
        self.shared.order_queued.notify_one();
    }

    /// Takes the next report, if there is one.
    #[inline]
    pub fn next_report(&self) -> Option<T::Report> {
        if self.shared.has_reports.load(Ordering::Acquire) {
            Some(self.wait_for_report())
        } else {
            None
        }
    }

    /// Blocks until there is a report. Only one thread may take reports.
    pub fn wait_for_report(&self) -> T::Report {
        let mut queues = self.shared.lock();
        loop {
            if let Some(report) = queues.reports.pop_front() {
                self.shared.has_reports.store(!queues.reports.is_empty(), Ordering::Release);
                return report;
            }
            queues = self.shared.report_queued.wait(queues).expect(NO_PANIC);
        }
    }
}

impl<T: Task> Drop for Worker<T> {
    fn drop(&mut self) {
        self.shared.lock().stop = true;
        self.shared.order_queued.notify_all();
        for thread in self.threads.drain(..) {
            if let Err(panic) = thread.join()
                && !thread::panicking()
            {
                std::panic::resume_unwind(panic);
            }
        }
    }
}

impl<T: Task> WorkerChannel<T> {
    fn lock(&self) -> MutexGuard<'_, WorkerQueues<T>> {
        self.queues.lock().expect(NO_PANIC)
    }

    fn run(&self, mut task: T, wake: &dyn Fn()) {
        let mut queues = self.lock();
        while !queues.stop {
            let timeout =
                task.deadline().map(|deadline| deadline.saturating_duration_since(Instant::now()));
            match (queues.orders.pop_front(), timeout) {
                (None, None) => queues = self.order_queued.wait(queues).expect(NO_PANIC),
                (None, Some(timeout)) if !timeout.is_zero() => {
                    queues = self.order_queued.wait_timeout(queues, timeout).expect(NO_PANIC).0;
                }
                (order, _) => {
                    drop(queues);
                    self.report(match order {
                        Some(order) => task.on_order(order),
                        None => task.on_deadline(),
                    });
                    wake();
                    queues = self.lock();
                }
            }
        }
    }

    fn report(&self, report: Option<T::Report>) {
        let Some(report) = report else { return };
        let mut queues = self.lock();
        queues.reports.push_back(report);
        self.has_reports.store(true, Ordering::Release);
        drop(queues);
        self.report_queued.notify_one();
    }
}

/// Threads that run closures which return an `R`. They are started with the first closure. Dropping
/// the pool does not wait for them: a name server may block for many seconds.
pub struct Pool<R: Send + 'static> {
    name: &'static str,
    threads: usize,
    wake: Wake,
    worker: Option<Worker<ClosureTask<R>>>,
    pending: usize,
}

struct ClosureTask<R>(std::marker::PhantomData<R>);

impl<R: Send + 'static> Task for ClosureTask<R> {
    type Order = Box<dyn FnOnce() -> R + Send>;
    type Report = R;

    fn on_order(&mut self, work: Self::Order) -> Option<R> {
        Some(work())
    }
}

impl<R: Send + 'static> Pool<R> {
    /// A pool that has not started its threads yet.
    pub fn new(name: &'static str, threads: usize, wake: &Wake) -> Pool<R> {
        Pool { name, threads, wake: Arc::clone(wake), worker: None, pending: 0 }
    }

    /// Runs `work` on one of the threads.
    ///
    /// # Errors
    /// When the threads cannot be started.
    pub fn run(&mut self, work: impl FnOnce() -> R + Send + 'static) -> io::Result<()> {
        let worker = match &mut self.worker {
            Some(worker) => worker,
            slot => {
                let task = || ClosureTask(std::marker::PhantomData);
                let mut worker = Worker::start(self.name, task(), &self.wake)?;
                for _ in 1..self.threads {
                    worker.add_thread(self.name, task(), &self.wake)?;
                }
                worker.threads.clear();
                slot.insert(worker)
            }
        };
        worker.order(Box::new(work));
        self.pending += 1;
        Ok(())
    }

    /// The number of closures whose result has not been taken.
    pub fn pending(&self) -> usize {
        self.pending
    }

    /// Takes the next result, if there is one.
    #[inline]
    pub fn next_result(&mut self) -> Option<R> {
        let result = self.worker.as_ref()?.next_report()?;
        self.pending -= 1;
        Some(result)
    }
}

impl<R: Send + 'static> fmt::Debug for Pool<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Pool({}, {} pending)", self.name, self.pending)
    }
}

/// A [`Wake`] for the poll that `waker` belongs to. A failed wake-up costs a second at most, the
/// longest timeout of the loop.
pub fn wake_of(waker: mio::Waker) -> Wake {
    Arc::new(move || {
        // A failed wakeup delays the event loop by at most one second, its longest timeout.
        let _ = waker.wake();
    })
}
