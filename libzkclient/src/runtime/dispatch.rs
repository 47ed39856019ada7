//! Threads that run callbacks, so that a callback may call the library without delaying any I/O.
//!
//! Each handle has a lane; the jobs of a lane run one at a time and in order. One thread serves all
//! lanes. Where callbacks may block (the drop-in allows it, as Apache's client does), another
//! thread is started when a lane has waited for a while: the callbacks of two handles may then wait
//! for each other. While callbacks block threads, one more thread stays for all other lanes. A
//! thread without work ends if another one is already idle.

use std::cell::Cell;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::JoinHandle;

use crate::runtime::clock::now_ms;
use crate::runtime::sync::{Condvar, Mutex, MutexGuard};

/// A unit of work on a lane.
pub type Job = Box<dyn FnOnce() + Send>;

/// Stack of a thread that runs callbacks, in bytes: what a pthread has by default, because C
/// callbacks put large arrays there. Reserved, not used, until a callback needs it.
const STACK_BYTES: usize = 8 << 20;

/// How long a lane waits for a thread before another is started, in ms; also the shortest time
/// between two such starts.
const STALL_MS: u64 = 20;

/// Most callback threads.
const THREADS_MAX: usize = 256;

thread_local! {
    static CURRENT_LANE: Cell<usize> = const { Cell::new(0) };
}

/// Whether this thread is running a callback.
pub fn in_callback() -> bool {
    CURRENT_LANE.get() != 0
}

/// Runs callbacks in the caller's thread; [`in_callback`] is true meanwhile.
pub fn inline(run: impl FnOnce()) {
    let previous = CURRENT_LANE.replace(usize::MAX);
    run();
    CURRENT_LANE.set(previous);
}

/// All lanes and their threads.
pub struct Dispatch {
    state: Mutex<DispatchState>,
    wake: Condvar,
    /// Lanes with queued or running jobs.
    busy: AtomicUsize,
}

#[derive(Default)]
struct DispatchState {
    ready: VecDeque<(Arc<Lane>, u64)>,
    threads: Vec<JoinHandle<()>>,
    running: usize,
    idle: usize,
    /// Whether the newest thread has not begun to run yet. That takes a while on a busy machine,
    /// and starting another would not help.
    starting: bool,
    /// When the newest thread was started or has begun, in ms.
    started_ms: u64,
    stop: bool,
}

impl DispatchState {
    /// Whether a lane waits because callbacks block all threads.
    fn wants_relief(&self, now_ms: u64) -> bool {
        let Some((_, since_ms)) = self.ready.front() else { return false };
        let is_overdue = now_ms >= self.started_ms.max(*since_ms) + STALL_MS;
        is_overdue && self.idle == 0 && !self.starting && self.running < THREADS_MAX
    }
}

/// The callbacks of one handle.
pub struct Lane {
    number: usize,
    dispatch: Arc<Dispatch>,
    jobs: Mutex<JobQueue>,
}

#[derive(Default)]
struct JobQueue {
    queue: VecDeque<Job>,
    /// Whether the lane is in `ready` or is being run.
    scheduled: bool,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No code of ours panics while it holds one of these; callbacks run without any.
    mutex.lock().expect("a lock of the dispatcher is never poisoned")
}

impl Dispatch {
    /// A dispatcher without threads: the first job starts one.
    pub fn new() -> Arc<Dispatch> {
        Arc::new(Dispatch {
            state: Mutex::default(),
            wake: Condvar::new(),
            busy: AtomicUsize::new(0),
        })
    }

    /// A lane for another handle.
    pub fn lane(self: &Arc<Dispatch>) -> Arc<Lane> {
        static NEXT_NUMBER: AtomicUsize = AtomicUsize::new(1);
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        Arc::new(Lane { number, dispatch: self.clone(), jobs: Mutex::default() })
    }

    /// Whether any callback is running or due.
    pub fn is_busy(&self) -> bool {
        self.busy.load(Ordering::Relaxed) > 0
    }

    /// Starts another thread when a lane has waited too long for one. Call it periodically while
    /// the dispatcher is busy.
    pub fn relieve(self: &Arc<Dispatch>) {
        let mut state = locked(&self.state);
        if state.wants_relief(now_ms()) {
            self.start(&mut state);
        }
    }

    fn start(self: &Arc<Dispatch>, state: &mut DispatchState) {
        state.started_ms = now_ms();
        let dispatch = self.clone();
        let builder = std::thread::Builder::new().name("zkc-callbacks".to_owned());
        match builder.stack_size(STACK_BYTES).spawn(move || dispatch.run()) {
            Ok(thread) => {
                state.running += 1;
                state.starting = true;
                state.threads.retain(|thread| !thread.is_finished());
                state.threads.push(thread);
            }
            // The next `relieve` tries again; the jobs stay queued.
            Err(error) => log::error!("callbacks: cannot start a thread, trying again: {error}"),
        }
    }

    fn schedule(self: &Arc<Dispatch>, lane: Arc<Lane>) {
        self.busy.fetch_add(1, Ordering::Relaxed);
        let mut state = locked(&self.state);
        state.ready.push_back((lane, now_ms()));
        if state.running == 0 {
            self.start(&mut state);
        } else if state.idle > 0 {
            self.wake.notify_one();
        }
    }

    fn run(&self) {
        let mut state = locked(&self.state);
        state.starting = false;
        state.started_ms = now_ms();
        loop {
            let Some((lane, _)) = state.ready.pop_front() else {
                if state.stop || state.idle > 0 {
                    state.running -= 1;
                    return;
                }
                state.idle += 1;
                state = self.wake.wait(state).expect("a lock of the dispatcher is never poisoned");
                state.idle -= 1;
                continue;
            };

            drop(state);
            let has_more = lane.run_once();
            state = locked(&self.state);
            if has_more {
                state.ready.push_back((lane, now_ms()));
            } else {
                self.busy.fetch_sub(1, Ordering::Relaxed);
            }
        }
    }

    /// Ends the threads once no job is left, and waits for that unless the caller is one of them.
    pub fn stop(&self) {
        let threads = {
            let mut state = locked(&self.state);
            state.stop = true;
            std::mem::take(&mut state.threads)
        };
        self.wake.notify_all();

        // A callback of the last handle may call this; its thread then ends by itself.
        if in_callback() {
            return;
        }
        for thread in threads {
            // A callback's panic was already caught and logged.
            let _ = thread.join();
        }
    }
}

impl Lane {
    /// Appends a job to this lane.
    pub fn push(self: &Arc<Lane>, job: Job) {
        let mut jobs = locked(&self.jobs);
        jobs.queue.push_back(job);
        if !std::mem::replace(&mut jobs.scheduled, true) {
            drop(jobs);
            self.dispatch.schedule(self.clone());
        }
    }

    /// Whether no job of this lane is due or running.
    pub fn is_idle(&self) -> bool {
        !locked(&self.jobs).scheduled
    }

    /// Whether this thread runs a callback of this lane.
    pub fn is_current(&self) -> bool {
        CURRENT_LANE.get() == self.number
    }

    /// Runs the queued jobs. Returns whether more have arrived meanwhile.
    fn run_once(&self) -> bool {
        let batch = std::mem::take(&mut locked(&self.jobs).queue);
        CURRENT_LANE.set(self.number);
        for job in batch {
            if catch_unwind(AssertUnwindSafe(job)).is_err() {
                log::error!("callbacks: a callback has panicked; the others continue");
            }
        }
        CURRENT_LANE.set(0);
        let mut jobs = locked(&self.jobs);
        jobs.scheduled = !jobs.queue.is_empty();
        jobs.scheduled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    const LIMIT: Duration = Duration::from_secs(60);

    #[test]
    fn a_lane_runs_in_order_and_survives_a_panic() {
        let dispatch = Dispatch::new();
        let lane = dispatch.lane();
        let (sender, receiver) = mpsc::channel();
        for number in 0..100 {
            let sender = sender.clone();
            lane.push(Box::new(move || {
                sender.send((number, in_callback())).unwrap();
                assert!(number != 50, "a callback's own failure");
            }));
        }
        for number in 0..100 {
            assert_eq!(receiver.recv().unwrap(), (number, true));
        }
        assert!(!in_callback());
        dispatch.stop();
        assert_eq!(locked(&dispatch.state).running, 0);
    }

    /// Calls `relieve` until a message arrives.
    fn recv_while_relieving<T>(dispatch: &Arc<Dispatch>, receiver: &mpsc::Receiver<T>) -> T {
        loop {
            dispatch.relieve();
            match receiver.recv_timeout(Duration::from_millis(5)) {
                Ok(value) => return value,
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                Err(error) => panic!("{error}"),
            }
        }
    }

    /// While one callback blocks, the callbacks of all other handles wait for a new thread only
    /// once.
    #[test]
    fn a_second_thread_stays_while_the_first_is_held_up() {
        let dispatch = Dispatch::new();
        let slow = dispatch.lane();
        let other = dispatch.lane();
        let (release, wait) = mpsc::channel::<()>();
        let (sender, receiver) = mpsc::channel();
        let done = sender.clone();
        slow.push(Box::new(move || {
            wait.recv().unwrap();
            done.send(0).unwrap();
        }));
        for number in 1..=100 {
            let sender = sender.clone();
            other.push(Box::new(move || sender.send(number).unwrap()));
            match number {
                1 => assert_eq!(recv_while_relieving(&dispatch, &receiver), 1),
                // No more `relieve`: this arrives only if the second thread has stayed.
                number => assert_eq!(receiver.recv_timeout(LIMIT).unwrap(), number),
            }
        }
        assert_eq!(locked(&dispatch.state).running, 2);
        release.send(()).unwrap();
        assert_eq!(receiver.recv_timeout(LIMIT).unwrap(), 0);
        let end = std::time::Instant::now() + LIMIT;
        while locked(&dispatch.state).running > 1 {
            assert!(std::time::Instant::now() < end, "both threads stay");
            std::thread::yield_now();
        }
        dispatch.stop();
    }

    /// On a busy machine a new thread does not begin at once: the next `relieve` must not start
    /// another.
    #[test]
    fn a_thread_that_has_not_begun_is_waited_for() {
        let lane = Dispatch::new().lane();
        let ready = VecDeque::from([(lane, 0)]);
        let mut state =
            DispatchState { ready, running: 2, starting: true, ..DispatchState::default() };
        assert!(!state.wants_relief(STALL_MS * 100));
        // It has begun and is blocked too.
        state.starting = false;
        state.started_ms = STALL_MS * 100;
        assert!(!state.wants_relief(STALL_MS * 101 - 1));
        assert!(state.wants_relief(STALL_MS * 101));
        state.idle = 1;
        assert!(!state.wants_relief(STALL_MS * 101));
    }

    /// The callback of one handle waits for that of another: Apache's client has a thread for each
    /// and permits it.
    #[test]
    fn lanes_may_wait_for_each_other() {
        let dispatch = Dispatch::new();
        let first = dispatch.lane();
        let second = dispatch.lane();
        let (sender, wait) = mpsc::channel();
        let (done, receiver) = mpsc::channel();
        first.push(Box::new(move || done.send(wait.recv()).unwrap()));
        second.push(Box::new(move || sender.send(7).unwrap()));
        assert_eq!(recv_while_relieving(&dispatch, &receiver), Ok(7));
        dispatch.stop();
    }
}
