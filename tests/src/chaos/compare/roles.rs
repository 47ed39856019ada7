//! Implements the roles that clients play during an episode. Every role runs on its own thread.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender};
use std::sync::{Mutex, MutexGuard};
use std::thread::sleep;
use std::time::{Duration, Instant};

use zkclient::ANY_VERSION;

use super::history::{
    EpisodeHistory, LedgerWrite, LockTenure, PlainRead, RegisterCall, RegisterResult,
};
use super::session::{CallError, ClientSession};
use crate::rng::Rng;

/// The parent of the ledger writes of all episodes.
pub const LEDGER: &str = "/ledger";
/// The pause between the rounds of a client.
pub const PAUSE: Duration = Duration::from_millis(250);
/// How often a lock holder checks its connection state. A shorter overlap can go unnoticed.
const HOLDER_POLL: Duration = Duration::from_millis(100);
/// The time from the acknowledgment of a write to the reads that should see it.
const READ_DELAY: Duration = Duration::from_millis(2);

/// The state that the clients of one episode share.
pub struct EpisodeContext {
    number: usize,
    began: Instant,
    is_ending: AtomicBool,
    history: Mutex<EpisodeHistory>,
}

impl EpisodeContext {
    pub fn new(number: usize) -> EpisodeContext {
        EpisodeContext {
            number,
            began: Instant::now(),
            is_ending: AtomicBool::new(false),
            history: Mutex::default(),
        }
    }

    pub fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    /// Returns the path of a znode that belongs to this episode.
    pub fn path(&self, name: &str) -> String {
        format!("/{name}-{}", self.number)
    }

    pub fn history(&self) -> MutexGuard<'_, EpisodeHistory> {
        self.history.lock().expect("no client has panicked")
    }

    /// Asks all roles to finish.
    pub fn end(&self) {
        self.is_ending.store(true, Ordering::Relaxed);
    }

    fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Relaxed)
    }

    /// Appends to the ledger and uses the register, until a write succeeds after the recovery.
    pub fn work(&self, session: &mut dyn ClientSession, worker: usize, mut rng: Rng) {
        let mut version = 0;
        for round in 1.. {
            sleep(PAUSE);
            let name = format!("{}-{worker}-{round}", self.number);
            // Skip the register during an outage, because writes with unknown outcomes slow down
            // Porcupine's search.
            if session.create(&format!("{LEDGER}/{name}")).is_err() {
                continue;
            }
            let acknowledged_ms = self.now_ms();
            self.history().ledger.push(LedgerWrite { worker, name, acknowledged_ms });
            if self.is_ending() {
                self.history().workers_finished_ms[worker] = Some(acknowledged_ms);
                return;
            }

            sleep(PAUSE);
            if !rng.one_in(4) {
                version = self.read_register(session).unwrap_or(version);
            }
            match rng.below(10) {
                0..4 => {
                    let value = round * 100 + worker as i64;
                    let expected = *rng.pick(&[ANY_VERSION, version]);
                    self.write_register(session, value, expected);
                }
                4..7 => self.change_register(RegisterResult::UnknownCreate, |path| {
                    session.create(path).map(|()| RegisterResult::Created)
                }),
                7 => self.change_register(RegisterResult::UnknownDelete, |path| {
                    session.delete(path).map(|()| RegisterResult::Deleted)
                }),
                _ => {}
            }
        }
    }

    /// Records a synced read of the register. Returns its version, which is 0 if it is missing.
    pub fn read_register(&self, session: &mut dyn ClientSession) -> Option<i32> {
        let started_ms = self.now_ms();
        let (result, version) = match session.synced_get(&self.path("register")) {
            Ok((value, version)) => (RegisterResult::Read { value, version }, version),
            Err(CallError::NoNode) => (RegisterResult::Missing, 0),
            Err(_) => return None,
        };
        self.history().register.push(RegisterCall { span_ms: started_ms..self.now_ms(), result });
        Some(version)
    }

    fn write_register(&self, session: &mut dyn ClientSession, value: i64, expected: i32) {
        self.change_register(
            RegisterResult::UnknownWrite { value, expected },
            |path| match session.set(path, value, expected) {
                Err(CallError::BadVersion) => Ok(RegisterResult::Rejected { expected }),
                version => Ok(RegisterResult::Written { value, expected, version: version? }),
            },
        );
    }

    /// Records the result of `call`, or `unknown` if it gets no response.
    fn change_register(
        &self,
        unknown: RegisterResult,
        call: impl FnOnce(&str) -> Result<RegisterResult, CallError>,
    ) {
        let started_ms = self.now_ms();
        // The change is recorded first, because the call may still be waiting when the history is
        // checked.
        let index = append(
            &mut self.history().register,
            RegisterCall { span_ms: started_ms..started_ms, result: unknown },
        );

        let result = match call(&self.path("register")) {
            Ok(result) => result,
            Err(CallError::NoNode) => RegisterResult::Missing,
            Err(CallError::NodeExists) => RegisterResult::Exists,
            Err(_) => return,
        };
        self.history().register[index] =
            RegisterCall { span_ms: started_ms..self.now_ms(), result };
    }

    /// Acquires a lock repeatedly, and keeps it for `keep_ms` or until the library reports a
    /// problem.
    pub fn contend(
        &self,
        session: &mut dyn ClientSession,
        client: &str,
        lock: usize,
        keep_ms: u64,
    ) {
        while !self.is_ending() {
            if session.lock(&self.path(&format!("lock{lock}"))) == Ok(true) {
                self.record_tenure(session, client, lock, keep_ms);
                while session.unlock().is_err() {
                    sleep(PAUSE);
                }
            }
            sleep(HOLDER_POLL);
        }
    }

    /// Records how long the client holds the lock. The clock is read before each check, so a delay
    /// in the harness can only shorten a tenure.
    fn record_tenure(
        &self,
        session: &mut dyn ClientSession,
        client: &str,
        lock: usize,
        keep_ms: u64,
    ) {
        let acquired_ms = self.now_ms();
        if !session.holds() {
            return;
        }

        let tenure =
            LockTenure { lock, client: client.to_owned(), span_ms: acquired_ms..acquired_ms };
        let index = append(&mut self.history().tenures, tenure);
        while !self.is_ending() {
            sleep(HOLDER_POLL);
            let checked_ms = self.now_ms();
            if checked_ms - acquired_ms > keep_ms || !session.holds() {
                return;
            }
            self.history().tenures[index].span_ms.end = checked_ms;
        }
    }

    /// Writes a znode and passes each acknowledged version to the readers. Also polls the hung
    /// client's znode.
    pub fn publish(&self, session: &mut dyn ClientSession, readers: &[SyncSender<i32>]) {
        let mut has_hung_session = true;
        while !self.is_ending() || has_hung_session {
            sleep(PAUSE);
            let Ok(version) = session.set(&self.path("published"), 0, ANY_VERSION) else {
                continue;
            };
            sleep(READ_DELAY);
            for reader in readers {
                // A reader that is still waiting for its server skips this version.
                let _ = reader.try_send(version);
            }
            if has_hung_session && session.get(&self.path("hung")) == Err(CallError::NoNode) {
                has_hung_session = false;
                self.history().hung_session_ended_ms = Some(self.now_ms());
            }
        }
    }

    /// Reads the published znode without a sync, once for each version that the publisher passes
    /// on.
    pub fn read_published(
        &self,
        session: &mut dyn ClientSession,
        rank: usize,
        versions: Receiver<i32>,
    ) {
        for acknowledged_version in versions {
            let started_ms = self.now_ms();
            if let Ok((_, version)) = session.get(&self.path("published")) {
                self.history().plain_reads.push(PlainRead {
                    rank,
                    started_ms,
                    acknowledged_version,
                    version,
                });
            }
        }
    }

    /// Measures how late a sleeping thread wakes up, which shows whether the machine was
    /// overloaded.
    pub fn watch_scheduler(&self) {
        while !self.is_ending() {
            let due = Instant::now() + HOLDER_POLL;
            sleep(HOLDER_POLL);
            let mut history = self.history();
            history.harness_pause_ms =
                history.harness_pause_ms.max(due.elapsed().as_millis() as u64);
        }
    }
}

/// Appends an entry and returns its index.
fn append<T>(entries: &mut Vec<T>, entry: T) -> usize {
    entries.push(entry);
    entries.len() - 1
}
