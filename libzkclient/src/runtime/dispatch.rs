//! Runs callbacks on dedicated threads, so that they can call the library without delaying I/O.
//!
//! Each handle has a *lane*, a queue whose jobs run one at a time and in order. Normally, a single
//! thread serves all lanes.
//!
//! The drop-in library allows callbacks to block, as ZooKeeper's C client does. If a lane waits too
//! long, another thread is started, so the callbacks of two handles can safely wait for each other.
//! While callbacks are blocked, one spare thread remains for the other lanes. A thread without work
//! exits if another thread is already idle.

use std::cell::Cell;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::JoinHandle;

use crate::runtime::clock::now_ms;
use crate::runtime::sync::{Condvar, Mutex, locked};
use crate::runtime::threads;

/// A unit of work on a lane.
pub type LaneJob = Box<dyn FnOnce() + Send>;

/// The stack size of a callback thread. It matches the pthread default, because C callbacks may put
/// large arrays on the stack. The memory is only committed when it is used.
const STACK_BYTES: usize = 8 << 20;

/// How long a lane waits before an extra thread is started. This is also the minimum interval
/// between two thread starts.
const STALL_MS: u64 = 20;

/// The maximum number of callback threads.
const THREADS_MAX: usize = 256;

thread_local! {
    static CURRENT_LANE: Cell<usize> = const { Cell::new(0) };
}

/// Returns whether the current thread is running a callback.
pub fn in_callback() -> bool {
    CURRENT_LANE.get() != 0
}

/// Runs callbacks on the current thread. [`in_callback`] returns true while they run.
pub fn inline(run: impl FnOnce()) {
    let previous = CURRENT_LANE.replace(usize::MAX);
    run();
    CURRENT_LANE.set(previous);
}

/// The thread pool that runs the jobs of all lanes.
pub struct CallbackDispatcher {
    state: Mutex<DispatchState>,
    wake: Condvar,
    /// The number of lanes with queued or running jobs.
    busy: AtomicUsize,
}

#[derive(Default)]
struct DispatchState {
    ready: VecDeque<(Arc<CallbackLane>, u64)>,
    threads: Vec<JoinHandle<()>>,
    running: usize,
    idle: usize,
    /// Whether the newest thread has been spawned but is not running yet. This can take a while on
    /// a busy machine, where spawning another thread would not help.
    starting: bool,
    /// The time at which the newest thread was spawned or began to run.
    started_ms: u64,
    stop: bool,
}

impl DispatchState {
    /// Returns whether a lane is stalled because callbacks are blocking all threads.
    fn needs_extra_thread(&self, now_ms: u64) -> bool {
        let Some((_, since_ms)) = self.ready.front() else { return false };
        let is_overdue = now_ms >= self.started_ms.max(*since_ms) + STALL_MS;
        is_overdue && self.idle == 0 && !self.starting && self.running < THREADS_MAX
    }
}

/// The callback queue of one handle.
pub struct CallbackLane {
    number: usize,
    dispatch: Arc<CallbackDispatcher>,
    jobs: Mutex<JobQueue>,
}

#[derive(Default)]
struct JobQueue {
    queue: VecDeque<LaneJob>,
    /// Whether the lane is in `ready` or is being run.
    scheduled: bool,
}

impl CallbackDispatcher {
    /// Creates a dispatcher. Its first thread starts when the first job is queued.
    pub fn new() -> Arc<CallbackDispatcher> {
        Arc::new(CallbackDispatcher {
            state: Mutex::default(),
            wake: Condvar::new(),
            busy: AtomicUsize::new(0),
        })
    }

    /// Creates a lane for a new handle.
    pub fn lane(self: &Arc<CallbackDispatcher>) -> Arc<CallbackLane> {
        static NEXT_NUMBER: AtomicUsize = AtomicUsize::new(1);
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        Arc::new(CallbackLane { number, dispatch: self.clone(), jobs: Mutex::default() })
    }

    /// Returns whether any callback is running or queued.
    pub fn is_busy(&self) -> bool {
        self.busy.load(Ordering::Relaxed) > 0
    }

    /// Starts another thread when a lane has waited too long for one. Call it periodically while
    /// the dispatcher is busy.
    pub fn relieve(self: &Arc<CallbackDispatcher>) {
        let mut state = locked(&self.state);
        if state.needs_extra_thread(now_ms()) {
            self.start(&mut state);
        }
    }

    fn start(self: &Arc<CallbackDispatcher>, state: &mut DispatchState) {
        state.started_ms = now_ms();
        let dispatch = self.clone();
        let builder = std::thread::Builder::new().name("zkc-callbacks".to_owned());
        match threads::spawn_with(builder.stack_size(STACK_BYTES), move || dispatch.run()) {
            Ok(thread) => {
                state.running += 1;
                state.starting = true;
                state.threads.retain(|thread| !thread.is_finished());
                state.threads.push(thread);
            }
            // The jobs stay queued, and the next call to `relieve` tries again.
            Err(error) => log::error!("callbacks: cannot start a thread, trying again: {error}"),
        }
    }

    fn schedule(self: &Arc<CallbackDispatcher>, lane: Arc<CallbackLane>) {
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
                state = self.wake.wait(state).expect("the dispatcher lock should not be poisoned");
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

    /// Stops the threads once all jobs have run. Outside a callback, this waits for them to exit.
    pub fn stop(&self) {
        let threads = {
            let mut state = locked(&self.state);
            state.stop = true;
            std::mem::take(&mut state.threads)
        };
        self.wake.notify_all();

        // A callback of the last handle may call this, and a thread cannot join itself.
        if in_callback() {
            return;
        }
        for thread in threads {
            // A callback's panic was already caught and logged.
            let _ = thread.join();
        }
    }
}

impl CallbackLane {
    /// Appends a job to this lane.
    pub fn push(self: &Arc<CallbackLane>, job: LaneJob) {
        let mut jobs = locked(&self.jobs);
        jobs.queue.push_back(job);
        if !std::mem::replace(&mut jobs.scheduled, true) {
            drop(jobs);
            self.dispatch.schedule(self.clone());
        }
    }

    /// Returns whether this lane has no queued or running jobs.
    pub fn is_idle(&self) -> bool {
        !locked(&self.jobs).scheduled
    }

    /// Returns whether the current thread is running a callback of this lane.
    pub fn is_current(&self) -> bool {
        CURRENT_LANE.get() == self.number
    }

    /// Runs the queued jobs. Returns whether more have arrived meanwhile.
    fn run_once(&self) -> bool {
        let batch = std::mem::take(&mut locked(&self.jobs).queue);
        CURRENT_LANE.set(self.number);
        for job in batch {
            if catch_unwind(AssertUnwindSafe(job)).is_err() {
                log::error!("callbacks: a callback has panicked; other callbacks are not affected");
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
        let dispatch = CallbackDispatcher::new();
        let lane = dispatch.lane();
        let (sender, receiver) = mpsc::channel();
        for number in 0..100 {
            let sender = sender.clone();
            lane.push(Box::new(move || {
                sender.send((number, in_callback())).unwrap();
                assert!(number != 50, "intentional panic in a callback");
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
    fn recv_while_relieving<T>(
        dispatch: &Arc<CallbackDispatcher>,
        receiver: &mpsc::Receiver<T>,
    ) -> T {
        loop {
            dispatch.relieve();
            match receiver.recv_timeout(Duration::from_millis(5)) {
                Ok(value) => return value,
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                Err(error) => panic!("{error}"),
            }
        }
    }

    /// While one callback is blocked, the other handles wait for an extra thread only once.
    #[test]
    fn a_second_thread_stays_while_the_first_is_held_up() {
        let dispatch = CallbackDispatcher::new();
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
                // Without `relieve`, this arrives only if the second thread is still running.
                number => assert_eq!(receiver.recv_timeout(LIMIT).unwrap(), number),
            }
        }
        assert_eq!(locked(&dispatch.state).running, 2);
        release.send(()).unwrap();
        assert_eq!(receiver.recv_timeout(LIMIT).unwrap(), 0);
        let end = std::time::Instant::now() + LIMIT;
        while locked(&dispatch.state).running > 1 {
            assert!(std::time::Instant::now() < end, "the extra thread did not exit");
            std::thread::yield_now();
        }
        dispatch.stop();
    }

    /// A new thread may be slow to start on a busy machine. `relieve` must not spawn another thread
    /// in the meantime.
    #[test]
    fn a_thread_that_has_not_begun_is_waited_for() {
        let lane = CallbackDispatcher::new().lane();
        let ready = VecDeque::from([(lane, 0)]);
        let mut state =
            DispatchState { ready, running: 2, starting: true, ..DispatchState::default() };
        assert!(!state.needs_extra_thread(STALL_MS * 100));
        // The new thread is now running, and is blocked too.
        state.starting = false;
        state.started_ms = STALL_MS * 100;
        assert!(!state.needs_extra_thread(STALL_MS * 101 - 1));
        assert!(state.needs_extra_thread(STALL_MS * 101));
        state.idle = 1;
        assert!(!state.needs_extra_thread(STALL_MS * 101));
    }

    /// One handle's callback waits for another handle's callback. ZooKeeper's C client allows this,
    /// because it has a thread per handle.
    #[test]
    fn lanes_may_wait_for_each_other() {
        let dispatch = CallbackDispatcher::new();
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
