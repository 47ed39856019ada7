//! Keeps a client that lacks a required login from keeping a session alive.
//!
//! A resume renews its session before the client can log in. A user who has been removed could
//! otherwise keep their locks by reconnecting forever.

use super::ClientManager;
use crate::conn::ClientConn;
use crate::ids::ConnId;
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;
use crate::session::table::{MissedLogins, SessionEntry};

/// The number of connections that may end without a login, for example because the network fails.
const MISSED_LOGINS_MAX: u32 = 3;
/// Missed logins are forgotten after this many session timeouts for each member. The client may have
/// logged in elsewhere since, but it may also be going around the members without logging in.
const REMEMBERED_TIMEOUTS_PER_MEMBER: i64 = MISSED_LOGINS_MAX as i64 + 1;

/// Returns whether the server requires a login that the connection has not presented.
#[inline]
pub(super) fn lacks_login(cx: &StepContext, conn: &ClientConn) -> bool {
    let enforced = &cx.config.enforced_schemes;
    let has_identity = |scheme: &String| conn.ids.iter().any(|id| id.scheme() == scheme);
    !enforced.is_empty() && !enforced.iter().any(has_identity)
}

/// Records whether a connection that has ended had logged in.
pub(super) fn on_closed(cx: &StepContext, pipeline: &mut CommitPipeline, conn: &ClientConn) {
    let Some(session) = pipeline.sessions_mut().find_mut(conn.session) else { return };
    let now_ms = cx.now.mono_ms;
    let (count, first_ms) =
        recent_misses(cx, session).map_or((0, now_ms), |run| (run.count, run.first_ms));
    let run = MissedLogins { count: count.saturating_add(1), first_ms, last_ms: now_ms };
    session.missed_logins = lacks_login(cx, conn).then(|| Box::new(run));
}

fn recent_misses<'a>(cx: &StepContext, session: &'a SessionEntry) -> Option<&'a MissedLogins> {
    let members = cx.config.ensemble.as_ref().map_or(1, |ensemble| ensemble.members.servers.len());
    let timeouts = REMEMBERED_TIMEOUTS_PER_MEMBER * members as i64;
    let oldest_ms = cx.now.mono_ms - timeouts * i64::from(session.timeout_ms);
    session.missed_logins.as_deref().filter(|run| run.last_ms > oldest_ms)
}

impl ClientManager {
    /// Returns whether a session's client has failed to log in here for longer than its timeout,
    /// and again has no identity.
    pub(super) fn keeps_missing_login(
        &self,
        cx: &StepContext,
        pipeline: &CommitPipeline,
        id: ConnId,
        session: i64,
    ) -> bool {
        pipeline.sessions().find(session).is_some_and(|session| {
            let is_long = |run: &MissedLogins| {
                run.count >= MISSED_LOGINS_MAX
                    && run.last_ms - run.first_ms > i64::from(session.timeout_ms)
            };
            let owner = session.owner.and_then(|owner| self.conns.get(owner));
            recent_misses(cx, session).is_some_and(is_long)
                && owner.is_none_or(|owner| lacks_login(cx, owner))
                && lacks_login(cx, &self.conns[id])
        })
    }

    /// Renews the session of a client whose request the shell cannot deliver yet.
    pub fn on_client_unread(
        &mut self,
        cx: &StepContext,
        pipeline: &mut CommitPipeline,
        id: ConnId,
    ) {
        if self.conns.get(id).is_some_and(|conn| !lacks_login(cx, conn)) {
            self.on_unread(pipeline, id);
        }
    }
}
