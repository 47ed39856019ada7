//! The `bench` command, a load generator for any server that speaks the ZooKeeper protocol.
//!
//! By default it runs a closed loop, in which each connection keeps a fixed number of requests
//! outstanding. This measures the server's capacity. With `--rate` it runs an open loop, which
//! sends requests on a schedule and measures latency from the scheduled time, as users would
//! experience it.
//!
//! A run creates all of its znodes under one parent and deletes them at the end, even after Ctrl-C.

mod connection;
mod engine;
mod workload;

use std::panic::resume_unwind;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use serde_json::json;
use zk_wire::Acl;
use zkclient::calls::Mode;

use crate::base::duration;
use crate::base::failure::{CommandFailure, Result, exit, fail, fail_with};
use crate::ensemble::servers::request_timeout;
use crate::output::printer::objects;
use crate::output::progress::start_progress;
use crate::session::client_session::addresses;
use crate::session::context::CommandContext;
use clap::value_parser;
use connection::{BenchConnection, close_sessions};
use engine::{RunResults, RunSchedule};
use workload::{BenchPaths, BulkWorkload, MeasuredWorkload};

/// The maximum number of connections. Each one needs a session and a file descriptor.
const CONNECTIONS_MAX: i64 = 10_000;

/// The default number of outstanding requests allowed per connection in an open loop.
const OPEN_LOOP_DEPTH: usize = 1000;

/// The number of outstanding requests per connection during setup and cleanup.
const BULK_DEPTH: usize = 64;

/// The kind of requests that the benchmark sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum WorkloadKind {
    /// Read random znodes (getData)
    Read,
    /// Write to random znodes (setData)
    Write,
    /// Mix reads and writes
    Mixed,
    /// Create new znodes
    Create,
}

/// Measures the servers' throughput and latency.
#[derive(Clone, Debug, clap::Args)]
pub struct BenchArgs {
    /// The workload
    #[arg(value_enum, default_value = "mixed")]
    pub kind: WorkloadKind,
    /// The number of connections to spread across the servers. Each has its own session
    #[arg(short = 'n', long, default_value_t = 8, value_name = "N")]
    #[arg(value_parser = value_parser!(i64).range(1..=CONNECTIONS_MAX))]
    pub connections: i64,
    /// The number of outstanding requests per connection (default: 1, or up to 1000 with --rate)
    #[arg(
        short = 'd',
        long,
        value_name = "N",
        value_parser = value_parser!(u32).range(1..=100_000)
    )]
    pub depth: Option<u32>,
    /// Send this many requests per second in total, without waiting for replies (open loop)
    #[arg(short = 'r', long, value_name = "PER_SECOND", value_parser = parse_rate)]
    pub rate: Option<f64>,
    /// How long to measure, such as 30 (seconds) or 2m
    #[arg(short = 't', long, default_value = "10s", value_name = "DURATION")]
    #[arg(value_parser = parse_duration)]
    pub seconds: f64,
    /// How long to run before measuring
    #[arg(
        long,
        default_value = "1s",
        value_name = "DURATION",
        value_parser = duration::seconds
    )]
    pub warmup: f64,
    /// The data size of each znode
    #[arg(short = 'b', long, default_value_t = 100, value_name = "BYTES")]
    #[arg(value_parser = value_parser!(u32).range(0..=1_000_000))]
    pub bytes: u32,
    /// The number of znodes to read and write
    #[arg(short = 'z', long, default_value_t = 1000, value_name = "N")]
    #[arg(value_parser = value_parser!(u32).range(1..=10_000_000))]
    pub znodes: u32,
    /// Percentage of reads in the mixed workload
    #[arg(long, default_value_t = 90, value_name = "PERCENT")]
    #[arg(value_parser = value_parser!(u32).range(0..=100))]
    pub reads: u32,
    /// The number of threads that generate load
    #[arg(
        long,
        default_value_t = 1,
        value_name = "N",
        value_parser = value_parser!(u32).range(1..=64)
    )]
    pub threads: u32,
    /// Create the benchmark's temporary znodes under this path
    #[arg(long, default_value = "/", value_name = "PATH")]
    pub below: String,
}

fn parse_rate(text: &str) -> std::result::Result<f64, String> {
    match text.parse::<f64>() {
        Ok(number) if number > 0.0 && number <= 1e9 => Ok(number),
        _ => Err("expected a positive number of at most 1000000000".to_owned()),
    }
}

fn parse_duration(text: &str) -> std::result::Result<f64, String> {
    match duration::seconds(text)? {
        seconds if seconds > 0.0 && seconds <= 1e9 => Ok(seconds),
        _ => Err("expected a positive duration of less than 30 years".to_owned()),
    }
}

/// The names of the request classes, each of which has its own histogram.
const CLASSES: [&str; 3] = ["read", "write", "create"];

fn open_connections(
    ctx: &CommandContext,
    count: usize,
    connections: &mut Vec<BenchConnection>,
) -> Result<()> {
    let mut servers = addresses(&ctx.target.servers)?;
    while connections.len() < count {
        ctx.check_interrupt()?;
        let index = connections.len() % servers.len();
        match BenchConnection::open(&servers[index], &ctx.target) {
            Ok(connection) => connections.push(connection),
            // Spread this server's share of the connections across the other servers.
            Err(error) if servers.len() > 1 => {
                eprintln!("zkctl: bench {}: {error}; skipping this server", servers.remove(index));
            }
            Err(error) => {
                let message = format!(
                    "bench {}: cannot open connection {} of {count}: {error}; reduce -n, or \
                     choose another server with -s",
                    servers[index],
                    connections.len() + 1
                );
                return fail_with(exit::UNREACHABLE, message);
            }
        }
    }
    Ok(())
}

fn io_failure(error: std::io::Error) -> CommandFailure {
    CommandFailure::failed(format!("bench: {error}"))
}

/// Creates or deletes the benchmark's znodes as fast as possible.
fn run_bulk(
    ctx: &CommandContext,
    connections: &mut [BenchConnection],
    workload: &mut BulkWorkload<'_>,
    phase: &'static str,
    stop: &AtomicBool,
) -> Result<()> {
    let progress = start_progress(ctx.shows_progress(), phase, workload.total());
    let schedule = RunSchedule {
        depth: BULK_DEPTH,
        rate: None,
        warmup: Duration::ZERO,
        measured: None,
        drain_timeout: Duration::ZERO,
    };
    let results =
        engine::run(connections, workload, schedule, 1, stop, |count| progress.inc(count));
    let results = results.map_err(io_failure)?;
    let Some((error, count)) = results.errors.first_key_value() else { return Ok(()) };
    fail(format!("bench: {count} requests failed while {phase}: {error}"))
}

/// Runs each workload on its own thread and merges the results.
fn measure(
    ctx: &CommandContext,
    args: &BenchArgs,
    connections: &mut [BenchConnection],
    workloads: &mut [MeasuredWorkload<'_>],
) -> Result<RunResults> {
    let threads = workloads.len();
    let connections_per_thread = connections.len().div_ceil(threads);
    let closed = args.rate.is_none();
    let schedule = RunSchedule {
        depth: args.depth.map_or(if closed { 1 } else { OPEN_LOOP_DEPTH }, |depth| depth as usize),
        rate: args.rate.map(|rate| rate / connections.chunks(connections_per_thread).len() as f64),
        warmup: Duration::from_secs_f64(args.warmup.clamp(0.0, 3600.0)),
        measured: Some(Duration::from_secs_f64(args.seconds)),
        drain_timeout: Duration::from_millis(ctx.target.call_timeout_ms),
    };

    let stop = &*ctx.stop;
    let run = |connections: &mut [BenchConnection], workload: &mut MeasuredWorkload<'_>| {
        engine::run(connections, workload, schedule, CLASSES.len(), stop, |_| ())
    };
    let thread_results: Vec<std::io::Result<RunResults>> = std::thread::scope(|scope| {
        let pairs = connections.chunks_mut(connections_per_thread).zip(workloads);
        let handles: Vec<_> = pairs
            .map(|(connections, workload)| scope.spawn(move || run(connections, workload)))
            .collect();
        let joined = handles.into_iter().map(|handle| handle.join());
        joined.map(|results| results.unwrap_or_else(|panic| resume_unwind(panic))).collect()
    });

    let mut thread_results = thread_results.into_iter().map(|results| results.map_err(io_failure));
    let mut sum = thread_results.next().expect("at least one thread has run")?;
    for results in thread_results {
        sum.merge(&results?);
    }
    Ok(sum)
}

pub fn bench(ctx: &mut CommandContext, args: &BenchArgs) -> Result<()> {
    let below = ctx.path(&args.below)?;
    let conn = ctx.conn()?;
    let name = format!("zkctl-bench-{:016x}", conn.id());
    let path = zk_wire::path::child(&below, &name);
    let root = conn.create(&path, Some(b""), &Acl::open(), Mode::Persistent)?;

    let bench_paths = BenchPaths::new(&format!("{}{root}", conn.chroot()));
    let mut workloads = Vec::new();
    let mut connections = Vec::new();
    let measured = prepare_and_measure(ctx, args, &bench_paths, &mut connections, &mut workloads);
    close_sessions(connections, request_timeout(ctx));

    // Clean up even after a failure.
    let created: Vec<(usize, u64)> = workloads.iter().flat_map(MeasuredWorkload::created).collect();
    let never_stop = AtomicBool::new(false);
    let cleaned = open_for_cleanup(ctx).and_then(|mut connections| {
        let mut workload = BulkWorkload::delete(&bench_paths, args.prepared_znodes(), created);
        let result = run_bulk(ctx, &mut connections, &mut workload, "cleaning up", &never_stop);
        close_sessions(connections, request_timeout(ctx));
        result
    });
    let removed = cleaned.and_then(|()| conn.delete(&root, -1));

    let results = measured?;
    removed.map_err(|failure| {
        let message = format!("bench: cannot delete {root}: {failure}; remove it with zkctl rm -R");
        CommandFailure { message, ..failure }
    })?;
    report(ctx, args, &results)?;
    ctx.check_interrupt()
}

/// Connects to the first reachable server. This ignores interrupts, so that cleanup still works
/// after Ctrl-C.
fn open_for_cleanup(ctx: &CommandContext) -> Result<Vec<BenchConnection>> {
    let servers = addresses(&ctx.target.servers)?;
    let mut last_error = None;
    for server in &servers {
        match BenchConnection::open(server, &ctx.target) {
            Ok(connection) => return Ok(vec![connection]),
            Err(error) => last_error = Some(error),
        }
    }
    Err(io_failure(last_error.expect("the server list is never empty")))
}

impl BenchArgs {
    /// Returns the number of znodes to create before measuring.
    fn prepared_znodes(&self) -> u64 {
        if self.kind == WorkloadKind::Create { 0 } else { self.znodes.into() }
    }

    fn reads_percent(&self) -> u32 {
        match self.kind {
            WorkloadKind::Read => 100,
            WorkloadKind::Mixed => self.reads,
            WorkloadKind::Write | WorkloadKind::Create => 0,
        }
    }
}

fn prepare_and_measure<'a>(
    ctx: &CommandContext,
    args: &BenchArgs,
    bench_paths: &'a BenchPaths,
    connections: &mut Vec<BenchConnection>,
    workloads: &mut Vec<MeasuredWorkload<'a>>,
) -> Result<RunResults> {
    let count = args.connections as usize;
    open_connections(ctx, count, connections)?;

    let data = vec![b'x'; args.bytes as usize];
    let mut workload = BulkWorkload::create(bench_paths, args.prepared_znodes(), &data);
    run_bulk(ctx, connections, &mut workload, "preparing", &ctx.stop)?;
    ctx.check_interrupt()?;

    let znodes = args.prepared_znodes();
    let reads = args.reads_percent();
    let creates = args.kind == WorkloadKind::Create;
    let threads = (args.threads as usize).min(count);
    let connections_per_thread = count.div_ceil(threads);
    for (thread, connections) in connections.chunks(connections_per_thread).enumerate() {
        let first = thread * connections_per_thread;
        let range = first..first + connections.len();
        workloads.push(MeasuredWorkload::new(bench_paths, range, znodes, reads, creates, &data));
    }

    measure(ctx, args, connections, workloads)
}

fn report(ctx: &mut CommandContext, args: &BenchArgs, results: &RunResults) -> Result<()> {
    let us = |ns: u64| json!((ns as f64 / 100.0).round() / 10.0);
    let mut rows = Vec::new();
    for (name, class) in CLASSES.iter().zip(&results.classes) {
        let latency = &class.latency;
        if latency.is_empty() && class.answered == 0 {
            continue;
        }
        let rate = class.answered as f64 / results.seconds.max(1e-9);
        rows.push(vec![
            json!(name),
            json!(class.answered),
            json!(rate.round() as u64),
            us(latency.mean() as u64),
            us(latency.value_at_quantile(0.5)),
            us(latency.value_at_quantile(0.99)),
            us(latency.value_at_quantile(0.999)),
            us(latency.max()),
        ]);
    }

    let columns =
        ["op", "answers", "per_second", "mean_us", "p50_us", "p99_us", "p999_us", "max_us"];
    if ctx.printer.is_json() {
        let value = json!({
            "loop": if args.rate.is_some() { "open" } else { "closed" },
            "connections": args.connections,
            "depth": args.depth,
            "rate": args.rate,
            "bytes": args.bytes,
            "seconds": results.seconds,
            "results": objects(&columns, rows),
            "errors": results.errors,
            "unsent": results.unsent,
        });
        ctx.printer.value(&value)?;
    } else {
        ctx.printer.rows(&columns, rows)?;
    }

    if results.unsent > 0 {
        eprintln!(
            "zkctl: bench: {} scheduled requests were not sent: the servers cannot keep up with \
             this rate at the current --depth",
            results.unsent
        );
    }
    if results.errors.is_empty() {
        return Ok(());
    }
    let errors: Vec<String> =
        results.errors.iter().map(|(error, count)| format!("{count} x {error}")).collect();
    fail(format!("bench: {}", errors.join("; ")))
}
