//! Issues and judges session passwords, and moves this server's clients to the current key.
//!
//! A client learns a new password only from a handshake, so each connection with an outdated one is
//! closed once. A standalone server, and a member that cannot share its leader's keys, also decides
//! here when to change its keys. Otherwise the leader does (`leader/session_keys.rs`).

use std::collections::BTreeSet;

use zk_wire::connect::PASSWORD_BYTES;

use super::ClientManager;
use super::upstream::ClientEventContext;
use crate::bugs::{self, PlantedBug};
use crate::config::Config;
use crate::conn::{ConnPhase, IssuedPassword};
use crate::effect::{Effect, LogLevel};
use crate::ids::ConnId;
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;
use crate::session::auth::constant_time_eq;
use crate::session_key::{KeyChoice, KeyProgress, SessionKey, SessionKeys};

/// The interval at which connections are examined during a transition.
const CHECK_MS: i64 = 200;
/// Disconnections are spread over the longest session timeout, but at most over this time.
const SPREAD_MS_MAX: i64 = 30_000;
/// The number of connections that each check may close, however few are left.
const CLOSED_PER_CHECK_MIN: usize = 4;
/// How long a connection must outlive its handshake to show that the client has its new password.
/// A client may send requests before it has read the response, and then lose the connection.
const SETTLED_MS: i64 = 1_000;
/// A transition ends after this many of the longest session timeouts.
const TIMEOUTS_MAX: i64 = 3;

/// Describes who decides on a server's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// The server decides alone. As a member, it only goes back to the formula.
    Own,
    /// The server decides alone, but its leader may have a key that it does not share with it.
    Withheld,
    /// The server decides for the learners that share its keys.
    Leading,
    /// The leader decides.
    Following,
}

/// The result of checking the password with which a client wants to resume a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PasswordVerdict {
    Valid,
    /// The password was issued to a client with a certificate, and this connection has none.
    NeedsCertificate,
    Wrong,
}

/// A server's keys, and its progress in moving clients to the current one.
#[derive(Debug)]
pub struct PasswordState {
    /// The stored keys.
    pub keys: SessionKeys,
    /// Whether every later leader will know `keys`. Until then, the previous key is still issued.
    pub is_confirmed: bool,
    pub source: KeySource,
    /// The progress since `keys` were confirmed. It is created when it is first needed.
    moves: Option<SessionMoves>,
    next_check_ms: i64,
}

#[derive(Debug)]
struct SessionMoves {
    /// The sessions that may lack their new password. At first, these are only the local ones.
    unmoved: BTreeSet<i64>,
    /// The sessions that have moved, until the global ones are added to `unmoved`.
    moved_early: Option<BTreeSet<i64>>,
    /// The start time on the session table's clock, which does not count stalls.
    began_ms: i64,
    longest_timeout_ms: i64,
}

impl PasswordState {
    pub(super) fn new(config: &Config) -> PasswordState {
        let mut keys = config.session_keys;
        if config.ensemble.is_none() {
            // The rollback for which the formula was chosen has not happened, or is over.
            keys.formula_until_ms = 0;
        }
        let next_check_ms = if config.may_use_session_key { 0 } else { i64::MAX };
        PasswordState {
            keys,
            is_confirmed: true,
            source: KeySource::Own,
            moves: None,
            next_check_ms,
        }
    }

    /// Returns whether a transition is due or in progress, or its end may still be forgotten.
    pub fn is_changing(&self) -> bool {
        self.keys.previous.is_some() || self.keys.is_key_due || !self.is_confirmed
    }

    /// Returns whether an operator's choice can be carried out now.
    pub fn allows(&self, choice: KeyChoice) -> bool {
        self.is_confirmed && self.keys.allows(choice)
    }

    /// Stores `keys`, and starts moving the clients if they are confirmed.
    pub fn set(&mut self, cx: &mut StepContext, keys: SessionKeys, is_confirmed: bool) {
        let old = std::mem::replace(&mut self.keys, keys);
        if keys != old {
            cx.push(Effect::SaveSessionKeys { keys: Box::new(keys) });
        }
        if !keys.accepted().eq(old.accepted()) {
            let event =
                if keys.previous.is_some() { "changing_passwords" } else { "passwords_changed" };
            let to = if keys.current.is_secret() { "key" } else { "formula" };
            cx.log(LogLevel::Info, format!("session: {event} to={to}"));
        }
        self.is_confirmed = is_confirmed || bugs::on(PlantedBug::KeyIssuedEarly);
        self.moves = None;
        self.next_check_ms = cx.now.mono_ms;
    }

    /// Goes back to the formula, because this member shares no keys with the others in `epoch`.
    pub fn stop_sharing(&mut self, cx: &mut StepContext, source: KeySource, epoch: i64) {
        self.source = source;
        self.set(cx, self.keys.fallen_back(epoch), true);
    }

    /// Returns the key from which new passwords are derived.
    fn issued_key(&self) -> SessionKey {
        self.keys.previous.filter(|_| !self.is_confirmed).unwrap_or(self.keys.current)
    }

    pub(super) fn judge(
        &self,
        session: i64,
        password: &[u8],
        has_certificate: bool,
    ) -> PasswordVerdict {
        let planted = bugs::on(PlantedBug::FormulaKept).then_some(SessionKey::FORMULA);
        let matches = |is_bound| {
            let mut keys = self.keys.accepted().chain(planted);
            keys.any(|key| constant_time_eq(password, &key.password(session, is_bound)))
        };
        match (matches(false), matches(true)) {
            (true, _) => PasswordVerdict::Valid,
            (_, true) if has_certificate => PasswordVerdict::Valid,
            (_, true) => PasswordVerdict::NeedsCertificate,
            _ => PasswordVerdict::Wrong,
        }
    }
}

impl ClientManager {
    /// Returns the password for a connection's handshake response, and remembers its key.
    pub(super) fn issue_password(&mut self, id: ConnId, now_ms: i64) -> [u8; PASSWORD_BYTES] {
        let key = self.passwords.issued_key();
        let conn = &mut self.conns[id];
        conn.password = Some(IssuedPassword {
            key_id: key.id(),
            sent_ms: now_ms,
            kept_until_ms: now_ms,
            is_reported: false,
        });
        key.password(conn.session, conn.has_certificate)
    }

    pub(super) fn password_deadline_ms(&self) -> i64 {
        if self.are_served() { self.passwords.next_check_ms } else { i64::MAX }
    }

    /// Gives a standalone server a new key if it needs one.
    pub(super) fn create_own_key(&mut self, cx: &mut StepContext, pipeline: &CommitPipeline) {
        if cx.config.ensemble.is_none()
            && cx.config.may_use_session_key
            && self.passwords.keys.wants_key(cx.now.wall_ms)
        {
            self.change_own_key(cx, pipeline, KeyChoice::NewKey);
        }
    }

    /// Changes the keys of a standalone server, if that is possible now.
    pub fn change_own_key(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        choice: KeyChoice,
    ) {
        if !self.passwords.allows(choice) {
            return;
        }
        let keys = self.passwords.keys;
        let mut next =
            keys.changed(choice, keys.version.epoch, cx.config.startup_secret, cx.now.wall_ms);
        if pipeline.sessions().is_empty() && pipeline.pending().is_empty() {
            next.previous = None;
        }
        self.passwords.set(cx, next, true);
    }

    /// Accepts the formula again on a standalone server that has adopted the connections of a
    /// release without keys. That release has issued passwords without updating the key file.
    pub(super) fn readmit_formula(&mut self, cx: &mut StepContext) {
        let keys = self.passwords.keys;
        if cx.config.ensemble.is_none() && keys.accepted().all(SessionKey::is_secret) {
            let previous = Some(SessionKey::FORMULA);
            self.passwords.set(
                cx,
                SessionKeys { previous, ..keys.renewed(keys.version.epoch) },
                true,
            );
        }
    }

    /// Closes some connections with outdated passwords, and notes the sessions that have moved.
    pub fn move_to_current_key(&mut self, server: &mut ClientEventContext) {
        self.create_own_key(server.cx, server.pipeline);
        let now_ms = server.cx.now.mono_ms;
        if now_ms < self.password_deadline_ms() {
            return;
        }

        let keys = self.passwords.keys;
        let mut progress = KeyProgress { version: keys.version, moved: Vec::new(), is_done: false };
        let mut is_busy = false;
        if self.passwords.is_confirmed {
            is_busy = self.close_outdated(server) || keys.previous.is_some();
            if keys.previous.is_some() {
                progress.moved = self.take_moved(server.pipeline, now_ms);
                progress.is_done = self.have_all_moved(server.pipeline);
            }
        }
        self.passwords.next_check_ms = if is_busy { now_ms + CHECK_MS } else { i64::MAX };

        let source = self.passwords.source;
        if source == KeySource::Following {
            server.upstream.report_key_progress(server.cx, progress);
        } else if source != KeySource::Leading
            && keys.previous.is_some()
            && self.may_end_transition(server.cx, server.pipeline, true)
        {
            self.passwords.set(server.cx, keys.finished(keys.version.epoch), true);
        }
    }

    /// Closes this check's share of the outdated connections. Returns whether there were any.
    fn close_outdated(&mut self, server: &mut ClientEventContext) -> bool {
        let key_id = self.passwords.keys.current.id();
        let mut outdated = Vec::from_iter(self.conns.ids().filter(|id| {
            self.conns.get(*id).is_some_and(|conn| {
                !matches!(conn.phase, ConnPhase::Ending | ConnPhase::Closing)
                    && conn.password.is_some_and(|password| password.key_id != key_id)
            })
        }));
        if outdated.is_empty() {
            return false;
        }

        let clock_ms = server.pipeline.sessions().clock_ms();
        let moves = self.session_moves(server.pipeline);
        let spread_ms = moves.longest_timeout_ms.min(SPREAD_MS_MAX);
        let left_ms = moves.began_ms + spread_ms - clock_ms;
        let checks_left = (left_ms / CHECK_MS).max(1) as usize;
        let share = outdated.len().div_ceil(checks_left).max(CLOSED_PER_CHECK_MIN);
        // At first, only idle connections are closed, because their clients lose no request.
        let now_ms = server.cx.now.mono_ms;
        outdated.retain(|id| {
            let conn = &self.conns[*id];
            conn.password.is_some_and(|password| password.kept_until_ms <= now_ms)
                && (conn.is_idle() || left_ms <= spread_ms / 2)
        });
        for id in outdated.into_iter().take(share) {
            self.close(server.cx, id);
        }
        true
    }

    /// Returns the unreported sessions whose clients have shown that they have the new password.
    fn take_moved(&mut self, pipeline: &CommitPipeline, now_ms: i64) -> Vec<i64> {
        self.session_moves(pipeline);
        let key_id = self.passwords.keys.current.id();
        let mut moved = Vec::new();
        for id in self.conns.ids() {
            if let Some(conn) = self.conns.get_mut(id)
                && !matches!(conn.phase, ConnPhase::Ending | ConnPhase::Closing)
                && let Some(password) = &mut conn.password
                && password.key_id == key_id
                && (conn.lease.heard_ms > password.sent_ms
                    && now_ms >= password.sent_ms + SETTLED_MS
                    || bugs::on(PlantedBug::MovedAtAnswer))
                && !std::mem::replace(&mut password.is_reported, true)
            {
                moved.push(conn.session);
            }
        }
        self.on_sessions_moved(pipeline, &moved);
        moved
    }

    /// Returns the progress of the transition. Only the local sessions that exist at the first call
    /// have to move, because later ones never get another password.
    fn session_moves(&mut self, pipeline: &CommitPipeline) -> &mut SessionMoves {
        let ClientManager { passwords, locals, conns, .. } = self;
        passwords.moves.get_or_insert_with(|| {
            for id in conns.ids() {
                if let Some(password) = conns.get_mut(id).and_then(|conn| conn.password.as_mut()) {
                    password.is_reported = false;
                }
            }
            let sessions = pipeline.sessions();
            let timeouts_ms = sessions.iter().chain(locals.table.iter()).map(|(_, ms)| ms);
            let longest_timeout_ms = timeouts_ms.max().map_or(SPREAD_MS_MAX, i64::from);
            SessionMoves {
                unmoved: BTreeSet::from_iter(locals.ids()),
                moved_early: Some(BTreeSet::new()),
                began_ms: sessions.clock_ms(),
                longest_timeout_ms,
            }
        })
    }

    /// Begins to wait for the global sessions that exist at the first call. The learners must be
    /// done, or one of their local sessions could still become global with an outdated password.
    fn await_global_sessions(&mut self, pipeline: &CommitPipeline) {
        let moves = self.session_moves(pipeline);
        if let Some(moved) = moves.moved_early.take() {
            let existing = pipeline.sessions().iter().map(|(id, _)| id);
            let sessions = existing.chain(pipeline.pending().opening_sessions());
            moves.unmoved.extend(sessions.filter(|session| !moved.contains(session)));
        }
    }

    pub fn on_sessions_moved(&mut self, pipeline: &CommitPipeline, sessions: &[i64]) {
        let moves = self.session_moves(pipeline);
        for session in sessions {
            moves.unmoved.remove(session);
        }
        if let Some(moved) = &mut moves.moved_early {
            moved.extend(sessions);
        }
    }

    /// Returns whether every awaited session has moved or ended. A learner leaves a session to the
    /// leader once it has become global.
    fn have_all_moved(&mut self, pipeline: &CommitPipeline) -> bool {
        while let Some(&session) = self.session_moves(pipeline).unmoved.first() {
            let is_awaited = match self.passwords.source {
                KeySource::Following => self.locals.contains(session),
                _ => self.knows_session(pipeline, session),
            };
            if is_awaited {
                return false;
            }
            self.session_moves(pipeline).unmoved.remove(&session);
        }
        true
    }

    /// Returns whether all sessions have moved, or have had enough time to. The caller must then
    /// end the transition.
    pub fn may_end_transition(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        are_learners_done: bool,
    ) -> bool {
        if are_learners_done || bugs::on(PlantedBug::UpgradeUnawaited) {
            self.await_global_sessions(pipeline);
        }
        if self.have_all_moved(pipeline) && are_learners_done {
            return true;
        }
        let moves = self.session_moves(pipeline);
        let waited_ms = pipeline.sessions().clock_ms() - moves.began_ms;
        if !are_learners_done
            && waited_ms >= moves.longest_timeout_ms
            && !bugs::on(PlantedBug::LearnerHurried)
        {
            // Only a learner knows the timeouts of its local sessions, and it paces itself by them.
            let allowed_ms = i64::from(cx.config.session_timeout_max_ms);
            moves.longest_timeout_ms = moves.longest_timeout_ms.max(allowed_ms);
        }
        let is_overdue = waited_ms >= TIMEOUTS_MAX * moves.longest_timeout_ms;
        if is_overdue {
            let line = format!(
                "session: passwords_overdue waited_ms={waited_ms} (a client that has not received \
                 its new password loses its session when it reconnects)"
            );
            cx.log(LogLevel::Warn, line);
        }
        is_overdue
    }

    pub(super) fn knows_session(&self, pipeline: &CommitPipeline, session: i64) -> bool {
        pipeline.sessions().find(session).is_some()
            || pipeline.pending().opens_session(session)
            || self.locals.contains(session)
    }
}
