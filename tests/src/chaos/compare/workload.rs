//! Starts the clients of an episode on the same ranks in every ensemble, and stops them after the
//! recovery.

use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use zkclient::{Acl, Driver, Mode, Settings, calls};

use super::adapter::ClientLibrary;
use super::roles::{EpisodeContext, LEDGER, PAUSE};
use super::schedule::{SUCCESSOR, ServerRank};
use super::session::{ClientSession, NativeSession};
use crate::rng::Rng;
use crate::wait;

const WORKER_TIMEOUTS_MS: [i32; 6] = [4000, 6000, 10_000, 18_000, 30_000, 40_000];
/// The session timeouts of lock holders. They are short, because a second holder can only appear if
/// a session expires during an outage.
const HOLDER_TIMEOUTS_MS: [i32; 4] = [4000, 4000, 6000, 10_000];
const RIVAL_TIMEOUT_MS: i32 = 10_000;
const PUBLISHER_TIMEOUT_MS: i32 = 4000;
const HUNG_TIMEOUT_MS: i32 = 6000;
/// How long a rival keeps a lock before it lets the holder have it again.
const RIVAL_KEEP_MS: u64 = 1000;
/// How long clients may take to finish after the recovery. It exceeds the longest session timeout.
const FINISH_MAX: Duration = Duration::from_secs(45);

/// The running clients of one episode.
pub struct EpisodeWorkload {
    context: Arc<EpisodeContext>,
    /// The client addresses by rank.
    servers: Vec<String>,
    threads: Vec<JoinHandle<()>>,
    _hung_client: Option<Driver>,
}

impl EpisodeWorkload {
    /// Starts all clients. Returns when every worker has written and every lock is held.
    pub fn start(
        context: &Arc<EpisodeContext>,
        servers: Vec<String>,
        seed: u64,
    ) -> EpisodeWorkload {
        let mut setup = NativeSession::open(&servers.join(","), RIVAL_TIMEOUT_MS);
        wait::until("the ledger exists", || setup.client.create_all(LEDGER).is_ok());
        for name in ["register", "published"] {
            setup.create(&context.path(name)).expect("a healthy ensemble accepts writes");
        }

        let mut workload = EpisodeWorkload {
            context: Arc::clone(context),
            servers,
            threads: Vec::new(),
            _hung_client: None,
        };
        let mut rng = Rng::new(seed);
        workload.start_workers(&mut rng);
        workload.start_locks(&mut rng);
        for worker in 0..WORKER_TIMEOUTS_MS.len() {
            wait::until("a worker writes", || {
                context.history().ledger.iter().any(|write| write.worker == worker)
            });
        }

        workload._hung_client = Some(workload.start_hung_client());
        workload.start_readers(&mut rng);
        workload.spawn(EpisodeContext::watch_scheduler);
        context.history().span_ms.start = context.now_ms();
        workload
    }

    /// Waits for the clients to finish. A client that is still stuck then counts as having lost its
    /// session.
    pub fn finish(self) {
        self.context.end();
        wait::within(FINISH_MAX, || self.threads.iter().all(JoinHandle::is_finished).then_some(()));
        self.context.history().span_ms.end = self.context.now_ms();
        for thread in self.threads.into_iter().filter(JoinHandle::is_finished) {
            thread.join().expect("no client has panicked");
        }
    }

    fn start_workers(&mut self, rng: &mut Rng) {
        let mut timeouts_ms = WORKER_TIMEOUTS_MS.to_vec();
        self.context.history().workers_finished_ms = vec![None; timeouts_ms.len()];
        let first_rank = rng.below(self.servers.len());
        for worker in 0..timeouts_ms.len() {
            let timeout_ms = timeouts_ms.swap_remove(rng.below(timeouts_ms.len()));
            let rank = (first_rank + worker) % self.servers.len();
            let worker_rng = Rng::new(rng.next_u64());
            self.start_client(
                "worker",
                ClientLibrary::ALL[worker / 2],
                timeout_ms,
                rank,
                move |context, session, _| {
                    context.work(session, worker, worker_rng);
                },
            );
        }
    }

    /// Starts two locks per library, one with its holder on the leader and one with its holder on
    /// the successor.
    fn start_locks(&mut self, rng: &mut Rng) {
        let last_rank = self.servers.len() - 1;
        for lock in 0..2 * ClientLibrary::ALL.len() {
            let library = ClientLibrary::ALL[lock / 2];
            let timeout_ms = *rng.pick(&HOLDER_TIMEOUTS_MS);
            self.start_client(
                "holder",
                library,
                timeout_ms,
                lock % 2,
                move |context, session, name| {
                    context.contend(session, name, lock, u64::MAX);
                },
            );
            wait::until("a lock is held", || {
                self.context.history().tenures.iter().any(|tenure| tenure.lock == lock)
            });
            self.start_client(
                "rival",
                library,
                RIVAL_TIMEOUT_MS,
                last_rank,
                move |context, session, name| {
                    context.contend(session, name, lock, RIVAL_KEEP_MS);
                },
            );
        }
    }

    /// Starts the publisher and one reader per server. A reader cannot fail over, so the expiry of
    /// its session is not counted.
    fn start_readers(&mut self, rng: &mut Rng) {
        let mut readers = Vec::new();
        for rank in 0..self.servers.len() {
            let mut session =
                NativeSession::open(&self.servers[rank], *rng.pick(&WORKER_TIMEOUTS_MS));
            wait::value("a reader connects", || session.confirmed_id());
            let (sender, versions) = mpsc::sync_channel(0);
            readers.push(sender);
            self.spawn(move |context| context.read_published(&mut session, rank, versions));
        }

        let rank = self.servers.len() - 1;
        self.start_client(
            "publisher",
            ClientLibrary::Libzkclient,
            PUBLISHER_TIMEOUT_MS,
            rank,
            move |context, session, _| {
                context.publish(session, &readers);
            },
        );
    }

    /// Creates an ephemeral znode with a client that then keeps its connection open and sends
    /// nothing.
    fn start_hung_client(&self) -> Driver {
        let settings = Settings {
            session_timeout_ms: HUNG_TIMEOUT_MS,
            ..Settings::new(&self.servers[SUCCESSOR])
        };
        let mut driver = Driver::open(settings).expect("valid settings");

        let path = self.context.path("hung");
        let acl = Acl::open();
        let (sender, response) = mpsc::channel();
        let create = calls::create(&path, Some(b"0"), &acl, Mode::Ephemeral);
        driver
            .client()
            .start(create, move |result| {
                let _ = sender.send(result);
            })
            .expect("the client is open");
        let created = wait::value("the hung client has its znode", || {
            driver.process(10).expect("polling works");
            response.try_recv().ok()
        });
        created.expect("a healthy ensemble accepts writes");
        driver
    }

    /// Starts a client that knows all servers and connects to `rank` first.
    fn start_client(
        &mut self,
        role_name: &str,
        library: ClientLibrary,
        timeout_ms: i32,
        rank: ServerRank,
        role: impl FnOnce(&EpisodeContext, &mut dyn ClientSession, &str) + Send + 'static,
    ) {
        let mut servers = self.servers.clone();
        servers.rotate_left(rank);
        let mut session = library.open(&servers.join(","), timeout_ms);
        let first_id = wait::value("a client connects", || session.confirmed_id());
        let name = format!("{library:?} {role_name} {first_id:#x} (rank {rank}, {timeout_ms} ms)");
        self.context.history().lost_sessions.push(name.clone());

        self.spawn(move |context| {
            role(context, session.as_mut(), &name);
            let last_id = wait::within(FINISH_MAX, || {
                thread::sleep(PAUSE);
                session.confirmed_id()
            });
            if last_id == Some(first_id) {
                context.history().lost_sessions.retain(|other| *other != name);
            }
        });
    }

    fn spawn(&mut self, task: impl FnOnce(&EpisodeContext) + Send + 'static) {
        let context = Arc::clone(&self.context);
        self.threads.push(thread::spawn(move || task(&context)));
    }
}
