//! Implements the commands of ZooKeeper's AdminServer.
//!
//! The JSON fields, the status codes and the order of the checks all match ZooKeeper.

use std::fmt::Write;

use zk_core::metrics::SizeStats;
use zk_core::replica::ServerRole;

use super::access::{AdminCaller, HttpRefusal};
use super::shared::AdminState;
use super::{backup, ensemble, lists};
use crate::admin::collect;
use crate::admin::ensemble::{NOT_SERVING, peer_state};
use crate::admin::format::minimum;
use crate::admin::four_letter::{environment, version};
use crate::admin::http::body::RequestBody;
use crate::admin::http::response::ResponseBody;
use crate::admin::http::{HttpConnection, HttpRequest, HttpResponse};
use crate::admin::queries::{QueryError, lock};
use crate::admin::view::ServerView;
use crate::json::{Json, object};
use crate::metrics::readings::{mean, mode_name};
use crate::metrics::zookeeper;
use crate::sys::file::dir_bytes;

/// All commands in alphabetical order. Each entry has the primary name followed by its aliases.
const COMMANDS: [&[&str]; 29] = [
    &["configuration", "conf", "config"],
    &["connection_stat_reset", "crst"],
    &["connections", "cons"],
    &["dirs"],
    &["dump"],
    &["environment", "env", "envi"],
    &["get_trace_mask", "gtmk"],
    &["hash"],
    &["initial_configuration", "icfg"],
    &["is_read_only", "isro"],
    &["last_snapshot", "lsnp"],
    &["leader", "lead"],
    &["monitor", "mntr"],
    &["observer_connection_stat_reset", "orst"],
    &["observers", "obsr"],
    &["restore", "rest"],
    &["ruok"],
    &["server_stats", "srvr"],
    &["set_trace_mask", "stmk"],
    &["shed_connections", "shed"],
    &["snapshot", "snap"],
    &["stat_reset", "srst"],
    &["stats", "stat"],
    &["system_properties", "sysp"],
    &["voting_view"],
    &["watch_summary", "wchs"],
    &["watches", "wchc"],
    &["watches_by_path", "wchp"],
    &["zabstate"],
];
/// The commands that work even while the server is not serving clients.
const ALWAYS_AVAILABLE: [&str; 6] =
    ["environment", "get_trace_mask", "monitor", "set_trace_mask", "system_properties", "zabstate"];
/// The commands whose response grows with the number of clients.
const LARGE_RESPONSE_COMMANDS: [&str; 6] =
    ["connections", "dump", "stats", "watch_summary", "watches", "watches_by_path"];
/// The commands whose whole response is a list of clients or sessions.
const CLIENT_LIST_COMMANDS: [&str; 4] = ["connections", "dump", "watches", "watches_by_path"];
const CLIENTS_ARE_PRIVATE: &str = "Not authorized: this server requires a login, so it lists its \
    clients only for administrators; present an administrator's certificate or password, or run \
    the command as root on the server's host";
const POST_COMMANDS: [&str; 2] = ["restore", "shed_connections"];
const PRIVILEGED_COMMANDS: [&str; 3] = ["restore", "shed_connections", "snapshot"];

/// Resolves a command name or alias to the command's primary name.
pub fn find(requested: &str) -> Option<&'static str> {
    COMMANDS.iter().find(|names| names.contains(&requested)).map(|names| names[0])
}

/// Returns an HTML page with a link to each command.
pub fn list(shared: &AdminState) -> HttpResponse {
    let mut page = String::new();
    for names in COMMANDS {
        let _ = writeln!(
            page,
            "<a href=\"{}/{1}\">{1}</a>\n<br/>",
            shared.settings.command_path, names[0]
        );
    }
    HttpResponse::text(200, "text/html; charset=utf-8", page)
}

fn respond(status: u16, fields: &Json) -> HttpResponse {
    HttpResponse::text(status, "application/json", fields.pretty())
}

fn failure(name: &str, (status, reason): HttpRefusal) -> HttpResponse {
    respond(status, &object! { "command": name, "error": reason })
}

/// Builds a 200 response. Adds the `command` field, and a null `error` unless one is already set.
fn success(name: &str, fields: Json) -> HttpResponse {
    let has_error = match &fields {
        Json::Object(entries) => entries.first().is_some_and(|(key, _)| key == "error"),
        _ => false,
    };
    let mut fields = fields.and(object! { "command": name });
    if !has_error {
        fields = fields.and(object! { "error": Json::Null });
    }
    respond(200, &fields)
}

/// Authorizes and runs the requested command.
pub fn run(
    shared: &AdminState,
    caller: &AdminCaller,
    requested: &str,
    request: &HttpRequest,
    body: &mut RequestBody<'_, HttpConnection>,
) -> HttpResponse {
    let Some(name) = find(requested) else {
        return failure(requested, (200, format!("Unknown command: {requested}")));
    };
    match refusal(shared, caller, name) {
        Ok(None) => {}
        Ok(Some(refusal)) => return failure(requested, refusal),
        Err(error) => return failure(requested, error.into()),
    }
    if POST_COMMANDS.contains(&name) != (request.method == "POST") {
        let allowed = if POST_COMMANDS.contains(&name) { "POST" } else { "GET, HEAD" };
        return failure(requested, (405, format!("this command accepts only {allowed}")))
            .with_header("Allow", allowed);
    }

    // Large responses are built one at a time. The lock is held until formatting is complete.
    let _one_at_a_time = LARGE_RESPONSE_COMMANDS.contains(&name).then(|| lock(&shared.long_list));
    let fields = match name {
        "snapshot" => {
            return snapshot(shared, caller, request).unwrap_or_else(|error| failure(name, error));
        }
        "restore" => {
            backup::restore(shared, caller, body).map(|zxid| object! { "last_zxid": zxid.0 })
        }
        "shed_connections" => shed(shared, body),
        _ => fields(caller, name, request).map_err(HttpRefusal::from),
    };
    match fields {
        Ok(fields) => success(name, fields),
        Err(refusal) => failure(name, refusal),
    }
}

fn refusal(
    shared: &AdminState,
    caller: &AdminCaller,
    name: &str,
) -> Result<Option<HttpRefusal>, QueryError> {
    if !ALWAYS_AVAILABLE.contains(&name) {
        match shared.queries.ask(|view| view.is_serving()) {
            Ok(false) | Err(QueryError::Starting) => {
                return Ok(Some((200, NOT_SERVING.trim_end().to_owned())));
            }
            Ok(true) => {}
            Err(error) => return Err(error),
        }
    }
    if PRIVILEGED_COMMANDS.contains(&name) {
        return caller.refusal_as_administrator();
    }
    if let Some(refusal) = caller.refusal_as_reader()? {
        return Ok(Some(refusal));
    }
    let is_private =
        CLIENT_LIST_COMMANDS.contains(&name) && !caller.may_list_clients_in_commands()?;
    Ok(is_private.then(|| (403, CLIENTS_ARE_PRIVATE.to_owned())))
}

fn fields(caller: &AdminCaller, name: &str, request: &HttpRequest) -> Result<Json, QueryError> {
    let rights = &caller.rights;
    let shared = rights.shared();
    let queries = &shared.queries;
    let given = shared.settings.masked_settings.iter();
    match name {
        "configuration" => queries.ask(configuration),
        "connection_stat_reset" => queries.ask(|view| {
            view.core.reset_conn_stats();
            view.clients.reset_received();
            object! {}
        }),
        "connections" => lists::connections(rights, true),
        "dirs" => {
            let (data_bytes, log_bytes) = directory_sizes(shared)?;
            Ok(object! { "datadir_size": data_bytes, "logdir_size": log_bytes })
        }
        "dump" => lists::dump(rights),
        "environment" => Ok(Json::map(environment::properties(&version()))),
        "get_trace_mask" => queries.ask(|view| object! { "tracemask": view.info.trace_mask }),
        "hash" => {
            let digests = queries.ask(|view| view.core.digests().collect::<Vec<_>>())?;
            let entries = digests.into_iter().map(|(zxid, digest)| {
                object! { "zxid": zxid.0, "digest": digest, "digest_version": 2 }
            });
            Ok(object! { "digests": Json::list(entries) })
        }
        "initial_configuration" => {
            let lines = given.map(|(key, value)| format!("{key}={value}\n"));
            // ZooKeeper reports the initial configuration only for a standalone server.
            let text = shared.config.ensemble.is_none().then(|| lines.collect::<String>());
            Ok(object! { "initial_configuration": text })
        }
        "is_read_only" => {
            queries.ask(|view| object! { "read_only": view.core.role() == ServerRole::ReadOnly })
        }
        "last_snapshot" => shared.newest_snapshot().map(|newest| {
            let (zxid, modified_s) =
                newest.map_or((-1, -1), |(zxid, modified_s, _)| (zxid.0, modified_s));
            object! { "zxid": format!("{zxid:x}"), "timestamp": modified_s }
        }),
        "leader" => queries.ask(ensemble::leader),
        "monitor" => monitor(shared, caller),
        "observer_connection_stat_reset" => queries.ask(|view| {
            view.core.reset_observer_counts();
            object! {}
        }),
        "observers" => queries.ask(ensemble::observers),
        "server_stats" => server_stats(shared),
        "set_trace_mask" => set_trace_mask(shared, request.query_param("traceMask")),
        "stat_reset" => queries.ask(|view| {
            view.core.reset_stats();
            view.clients.reset_counters();
            collect::reset(view);
            object! {}
        }),
        "stats" if caller.may_list_clients_in_commands()? => {
            Ok(server_stats(shared)?.and(lists::connections(rights, false)?))
        }
        "stats" => Ok(server_stats(shared)?.and(object! {
            "connections": Json::List(Vec::new()),
            "secure_connections": Json::List(Vec::new()),
        })),
        "system_properties" => {
            let given = given.map(|(key, value)| (format!("zookeeper.{key}"), value.as_str()));
            Ok(Json::map(environment::properties(&version())).and(Json::map(given)))
        }
        "voting_view" => queries.ask(ensemble::voting_view),
        "watch_summary" => lists::watch_summary(shared),
        "watches" => lists::watches(rights),
        "watches_by_path" => lists::watches_by_path(rights),
        "zabstate" => queries.ask(ensemble::zabstate),
        _ => Ok(object! {}),
    }
}

fn configuration(view: &mut ServerView<'_>) -> Json {
    let info = &*view.info;
    object! {
        "client_port": info.plain_port(),
        "data_dir": &*info.data_dir,
        "data_log_dir": &*info.log_dir,
        "tick_time": info.tick_ms,
        "max_client_cnxns": view.clients.limits().connections_per_ip_max,
        "min_session_timeout": info.session_timeouts_ms.0,
        "max_session_timeout": info.session_timeouts_ms.1,
        "server_id": info.ensemble.as_ref().map_or(0, |ensemble| ensemble.my_id),
        "client_port_listen_backlog": info.backlog,
    }
}

fn directory_sizes(shared: &AdminState) -> Result<(u64, u64), QueryError> {
    shared.storage_dirs().map(|(data, log)| (dir_bytes(&data), dir_bytes(&log)))
}

fn monitor(shared: &AdminState, caller: &AdminCaller) -> Result<Json, QueryError> {
    let mut metrics = shared.metrics()?.since_reset();
    if !caller.may_list_root()? {
        metrics.remove_namespaces();
    }
    let head = object! { "version": version(), "server_state": mode_name(&metrics.role) };
    let peer = Json::map(peer_state(&metrics.role).map(|state| ("peer_state", state)));
    Ok(head.and(peer).and(Json::Object(zookeeper::monitor(&metrics))))
}

fn buffer_sizes(SizeStats { last, min, max }: SizeStats) -> Json {
    object! { "last_buffer_size": last, "min_buffer_size": min, "max_buffer_size": max }
}

fn server_stats(shared: &AdminState) -> Result<Json, QueryError> {
    let (data_bytes, log_bytes) = directory_sizes(shared)?;
    shared.queries.ask(move |view| {
        let status = view.core.status();
        let role = view.core.role();
        let replies = view.core.metrics().replies;
        let stats = &status.stats;
        let counters = &view.clients.counters;
        let server = object! {
            "packets_sent": stats.sent + counters.words_answered,
            "packets_received": counters.packets_received,
            "fsync_threshold_exceed_count": view.disk.slow_syncs(),
            "client_response_stats": buffer_sizes(replies),
            "provider_null": false,
            "server_state": mode_name(&role),
            "outstanding_requests": status.outstanding,
            "min_latency": minimum(stats.min_latency_ms, stats.count),
            "avg_latency": mean(stats.total_latency_ms as f64, stats.count),
            "max_latency": stats.max_latency_ms,
            "data_dir_size": data_bytes,
            "log_dir_size": log_bytes,
            "last_processed_zxid": status.zxid.0,
            "num_alive_client_connections": view.clients.count(),
            "auth_failed_count": stats.auth_failed,
            "non_mtlsremote_conn_count": counters.plain_remote,
            "non_mtlslocal_conn_count": counters.plain_local,
            "uptime": view.now.mono_ms - view.info.started_ms,
        };

        let head = object! {
            "version": version(),
            "read_only": role == ServerRole::ReadOnly,
            "server_stats": server,
            "client_response": buffer_sizes(replies),
        };
        let proposals = match (role, &view.info.ensemble) {
            (ServerRole::Leading(_), Some(ensemble)) => {
                object! { "proposal_stats": buffer_sizes(ensemble.proposals) }
            }
            _ => object! {},
        };
        head.and(proposals).and(object! { "node_count": status.znodes })
    })
}

fn set_trace_mask(shared: &AdminState, argument: Option<&str>) -> Result<Json, QueryError> {
    const MASK_REQUIRED: &str = "setTraceMask requires long traceMask argument";
    let Some(text) = argument else { return Ok(object! { "error": MASK_REQUIRED }) };
    let Ok(mask) = text.parse::<i64>() else {
        return Ok(object! { "error": format!("{MASK_REQUIRED}, got {text}") });
    };
    shared.queries.ask(move |view| view.info.trace_mask = mask)?;
    Ok(object! { "tracemask": mask })
}

fn snapshot(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
) -> Result<HttpResponse, HttpRefusal> {
    let is_streaming =
        request.query_param("streaming").is_none_or(|text| text.eq_ignore_ascii_case("true"));
    let backup::CompletedSnapshot { zxid, bytes, file } =
        backup::snapshot(shared, caller, is_streaming)?;
    let response = match file {
        Some(file) => {
            HttpResponse::new(200, "application/octet-stream", ResponseBody::File(file, bytes))
        }
        None => success("snapshot", object! {}),
    };
    Ok(response
        .with_header("last_zxid", format_args!("{:#x}", zxid.0))
        .with_header("snapshot_size", bytes))
}

/// Runs the `shed_connections` command from ZooKeeper 3.10. The request body is
/// `{"percentage": N}`.
fn shed(
    shared: &AdminState,
    body: &mut RequestBody<'_, HttpConnection>,
) -> Result<Json, HttpRefusal> {
    let bad_request = |reason: &str| (400, reason.to_owned());
    let mut bytes = Vec::new();
    body.copy_to(&mut bytes, 1024)
        .map_err(|_| bad_request("The body must be a JSON object of at most 1 KiB"))?;
    let text = String::from_utf8_lossy(&bytes);
    let inner = text.trim().strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    let mut fields = inner.ok_or_else(|| bad_request("The body is not a JSON object"))?.split(',');
    let value = fields
        .find_map(|field| field.trim().strip_prefix("\"percentage\"")?.trim().strip_prefix(':'));
    let value = value.ok_or_else(|| bad_request("Missing required field: percentage"))?;
    let percent = value.trim().parse::<u64>().ok().filter(|percent| *percent <= 100);
    let percent = percent.ok_or_else(|| bad_request("Percentage must be between 0 and 100"))?;

    let closed = lists::shed(shared, percent)?;
    log::warn!("admin: connections_shed count={closed} percent={percent}");
    Ok(object! { "connections_shed": closed, "percentage_requested": percent })
}
