//! The `/api/ensemble` endpoints, which show or change the membership and transfer leadership.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use zk_core::EnsembleMembership;
use zk_core::leader_command::{LeaderCommand, LeaderCommandResult};
use zk_core::replica::{EnsembleOverview, ZabPhase};
use zk_wire::ensemble::TEXT_BYTES_MAX;

use super::access::AdminCaller;
use super::shared::{AdminState, HandlerResult};
use crate::admin::http::body::RequestBody;
use crate::admin::http::{HttpConnection, HttpRequest, HttpResponse};
use crate::admin::member_status;
use crate::admin::view::{self, ServerView};
use crate::json::{Json, object};

/// How long to wait for the leader's reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for a change to take effect, including any election that it causes.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

static NEXT_REQUEST_NUMBER: AtomicI64 = AtomicI64::new(1);

/// Repeats `query` until it returns a value. Returns `None` on timeout.
pub(super) fn wait_for<T: Send + 'static>(
    shared: &AdminState,
    timeout: Duration,
    query: impl Fn(&mut ServerView<'_>) -> Option<T> + Clone + Send + 'static,
) -> HandlerResult<Option<T>> {
    let deadline = Instant::now() + timeout;
    loop {
        match shared.queries.ask_unpaced(query.clone())? {
            None if Instant::now() < deadline => std::thread::sleep(POLL_INTERVAL),
            result => return Ok(result),
        }
    }
}

/// Returns the ensemble state if this server is the leader or is synchronized with the leader.
fn serving_overview(view: &mut ServerView<'_>) -> Option<EnsembleOverview> {
    view.core.overview().filter(|overview| overview.phase == ZabPhase::Broadcast)
}

/// Sends a request to the leader. Returns `None` if there is no leader or it does not reply.
pub(super) fn ask_leader(
    shared: &AdminState,
    command: LeaderCommand,
) -> HandlerResult<Option<LeaderCommandResult>> {
    let number = NEXT_REQUEST_NUMBER.fetch_add(1, Relaxed);
    shared.queries.ask_unpaced(move |view| {
        view.action = Some(view::AdminAction::ForwardToLeader(number, command))
    })?;
    let answer = wait_for(shared, REPLY_TIMEOUT, move |view| {
        let answer = view.core.command_result(number).cloned();
        // Also stop waiting if this server has lost its leader.
        let is_finished = answer.is_some() || serving_overview(view).is_none();
        is_finished.then_some(answer)
    });
    Ok(answer?.flatten())
}

pub fn show(shared: &AdminState) -> HandlerResult<Json> {
    let synced = ask_leader(shared, LeaderCommand::Status)?.and_then(Result::ok).map(Json::list);
    Ok(shared.queries.ask_unpaced(describe)?.and(object! { "synced": synced }))
}

fn describe(view: &mut ServerView<'_>) -> Json {
    let overview = view.core.overview();
    let logged = view.core.status().logged;
    let overview = overview.as_ref();
    let members = overview.iter().flat_map(|EnsembleOverview { members, .. }| {
        members.servers.keys().map(|&sid| {
            object! { "id": sid, "voter": members.is_voter(sid), "line": members.line(sid) }
        })
    });
    let lines = overview.iter().flat_map(|overview| overview.members.text.lines());
    let groups = lines.filter(|line| line.starts_with("group.") || line.starts_with("weight."));
    let failures = view.peers.iter().flat_map(|peers| peers.reachability.failures(view.core));
    let unreachable =
        Json::list(failures.map(|(id, cause)| object! { "id": id, "cause": cause.to_string() }));
    let passwords = match view.core.passwords() {
        state if state.is_changing() => "changing",
        state if state.keys.current.is_secret() => "key",
        _ => "formula",
    };

    object! {
        "id": overview.map_or(0, |overview| overview.me),
        "standalone": overview.is_none(),
        "serving": view.core.phase() == ZabPhase::Broadcast,
        "leader": serving_overview(view).and_then(|overview| overview.leader),
        "zxid": Json::hex(logged.0),
        "epoch": overview.map_or(logged.epoch(), |overview| overview.accepted_epoch),
        "znodes": view.core.client_znodes(),
        "version": Json::hex(overview.map_or(0, |overview| overview.members.version)),
        "changing": overview.is_some_and(|overview| overview.proposed.is_some()),
        "members": Json::list(members),
        "groups": Json::list(groups),
        "unreachable": unreachable,
        "passwords": passwords,
        "trouble": view.core.data_problem().map(|(_, text)| text),
        "warnings": Json::list(view.warnings().iter().map(ToString::to_string)),
        "self": member_status::from_view(view).to_string(),
    }
}

pub fn change_members(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
    body: &mut RequestBody<'_, HttpConnection>,
) -> HandlerResult<Json> {
    check_caller(shared, caller)?;

    let malformed = |reason: String| HttpResponse::error(400, reason);
    let argument = request.query_param("version").unwrap_or("-1");
    let version = i64::from_str_radix(argument.trim_start_matches("0x"), 16).map_err(|_| {
        malformed(format!("version={argument}: expected a hex number, as shown by /api/ensemble"))
    })?;
    let mut bytes = Vec::new();
    let copied = body.copy_to(&mut bytes, TEXT_BYTES_MAX as u64 / 2);
    copied.map_err(|error| malformed(format!("cannot read the request body: {error}")))?;
    let requested = EnsembleMembership::parse(&String::from_utf8_lossy(&bytes))
        .map_err(|error| malformed(format!("invalid membership: {error}")))?;

    let is_dynamic = shared.config.reconfig_enabled;
    if let Some(EnsembleOverview { members, .. }) = shared.queries.ask_unpaced(serving_overview)?
        && !is_dynamic
        && !requested.with_addresses(&members, |_| true).same_servers(&requested)
    {
        let reason = "cannot change a member's address without reconfigEnabled; edit the \
            configuration files, or give the new host a different ID";
        return Err(HttpResponse::error(409, reason));
    }

    let command = LeaderCommand::ChangeMembership { text: requested.text.clone(), version };
    apply_change(shared, command, move |EnsembleOverview { members, proposed, .. }| {
        proposed.is_none()
            && members.same_roles(&requested)
            && (!is_dynamic || members.same_servers(&requested))
    })
}

pub fn move_leader(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
) -> HandlerResult<Json> {
    check_caller(shared, caller)?;
    let sid = request.numeric_param("id", -1)?;
    apply_change(shared, LeaderCommand::TransferLeadership(sid), move |overview| {
        overview.leader == Some(sid)
    })
}

fn check_caller(shared: &AdminState, caller: &AdminCaller) -> HandlerResult<()> {
    if !caller.origin.is_socket {
        return Err(HttpResponse::error(
            403,
            "only root on this host may change the membership; use the unix socket",
        ));
    }
    if shared.config.ensemble.is_none() {
        return Err(HttpResponse::error(409, "this server is standalone; run zkctl cluster init"));
    }
    Ok(())
}

pub(super) fn unavailable(reason: &str) -> HttpResponse {
    HttpResponse::error(503, format!("{reason}; see zkctl cluster status, and try again"))
}

/// Asks the leader for a change and waits until `is_done` returns true. Nothing is sent if the
/// change is already in effect.
fn apply_change(
    shared: &AdminState,
    command: LeaderCommand,
    is_done: impl Fn(&EnsembleOverview) -> bool + Clone + Send + 'static,
) -> HandlerResult<Json> {
    let done = move |view: &mut ServerView<'_>| serving_overview(view).filter(&is_done);
    if shared.queries.ask_unpaced(done.clone())?.is_none() {
        let answer =
            ask_leader(shared, command)?.ok_or_else(|| unavailable("no leader responded"))?;
        answer.map_err(|reason| HttpResponse::error(409, reason))?;
        wait_for(shared, CHANGE_TIMEOUT, done)?
            .ok_or_else(|| unavailable("the change has not taken effect yet"))?;
    }
    show(shared)
}
