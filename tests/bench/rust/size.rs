//! Measures the cost of a large tree: memory, startup time, time per request, and client latency
//! while a snapshot is written or sent to a new learner.

use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use zk_wire::{Code, Op};

use super::reconnect::resident_bytes;
use crate::ensemble::TestEnsemble;
use crate::fixture::RawSession;
use crate::raw::{framed, request};
use crate::rng::Rng;
use crate::server::{ServerKind, TestServer, TestServerOptions};
use crate::soak::measure::cpu_time_s;
use crate::{four_letter, record};

const PARENTS: usize = 1000;

/// The number of timed requests of each kind.
const REQUESTS: usize = 500_000;
const DATA: [u8; 100] = [7; 100];
/// The number of creates per multi while the tree is being built.
const MULTI: usize = 100;
/// The number of requests that are sent together. At most two batches are outstanding.
const BATCH: usize = 100;
/// The time limit for starting a server, taking a snapshot or synchronizing a learner.
const LIMIT: Duration = Duration::from_secs(600);
const NO_SNAPSHOTS: &str = "snapCount=2000000000";
const TAKEN: &str = "snapshot: taken";

/// The average cost of one pipelined request.
#[derive(Clone, Copy, Debug)]
pub struct RequestCost {
    /// The elapsed time, as measured by the client.
    pub wall_us: f64,
    /// The CPU time of all server threads, which the kernel counts in steps of 10 ms.
    pub processor_us: f64,
}

/// The duration of an activity and the worst client latencies during it.
#[derive(Clone, Copy, Debug)]
pub struct WorstLatencies {
    pub took: Duration,
    /// The slowest read, which waits only for the event loop.
    pub read: Duration,
    /// The slowest write, which also waits for the disk.
    pub write: Duration,
}

/// The measurements of a standalone server.
#[derive(Debug)]
pub struct TreeSizeReport {
    /// The resident memory with an empty tree.
    pub empty_bytes: usize,
    /// The resident memory after clients have created the znodes.
    pub online_bytes: usize,
    /// The resident memory after restarting from a snapshot.
    pub restarted_bytes: usize,
    /// The startup time when the server has to replay the entire log.
    pub start_from_log: Duration,
    /// The startup time when the server loads a snapshot.
    pub start_from_snapshot: Duration,
    /// The baseline latencies while no snapshot is being written.
    pub baseline: WorstLatencies,
    /// The latencies while a snapshot is being written.
    pub snapshot: WorstLatencies,
    /// The costs of getData and setData on random znodes, and of create.
    pub costs: [(Op, RequestCost); 3],
}

fn path(number: usize) -> String {
    format!("/p{:04}/n{number:08}", number % PARENTS)
}

/// Sends `count` requests in batches, and checks their replies.
fn pipeline(conn: &mut RawSession, op: Op, count: usize, mut record: impl FnMut(usize) -> Vec<u8>) {
    let mut answered = 0;
    for first in (0..count).step_by(BATCH) {
        let end = count.min(first + BATCH);
        let frames: Vec<_> =
            (first..end).map(|index| framed(&request(1, op, &record(index)))).collect();
        conn.raw.send(&frames.concat());
        let awaited = if end == count { count } else { first };
        while answered < awaited {
            let reply = conn.receive();
            // In the reply to a multi that failed, the first result has the type -1.
            let failed = op == Op::MULTI && reply.record.starts_with(&[0xff; 4]);
            assert!(reply.header.code == Code::OK && !failed, "{op:?} {answered}: {reply:?}");
            answered += 1;
        }
    }
}

fn fill(address: SocketAddr, znodes: usize) {
    let conn = &mut RawSession::open(address);
    pipeline(conn, Op::CREATE, PARENTS, |index| record::create(&format!("/p{index:04}"), b"", 0));
    for first in (0..znodes).step_by(4 * MULTI) {
        // Send only a few at a time, because the server keeps the buffers of its largest batch.
        let end = znodes.min(first + 4 * MULTI);
        pipeline(conn, Op::MULTI, (end - first).div_ceil(MULTI), |index| {
            let numbers = first + index * MULTI..end.min(first + (index + 1) * MULTI);
            let creates = numbers.map(|index| (Op::CREATE, record::create(&path(index), &DATA, 0)));
            record::multi(&creates.collect::<Vec<_>>())
        });
    }
}

fn cost(
    server: &TestServer,
    op: Op,
    count: usize,
    record: impl FnMut(usize) -> Vec<u8>,
) -> (Op, RequestCost) {
    let mut conn = RawSession::open(server.address());
    let started = Instant::now();
    let before_s = cpu_time_s(server);
    pipeline(&mut conn, op, count, record);
    let each_us = |seconds: f64| seconds * 1e6 / count as f64;
    let wall_us = each_us(started.elapsed().as_secs_f64());
    (op, RequestCost { wall_us, processor_us: each_us(cpu_time_s(server) - before_s) })
}

fn wait_until(activity: &str, pause: Duration, mut done: impl FnMut() -> bool) {
    let started = Instant::now();
    while !done() {
        assert!(started.elapsed() < LIMIT, "{activity} took longer than {LIMIT:?}");
        std::thread::sleep(pause);
    }
}

/// Runs `work` while one client reads and another writes, each once a millisecond.
fn waits_during(address: SocketAddr, work: impl FnOnce()) -> WorstLatencies {
    /// A guard that stops the clients even if `work` panics.
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let get = record::path_watch("/", false);
    let set = record::set_data("/", Some(&DATA), -1);
    let stopped = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let stop = Stop(stopped);
        let clients = [(Op::GET_DATA, get), (Op::SET_DATA, set)].map(|(op, record)| {
            let mut conn = RawSession::open(address);
            let mut worst = Duration::ZERO;
            scope.spawn(move || {
                while !stopped.load(Ordering::Relaxed) {
                    let sent = Instant::now();
                    conn.ok(op, &record);
                    worst = worst.max(sent.elapsed());
                    std::thread::sleep(Duration::from_millis(1));
                }
                worst
            })
        });

        let started = Instant::now();
        work();
        let took = started.elapsed();
        drop(stop);
        let [read, write] = clients.map(|client| client.join().expect("the client is served"));
        WorstLatencies { took, read, write }
    })
}

/// Kills the server, restarts it with an additional configuration line, and returns its startup
/// time.
fn restart(server: &mut TestServer, line: &str) -> Duration {
    server.kill();
    server.configure(line);
    let started = Instant::now();
    server.respawn();
    wait_until("startup", Duration::from_millis(1), || {
        assert!(server.is_running(), "the server has exited:\n{}", server.output());
        four_letter::try_ask(server.address(), "srvr").is_some_and(|text| text.contains("Mode: "))
    });
    started.elapsed()
}

/// Measures a standalone server with `znodes` znodes of 100 bytes, using `requests` requests of
/// each kind.
pub fn standalone(znodes: usize, requests: usize) -> TreeSizeReport {
    let options =
        TestServerOptions::new(ServerKind::Ours).line(NO_SNAPSHOTS).line("snapSizeLimitInKb=0");
    let mut server = TestServer::start(options);
    let address = server.address();
    let empty_bytes = resident_bytes(&server);
    fill(address, znodes);
    let online_bytes = resident_bytes(&server);
    let baseline = waits_during(address, || std::thread::sleep(Duration::from_secs(1)));

    // Take snapshots continuously. The first may begin before the clients have connected.
    let start_from_log = restart(&mut server, "snapCount=2");
    let mut snapshot = waits_during(address, || {
        let has_two_snapshots = || server.output().matches(TAKEN).count() >= 2;
        wait_until("a snapshot", Duration::from_millis(20), has_two_snapshots);
    });
    snapshot.took /= 2;
    let start_from_snapshot = restart(&mut server, NO_SNAPSHOTS);
    let restarted_bytes = resident_bytes(&server);

    let mut rng = Rng::new(1);
    let mut random_path = || path(rng.below(znodes));
    let costs = [
        cost(&server, Op::GET_DATA, requests, |_| record::path_watch(&random_path(), false)),
        cost(&server, Op::SET_DATA, requests, |_| {
            record::set_data(&random_path(), Some(&DATA), -1)
        }),
        cost(&server, Op::CREATE, requests, |index| {
            record::create(&path(znodes + index), &DATA, 0)
        }),
    ];
    TreeSizeReport {
        empty_bytes,
        online_bytes,
        restarted_bytes,
        start_from_log,
        start_from_snapshot,
        baseline,
        snapshot,
        costs,
    }
}

/// Measures client latency on the leader of three servers while an empty follower catches up. Above
/// about 200,000 znodes, the leader sends a snapshot instead of transactions.
pub fn new_learner(znodes: usize) -> WorstLatencies {
    let lines = [NO_SNAPSHOTS, "snapSizeLimitInKb=0", "initLimit=300"];
    let mut ensemble = TestEnsemble::start(&[(ServerKind::Ours, "participant"); 3], &lines);
    let leader = ensemble.wait_serving(3);
    let learner = (leader + 1) % 3;
    ensemble.servers[learner].kill();
    ensemble.wipe(learner);
    fill(ensemble.address(leader), znodes);
    waits_during(ensemble.address(leader), || {
        ensemble.servers[learner].respawn();
        wait_until("synchronizing the learner", Duration::from_millis(20), || {
            ensemble.mode(learner).is_some()
        });
    })
}

fn print_waits(when: &str, WorstLatencies { took, read, write }: WorstLatencies) {
    println!("other clients {when} ({took:.2?}): worst read {read:.1?}, worst write {write:.1?}");
}

fn run(znodes: usize) {
    let report = standalone(znodes, REQUESTS);
    println!("{znodes} znodes; resident, empty: {:.1} MB", report.empty_bytes as f64 / 1e6);
    for (when, bytes) in [("online", report.online_bytes), ("restarted", report.restarted_bytes)] {
        let each = bytes.saturating_sub(report.empty_bytes) / znodes;
        println!("resident, {when}: {:.1} MB, {each} bytes for a znode", bytes as f64 / 1e6);
    }
    let log = report.start_from_log;
    let snapshot = report.start_from_snapshot;
    println!("start: {snapshot:.3?} from a snapshot, {log:.3?} from the log");
    for (op, cost) in report.costs {
        let wall_us = cost.wall_us;
        let processor_us = cost.processor_us;
        println!("{op:?}: {wall_us:.2} µs each, {processor_us:.2} µs of the server's CPU time");
    }
    print_waits("without a snapshot", report.baseline);
    print_waits("during a snapshot", report.snapshot);
    print_waits("while a new learner catches up", new_learner(znodes));
}

/// Runs `zk-test size [ZNODES]`, which measures the `$ZK_AGENT_BIN` server with a million znodes of
/// 100 bytes by default. Ten million znodes need 6 GB of memory and 10 GB in the temporary
/// directory.
///
/// This is a benchmark rather than a test, so its results depend on the machine and the build.
pub fn main(znodes: usize) -> ExitCode {
    run(znodes);
    ExitCode::SUCCESS
}
