//! The metrics that only this server has, and those of its process.

use std::path::Path;

use zk_core::histogram::Distribution;
use zk_core::replica::{Overview, ServerRole};

use crate::admin::collect::{Metrics, Value, lag_ms, lag_txns};
use crate::admin::ensemble::mode;
use crate::metrics::exposition::{Exposition, Kind, Labels};
use crate::service::memory;
use crate::settings::admin::Naming;
use crate::sys::{clock, file, process};

/// The upper bounds of the buckets of all times, in µs.
const BOUNDS_US: [u64; 18] = [
    10, 25, 50, 100, 200, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000,
    500_000, 1_000_000, 2_500_000, 10_000_000,
];
const ROLES: [&str; 6] = ["standalone", "leader", "follower", "observer", "looking", "read-only"];

fn gauge<'o>(out: &'o mut Exposition, name: &str, help: &str) -> &'o mut Exposition {
    out.family(&format!("zk_agent_{name}"), Kind::Gauge, help)
}

fn counter<'o>(out: &'o mut Exposition, name: &str, help: &str) -> &'o mut Exposition {
    out.family(&format!("zk_agent_{name}_total"), Kind::Counter, help)
}

/// Writes what the loop has measured.
pub fn write(out: &mut Exposition, metrics: &Metrics) {
    let version = [("version", env!("CARGO_PKG_VERSION")), ("revision", env!("ZK_AGENT_COMMIT"))];
    gauge(out, "build_info", "The version of the program.").sample(&version, 1.0);
    gauge(out, "role", "1 for the server's current role.");
    for role in ROLES {
        out.sample(&[("role", role)], f64::from(role == mode(&metrics.role)));
    }
    let is_ready = metrics.checks.iter().all(|check| check.failure.is_none());
    gauge(out, "ready", "1 if clients can read and write here.").sample(&[], f64::from(is_ready));
    gauge(out, "check_ok", "1 for each check of /health/ready that passes.");
    for check in &metrics.checks {
        out.sample(&[("check", check.name)], f64::from(check.failure.is_none()));
    }
    for (name, help) in [
        ("server_id", "The server's id; 0 for a standalone server."),
        ("epoch", "The current epoch."),
        ("log_queue_bytes", "Bytes of txns that are not on disk yet."),
    ] {
        gauge(out, name, help).sample(&[], metrics.int(name) as f64);
    }
    for (name, help) in [
        ("slow_requests", "Requests that took agent.slowRequestMs or longer."),
        ("repairs", "Times that this server has replaced damaged files or a wrong tree."),
        ("snapshot_failures", "Snapshots that could not be written."),
    ] {
        counter(out, name, help).sample(&[], metrics.int(name) as f64);
    }
    keyed(gauge(out, "memory_bytes", "Memory by what it holds."), "kind", metrics, "memory_bytes");
    keyed(
        counter(out, "requests", "Requests of this server's clients."),
        "op",
        metrics,
        "requests",
    );
    let help = "Connections and oversized requests that were refused.";
    keyed(counter(out, "client_refusals", help), "cause", metrics, "client_refusals");
    write_times(out, metrics);
    if let (Some(overview), ServerRole::Leading(_)) = (&metrics.overview, metrics.role) {
        write_members(out, overview, metrics);
    }
}

fn keyed(out: &mut Exposition, label: &str, metrics: &Metrics, name: &str) {
    if let Some(Value::Keyed(all)) = metrics.values.get(name) {
        all.iter().for_each(|(key, number)| _ = out.sample(&[(label, key)], *number as f64));
    }
}

fn distribution(metrics: &Metrics, name: &str) -> Distribution {
    match metrics.values.get(name) {
        Some(Value::Summary(all, _)) => all.first().map(|(_, it)| it.clone()).unwrap_or_default(),
        _ => Distribution::default(),
    }
}

fn write_times(out: &mut Exposition, metrics: &Metrics) {
    let stalls = distribution(metrics, "jvm_pause_time_ms");
    counter(out, "loop_stalls", "Turns that began 500 ms late or more.")
        .sample(&[], stalls.count as f64);
    counter(out, "loop_stall_seconds", "How late they began.").sample(&[], stalls.sum as f64 / 1e3);
    let histogram = |out: &mut Exposition, labels: Labels<'_>, name: &str| {
        let times = distribution(metrics, name);
        let buckets = BOUNDS_US.map(|us| (us as f64 / 1e6, times.count_through(us)));
        out.histogram(labels, &buckets, times.count, times.sum as f64 / 1e6);
    };
    for (name, source, help) in [
        ("loop_turn", "loop_turn", "The work of one turn of the loop."),
        ("read", "readlatency", "From the poll that found a read to the end of its turn."),
        ("log_sync", "fsynctime", "One synced write of the log."),
        ("admin_loop", "admin_loop", "One piece of the loop's work for the admin port."),
    ] {
        histogram(
            out.family(&format!("zk_agent_{name}_seconds"), Kind::Histogram, help),
            &[],
            source,
        );
    }
    let help = "A txn's time until it is durable here (log), from then until it is applied (quorum), and both.";
    out.family("zk_agent_commit_seconds", Kind::Histogram, help);
    histogram(out, &[("stage", "log")], "sync_processor_queue_and_flush_time_ms");
    histogram(out, &[("stage", "quorum")], "commit_quorum");
    histogram(out, &[("stage", "total")], "commit_total");
}

fn write_members(out: &mut Exposition, overview: &Overview, metrics: &Metrics) {
    gauge(out, "member_up", "On the leader: 1 for each other member that has caught up.");
    for sid in overview.members.servers.keys().filter(|sid| **sid != overview.me) {
        let is_up = overview.learners.iter().any(|learner| learner.sid == *sid && learner.serves);
        let voter = overview.members.is_voter(*sid).to_string();
        out.sample(&[("sid", &sid.to_string()), ("voter", &voter)], f64::from(is_up));
    }
    let followers =
        || overview.learners.iter().filter(|learner| learner.serves && !learner.observer);
    gauge(
        out,
        "member_lag_transactions",
        "On the leader: txns that a follower has not acknowledged.",
    );
    for follower in followers() {
        out.sample(
            &[("sid", &follower.sid.to_string())],
            lag_txns(metrics.logged, follower.has) as f64,
        );
    }
    gauge(
        out,
        "member_lag_seconds",
        "On the leader: how long a follower has owed an acknowledgement.",
    );
    for follower in followers() {
        out.sample(
            &[("sid", &follower.sid.to_string())],
            lag_ms(follower, metrics.now_ms) as f64 / 1e3,
        );
    }
}

/// Writes the free space of the two directories, and the time of the newest snapshot.
pub fn write_disk(out: &mut Exposition, data_dir: &Path, log_dir: &Path, snapshot_s: Option<i64>) {
    let spaces = [("data", file::space(data_dir).ok()), ("log", file::space(log_dir).ok())];
    let spaces = || spaces.iter().filter_map(|(dir, space)| Some((*dir, (*space)?)));
    gauge(out, "disk_free_bytes", "Free space on the filesystem of dataDir and of dataLogDir.");
    spaces().for_each(|(dir, (free, _))| _ = out.sample(&[("dir", dir)], free as f64));
    gauge(out, "disk_size_bytes", "The size of those filesystems.");
    spaces().for_each(|(dir, (_, size))| _ = out.sample(&[("dir", dir)], size as f64));
    if let Some(at_s) = snapshot_s {
        let help = "When the newest snapshot was written.";
        gauge(out, "last_snapshot_timestamp_seconds", help).sample(&[], at_s as f64);
    }
}

/// Writes the metrics that every client library of Prometheus has. With `jvm`, the memory also as a heap.
pub fn write_process(out: &mut Exposition, metrics: &Metrics, jvm: Option<Naming>) {
    let (usage, limit) = (process::usage(), memory::limit().map(|limit| limit.bytes as f64));
    if let Some(bytes) = limit {
        gauge(out, "memory_limit_bytes", "The memory limit of the control group.")
            .sample(&[], bytes);
    }
    out.family("process_cpu_seconds_total", Kind::Counter, "Processor time.")
        .sample(&[], usage.cpu_s);
    let started_s = (clock::now().wall_ms - metrics.int("uptime")) / 1000;
    for (name, help, value) in [
        ("process_max_fds", "The limit of open files.", metrics.int("max_file_descriptor_count")),
        ("process_open_fds", "Open files.", metrics.int("open_file_descriptor_count")),
        ("process_resident_memory_bytes", "Resident memory.", usage.resident_bytes as i64),
        ("process_virtual_memory_bytes", "Virtual memory.", usage.virtual_bytes as i64),
        (
            "process_start_time_seconds",
            "When the process began.",
            usage.started_s.unwrap_or(started_s),
        ),
    ] {
        out.family(name, Kind::Gauge, help).sample(&[], value as f64);
    }
    for (names, without) in [
        (["jvm_memory_bytes_used", "jvm_memory_bytes_max"], Naming::New),
        (["jvm_memory_used_bytes", "jvm_memory_max_bytes"], Naming::Old),
    ] {
        if jvm.is_some_and(|naming| naming != without) {
            let heap = [("area", "heap")];
            out.family(names[0], Kind::Gauge, "Resident memory.")
                .sample(&heap, usage.resident_bytes as f64);
            let help = "The memory limit of the control group; -1 without one.";
            out.family(names[1], Kind::Gauge, help).sample(&heap, limit.unwrap_or(-1.0));
        }
    }
}
