//! Finds the handler of a request, and makes the checks that come before it.

use std::sync::Arc;
use std::time::Duration;

use super::access::{Caller, Refusal, ZOOKEEPER_REASONS, is_from_another_site, names_this_host};
use super::origin::Origin;
use super::shared::{Outcome, Shared};
use super::{commands, history, members, orders, sessions, status, tree, writes};
use crate::admin::health;
use crate::admin::http::body::Body;
use crate::admin::http::{Link, Request, Response};
use crate::admin::queries::lock;
use crate::json::{Json, object};
use crate::metrics::exposition::Exposition;
use crate::metrics::table::Metric;
use crate::metrics::{apache, own};
use crate::service::logging;
use crate::sys::clock;

/// What a request or a connection books on the pace: 250 of them pass in a second.
pub const COST: Duration = Duration::from_millis(4);
/// The same for a scrape, which formats 40 KB.
const SCRAPE_COST: Duration = Duration::from_millis(40);
const METHODS: &str = "GET, HEAD, POST, OPTIONS";
const API: [&str; 22] = [
    "/api/status",
    "/api/members",
    "/api/ensemble",
    "/api/ensemble/members",
    "/api/ensemble/leader",
    "/api/whoami",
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

/// The console's files by name.
const CONSOLE: [(&str, &str); 12] = files!(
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

/// What a listener offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offer {
    /// Everything. On loopback the header Host is checked.
    All { checks_host: bool },
    /// Only `/metrics`, to every caller, as Apache's provider does.
    Metrics,
    /// Only `/health/live` and `/health/ready`.
    Probes,
}

/// Answers a request. Also returns the name under which it is counted.
pub fn answer(
    shared: &Arc<Shared>,
    offer: Offer,
    origin: &Origin,
    request: &Request,
    body: &mut Body<'_, Link>,
) -> (&'static str, Response) {
    if let Some(response) = screen(shared, offer, request) {
        return ("other", response);
    }
    let path = request.path.as_str();
    let caller = Caller::of(shared, request, origin);
    let command = path.strip_prefix(&shared.settings.command_path);
    let asked = command.and_then(|rest| rest.strip_prefix('/'));
    let api_name = API.into_iter().find(|name| *name == path);
    let (name, outcome) = match (path, offer) {
        ("/metrics", Offer::Metrics) => ("/metrics", metrics(shared, request)),
        (_, Offer::Metrics) => {
            ("other", Err(Response::error(404, "this port serves only /metrics")))
        }
        ("/health/live", _) => ("/health/live", Ok(probe(shared, request, true))),
        ("/health/ready", _) => ("/health/ready", Ok(probe(shared, request, false))),
        (_, Offer::Probes) => (
            "other",
            Err(Response::error(404, "this socket serves only /health/live and /health/ready")),
        ),
        ("/metrics", _) => ("/metrics", as_reader(&caller).and_then(|()| metrics(shared, request))),
        _ if api_name.is_some() => (
            api_name.unwrap_or("other"),
            api(shared, &caller, request, body).map(|it| Response::json(200, &it)),
        ),
        _ if path.starts_with("/console") && asked.and_then(commands::find).is_none() => {
            ("/console", console(&caller, path))
        }
        _ if matches!(command, Some("" | "/")) => {
            ("list", as_reader(&caller).map(|()| commands::list(shared)))
        }
        _ => match asked {
            Some(asked) => (
                commands::find(asked).unwrap_or("other"),
                Ok(commands::run(shared, &caller, asked, request, body)),
            ),
            None if path == "/" => ("/console", Ok(to_console())),
            None => ("other", Err(not_found())),
        },
    };
    (name, caller.rights.check_size().and(outcome).unwrap_or_else(|refusal| refusal))
}

/// Waits for the pace, and answers the requests that no handler gets.
fn screen(shared: &Shared, offer: Offer, request: &Request) -> Option<Response> {
    let path = request.path.as_str();
    match path {
        "/health/live" | "/health/ready" => shared.probe_pace.wait(COST),
        "/metrics" | "/commands/monitor" | "/commands/mntr" => shared.pace.wait(SCRAPE_COST),
        _ => shared.pace.wait(COST),
    }
    if offer == (Offer::All { checks_host: true }) && !names_this_host(shared, request) {
        let reason =
            "the header Host names another host; call this port as localhost or by its address";
        return Some(Response::error(403, reason));
    }
    // Some of Apache's commands change something by GET.
    if is_from_another_site(request) && !matches!(path, "/" | "/console" | "/console/") {
        return Some(Response::error(
            403,
            "a page of another site may not call this port; type the address",
        ));
    }
    match request.method.as_str() {
        "GET" | "HEAD" | "POST" => None,
        "OPTIONS" => Some(Response::text(200, "text/plain", "").with("Allow", METHODS)),
        _ => Some(Response::error(405, "no such method here").with("Allow", METHODS)),
    }
}

fn not_found() -> Response {
    Response::error(404, "no such page; see /commands, /console/, /metrics and /health/ready")
}

/// The address is relative, so that it holds after a proxy's prefix too.
fn to_console() -> Response {
    Response::text(302, "text/plain", "").with("Location", "console/")
}

fn refuse((status, reason): Refusal) -> Outcome<()> {
    let remedy = "; log in as a user who has the permissions on / (the header Authorization: digest USER:PASSWORD, \
        or Authorization: ip), or use the unix socket";
    let lacks_remedy = ZOOKEEPER_REASONS.contains(&reason.as_str());
    Err(Response::error(status, if lacks_remedy { reason + remedy } else { reason }))
}

fn as_reader(caller: &Caller) -> Outcome<()> {
    caller.refusal_as_reader()?.map_or(Ok(()), refuse)
}

fn probe(shared: &Shared, request: &Request, only_vital: bool) -> Response {
    let (checks, mut text) = (health::checks(&shared.queries), String::new());
    let checks = checks.iter().filter(|check| check.is_vital || !only_vital);
    let passes = checks.clone().all(|check| check.failure.is_none());
    for check in checks.filter(|_| request.argument("verbose").is_some()) {
        text += &match &check.failure {
            None => format!("[+]{} ok\n", check.name),
            Some(reason) => format!("[-]{} failed: {reason}\n", check.name),
        };
    }
    if request.argument("verbose").is_some() && !only_vital {
        let warnings = shared.queries.ask_at_once(|view| view.warnings());
        text.extend(warnings.iter().flatten().map(|warning| format!("warning: {warning}\n")));
    }
    let (status, word) = if passes { (200, "ok\n") } else { (503, "failing\n") };
    Response::text(status, "text/plain; charset=utf-8", text + word)
}

fn metrics(shared: &Shared, request: &Request) -> Outcome {
    let (metrics, snapshot) = (shared.metrics()?, shared.newest_snapshot()?);
    let wanted =
        request.query.iter().filter(|(name, _)| name == "name[]").map(|(_, value)| value.clone());
    let (mut out, settings) = (Exposition::of(wanted.collect()), &shared.settings);
    let mut window = lock(&shared.scrapes);
    window.advance(&metrics.values, metrics.now_ms);
    apache::write(&mut out, &metrics, &window, settings.naming, settings.jvm_names);
    drop(window);
    own::write(&mut out, &metrics);
    own::write_disk(&mut out, &shared.data_dir, &shared.log_dir, snapshot.map(|(_, at_s, _)| at_s));
    if let Some(at_ms) = shared.queries.ask(|view| view.disk.snapshots.history_begins_ms())? {
        let reach_s = clock::now().wall_ms.saturating_sub(at_ms).max(0) / 1000;
        out.begin(Metric::zk_agent_history_seconds).sample(&[], reach_s as f64);
    }
    if let Some(at_ms) = shared.queries.ask(|view| view.info.last_backup_ms)? {
        out.begin(Metric::zk_agent_last_backup_timestamp_seconds)
            .sample(&[], (at_ms / 1000) as f64);
    }
    own::write_process(&mut out, &metrics, settings.jvm_names.then_some(settings.naming));
    shared
        .secured
        .write_metrics(&mut out, metrics.overview.as_ref().map(|overview| &overview.members));
    out.begin(Metric::zk_agent_admin_requests_total);
    for ((command, code), count) in &lock(&shared.counts).requests {
        out.sample(&[("command", command), ("code", &code.to_string())], *count as f64);
    }
    Ok(Response::text(200, "text/plain; version=0.0.4; charset=utf-8", out.into_text()))
}

fn console(caller: &Caller, path: &str) -> Outcome {
    caller.check_console()?;
    let name = match path.strip_prefix("/console/") {
        Some("") => "index.html",
        None if path == "/console" => return Ok(to_console()),
        other => other.unwrap_or(""),
    };
    let (_, text) = CONSOLE.iter().find(|(known, _)| *known == name).ok_or_else(not_found)?;
    let media_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Ok(Response::text(200, media_type, *text))
}

fn api(
    shared: &Shared,
    caller: &Caller,
    request: &Request,
    body: &mut Body<'_, Link>,
) -> Outcome<Json> {
    let name = &request.path["/api/".len()..];
    let changes = matches!(name, "log-level" | "session/end" | "create" | "set" | "delete")
        || name.starts_with("ensemble/");
    if changes != (request.method == "POST") {
        let allowed = if changes { "POST" } else { "GET, HEAD" };
        return Err(Response::error(405, format!("this takes {allowed}")).with("Allow", allowed));
    }
    // A page of another site cannot set a header without a permission that this port never gives.
    if changes && request.header("x-requested-with").is_none() {
        return Err(Response::error(
            403,
            "the header X-Requested-With is missing; send it with any value",
        ));
    }
    caller.check_login()?;
    match name {
        "log" | "log-level" | "session/end" => {
            caller.refusal_for_the_log()?.map_or(Ok(()), refuse)?
        }
        "whoami" | "history" => caller.check_console()?,
        "status" | "members" | "slow" | "top" | "settings" => as_reader(caller)?,
        _ if name.starts_with("ensemble") => as_reader(caller)?,
        _ => caller.check_tree().and_then(|()| as_reader(caller))?,
    }
    match name {
        "status" => status::status(shared),
        "members" => members::members(shared),
        "ensemble" => orders::show(shared),
        "ensemble/members" => orders::change_members(shared, caller, request, body),
        "ensemble/leader" => orders::move_leader(shared, caller, request),
        "slow" => status::slow(shared, caller),
        "top" => status::top(shared, caller),
        "settings" => {
            Ok(object! { "settings": shared.queries.ask(|view| view.settings.to_owned())? })
        }
        "log" => Ok(object! { "lines": Json::list(logging::recent()) }),
        "log-level" => status::set_log_level(caller, request),
        "whoami" => sessions::whoami(shared, caller),
        "sessions" => sessions::sessions(shared, request),
        "session" => sessions::session(shared, caller, request),
        "session/end" => writes::end_session(shared, caller, request),
        "znode" => tree::znode(shared, caller, request),
        "children" => tree::children(shared, caller, request),
        "search" => tree::search(shared, caller, request),
        "history" => history::history(shared, caller, request),
        "quotas" => tree::quotas(shared, caller),
        _ => writes::change(shared, caller, name, request, body),
    }
}
