//! Routes HTTP requests to their handlers, after applying rate limits and access checks.

use std::sync::Arc;
use std::time::Duration;

use super::access::{
    ADMINISTRATOR_LOGIN, AdminCaller, HttpRefusal, ZOOKEEPER_REASONS, has_local_host_header,
    is_cross_site,
};
use super::origin::CallerOrigin;
use super::shared::{AdminState, HandlerResult};
use super::{
    children, clients, commands, history, members, membership, passwords, sessions, status, tree,
    writes,
};
use crate::admin::directory_id::APPLIED_ZXID_PATH;
use crate::admin::four_letter::record_backup;
use crate::admin::health;
use crate::admin::http::body::RequestBody;
use crate::admin::http::{HttpConnection, HttpRequest, HttpResponse};
use crate::admin::queries::lock;
use crate::admin::view::ServerView;
use crate::json::{Json, object};
use crate::metrics::exposition::PrometheusWriter;
use crate::metrics::table::Metric;
use crate::metrics::{native, zookeeper};
use crate::service::logging;
use crate::sys::clock;

/// The time that a request or TLS handshake reserves in the pacer, which allows 250 per second.
pub const REQUEST_COST: Duration = Duration::from_millis(4);
/// The time that a metrics scrape reserves. It is higher because a scrape formats about 40 KB.
const SCRAPE_COST: Duration = Duration::from_millis(40);
const METHODS: &str = "GET, HEAD, POST, OPTIONS";
const API_PATHS: [&str; 24] = [
    "/api/status",
    "/api/members",
    "/api/ensemble",
    "/api/ensemble/members",
    "/api/ensemble/leader",
    "/api/ensemble/passwords",
    "/api/whoami",
    "/api/clients",
    "/api/sessions",
    "/api/session",
    "/api/session/end",
    "/api/znode",
    "/api/children",
    "/api/search",
    "/api/quotas",
    "/api/history",
    "/api/slow",
    "/api/top",
    "/api/settings",
    "/api/log",
    "/api/log-level",
    "/api/create",
    "/api/set",
    "/api/delete",
];

macro_rules! files {
    ($($name:literal),*) => { [$(($name, include_str!(concat!("../console/", $name)))),*] };
}

/// The names and contents of the console's static files.
const CONSOLE_FILES: [(&str, &str); 12] = files!(
    "index.html",
    "console.css",
    "icon.svg",
    "main.js",
    "api.js",
    "dom.js",
    "text.js",
    "overview.js",
    "sessions.js",
    "tree.js",
    "history.js",
    "causes.js"
);

/// The set of routes that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteSet {
    /// All routes. `checks_host` enables validation of the `Host` header on loopback listeners.
    All { checks_host: bool },
    /// Only `/metrics`. As in ZooKeeper's Prometheus provider, no authentication is required.
    Metrics,
    /// Only `/health/live` and `/health/ready`.
    Probes,
}

/// Handles a request. Returns the route's label for the request counter, and the response.
pub fn handle_request(
    shared: &Arc<AdminState>,
    routes: RouteSet,
    origin: &CallerOrigin,
    request: &HttpRequest,
    body: &mut RequestBody<'_, HttpConnection>,
) -> (&'static str, HttpResponse) {
    if let Some(response) = early_response(shared, routes, request) {
        return ("other", response);
    }

    let path = request.path.as_str();
    let caller = AdminCaller::authenticate(shared, request, origin);
    let command = path.strip_prefix(&shared.settings.command_path);
    let requested = command.and_then(|rest| rest.strip_prefix('/'));
    let (name, outcome) = match (path, routes) {
        ("/metrics", RouteSet::Metrics) => ("/metrics", metrics(shared, request, true)),
        (_, RouteSet::Metrics) => {
            ("other", Err(HttpResponse::error(404, "this port serves only /metrics")))
        }
        ("/health/live", _) => ("/health/live", Ok(probe(shared, origin, request, true))),
        ("/health/ready", _) => ("/health/ready", Ok(probe(shared, origin, request, false))),
        (_, RouteSet::Probes) => (
            "other",
            Err(HttpResponse::error(404, "this socket serves only /health/live and /health/ready")),
        ),
        ("/metrics", _) => {
            let scrape = |()| metrics(shared, request, caller.may_list_root()?);
            ("/metrics", check_read_access(&caller).and_then(scrape))
        }
        (APPLIED_ZXID_PATH, _) if origin.is_socket => ("other", applied_zxid(shared, request)),
        _ if let Some(name) = API_PATHS.into_iter().find(|name| *name == path) => {
            (name, api(shared, &caller, request, body).map(|json| HttpResponse::json(200, &json)))
        }
        _ if path.starts_with("/console") && requested.and_then(commands::find).is_none() => {
            ("/console", console(&caller, path))
        }
        _ if matches!(command, Some("" | "/")) => {
            ("list", check_read_access(&caller).map(|()| commands::list(shared)))
        }
        _ if let Some(requested) = requested => (
            commands::find(requested).unwrap_or("other"),
            Ok(commands::run(shared, &caller, requested, request, body)),
        ),
        ("/", _) => ("/console", Ok(redirect_to_console())),
        _ => ("other", Err(not_found())),
    };
    (name, caller.rights.check_size().and(outcome).unwrap_or_else(|refusal| refusal))
}

/// Waits for the pacer, then answers `OPTIONS` requests and rejects invalid or cross-site requests.
///
/// Returns `None` if the request should be passed to its handler.
fn early_response(
    shared: &AdminState,
    routes: RouteSet,
    request: &HttpRequest,
) -> Option<HttpResponse> {
    let path = request.path.as_str();
    let is_probe = matches!(path, "/health/live" | "/health/ready");
    match path {
        _ if is_probe => shared.probe_pacer.wait(REQUEST_COST),
        "/metrics" | "/commands/monitor" | "/commands/mntr" => shared.pacer.wait(SCRAPE_COST),
        _ => shared.pacer.wait(REQUEST_COST),
    }

    if routes == (RouteSet::All { checks_host: true }) && !has_local_host_header(shared, request) {
        let reason =
            "the Host header names another host; connect to localhost or a loopback address";
        return Some(HttpResponse::error(403, reason));
    }
    // Cross-site `GET` requests are rejected too, because some AdminServer commands change state on
    // `GET`.
    if is_cross_site(request) && !matches!(path, "/" | "/console" | "/console/") {
        return Some(HttpResponse::error(
            403,
            "cross-site requests are not allowed; enter the URL directly",
        ));
    }
    match request.method.as_str() {
        "GET" | "HEAD" | "POST" => None,
        // HAProxy's health checks use this method by default.
        "OPTIONS" if is_probe => None,
        "OPTIONS" => Some(HttpResponse::text(200, "text/plain", "").with_header("Allow", METHODS)),
        _ => {
            Some(HttpResponse::error(405, "unsupported HTTP method").with_header("Allow", METHODS))
        }
    }
}

fn not_found() -> HttpResponse {
    HttpResponse::error(404, "no such page; see /commands, /console/, /metrics and /health/ready")
}

/// Redirects to the console. The location is relative so that it works behind a proxy that adds a
/// path prefix.
fn redirect_to_console() -> HttpResponse {
    HttpResponse::text(302, "text/plain", "").with_header("Location", "console/")
}

/// Converts a refusal, if there is one, into an error response that includes a remedy. `login`
/// describes who would be accepted.
fn enforce(caller: &AdminCaller, refusal: Option<HttpRefusal>, login: &str) -> HandlerResult<()> {
    let Some((status, mut reason)) = refusal else { return Ok(()) };
    if ZOOKEEPER_REASONS.contains(&reason.as_str()) {
        reason += &format!("; log in {login}");
        if !caller.is_console {
            reason += " (send Authorization: digest USER:PASSWORD or Authorization: ip), or use \
                       the unix socket";
        }
    }
    Err(HttpResponse::error(status, reason))
}

fn check_read_access(caller: &AdminCaller) -> HandlerResult<()> {
    enforce(caller, caller.refusal_as_reader()?, "as a user who may read /")
}

fn probe(
    shared: &AdminState,
    origin: &CallerOrigin,
    request: &HttpRequest,
    is_liveness: bool,
) -> HttpResponse {
    let mut checks = health::checks(&shared.queries);
    if is_liveness {
        checks.retain(|check| check.affects_liveness);
    }
    let passes = checks.iter().all(|check| check.failure.is_none());

    let mut text = String::new();
    if request.query_param("verbose").is_some() {
        for check in &checks {
            let line = match &check.failure {
                None => format!("[+]{} ok\n", check.name),
                Some(reason) => format!("[-]{} failed: {reason}\n", check.name),
            };
            text.push_str(&line);
        }
        let list_warnings = |view: &mut ServerView<'_>| (view.warnings(), view.private_warnings());
        if !is_liveness && let Ok((public, private)) = shared.queries.ask_unpaced(list_warnings) {
            text.extend(public.iter().map(|warning| format!("warning: {warning}\n")));
            // Probes do not log in, so only the admin socket identifies an administrator.
            if origin.is_socket {
                text.extend(private.iter().map(|warning| format!("private warning: {warning}\n")));
            }
        }
    }

    let (status, verdict) = if passes { (200, "ok\n") } else { (503, "failing\n") };
    HttpResponse::text(status, "text/plain; charset=utf-8", text + verdict)
}

/// Returns the last applied zxid in decimal, and records a backup if the request reports one.
fn applied_zxid(shared: &AdminState, request: &HttpRequest) -> HandlerResult {
    let expected = request.query_param("directory").unwrap_or_default().to_owned();
    let token: Option<i64> = request.query_param("backup_token").and_then(|text| text.parse().ok());
    let applied = shared.queries.ask(move |view| {
        if view.info.directory?.public_id() != expected {
            return None;
        }
        record_backup(view.info, token, view.now);
        view.is_serving().then_some(view.core.status().zxid)
    })?;
    match applied {
        Some(zxid) => Ok(HttpResponse::text(200, "text/plain", zxid.0.to_string())),
        None => Err(HttpResponse::error(409, "this server is not serving from that directory")),
    }
}

fn metrics(shared: &AdminState, request: &HttpRequest, shows_namespaces: bool) -> HandlerResult {
    let mut metrics = shared.metrics()?;
    let snapshot = shared.newest_snapshot()?;
    let families =
        request.query.iter().filter(|(name, _)| name == "name[]").map(|(_, value)| value.clone());
    let mut out = PrometheusWriter::new(families.collect());
    let settings = &shared.settings;
    let mut window = lock(&shared.scrape_window);
    window.advance(&metrics.values, metrics.now_ms);
    if !shows_namespaces {
        metrics.remove_namespaces();
    }
    zookeeper::write(&mut out, &metrics, &window, settings.naming, settings.jvm_names);
    drop(window);

    native::write(&mut out, &metrics);
    native::write_disk(
        &mut out,
        &shared.data_dir,
        &shared.log_dir,
        snapshot.map(|(_, modified_s, _)| modified_s),
    );
    if let Some(time_ms) = shared.queries.ask(|view| view.disk.snapshots.history_begins_ms())? {
        let history_s = clock::now().wall_ms.saturating_sub(time_ms).max(0) / 1000;
        out.single(Metric::zk_agent_history_seconds, history_s as f64);
    }
    if let Some(time_ms) = shared.queries.ask(|view| view.info.last_backup_ms)? {
        out.single(Metric::zk_agent_last_backup_timestamp_seconds, (time_ms / 1000) as f64);
    }
    let has_upload_failed = shared.queries.ask(|view| view.info.has_upload_failed)?;
    out.single(Metric::zk_agent_backup_upload_failed, f64::from(has_upload_failed));
    let (earliest_expiry_s, expiring) = shared.queries.ask(|view| {
        let certificates = &view.clients.certificates;
        (certificates.earliest_expiry_s(), certificates.expiring_count(view.now.wall_ms / 1000))
    })?;
    if let Some(expires_s) = earliest_expiry_s {
        out.single(Metric::zk_agent_tls_client_certificate_expiry_seconds, expires_s as f64);
        out.single(Metric::zk_agent_tls_client_certificates_expiring, expiring as f64);
    }
    native::write_process(&mut out, &metrics, settings.jvm_names.then_some(settings.naming));
    shared
        .tls_metrics
        .write_metrics(&mut out, metrics.overview.as_ref().map(|overview| &overview.members));

    out.begin(Metric::zk_agent_admin_requests_total);
    for ((command, code), count) in &lock(&shared.counts).requests {
        out.sample(&[("command", command), ("code", &code.to_string())], *count as f64);
    }
    Ok(HttpResponse::text(200, "text/plain; version=0.0.4; charset=utf-8", out.into_text()))
}

fn console(caller: &AdminCaller, path: &str) -> HandlerResult {
    caller.check_console()?;
    let name = match path.strip_prefix("/console/") {
        Some("") => "index.html",
        None if path == "/console" => return Ok(redirect_to_console()),
        other => other.unwrap_or(""),
    };
    let (_, text) =
        CONSOLE_FILES.iter().find(|(file_name, _)| *file_name == name).ok_or_else(not_found)?;
    let media_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Ok(HttpResponse::text(200, media_type, *text))
}

fn api(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
    body: &mut RequestBody<'_, HttpConnection>,
) -> HandlerResult<Json> {
    let name = &request.path["/api/".len()..];
    let is_mutation = matches!(name, "log-level" | "session/end" | "create" | "set" | "delete")
        || name.starts_with("ensemble/");
    if is_mutation != (request.method == "POST") {
        let allowed = if is_mutation { "POST" } else { "GET, HEAD" };
        return Err(HttpResponse::error(405, format!("this endpoint accepts only {allowed}"))
            .with_header("Allow", allowed));
    }
    // This prevents cross-site request forgery. Another site can set a custom header only with CORS
    // permission, which this port never grants.
    if is_mutation && request.header("x-requested-with").is_none() {
        return Err(HttpResponse::error(
            403,
            "the X-Requested-With header is missing; send it with any value",
        ));
    }

    caller.check_login()?;
    match name {
        "clients" | "log" | "log-level" | "session/end" => {
            enforce(caller, caller.refusal_as_operator()?, ADMINISTRATOR_LOGIN)?
        }
        "whoami" | "history" => caller.check_console()?,
        "status" | "members" | "slow" | "top" | "settings" => check_read_access(caller)?,
        _ if name.starts_with("ensemble") => check_read_access(caller)?,
        _ => {
            caller.check_tree()?;
            check_read_access(caller)?;
        }
    }

    match name {
        "status" => status::status(shared, caller),
        "members" => members::members(shared),
        "ensemble" => membership::show(shared),
        "ensemble/members" => membership::change_members(shared, caller, request, body),
        "ensemble/leader" => membership::move_leader(shared, caller, request),
        "ensemble/passwords" => passwords::change(shared, caller, request),
        "slow" => status::slow(shared, caller),
        "top" => status::top(shared, caller),
        "settings" => status::settings(shared),
        "log" => Ok(object! { "lines": Json::list(logging::recent()) }),
        "log-level" => status::set_log_level(caller, request),
        "whoami" => sessions::whoami(shared, caller),
        "clients" => clients::list(shared, caller),
        "sessions" => sessions::sessions(shared, caller, request),
        "session" => sessions::session(shared, caller, request),
        "session/end" => writes::end_session(shared, caller, request),
        "znode" => tree::znode(shared, caller, request),
        "children" => children::list(shared, caller, request),
        "search" => tree::search(shared, caller, request),
        "history" => history::history(shared, caller, request),
        "quotas" => tree::quotas(shared, caller),
        _ => writes::change(shared, caller, name, request, body),
    }
}
