//! Provides the information that members need to hold their clients after losing this leader.
//!
//! The leader logs a transaction whenever a client resumes its session, so a server can tell from
//! the log that a held client has moved. The leader also tells each learner the latest time at
//! which that learner's sessions were safe from expiry.

use std::collections::{BTreeMap, VecDeque};

use zk_wire::Zxid;

use super::{Leader, LeaderHandle, LearnerHandler};
use crate::ids::PeerId;
use crate::members::Sid;
use crate::replica::clients::LeaderContact;
use crate::replica::ensemble::context::RoleContext;
use crate::replica::ensemble::peers::PeerState;
use crate::zab::message::ExtensionMessage;

/// The leader's state for resuming sessions and confirming its quorum to the learners.
#[derive(Debug)]
pub(super) struct SessionResumeTracker {
    /// Whether resumes are logged. Learners rely on this, so a reload does not change it.
    is_logging: bool,
    /// The unanswered revalidations, oldest first.
    revalidations: VecDeque<PendingRevalidation>,
    /// The first connection of each learner that can hold its clients.
    first_peers: BTreeMap<Sid, PeerId>,
    /// The send time of the latest ping that a quorum is known to have answered.
    confirmed_ms: i64,
}

impl SessionResumeTracker {
    pub fn new(is_logging: bool, now_ms: i64) -> SessionResumeTracker {
        SessionResumeTracker {
            is_logging,
            revalidations: VecDeque::new(),
            first_peers: BTreeMap::new(),
            confirmed_ms: now_ms,
        }
    }

    pub fn is_logging(&self) -> bool {
        self.is_logging
    }
}

/// The leader's state for the sessions of one learner.
#[derive(Debug, Default)]
pub(super) struct SessionResumeState {
    /// The send time (on the learner's clock) and the arrival time (on the leader's clock) of the
    /// latest report of active sessions.
    last_report: Option<(i64, i64)>,
    /// The learner's first connection to this leader, if the learner can hold its clients.
    first_peer: Option<PeerId>,
}

/// A REVALIDATE request from a learner that does not follow it with a sync.
///
/// The leader replies when the resume transaction has been applied. Replies must be in order,
/// because a ZooKeeper observer master only matches a reply against its oldest request.
#[derive(Clone, Copy, Debug)]
struct PendingRevalidation {
    zxid: Zxid,
    peer: PeerId,
    session: i64,
    was_alive: bool,
}

impl Leader {
    /// Returns the latest contact with a quorum, or `None` unless this leader is serving and logs
    /// resumes.
    pub fn contact(&self, peers: &PeerState, now_ms: i64) -> Option<LeaderContact> {
        let contact =
            LeaderContact { epoch: self.epoch, confirmed_ms: self.confirmed_ms(peers, now_ms) };
        (self.serves() && self.resumes.is_logging).then_some(contact)
    }

    /// Returns the send time of the latest ping that a quorum has answered. No newer leader can
    /// have served before that time.
    pub(super) fn confirmed_ms(&self, peers: &PeerState, now_ms: i64) -> i64 {
        let previous_ms = self.resumes.confirmed_ms;
        let newest = self
            .reached_by_quorum(&peers.electorate(), now_ms, |learner| learner.pings.answered_ms());
        newest.unwrap_or(previous_ms).max(previous_ms)
    }

    /// Sends each learner the latest time at which this leader had both a quorum and the learner's
    /// report of active sessions. The time is expressed on the learner's clock.
    pub(super) fn send_confirmations(&mut self, replica: &mut RoleContext) {
        let confirmed_ms = self.confirmed_ms(replica.peers, replica.now_ms());
        // Without this check, a report that merely arrived faster would look like a new
        // confirmation.
        let has_advanced = confirmed_ms > self.resumes.confirmed_ms;
        self.resumes.confirmed_ms = confirmed_ms;
        replica.clients.on_leader_confirmed(&replica.cx, confirmed_ms);

        let can_hold = |learner: &LearnerHandler| learner.serves() && learner.runs_agent;
        for (peer, learner) in self.learners.iter().filter(|(_, learner)| can_hold(learner)) {
            let at_ms = match learner.resumes.last_report {
                Some((learner_ms, arrived_ms)) if has_advanced => {
                    learner_ms.saturating_sub((arrived_ms - confirmed_ms).max(0))
                }
                _ => i64::MIN,
            };
            replica.cx.send_message(*peer, &ExtensionMessage::Confirmed(at_ms));
        }
    }

    /// Handles a report of active sessions that a learner sent at `learner_ms` on its own clock.
    pub(super) fn on_active(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        learner_ms: i64,
        sessions: Vec<(i64, i32)>,
    ) {
        replica.pipeline.sessions_mut().touch_reported(sessions);
        self.learner_mut(peer).resumes.last_report = Some((learner_ms, replica.now_ms()));
    }

    /// Determines the ID under which a newly introduced learner owns sessions.
    pub(super) fn register_session_owner(&mut self, peer: PeerId) {
        let learner = &self.learners[&peer];
        if self.resumes.is_logging && learner.runs_agent {
            let first_peer = *self.resumes.first_peers.entry(learner.sid).or_insert(peer);
            self.learner_mut(peer).resumes.first_peer = Some(first_peer);
        }
    }

    /// Returns the ID under which a learner owns sessions.
    ///
    /// A learner that can hold its clients keeps the ID of its first connection, so it still owns
    /// their sessions after it reconnects.
    pub(super) fn owner(&self, peer: PeerId) -> PeerId {
        self.learners.get(&peer).and_then(|learner| learner.resumes.first_peer).unwrap_or(peer)
    }

    /// Logs that a client has resumed its session on a learner, and replies to that learner.
    ///
    /// A zk-agent learner syncs before it accepts the client, so it gets its reply immediately. Any
    /// other learner has to wait for the commit.
    pub(super) fn on_resumed_at(&mut self, replica: &mut RoleContext, peer: PeerId, session: i64) {
        let upstream = &mut LeaderHandle { leader: self, peers: replica.peers };
        replica.pipeline.log_resume(&mut replica.cx, upstream, session);
        if self.learner_mut(peer).runs_agent {
            self.answer_revalidate(&mut replica.cx, peer, session, true);
            return;
        }
        let zxid = if self.resumes.is_logging { replica.pipeline.logged() } else { Zxid::ZERO };
        self.resumes.revalidations.push_back(PendingRevalidation {
            zxid,
            peer,
            session,
            was_alive: true,
        });
        self.answer_revalidations(replica);
    }

    /// Tells a learner that a session has ended. If the session is still closing, the reply waits
    /// until the close has been applied.
    pub(super) fn refuse_resume(&mut self, replica: &mut RoleContext, peer: PeerId, session: i64) {
        if !self.learner_mut(peer).runs_agent {
            self.resumes.revalidations.push_back(PendingRevalidation {
                zxid: Zxid::ZERO,
                peer,
                session,
                was_alive: false,
            });
            self.answer_revalidations(replica);
        } else if let Some(closing) = replica.pipeline.sessions_mut().find_mut(session) {
            closing.waiting_learners.push(peer);
        } else {
            self.answer_revalidate(&mut replica.cx, peer, session, false);
        }
    }

    /// Renews the sessions whose handshake is waiting for a commit, because their clients cannot
    /// ping.
    pub(super) fn renew_revalidating_sessions(&self, replica: &mut RoleContext) {
        let sessions = replica.pipeline.sessions_mut();
        let waiting =
            self.resumes.revalidations.iter().filter_map(|pending| sessions.find(pending.session));
        let waiting = waiting.map(|session| (session.id, session.timeout_ms)).collect();
        sessions.touch_reported(waiting);
    }

    pub(super) fn answer_revalidations(&mut self, replica: &mut RoleContext) {
        while let Some(&PendingRevalidation { zxid, peer, session, was_alive }) =
            self.resumes.revalidations.front()
            && zxid <= replica.pipeline.applied()
        {
            let entry = replica.pipeline.sessions().find(session);
            if entry.is_some_and(|entry| entry.closing) {
                return;
            }
            self.resumes.revalidations.pop_front();
            self.answer_revalidate(&mut replica.cx, peer, session, was_alive && entry.is_some());
        }
    }
}
