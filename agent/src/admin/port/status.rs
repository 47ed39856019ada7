//! The API endpoints for server status, slow requests, the busiest paths and clients, the settings
//! and the log level.

use std::collections::BTreeMap;

use zk_core::histogram::Histogram;
use zk_status::{Recurrence, Warning};

use super::access::AdminCaller;
use super::clients::{BusyClient, busiest};
use super::rights::AccessRights;
use super::shared::{AdminState, HandlerResult};
use crate::admin::four_letter::version;
use crate::admin::health;
use crate::admin::http::{HttpRequest, HttpResponse};
use crate::admin::queries::{lock, take_batch};
use crate::admin::view::ServerView;
use crate::json::{Json, object};
use crate::metrics::meters::hot_keys::{KeyCounts, hottest};
use crate::metrics::meters::traffic::ClientKey;
use crate::metrics::readings::{MetricValue, mode_name};
use crate::service::{logging, memory};
use crate::sys::process;

/// The maximum number of entries in each list returned by `/api/top`.
const TOP_MAX: usize = 100;

pub fn status(shared: &AdminState, caller: &AdminCaller) -> HandlerResult<Json> {
    let (fields, times, now, warnings, private_warnings) = shared.queries.ask(|view| {
        let meters = &*view.meters;
        let histograms: [(_, &Histogram); 4] = [
            ("read", &meters.read_us),
            ("write", &meters.commits.total_us),
            ("sync", &meters.sync_us),
            ("turn", &meters.turn_us),
        ];
        let times =
            BTreeMap::from(histograms.map(|(name, times)| (name, MetricValue::summary(times))));
        let mut warnings =
            Vec::from_iter(view.warnings_except_latency().iter().map(Warning::to_string));
        warnings.extend(view.core.data_problem().map(|(_, reason)| reason));
        (event_loop_status(view), times, view.now, warnings, view.private_warnings())
    })?;
    let private_warnings = visible_warnings(shared, caller, private_warnings)?;

    let mut window = lock(&shared.console_window);
    window.advance(&times, now.mono_ms);
    let latencies = times.iter().map(|(name, value)| {
        let MetricValue::Summary(distributions, _) = value else { return (name, None) };
        let recent = window.recent(name, "", &distributions[0].1);
        let ms = |quantile| recent.quantile(quantile).map(|us| us / 1000.0);
        (name, ms(0.5).map(|median| object! { "p50": median, "p99": ms(0.99), "p999": ms(0.999) }))
    });

    let limit = memory::limit().map(|limit| limit.bytes);
    Ok(fields.and(object! {
        "version": version(),
        "memory_bytes": process::usage().resident_bytes,
        "memory_limit_bytes": limit,
        "writes_enabled": shared.settings.console_writes,
        "log_level": level_name(),
        "latency_ms": Json::map(latencies),
        "warnings": Json::list(warnings),
        "private_warnings": Json::list(private_warnings.iter().map(Warning::to_string)),
        "private_record": String::from_iter(private_warnings.iter().map(Warning::to_record)),
    }))
}

/// Removes the paths, clients and names that the caller may not see from the private warnings.
fn visible_warnings(
    shared: &AdminState,
    caller: &AdminCaller,
    mut warnings: Vec<Warning>,
) -> HandlerResult<Vec<Warning>> {
    let is_operator = !warnings.is_empty() && caller.may_see_logins()?;
    for recent in warnings.iter_mut().filter_map(|warning| warning.recurrence.as_mut()) {
        let paths = Vec::from_iter(recent.path.take());
        let mut visible = visible_paths(shared, &caller.rights, paths, is_operator)?;
        recent.path = visible.pop().flatten();
        if !is_operator {
            (recent.client, recent.detail) = (None, None);
        }
    }
    warnings
        .retain(|warning| warning.recurrence.as_ref().map_or(is_operator, Recurrence::has_details));
    Ok(warnings)
}

fn event_loop_status(view: &mut ServerView<'_>) -> Json {
    let status = view.core.status();
    let writes = view.core.metrics().counts.writes;
    let info = view.info.ensemble.as_ref();
    let counters = &view.clients.counters;
    let checks = health::run_checks(view).into_iter().map(|check| {
        object! { "name": check.name, "ok": check.failure.is_none(), "reason": check.failure }
    });
    let leader_id = if view.is_serving() {
        view.core.overview().and_then(|overview| overview.leader)
    } else {
        None
    };

    object! {
        "id": info.map_or(0, |info| info.my_id),
        "mode": mode_name(&view.core.role()),
        "zxid": Json::hex(status.zxid.0),
        "epoch": info.map_or(0, |info| info.epoch),
        "leader_id": leader_id,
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
        "slow_sync_ms": view.meters.slow_sync_ms(),
        "slow_write_ms": view.meters.slow_write_ms(),
    }
}

/// Returns `paths` with `None` in place of each path that is empty or hidden from the caller.
///
/// The paths of missing znodes are hidden unless `shows_missing` is true, because a request may
/// name a subtree that has been deleted since, together with its ACLs.
pub fn visible_paths(
    shared: &AdminState,
    rights: &AccessRights,
    paths: Vec<String>,
    shows_missing: bool,
) -> HandlerResult<Vec<Option<String>>> {
    let mut shown = Vec::new();
    let rights = rights.clone();
    let next_batch = move |mut rest: std::vec::IntoIter<String>, view: &mut ServerView<'_>| {
        let show = |path: String| {
            // Without the tree, the ACLs that protect a path are unknown.
            let tree = view.core.has_tree().then(|| view.core.tree())?;
            let exists = |path: &str| path == "/" || tree.find(path).is_some();
            let path = rights.visible_path(tree, &path)?;
            (!path.is_empty() && (shows_missing || exists(&path))).then_some(path)
        };
        let batch =
            take_batch(rest.by_ref().map(show), 64, |path| path.as_ref().map_or(0, String::len));
        (batch, Some(rest).filter(|rest| rest.len() > 0))
    };
    shared.queries.ask_in_batches(paths.into_iter(), next_batch, |batch| shown.extend(batch))?;
    Ok(shown)
}

pub fn slow(shared: &AdminState, caller: &AdminCaller) -> HandlerResult<Json> {
    let (requests, total) = shared.queries.ask(|view| {
        let slow = &view.meters.slow;
        (
            slow.requests.iter().rev().cloned().collect::<Vec<_>>(),
            slow.detected + view.core.metrics().slow_writes,
        )
    })?;
    let shows_clients = caller.may_list_clients()?;
    let paths = requests.iter().map(|request| request.path.clone()).collect();
    let paths = visible_paths(shared, &caller.rights, paths, shows_clients)?;
    let rows = requests.iter().zip(paths).map(|(request, path)| {
        let stages_ms = request.stages_us.iter().map(|(stage, us)| (stage, *us as f64 / 1000.0));
        object! {
            "at_ms": request.at_ms,
            "op": zk_wire::keeper::request_name(request.op),
            "path": path,
        }
        .and(client_fields(request.client, shows_clients))
        .and(object! {
            "total_ms": request.total_us() as f64 / 1000.0,
            "stages": Json::map(stages_ms),
        })
    });
    let threshold_ms = shared.config.slow_request_ms.unwrap_or(0);
    Ok(object! {
        "threshold_ms": threshold_ms,
        "total": total,
        "requests": Json::list(rows),
        "shows_clients": shows_clients,
    })
}

/// Returns the fields that identify a client. They are null unless `is_shown` is true.
fn client_fields((session, address): ClientKey, is_shown: bool) -> Json {
    let address = address.filter(|_| is_shown).map(|address| address.to_string());
    object! { "session": is_shown.then(|| Json::hex(session)), "address": address }
}

pub fn top(shared: &AdminState, caller: &AdminCaller) -> HandlerResult<Json> {
    let ([paths, subtrees], clients, hosts, window_ms) = shared.queries.ask(|view| {
        let traffic = &view.meters.traffic;
        (
            [traffic.paths.entries(), traffic.subtrees.entries()],
            traffic.clients.entries(),
            traffic.hosts.entries(),
            traffic.window_ms(view.now.mono_ms),
        )
    })?;

    let shows_clients = caller.may_list_clients()?;
    let rates = |reads: u64, writes: u64| {
        let rate = |count: u64| (count as f64 * 1e5 / window_ms as f64).round() / 100.0;
        object! { "reads_per_s": rate(reads), "writes_per_s": rate(writes) }
    };
    let by_path = |hits: Vec<KeyCounts<String>>| -> HandlerResult<Json> {
        let hits = hottest(hits, TOP_MAX);
        let paths = hits.iter().map(|hit| hit.key.clone()).collect();
        let shown = visible_paths(shared, &caller.rights, paths, shows_clients)?;
        let rows = hits.iter().zip(shown);
        Ok(Json::list(
            rows.map(|(hit, path)| object! { "path": path }.and(rates(hit.reads, hit.writes))),
        ))
    };
    let hosts = hottest(hosts, TOP_MAX).into_iter().map(|KeyCounts { key, reads, writes }| {
        let host = key.filter(|_| shows_clients).map(|host| host.to_string());
        object! { "host": host }.and(rates(reads, writes))
    });
    let shows_logins = caller.may_see_logins()?;
    let byte_rate = |bytes: u64| bytes.saturating_mul(1000) / window_ms as u64;
    let client_row = |BusyClient { requests, connection, request_share, byte_share }| {
        let KeyCounts { key, reads, writes } = requests;
        let bytes = connection.as_ref().map(|client| client.recent_bytes);
        let logins = if shows_logins { connection.map(|client| client.logins) } else { None };
        let details = object! {
            "bytes_in_per_s": bytes.map(|bytes| byte_rate(bytes.received)),
            "bytes_out_per_s": bytes.map(|bytes| byte_rate(bytes.sent)),
            "login": logins.map(Json::list),
            "request_share": request_share,
            "byte_share": byte_share,
        };
        client_fields(key, shows_clients).and(rates(reads, writes)).and(details)
    };
    let clients = busiest(shared, clients)?.into_iter().take(TOP_MAX).map(client_row);
    let window_s = (window_ms + 500) / 1000;
    Ok(object! {
        "window_s": window_s,
        "paths": by_path(paths)?,
        "clients": Json::list(clients),
        "subtrees": by_path(subtrees)?,
        "hosts": Json::list(hosts),
        "shows_clients": shows_clients,
        "shows_logins": shows_logins,
    })
}

/// Returns the settings in use. The log level is the only one that can change without a reload.
pub fn settings(shared: &AdminState) -> HandlerResult<Json> {
    let (loaded, file) =
        shared.queries.ask(|view| (view.settings.to_owned(), view.info.config_file.clone()))?;
    let lines = loaded.lines().map(|line| match line.split_once('=') {
        Some((key @ "agent.logLevel", _)) => format!("{key}={}\n", level_name()),
        _ => format!("{line}\n"),
    });
    Ok(object! { "settings": String::from_iter(lines), "file": file })
}

fn level_name() -> String {
    log::max_level().as_str().to_ascii_lowercase()
}

pub fn set_log_level(caller: &AdminCaller, request: &HttpRequest) -> HandlerResult<Json> {
    let argument = request.query_param("level").unwrap_or("");
    let remedy = "use off, error, warn, info, debug or trace";
    let level = argument.parse().map_err(|_| {
        HttpResponse::error(400, format!("level={argument}: no such level; {remedy}"))
    })?;
    if std::env::var_os("RUST_LOG").is_some() {
        return Err(HttpResponse::error(
            409,
            "RUST_LOG overrides the log level; restart the server without that variable",
        ));
    }

    let before = level_name();
    log::warn!(
        "admin: log_level level={argument} before={before} by={}",
        caller.origin.address.ip()
    );
    logging::set_level(level);
    Ok(object! { "level": level_name(), "before": before })
}
