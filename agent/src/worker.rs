//! Background threads for work that would block the event loop, such as file I/O, DNS lookups and
//! cryptography.
//!
//! A [`WorkerThread`] is a single thread with its own state that handles requests in sequence. A
//! [`ThreadPool`] runs independent closures on several threads. Both wake the event loop after each
//! request. Their queues are unbounded, so the caller must limit the number of pending requests.
//! The log writer manages its own thread.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Instant;
use std::{fmt, io};

/// The stack size of each thread. Unused stack pages take no physical memory.
const STACK_BYTES: usize = 512 << 10;
const NO_PANIC: &str = "no thread panics while it holds this lock";

/// A callback that wakes the event loop without blocking.
pub type WakeFn = Arc<dyn Fn() + Send + Sync>;

/// The state and behavior of a worker thread.
pub trait WorkerTask: Send + 'static {
    /// A request that is sent to the thread.
    type Request: Send;
    /// A result that the thread sends back.
    type Report: Send;

    /// Handles one request, and optionally returns a report for the event loop.
    fn on_request(&mut self, request: Self::Request) -> Option<Self::Report>;

    /// Returns the time at which to call [`Self::on_deadline`]. Queued requests are handled first.
    fn deadline(&self) -> Option<Instant> {
        None
    }

    /// Runs when the deadline has passed and no request is queued.
    fn on_deadline(&mut self) -> Option<Self::Report> {
        None
    }
}

/// A handle to a worker thread. Dropping the handle discards the queued requests and waits for the
/// current request to finish.
pub struct WorkerThread<T: WorkerTask> {
    shared: Arc<WorkerChannel<T>>,
    threads: Vec<JoinHandle<()>>,
}

struct WorkerChannel<T: WorkerTask> {
    queues: Mutex<WorkerQueues<T>>,
    request_queued: Condvar,
    report_queued: Condvar,
    /// Whether any reports are queued. The event loop checks this flag without taking the lock.
    has_reports: AtomicBool,
}

struct WorkerQueues<T: WorkerTask> {
    requests: VecDeque<T::Request>,
    reports: VecDeque<T::Report>,
    stop: bool,
}

impl<T: WorkerTask> WorkerThread<T> {
    /// Spawns a thread that runs `task`.
    pub fn start(name: &str, task: T, wake: &WakeFn) -> io::Result<WorkerThread<T>> {
        let queues =
            WorkerQueues { requests: VecDeque::new(), reports: VecDeque::new(), stop: false };
        let shared = WorkerChannel {
            queues: Mutex::new(queues),
            request_queued: Condvar::new(),
            report_queued: Condvar::new(),
            has_reports: AtomicBool::new(false),
        };
        let mut worker = WorkerThread { shared: Arc::new(shared), threads: Vec::new() };
        worker.add_thread(name, task, wake)?;
        Ok(worker)
    }

    fn add_thread(&mut self, name: &str, task: T, wake: &WakeFn) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        let wake = Arc::clone(wake);
        let builder = thread::Builder::new().name(name.to_owned()).stack_size(STACK_BYTES);
        self.threads.push(builder.spawn(move || shared.run(task, &*wake))?);
        Ok(())
    }

    /// Queues a request and wakes the thread.
    pub fn submit(&self, request: T::Request) {
        self.shared.lock().requests.push_back(request);
        self.shared.request_queued.notify_one();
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

impl<T: WorkerTask> Drop for WorkerThread<T> {
    fn drop(&mut self) {
        self.shared.lock().stop = true;
        self.shared.request_queued.notify_all();
        for thread in self.threads.drain(..) {
            if let Err(panic) = thread.join()
                && !thread::panicking()
            {
                std::panic::resume_unwind(panic);
            }
        }
    }
}

impl<T: WorkerTask> WorkerChannel<T> {
    fn lock(&self) -> MutexGuard<'_, WorkerQueues<T>> {
        self.queues.lock().expect(NO_PANIC)
    }

    fn run(&self, mut task: T, wake: &dyn Fn()) {
        let mut queues = self.lock();
        while !queues.stop {
            let timeout =
                task.deadline().map(|deadline| deadline.saturating_duration_since(Instant::now()));
            match (queues.requests.pop_front(), timeout) {
                (None, None) => queues = self.request_queued.wait(queues).expect(NO_PANIC),
                (None, Some(timeout)) if !timeout.is_zero() => {
                    queues = self.request_queued.wait_timeout(queues, timeout).expect(NO_PANIC).0;
                }
                (request, _) => {
                    drop(queues);
                    self.report(match request {
                        Some(request) => task.on_request(request),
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

/// A pool of threads that run closures returning `R`.
///
/// Dropping the pool does not wait for its threads, because a DNS lookup can block for many
/// seconds.
pub struct ThreadPool<R: Send + 'static> {
    name: &'static str,
    threads: usize,
    wake: WakeFn,
    worker: Option<WorkerThread<ClosureTask<R>>>,
    pending: usize,
    /// The number of upcoming results to discard. These are included in `pending`.
    outdated: usize,
}

struct ClosureTask<R>(std::marker::PhantomData<R>);

impl<R: Send + 'static> WorkerTask for ClosureTask<R> {
    type Request = Box<dyn FnOnce() -> R + Send>;
    type Report = R;

    fn on_request(&mut self, work: Self::Request) -> Option<R> {
        Some(work())
    }
}

impl<R: Send + 'static> ThreadPool<R> {
    /// Creates a pool. Its threads are spawned when the first closure is submitted.
    pub fn new(name: &'static str, threads: usize, wake: &WakeFn) -> ThreadPool<R> {
        ThreadPool { name, threads, wake: Arc::clone(wake), worker: None, pending: 0, outdated: 0 }
    }

    /// Runs `work` on one of the threads.
    ///
    /// # Errors
    /// Fails if the threads cannot be spawned.
    pub fn run(&mut self, work: impl FnOnce() -> R + Send + 'static) -> io::Result<()> {
        let worker = match &mut self.worker {
            Some(worker) => worker,
            slot => {
                let task = || ClosureTask(std::marker::PhantomData);
                let mut worker = WorkerThread::start(self.name, task(), &self.wake)?;
                for _ in 1..self.threads {
                    worker.add_thread(self.name, task(), &self.wake)?;
                }
                // Detach the threads, so that dropping the worker does not join them.
                worker.threads.clear();
                slot.insert(worker)
            }
        };
        worker.submit(Box::new(work));
        self.pending += 1;
        Ok(())
    }

    /// Returns the number of submitted closures whose results have not been taken yet.
    pub fn pending(&self) -> usize {
        self.pending
    }

    /// Discards the results of all closures submitted so far, whether or not they have finished.
    ///
    /// A pool that polls a file needs this when a reload reads the same file. Otherwise, an older
    /// read could finish last and undo the reload.
    pub fn discard_pending(&mut self) {
        assert_eq!(self.threads, 1, "only a single thread returns its results in order");
        self.outdated = self.pending;
    }

    /// Takes the next result, if there is one.
    #[inline]
    pub fn next_result(&mut self) -> Option<R> {
        loop {
            let result = self.worker.as_ref()?.next_report()?;
            self.pending -= 1;
            if self.outdated == 0 {
                return Some(result);
            }
            self.outdated -= 1;
        }
    }
}

impl<R: Send + 'static> fmt::Debug for ThreadPool<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ThreadPool({}, {} pending)", self.name, self.pending)
    }
}

/// Wraps `waker` in a [`WakeFn`].
pub fn wake_fn(waker: mio::Waker) -> WakeFn {
    Arc::new(move || {
        // A failed wakeup delays the event loop by at most one second, its longest timeout.
        let _ = waker.wake();
    })
}
