//! Starts the servers and the load's processes, leads them through the burst of reconnects, and measures.

use std::io::{BufRead, BufReader, Write};
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use zk_wire::Op;

use super::client::{MEMBERS, SERVICES, SETTINGS};
use super::probe::{Probe, Sample};
use crate::ensemble::Ensemble;
use crate::fixture::Conn;
use crate::record;
use crate::server::{Kind, Server};

/// A process keeps one of this many descriptors for other things than the load.
const SPARE_ONE_IN: usize = 20;
/// How long the load may take for one task.
const LIMIT: Duration = Duration::from_secs(300);

/// What to run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// A program that passes its arguments after `--worker` to [`worker::run`](super::worker::run).
    pub program: PathBuf,
    /// The number of sessions.
    pub sessions: usize,
    /// The timeout of each session, in ms.
    pub timeout_ms: i32,
    /// The most connections of the load in one process; by default what the limit of open files allows.
    pub per_process: Option<usize>,
    /// The load's processes have the lowest priority.
    pub nice: bool,
    /// At the end the load vanishes and its sessions expire. Otherwise it closes them.
    pub vanishes: bool,
    /// How long the servers are idle before their memory is read for the last time.
    pub rest: Duration,
}

/// A part of the run.
#[derive(Debug)]
pub struct Stretch {
    /// What the load did.
    pub name: &'static str,
    /// From its beginning until the last client was done.
    pub time: Range<Instant>,
    /// The processor time of the busiest server's loop.
    pub loop_cpu: Duration,
    /// How long each read of the probe took, ascending.
    pub reads: Vec<Duration>,
    /// The same for its writes.
    pub writes: Vec<Duration>,
}

/// Resident memory of a server that has survived, in bytes.
#[derive(Debug)]
pub struct Memory {
    /// Its id.
    pub server: usize,
    /// Before the load came.
    pub before: usize,
    /// The most that it has had.
    pub peak: usize,
    /// After all sessions of the load have ended.
    pub after: usize,
}

/// What the burst of reconnects has cost.
#[derive(Debug)]
pub struct Report {
    /// Servers beside the three voters.
    pub observers: usize,
    /// The load's processes.
    pub processes: usize,
    /// Sessions that have expired, ephemerals that were gone, and watches that did not fire.
    pub lost: [usize; 3],
    /// From the signal to the leader until the probe's next write was acknowledged.
    pub outage: Option<Duration>,
    /// The parts of the run, in their order.
    pub stretches: Vec<Stretch>,
    /// One entry for each server but the killed one.
    pub memory: Vec<Memory>,
}

/// The load's processes, each with the lines that it prints. They end when this is dropped.
struct Workers(Vec<(Child, Receiver<String>)>);

impl Workers {
    fn start(plan: &Plan, per_process: usize, ensemble: &Ensemble) -> Workers {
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
            let output = BufReader::new(output.expect("it is a pipe")).lines();
            std::thread::spawn(|| {
                output.map_while(Result::ok).try_for_each(move |line| lines.send(line))
            });
            (child, printed)
        };
        Workers((0..plan.sessions).step_by(per_process).map(start).collect())
    }

    /// Gives an order, and waits until all clients have it.
    fn order(&mut self, order: &str) {
        for (child, _) in &mut self.0 {
            let input = child.stdin.as_mut().expect("it is a pipe");
            writeln!(input, "{order}").expect("a process of the load reads");
        }
        self.wait("begun");
    }

    /// Waits until each has printed this word; returns the sums of the numbers after it.
    fn wait(&self, word: &str) -> [usize; 3] {
        let mut sums = [0; 3];
        for (_, printed) in &self.0 {
            let line = printed.recv_timeout(LIMIT).expect("a process of the load answers in time");
            let numbers = line.strip_prefix(word).expect("it answers in order").split_whitespace();
            for (sum, number) in sums.iter_mut().zip(numbers) {
                *sum += number.parse::<usize>().expect("a count");
            }
        }
        sums
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        for (child, _) in &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// The ensemble, and the parts of the run so far.
struct Run {
    ensemble: Ensemble,
    /// A server that is not killed, for requests that are not the load's.
    contact: usize,
    stretches: Vec<Stretch>,
}

impl Run {
    fn measure<T>(&mut self, name: &'static str, phase: impl FnOnce(&mut Run) -> T) -> T {
        let before = self.loop_times();
        let started = Instant::now();
        let result = phase(self);
        let time = started..Instant::now();
        let used =
            self.loop_times().into_iter().zip(before).map(|(to, from)| to?.checked_sub(from?));
        let loop_cpu = used.flatten().max().unwrap_or_default();
        self.stretches.push(Stretch { name, time, loop_cpu, reads: vec![], writes: vec![] });
        result
    }

    fn loop_times(&mut self) -> Vec<Option<Duration>> {
        self.ensemble.servers.iter_mut().map(loop_time).collect()
    }

    fn conn(&self) -> Conn {
        Conn::open(self.ensemble.address(self.contact))
    }

    /// Returns the sums of the load's counts, and the time from the leader's signal to its end.
    fn run_phases(&mut self, plan: &Plan, per_process: usize) -> ([usize; 3], Range<Instant>) {
        let mut workers = self.measure("join", |run| {
            let workers = Workers::start(plan, per_process, &run.ensemble);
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
                assert!(started.elapsed() < limit, "ephemerals outlive their sessions");
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        (counts, killed)
    }
}

/// Runs a burst of reconnects on servers of its own.
///
/// # Panics
/// When the load does not get done in time.
pub fn run(plan: &Plan) -> Report {
    let files = zk_agent::sys::limits::raise_open_files() as usize;
    let per_process = plan.per_process.unwrap_or(files - (files / SPARE_ONE_IN).max(128));
    let processes = plan.sessions.div_ceil(per_process);
    let observers = processes.saturating_sub(2);

    let mut kinds = vec![(Kind::Ours, "participant"); 3];
    kinds.resize(3 + observers, (Kind::Ours, "observer"));
    let timeout = format!("maxSessionTimeout={}", plan.timeout_ms.max(30_000));
    let mut ensemble = Ensemble::start(&kinds, &[&timeout]);
    let contact = usize::from(ensemble.wait_serving(kinds.len()) == 0);
    let mut run = Run { ensemble, contact, stretches: Vec::new() };

    let mut conn = run.conn();
    for path in [MEMBERS, SETTINGS, SERVICES, "/probe"] {
        conn.create(path, 0);
    }
    let before: Vec<usize> =
        run.ensemble.servers.iter().map(|server| status_bytes(server, "VmRSS:")).collect();

    let servers = [contact, 1 - contact].map(|index| run.ensemble.address(index));
    let reader = Probe::start(servers, Op::GET_DATA, record::path_watch("/probe", false));
    let writer = Probe::start(servers, Op::SET_DATA, record::set_data("/probe", None, -1));
    let ([expired, ephemerals, events], killed) = run.run_phases(plan, per_process);
    let reads = reader.finish();
    let writes = writer.finish();
    std::thread::sleep(plan.rest);

    let Run { mut ensemble, mut stretches, .. } = run;
    ensemble.assert_no_mismatch();
    for phase in &mut stretches {
        phase.reads = latencies_within(&reads, &phase.time);
        phase.writes = latencies_within(&writes, &phase.time);
    }

    let mut memory = Vec::new();
    for ((process, before), server) in ensemble.servers.iter_mut().zip(before).zip(1..) {
        if process.runs() {
            let peak = status_bytes(process, "VmHWM:");
            let after = status_bytes(process, "VmRSS:");
            memory.push(Memory { server, before, peak, after });
        }
    }

    let next_write = writes.iter().find(|(sent, _)| *sent > killed.end);
    Report {
        observers,
        processes,
        lost: [expired, plan.sessions - ephemerals, 3 * plan.sessions - events],
        outage: next_write.map(|(sent, took)| *sent + *took - killed.start),
        stretches,
        memory,
    }
}

/// The times of the requests that were sent in this stretch, ascending.
fn latencies_within(samples: &[Sample], time: &Range<Instant>) -> Vec<Duration> {
    let inside = samples.iter().filter(|(sent, _)| time.contains(sent));
    let mut times: Vec<Duration> = inside.map(|(_, took)| *took).collect();
    times.sort();
    times
}

/// The processor time of a running server's first thread, which runs its loop.
fn loop_time(server: &mut Server) -> Option<Duration> {
    if !server.runs() {
        return None;
    }
    let pid = server.pid();
    let text = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/schedstat")).ok()?;
    Some(Duration::from_nanos(text.split(' ').next()?.parse().ok()?))
}

/// A size from the status of a running server.
fn status_bytes(server: &Server, label: &str) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid()));
    let status = status.expect("the server runs");
    let line = status.lines().find_map(|line| line.strip_prefix(label)).expect("Linux has it");
    line.trim_end_matches("kB").trim().parse::<usize>().expect("a number") * 1024
}
