//! Keeps a client that lacks a required login from keeping a session alive.
//!
//! A resume renews its session before the client can log in. A user who has been removed could
//! otherwise keep their locks by reconnecting forever.

use super::ClientManager;
use crate::conn::ClientConn;
use crate::ids::ConnId;
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;

/// The number of connections that may end without a login, for example because the network fails.
const MISSED_LOGINS_MAX: u32 = 3;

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
    session.missed_logins = match session.missed_logins {
        _ if !lacks_login(cx, conn) => (0, 0),
        (0, _) => (1, cx.now.mono_ms),
        (count, since_ms) => (count.saturating_add(1), since_ms),
    };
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
            let (count, since_ms) = session.missed_logins;
            count >= MISSED_LOGINS_MAX
                && cx.now.mono_ms - since_ms > i64::from(session.timeout_ms)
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
