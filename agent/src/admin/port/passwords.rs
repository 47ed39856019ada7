//! The `/api/ensemble/passwords` endpoint, which moves all sessions to new passwords.

use zk_core::leader_command::LeaderCommand;
use zk_core::replica::{KeySource, ZabPhase};
use zk_core::session_key::KeyChoice;

use super::access::AdminCaller;
use super::membership::{self, CHANGE_TIMEOUT, ask_leader, unavailable, wait_for};
use super::shared::{AdminState, HandlerResult};
use crate::admin::http::{HttpRequest, HttpResponse};
use crate::admin::view::{AdminAction, ServerView};
use crate::json::Json;

/// Requests a transition, and returns once the request can no longer be lost.
pub fn change(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
) -> HandlerResult<Json> {
    if !caller.origin.is_socket {
        let reason = "only root on this host may change the session passwords; use the unix socket";
        return Err(HttpResponse::error(403, reason));
    }
    let choice = match request.query_param("use") {
        Some("formula") => KeyChoice::Formula,
        Some("new-key") => KeyChoice::NewKey,
        _ => return Err(HttpResponse::error(400, "expected use=formula or use=new-key")),
    };

    let (before, source, is_ready) = shared.queries.ask_unpaced(move |view| {
        let passwords = view.core.passwords();
        let is_ready = view.core.phase() == ZabPhase::Broadcast && passwords.allows(choice);
        (passwords.keys, passwords.source, is_ready)
    })?;
    if !is_ready {
        return Err(unavailable("the server has no leader, or is already changing the passwords"));
    }
    let command = LeaderCommand::ChangeSessionKey(choice);
    if shared.config.ensemble.is_none() {
        let action = AdminAction::ForwardToLeader(0, command);
        shared.queries.ask_unpaced(move |view| view.action = Some(action))?;
    } else if choice == KeyChoice::Formula && matches!(source, KeySource::Own | KeySource::Withheld)
    {
        // This member shares no key, so the whole ensemble is already using the formula.
        return membership::show(shared);
    } else {
        let answer = ask_leader(shared, command)?.ok_or_else(|| unavailable("no leader responded"));
        answer?.map_err(|reason| HttpResponse::error(409, reason))?;
    }

    let has_begun = move |view: &mut ServerView<'_>| {
        let passwords = view.core.passwords();
        let keys = passwords.keys;
        let is_chosen = match choice {
            KeyChoice::Formula => keys.formula_until_ms != 0 && keys.version != before.version,
            KeyChoice::NewKey => {
                keys.is_key_due || keys.current.is_secret() && keys.current != before.current
            }
        };
        (is_chosen && passwords.is_confirmed).then_some(())
    };
    wait_for(shared, CHANGE_TIMEOUT, has_begun)?
        .ok_or_else(|| unavailable("the change has not taken effect yet"))?;
    membership::show(shared)
}
