//! Handles the connection handshake, which creates a session, resumes one or rejects the client.
//!
//! A reconnecting client is served only after its previous connection has been closed and this
//! server has applied everything proposed up to that point. A session therefore has requests in
//! flight on at most one connection. No read can overtake an earlier write, and a transaction from
//! an old connection cannot be mistaken for the result of a new request.

use std::borrow::Cow;

use zk_wire::connect::{ConnectRequest, ConnectResponse, PASSWORD_BYTES};
use zk_wire::jute::Reader;
use zk_wire::{Zxid, frame, keeper};

use super::ClientManager;
use super::passwords::{KeySource, PasswordVerdict};
use super::upstream::ClientEventContext;
use crate::bugs::{self, PlantedBug};
use crate::conn::{ConnPhase, HandshakeState, ResumeClaim};
use crate::effect::Effect;
use crate::ids::{ClientHandle, ConnId};
use crate::replica::context::StepContext;
use crate::replica::pipeline::{CommitPipeline, TxnRole};
use crate::session::table::ENDING_TIMEOUT_MS;
use crate::trouble::{Trouble, TroubleExample};

fn unsupported_option_reason(option: &str, has_keeper_features: bool) -> String {
    let problem = if option == keeper::WIDE_XID_OPTION && !has_keeper_features {
        "needs agent.keeperFeatures=true; set that on all members, or remove the option"
    } else {
        "is not supported; remove it"
    };
    format!("ClickHouse's {option} {problem} from the <zookeeper> section")
}

impl ClientManager {
    pub(super) fn on_connect(&mut self, server: &mut ClientEventContext, id: ConnId, bytes: &[u8]) {
        server.cx.metrics.counts.connects += 1;
        if self.is_refusing {
            let reason = "this server's configuration file describes another ensemble";
            self.reject(server.cx, id, Trouble::Unavailable, reason);
            return;
        }
        if self.is_off() {
            server.cx.metrics.counts.connects_unserved += 1;
            self.reject(server.cx, id, Trouble::Unavailable, "this server has no quorum");
            return;
        }
        if !server.cx.config.leader_serves && server.upstream.txn_role() == TxnRole::Leading {
            let reason = "this server is the leader, and leaderServes is off";
            self.reject(server.cx, id, Trouble::Unavailable, reason);
            return;
        }

        let decoded = ConnectRequest::decode(&mut Reader::new(bytes));
        let is_acceptable = |request: &ConnectRequest<'_>| {
            let password = request.password.unwrap_or_default();
            request.session_id == 0
                || self.passwords.judge(request.session_id, password, true)
                    == PasswordVerdict::Valid
        };
        // ZooKeeper ignores the protocol version. ClickHouse's additional fields shift the later
        // ones, however, so that its handshake looks malformed or seems to have a wrong password.
        // If the server offers 64-bit xids, the shell has already converted such a handshake.
        if let Some(option) = keeper::handshake_option(bytes)
            && (server.cx.config.keeper_features || !decoded.as_ref().is_ok_and(is_acceptable))
        {
            let reason = unsupported_option_reason(option, server.cx.config.keeper_features);
            self.reject(server.cx, id, Trouble::Malformed, reason);
            return;
        }
        let Ok(request) = decoded else {
            self.reject(server.cx, id, Trouble::Malformed, "the connect request is malformed");
            return;
        };
        if self.are_read_only() && request.read_only != Some(true) {
            let reason = "the client does not accept a read-only server";
            self.reject(server.cx, id, Trouble::Unavailable, reason);
            return;
        }
        let seen = Zxid(request.last_zxid_seen);
        let applied = server.pipeline.applied();
        if seen > applied {
            // The client must find a server that has everything it has seen.
            let reason = format!(
                "the client has seen zxid {seen}, but this server is only at {applied}; if the \
                 data was restored or replaced, restart the client"
            );
            self.reject(server.cx, id, Trouble::Ahead, reason);
            return;
        }

        self.create_own_key(server.cx, server.pipeline);
        let conn = &mut self.conns[id];
        conn.has_read_only_flag = request.read_only.is_some();
        conn.timeout_ms = request
            .timeout_ms
            .max(server.cx.config.session_timeout_min_ms)
            .min(server.cx.config.session_timeout_max_ms)
            .max(ENDING_TIMEOUT_MS + 1);
        // The handshake can succeed only after the leader has started or renewed the session's
        // timeout, so the lease can start now.
        conn.lease.renew(server.cx.now.mono_ms, conn.timeout_ms);

        if request.session_id != 0 {
            server.cx.metrics.counts.resumes += 1;
            self.resume(server, id, &request);
        } else if self.uses_local_sessions(server.cx.config) {
            self.open_local(server.cx, server.pipeline, id);
        } else if server.pipeline.has_disk_space() {
            let session = self.allocate_session_id(server.pipeline);
            let conn = &mut self.conns[id];
            conn.session = session;
            conn.phase = ConnPhase::Opening;
            self.create_session(server, id);
        } else {
            let reason = "the disk is full, so no new session can be created";
            self.reject(server.cx, id, Trouble::Unavailable, reason);
        }
    }

    /// Returns an ID that no global or local session has.
    pub(super) fn allocate_session_id(&mut self, pipeline: &CommitPipeline) -> i64 {
        let is_used = |id| pipeline.sessions().find(id).is_some() || self.locals.contains(id);
        self.session_ids.allocate(is_used)
    }

    /// Closes a connection and reports why its client was refused.
    pub(super) fn reject(
        &mut self,
        cx: &mut StepContext,
        id: ConnId,
        cause: Trouble,
        reason: impl Into<Cow<'static, str>>,
    ) {
        cx.push(Effect::ClientRefused { conn: id, cause, reason: reason.into() });
        self.close(cx, id);
    }

    /// Handles a request to resume an existing session.
    fn resume(
        &mut self,
        server: &mut ClientEventContext,
        id: ConnId,
        request: &ConnectRequest<'_>,
    ) {
        let session = request.session_id;
        let is_local = self.locals.table.find(session).is_some();
        if self.are_read_only() && !is_local {
            // Without a leader, this server cannot know whether a global session is alive. Wrongly
            // reporting it as expired would make the client abandon it.
            let reason = "a read-only server cannot resume a global session";
            self.reject(server.cx, id, Trouble::Unavailable, reason);
            return;
        }

        let password = request.password.and_then(|bytes| bytes.try_into().ok());
        let resume = ResumeClaim { session, password: password.unwrap_or_default() };
        if self.judge_resume(server.cx, id, &resume) == PasswordVerdict::Valid
            || is_local
            || self.passwords.source == KeySource::Own
            || bugs::on(PlantedBug::PasswordJudgedEarly)
        {
            self.decide_resume(server, id, &resume);
            return;
        }
        // A newer key may be on its way from the leader, or the leader may have been replaced.
        let conn = &mut self.conns[id];
        conn.phase = ConnPhase::Opening;
        conn.doubtful_resume = Some(Box::new(resume));
        self.begin_own_sync(server, id);
        self.release_syncs(server);
    }

    fn judge_resume(&self, cx: &StepContext, id: ConnId, resume: &ResumeClaim) -> PasswordVerdict {
        let may_be_bound = self.conns[id].has_certificate || !cx.config.requests_certificates;
        self.passwords.judge(resume.session, &resume.password, may_be_bound)
    }

    /// Resumes a session if the password is right. Unlike in ZooKeeper, a wrong one has no effect
    /// on the session or on its owner's connection.
    fn decide_resume(&mut self, server: &mut ClientEventContext, id: ConnId, resume: &ResumeClaim) {
        let cx = &mut *server.cx;
        let session = resume.session;
        match self.judge_resume(cx, id, resume) {
            PasswordVerdict::Valid
                if self.keeps_missing_login(cx, server.pipeline, id, session) =>
            {
                let reason = format!(
                    "the client of session {session:#x} has not logged in for a whole session \
                     timeout, so it cannot resume that session here"
                );
                self.reject(cx, id, Trouble::LoginRequired, reason);
            }
            PasswordVerdict::Valid => self.resume_with_valid_password(server, id, session),
            _ if !self.knows_session(server.pipeline, session) => self.answer_expired(cx, id),
            // In these two cases, another server or port may still accept the client.
            PasswordVerdict::NeedsCertificate => {
                let reason = format!(
                    "session {session:#x} was opened with a certificate, and can only be resumed \
                     with one"
                );
                self.reject(cx, id, Trouble::Auth, reason);
            }
            PasswordVerdict::Wrong if self.passwords.source == KeySource::Withheld => {
                let reason = "this server cannot check the session's password, because its leader \
                    has a key that only members with required authentication can share";
                self.reject(cx, id, Trouble::Unavailable, reason);
            }
            PasswordVerdict::Wrong => {
                if bugs::on(PlantedBug::WrongPasswordCloses) {
                    self.close_owner(cx, server.pipeline, session);
                }
                let reason =
                    format!("the client sent the wrong password for session {session:#x}").into();
                cx.push(Effect::ClientRefused { conn: id, cause: Trouble::Auth, reason });
                self.answer_without_session(cx, id);
            }
        }
    }

    fn resume_with_valid_password(
        &mut self,
        server: &mut ClientEventContext,
        id: ConnId,
        session: i64,
    ) {
        let is_local = self.locals.table.find(session).is_some();
        let existing = server.pipeline.sessions().find(session);
        let owner =
            existing.and_then(|existing| existing.owner).or_else(|| self.local_owner(session));
        if let Some(owner) = owner.filter(|owner| *owner != id) {
            self.close(server.cx, owner);
        }

        let conn = &mut self.conns[id];
        conn.phase = ConnPhase::Opening;
        if is_local {
            self.attach_local(id, session);
            self.await_earlier_writes(server, id);
            return;
        }
        if server.upstream.txn_role().forwards() {
            conn.stats.last_op = Some("SESS");
            server.upstream.revalidate(server.cx, conn.client, session, conn.timeout_ms);
            return;
        }

        match existing {
            // The close may never be committed. The client learns the result when it reconnects.
            Some(existing) if existing.closing => {
                self.close(server.cx, id);
                return;
            }
            // An unknown session has expired, unless its creation is still pending here.
            None if !server.pipeline.pending().opens_session(session) => {
                self.answer_expired(server.cx, id);
                return;
            }
            _ => {}
        }
        server.upstream.on_session_moved(server.cx, session);
        server.pipeline.raise_session_timeout(server.cx, server.upstream, session, conn.timeout_ms);
        server.pipeline.log_resume(server.cx, server.upstream, session);
        self.take_over(server, id, session);
    }

    /// Handles the leader's answer about whether a reconnecting client's session is alive.
    pub fn on_revalidated(
        &mut self,
        server: &mut ClientEventContext,
        client: ClientHandle,
        session: i64,
        alive: bool,
    ) {
        if self.conns.find_client(client).is_none_or(|conn| conn.phase != ConnPhase::Opening) {
            return;
        }
        if alive {
            self.take_over(server, client.conn, session);
        } else if self.passwords.source == KeySource::Withheld
            && self.knows_session(server.pipeline, session)
        {
            // The session may be alive, so the client must try another server.
            let reason = "the leader does not let this server resume the session, because it has a \
                key that only members with required authentication can share";
            self.reject(server.cx, client.conn, Trouble::Unavailable, reason);
        } else {
            self.answer_expired(server.cx, client.conn);
        }
    }

    /// Handles the leader's notice that a session has moved to another server.
    ///
    /// As in ZooKeeper, the old connection may continue to read. It gets no replies to writes,
    /// because a matching transaction could belong to the new connection.
    pub fn on_session_moved(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        session: i64,
    ) {
        if let Some(id) = self.local_owner(session) {
            // The session was upgraded, but this server has not applied the upgrade yet.
            self.close(cx, id);
        }
        let Some(id) = pipeline.sessions().find(session).and_then(|entry| entry.owner) else {
            return;
        };
        match self.conns[id].phase {
            _ if self.is_held(id) => self.close_one_held(cx, id, "the client has reconnected"),
            ConnPhase::Opening | ConnPhase::Listing => self.close(cx, id),
            _ => self.conns[id].has_moved = true,
        }
    }

    /// Returns the connection of a session that is local or being upgraded.
    ///
    /// An upgrade can outlive its connection, so the recorded ID may now belong to another client.
    fn local_owner(&self, session: i64) -> Option<ConnId> {
        let has_session =
            |id: &ConnId| self.conns.get(*id).is_some_and(|conn| conn.session == session);
        self.locals.owner(session).filter(has_session)
    }

    /// Closes a held connection when a transaction shows that its session has been resumed.
    ///
    /// The held connection's own resume was applied before its handshake was answered, so this
    /// transaction must come from a newer connection.
    #[cold]
    pub(super) fn on_resume_applied(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        session: i64,
    ) {
        if let Some(id) = pipeline.sessions().find(session).and_then(|entry| entry.owner) {
            self.close_one_held(cx, id, "the client has reconnected");
        }
    }

    /// Closes a session's connection to this server.
    pub fn close_owner(
        &mut self,
        cx: &mut StepContext,
        pipeline: &mut CommitPipeline,
        session: i64,
    ) {
        let entry = pipeline.sessions_mut().find_mut(session);
        if let Some(owner) = entry.and_then(|entry| entry.owner.take()) {
            self.close(cx, owner);
        }
    }

    /// Attaches a global session to a connection and closes the session's previous connection.
    fn take_over(&mut self, server: &mut ClientEventContext, id: ConnId, session: i64) {
        self.close_owner(server.cx, server.pipeline, session);
        let conn = &mut self.conns[id];
        let sessions = server.pipeline.sessions_mut();
        conn.session = session;
        conn.slot = sessions.renew(session, conn.timeout_ms);
        sessions.touch(conn.slot, session, conn.timeout_ms);
        let renewed = sessions.find_mut(session).expect("the session was just renewed");
        renewed.owner = Some(id);
        renewed.learner = None;
        self.await_earlier_writes(server, id);
    }

    /// Delays the handshake until all writes proposed so far have been applied.
    ///
    /// In an ensemble this requires a sync, even on the leader, which may already have been
    /// replaced.
    fn await_earlier_writes(&mut self, server: &mut ClientEventContext, id: ConnId) {
        let client = self.conns[id].client;
        self.conns[id].handshake = HandshakeState::Accepted;
        // Count the reply here. For a new session, it is counted when the transaction is applied.
        self.stats.sent += 1;

        if self.are_read_only() || skips_wait_by_planted_bug(server.upstream.txn_role()) {
            self.on_session_ready(server, id);
        } else if server.upstream.txn_role().forwards() {
            self.forward_own_sync(server, id);
        } else if server.upstream.txn_role() == TxnRole::Leading
            && !bugs::on(PlantedBug::DeposedAdmits)
        {
            server.upstream.begin_sync(server.cx, server.pipeline, client);
            self.answer_synced(server);
            self.release_syncs(server);
        } else if server.pipeline.pending().is_empty() {
            self.on_session_ready(server, id);
        } else {
            self.confirmed_syncs.push_back((server.pipeline.logged(), client));
        }
    }

    /// Completes the handshake and handles any requests that arrived during it.
    pub(super) fn on_session_ready(&mut self, server: &mut ClientEventContext, id: ConnId) {
        if let Some(resume) = self.conns[id].doubtful_resume.take() {
            self.decide_resume(server, id, &resume);
            return;
        }
        if !self.touch(server.pipeline, id) {
            // The session ended during the handshake.
            self.close(server.cx, id);
            return;
        }
        let conn = &mut self.conns[id];
        conn.phase = ConnPhase::Open;
        conn.waiting_bytes = 0;
        let parked = std::mem::take(&mut conn.waiting);
        if conn.handshake != HandshakeState::Answered {
            self.answer_alive(server.cx, server.pipeline, id);
        }
        self.handle_parked(server, id, parked);
    }

    /// Completes the handshake of a new client after its createSession has been applied.
    pub(super) fn on_session_created(
        &mut self,
        server: &mut ClientEventContext,
        client: ClientHandle,
        slot: u32,
    ) {
        let Some(conn) =
            self.conns.find_client(client).filter(|conn| conn.phase == ConnPhase::Opening)
        else {
            return;
        };
        conn.slot = slot;
        conn.stats.last_op = Some("SESS");
        if let Some(session) = server.pipeline.sessions_mut().find_mut(conn.session) {
            session.owner = Some(client.conn);
        }
        self.on_session_ready(server, client.conn);
    }

    /// Accepts a handshake, with no longer a timeout than the next leader would allow.
    ///
    /// A raised timeout has normally been applied by now. The exceptions are an early answer during
    /// a stall, and a leader that runs ZooKeeper.
    pub(super) fn answer_alive(
        &mut self,
        cx: &mut StepContext,
        pipeline: &mut CommitPipeline,
        id: ConnId,
    ) {
        let conn = &mut self.conns[id];
        if let Some(session) = pipeline.sessions_mut().find_mut(conn.session) {
            let granted_ms = conn.timeout_ms.min(session.logged_timeout_ms);
            conn.lease.expires_ms -= i64::from(conn.timeout_ms - granted_ms);
            conn.timeout_ms = granted_ms;
            session.timeout_ms = granted_ms;
        }
        self.answer_connect(cx, id, true);
    }

    fn answer_expired(&mut self, cx: &mut StepContext, id: ConnId) {
        let example = TroubleExample::of_request(None, &self.conns[id].ids);
        cx.note_trouble(Trouble::ExpiredResume, example);
        self.answer_without_session(cx, id);
    }

    fn answer_without_session(&mut self, cx: &mut StepContext, id: ConnId) {
        self.stats.sent += 1;
        self.answer_connect(cx, id, false);
        self.close(cx, id);
    }

    /// Sends the `ConnectResponse`. An expired session is reported with a zero ID, timeout and
    /// password.
    pub(super) fn answer_connect(&mut self, cx: &mut StepContext, id: ConnId, alive: bool) {
        let read_only = self.are_read_only();
        let password =
            if alive { self.issue_password(id, cx.now.mono_ms) } else { [0; PASSWORD_BYTES] };
        let conn = &mut self.conns[id];
        let (session_id, timeout_ms) = if alive { (conn.session, conn.timeout_ms) } else { (0, 0) };
        let response = ConnectResponse {
            protocol_version: 0,
            timeout_ms,
            session_id,
            password: password.to_vec(),
            read_only: conn.has_read_only_flag.then_some(read_only),
        };

        conn.handshake = HandshakeState::Answered;
        conn.stats.sent += 1;
        conn.stats.last_response_ms = cx.now.mono_ms;
        let start = frame::begin(&mut cx.effects.bytes);
        response.encode(&mut cx.effects.bytes);
        frame::end(&mut cx.effects.bytes, start);
        cx.effects.send(id, start);
    }
}

fn skips_wait_by_planted_bug(role: TxnRole) -> bool {
    bugs::on(if role.forwards() { PlantedBug::ReplyOfAnother } else { PlantedBug::ReturnOvertakes })
}
