//! Starts the servers and the worker processes, and measures each phase of the benchmark.

use std::io::{BufRead, BufReader, Write};
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use zk_wire::Op;

use super::client::{MEMBERS, SERVICES, SETTINGS};
use super::probe::{LatencyProbe, LatencySample};
use crate::ensemble::TestEnsemble;
use crate::fixture::RawSession;
use crate::record;
use crate::server::{ServerKind, TestServer};

/// One in this many file descriptors is reserved for uses other than client connections.
const SPARE_ONE_IN: usize = 20;
/// The time limit for all clients to complete one task.
const LIMIT: Duration = Duration::from_secs(300);

/// The parameters of the benchmark.
#[derive(Clone, Debug)]
pub struct ManySessionsPlan {
    /// A program that passes its arguments after `--worker` to [`worker::run`](super::worker::run).
    pub program: PathBuf,
    /// The number of sessions.
    pub sessions: usize,
    /// The timeout of each session, in ms.
    pub timeout_ms: i32,
    /// The maximum number of client connections per process. The default follows from the open file
    /// limit.
    pub per_process: Option<usize>,
    /// Whether the worker processes run at the lowest priority.
    pub nice: bool,
    /// Whether the clients let their sessions expire at the end instead of closing them.
    pub vanishes: bool,
    /// How long the servers stay idle before the final memory measurement.
    pub rest: Duration,
}

/// The measurements of one phase of the benchmark.
#[derive(Debug)]
pub struct PhaseReport {
    pub name: &'static str,
    /// The period from the start of the phase until the last client finished.
    pub time: Range<Instant>,
    /// The CPU time of the busiest server's event loop.
    pub loop_cpu: Duration,
    /// The probe's read latencies, in ascending order.
    pub reads: Vec<Duration>,
    /// The probe's write latencies, in ascending order.
    pub writes: Vec<Duration>,
}

/// The resident memory of a surviving server, in bytes.
#[derive(Debug)]
pub struct ServerMemory {
    /// The server ID.
    pub server: usize,
    /// The usage before the clients connected.
    pub before: usize,
    /// The peak usage.
    pub peak: usize,
    /// The usage after all load sessions have ended.
    pub after: usize,
}

/// The results of the benchmark.
#[derive(Debug)]
pub struct ManySessionsReport {
    /// The number of observers in addition to the three voters.
    pub observers: usize,
    /// The number of worker processes.
    pub processes: usize,
    /// The numbers of expired sessions, missing ephemeral znodes, and watches that did not fire.
    pub lost: [usize; 3],
    /// The time from killing the leader until the probe's next write was acknowledged.
    pub outage: Option<Duration>,
    /// The phases, in the order in which they ran.
    pub phases: Vec<PhaseReport>,
    /// The memory usage of each surviving server.
    pub memory: Vec<ServerMemory>,
}

/// The worker processes, each with a channel of its output lines. They are killed on drop.
struct WorkerProcesses(Vec<(Child, Receiver<String>)>);

impl WorkerProcesses {
    fn start(
        plan: &ManySessionsPlan,
        per_process: usize,
        ensemble: &TestEnsemble,
    ) -> WorkerProcesses {
        let start = |first: usize| {
            let mut command = Command::new("nice");
            command.args(["-n", if plan.nice { "19" } else { "0" }]).arg(&plan.program);
            let numbers = [first, per_process.min(plan.sessions - first), plan.timeout_ms as usize];
            command
                .args(["many-sessions", "--worker"])
                .args(numbers.map(|number| number.to_string()));
            command.args(ensemble.servers.iter().map(|server| server.address().to_string()));
            let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
            let mut child = child.expect("nice runs");
            let output = child.stdout.take();
            let (lines, printed) = mpsc::channel();
            let output = BufReader::new(output.expect("the stream is piped")).lines();
            std::thread::spawn(|| {
                output.map_while(Result::ok).try_for_each(move |line| lines.send(line))
            });
            (child, printed)
        };
        WorkerProcesses((0..plan.sessions).step_by(per_process).map(start).collect())
    }

    /// Sends a command to every worker and waits until all have started on it.
    fn order(&mut self, order: &str) {
        for (child, _) in &mut self.0 {
            let input = child.stdin.as_mut().expect("the stream is piped");
            writeln!(input, "{order}").expect("the worker reads its input");
        }
        self.wait("begun");
    }

    /// Waits until every worker has printed `word`, and returns the sums of the counts after it.
    fn wait(&self, word: &str) -> [usize; 3] {
        let mut sums = [0; 3];
        for (_, printed) in &self.0 {
            let line = printed.recv_timeout(LIMIT).expect("the worker responds in time");
            let numbers =
                line.strip_prefix(word).expect("the worker responds in order").split_whitespace();
            for (sum, number) in sums.iter_mut().zip(numbers) {
                *sum += number.parse::<usize>().expect("the worker prints numeric counts");
            }
        }
        sums
    }
}

impl Drop for WorkerProcesses {
    fn drop(&mut self) {
        for (child, _) in &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// The ensemble and the phases that have been measured so far.
struct ManySessionsRun {
    ensemble: TestEnsemble,
    /// The index of a surviving server, which is used for setup and control requests.
    contact: usize,
    phases: Vec<PhaseReport>,
}

impl ManySessionsRun {
    fn measure<T>(
        &mut self,
        name: &'static str,
        phase: impl FnOnce(&mut ManySessionsRun) -> T,
    ) -> T {
        let before = self.loop_times();
        let started = Instant::now();
        let result = phase(self);
        let time = started..Instant::now();
        let used =
            self.loop_times().into_iter().zip(before).map(|(to, from)| to?.checked_sub(from?));
        let loop_cpu = used.flatten().max().unwrap_or_default();
        self.phases.push(PhaseReport { name, time, loop_cpu, reads: vec![], writes: vec![] });
        result
    }

    fn loop_times(&mut self) -> Vec<Option<Duration>> {
        self.ensemble.servers.iter_mut().map(loop_time).collect()
    }

    fn conn(&self) -> RawSession {
        RawSession::open(self.ensemble.address(self.contact))
    }

    /// Runs all phases. Returns the workers' total counts and the period during which the leader
    /// was being killed.
    fn run_phases(
        &mut self,
        plan: &ManySessionsPlan,
        per_process: usize,
    ) -> ([usize; 3], Range<Instant>) {
        let mut workers = self.measure("join", |run| {
            let workers = WorkerProcesses::start(plan, per_process, &run.ensemble);
            workers.wait("done");
            workers
        });

        let leader = self.ensemble.wait_serving(self.ensemble.servers.len());
        self.contact = usize::from(leader == 0);
        workers.order(&format!("return {leader}"));
        let killed = self.measure("return", |run| {
            let signaled = Instant::now();
            run.ensemble.servers[leader].kill();
            let killed = signaled..Instant::now();
            workers.wait("done");
            killed
        });

        let counts = self.measure("fire", |run| {
            let mut conn = run.conn();
            conn.ok(Op::SET_DATA, &record::set_data(SETTINGS, None, -1));
            conn.create(&format!("{SERVICES}/new"), 0);
            workers.order("check");
            workers.wait("done")
        });

        self.measure(if plan.vanishes { "expire" } else { "close" }, |run| {
            if !plan.vanishes {
                workers.order("close");
                workers.wait("done");
            }
            drop(workers);
            let mut conn = run.conn();
            let started = Instant::now();
            while conn.stat(MEMBERS).num_children > 0 {
                let limit = LIMIT + Duration::from_millis(plan.timeout_ms as u64);
                assert!(started.elapsed() < limit, "ephemeral znodes outlived their sessions");
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        (counts, killed)
    }
}

/// Starts an ensemble and runs the benchmark on it.
///
/// # Panics
/// Panics if the clients do not finish in time.
pub fn run(plan: &ManySessionsPlan) -> ManySessionsReport {
    let files = zk_agent::sys::limits::raise_open_files() as usize;
    let per_process = plan.per_process.unwrap_or(files - (files / SPARE_ONE_IN).max(128));
    let processes = plan.sessions.div_ceil(per_process);
    let observers = processes.saturating_sub(2);

    let mut kinds = vec![(ServerKind::Ours, "participant"); 3];
    kinds.resize(3 + observers, (ServerKind::Ours, "observer"));
    let timeout = format!("maxSessionTimeout={}", plan.timeout_ms.max(30_000));
    let mut ensemble = TestEnsemble::start(&kinds, &[&timeout]);
    let contact = usize::from(ensemble.wait_serving(kinds.len()) == 0);
    let mut run = ManySessionsRun { ensemble, contact, phases: Vec::new() };

    let mut conn = run.conn();
    for path in [MEMBERS, SETTINGS, SERVICES, "/probe"] {
        conn.create(path, 0);
    }
    let before: Vec<usize> =
        run.ensemble.servers.iter().map(|server| status_bytes(server, "VmRSS:")).collect();

    let servers = [contact, 1 - contact].map(|index| run.ensemble.address(index));
    let reader = LatencyProbe::start(servers, Op::GET_DATA, record::path_watch("/probe", false));
    let writer = LatencyProbe::start(servers, Op::SET_DATA, record::set_data("/probe", None, -1));
    let ([expired, ephemerals, events], killed) = run.run_phases(plan, per_process);
    let reads = reader.finish();
    let writes = writer.finish();
    std::thread::sleep(plan.rest);

    let ManySessionsRun { mut ensemble, mut phases, .. } = run;
    ensemble.assert_no_mismatch();
    for phase in &mut phases {
        phase.reads = latencies_within(&reads, &phase.time);
        phase.writes = latencies_within(&writes, &phase.time);
    }

    let mut memory = Vec::new();
    for ((process, before), server) in ensemble.servers.iter_mut().zip(before).zip(1..) {
        if process.is_running() {
            let peak = status_bytes(process, "VmHWM:");
            let after = status_bytes(process, "VmRSS:");
            memory.push(ServerMemory { server, before, peak, after });
        }
    }

    let next_write = writes.iter().find(|(sent, _)| *sent > killed.end);
    ManySessionsReport {
        observers,
        processes,
        lost: [expired, plan.sessions - ephemerals, 3 * plan.sessions - events],
        outage: next_write.map(|(sent, took)| *sent + *took - killed.start),
        phases,
        memory,
    }
}

/// Returns the sorted latencies of the requests that were sent during the given period.
fn latencies_within(samples: &[LatencySample], time: &Range<Instant>) -> Vec<Duration> {
    let inside = samples.iter().filter(|(sent, _)| time.contains(sent));
    let mut times: Vec<Duration> = inside.map(|(_, took)| *took).collect();
    times.sort();
    times
}

/// Returns the CPU time of a running server's main thread, which runs the event loop.
fn loop_time(server: &mut TestServer) -> Option<Duration> {
    if !server.is_running() {
        return None;
    }
    let pid = server.pid();
    let text = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/schedstat")).ok()?;
    Some(Duration::from_nanos(text.split(' ').next()?.parse().ok()?))
}

/// Returns a memory size in bytes from the `/proc` status of a running server.
fn status_bytes(server: &TestServer, label: &str) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid()));
    let status = status.expect("the server runs");
    let line =
        status.lines().find_map(|line| line.strip_prefix(label)).expect("/proc reports the field");
    line.trim_end_matches("kB").trim().parse::<usize>().expect("the value is a number") * 1024
}
