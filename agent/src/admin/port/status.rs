//! The API about the server itself: its status, slow requests, hot paths and clients, and its log.

use std::collections::BTreeMap;

use zk_core::histogram::Histogram;

use super::access::Caller;
use super::rights::Rights;
use super::shared::{Outcome, Shared};
use crate::admin::four_letter::version;
use crate::admin::health;
use crate::admin::http::{Request, Response};
use crate::admin::queries::lock;
use crate::admin::view::View;
use crate::json::{Json, object};
use crate::metrics::meters::hot::{Hit, hottest};
use crate::metrics::readings::{Value, mode};
use crate::service::{logging, memory};
use crate::sys::process;

/// Hot paths, and hot clients, that are shown.
const TOP_MAX: usize = 100;

pub fn status(shared: &Shared) -> Outcome<Json> {
    let (fields, times, now, of_data) = shared.queries.ask(|view| {
        let meters = &*view.meters;
        let all: [(_, &Histogram); 4] = [
            ("read", &meters.read_us),
            ("write", &meters.commits.total_us),
            ("sync", &meters.sync_us),
            ("turn", &meters.turn_us),
        ];
        let times = BTreeMap::from(all.map(|(name, times)| (name, Value::of(times))));
        let mut of_data = view.warnings();
        of_data.extend(view.core.trouble().map(|(_, why)| why));
        (of_loop(view), times, view.now, of_data)
    })?;
    let mut window = lock(&shared.glances);
    window.advance(&times, now.mono_ms);
    let latencies = times.iter().map(|(name, value)| {
        let Value::Summary(all, _) = value else { return (name, None) };
        let recent = window.recent(name, "", &all[0].1);
        let ms = |share| recent.quantile(share).map(|us| us / 1000.0);
        (name, ms(0.5).map(|median| object! { "p50": median, "p99": ms(0.99), "p999": ms(0.999) }))
    });
    let limit = memory::limit().map(|limit| limit.bytes);
    let percent = limit.map(|limit| memory::used().saturating_mul(100) / limit.max(1));
    let scarce =
        percent.filter(|percent| *percent >= 90).map(|it| format!("MEMORY {it} % of the limit"));
    Ok(fields.and(object! {
        "version": version(),
        "memory_bytes": process::usage().resident_bytes,
        "memory_limit_bytes": limit,
        "writes_enabled": shared.settings.console_writes,
        "log_level": level_name(),
        "latency_ms": Json::map(latencies),
        "warnings": Json::list(scarce.into_iter().chain(shared.secured.warning(now)).chain(of_data)),
    }))
}

fn of_loop(view: &mut View<'_>) -> Json {
    let (status, writes) = (view.core.status(), view.core.measures().counts.writes);
    let (info, counters) = (view.info.ensemble.as_ref(), &view.clients.counters);
    let checks = health::of_view(view).into_iter().map(|check| {
        object! { "name": check.name, "ok": check.failure.is_none(), "reason": check.failure }
    });
    object! {
        "id": info.map_or(0, |info| info.me),
        "mode": mode(&view.core.role()),
        "zxid": Json::hex(status.zxid.0),
        "epoch": info.map_or(0, |info| info.epoch),
        "leader_id": view.core.overview().filter(|_| view.serves()).and_then(|overview| overview.leader),
        "now_ms": view.now.wall_ms,
        "uptime_ms": view.now.mono_ms - view.info.started_ms,
        "znodes": status.znodes,
        "sessions": status.sessions + status.local_sessions,
        "connections": view.clients.count(),
        "watches": status.data_watches + status.child_watches,
        "ephemerals": status.ephemerals,
        "data_bytes": status.content_bytes,
        "outstanding": status.outstanding,
        "totals": object! {
            "reads": view.meters.reads,
            "writes": writes,
            "bytes_in": counters.bytes_received,
            "bytes_out": counters.bytes_sent,
        },
        "checks": Json::list(checks),
    }
}

/// Each path, unless it is empty or the caller may not see it.
pub fn visible(
    shared: &Shared,
    rights: &Rights,
    paths: Vec<String>,
) -> Outcome<Vec<Option<String>>> {
    let mut shown = Vec::new();
    let rights = rights.clone();
    let piece = move |mut rest: std::vec::IntoIter<String>, view: &mut View<'_>| {
        let show = |path: String| rights.show(view.core.tree(), &path).filter(|it| !it.is_empty());
        let found: Vec<_> = rest.by_ref().take(64).map(show).collect();
        (found, Some(rest).filter(|rest| rest.len() > 0))
    };
    shared.queries.in_pieces(paths.into_iter(), piece, |found| shown.extend(found))?;
    Ok(shown)
}

pub fn slow(shared: &Shared, caller: &Caller) -> Outcome<Json> {
    let (requests, total) = shared.queries.ask(|view| {
        let slow = &view.meters.slow;
        (
            slow.requests.iter().rev().cloned().collect::<Vec<_>>(),
            slow.reads + view.core.measures().slow_writes,
        )
    })?;
    let paths =
        visible(shared, &caller.rights, requests.iter().map(|it| it.path.clone()).collect())?;
    let rows = requests.iter().zip(paths).map(|(request, path)| {
        object! {
            "at_ms": request.at_ms,
            "op": request.op.name().unwrap_or("unknown"),
            "path": path,
            "session": Json::hex(request.client.0),
            "address": request.client.1.map(|address| address.to_string()),
            "total_ms": request.total_us() as f64 / 1000.0,
            "stages": Json::map(request.stages_us.iter().map(|(stage, us)| (stage, *us as f64 / 1000.0))),
        }
    });
    let threshold_ms = shared.config.slow_request_ms.unwrap_or(0);
    Ok(object! { "threshold_ms": threshold_ms, "total": total, "requests": Json::list(rows) })
}

pub fn top(shared: &Shared, caller: &Caller) -> Outcome<Json> {
    let ([paths, subtrees], clients, hosts, window_ms) = shared.queries.ask(|view| {
        let traffic = &view.meters.traffic;
        (
            [traffic.paths.copy(), traffic.subtrees.copy()],
            traffic.clients.copy(),
            traffic.hosts.copy(),
            traffic.window_ms(view.now.mono_ms),
        )
    })?;
    let rates = |reads: u64, writes: u64| {
        let rate = |count: u64| (count as f64 * 1e5 / window_ms as f64).round() / 100.0;
        object! { "reads_per_s": rate(reads), "writes_per_s": rate(writes) }
    };
    let by_path = |hits: Vec<Hit<String>>| -> Outcome<Json> {
        let hits = hottest(hits, TOP_MAX);
        let shown =
            visible(shared, &caller.rights, hits.iter().map(|hit| hit.key.clone()).collect())?;
        let rows = hits.iter().zip(shown);
        Ok(Json::list(
            rows.map(|(hit, path)| object! { "path": path }.and(rates(hit.reads, hit.writes))),
        ))
    };
    let hosts = hottest(hosts, TOP_MAX).into_iter().map(|Hit { key, reads, writes }| {
        object! { "host": key.map(|host| host.to_string()) }.and(rates(reads, writes))
    });
    let clients = hottest(clients, TOP_MAX).into_iter().map(
        |Hit { key: (session, address), reads, writes }| {
            let address = address.map(|address| address.to_string());
            object! { "session": Json::hex(session), "address": address }.and(rates(reads, writes))
        },
    );
    let window_s = (window_ms + 500) / 1000;
    Ok(object! {
        "window_s": window_s,
        "paths": by_path(paths)?,
        "clients": Json::list(clients),
        "subtrees": by_path(subtrees)?,
        "hosts": Json::list(hosts),
    })
}

fn level_name() -> String {
    log::max_level().as_str().to_ascii_lowercase()
}

pub fn set_log_level(caller: &Caller, request: &Request) -> Outcome<Json> {
    let given = request.argument("level").unwrap_or("");
    let remedy = "give off, error, warn, info, debug or trace";
    let level = given
        .parse()
        .map_err(|_| Response::error(400, format!("level={given}: no such level; {remedy}")))?;
    if std::env::var_os("RUST_LOG").is_some() {
        return Err(Response::error(
            409,
            "the variable RUST_LOG sets the level; restart the server without it",
        ));
    }
    let before = level_name();
    log::warn!("admin: log_level level={given} before={before} by={}", caller.origin.address.ip());
    logging::set_level(level);
    Ok(object! { "level": level_name(), "before": before })
}
