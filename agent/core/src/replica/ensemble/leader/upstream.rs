//! Implements the traits through which the pipeline and the client layer call the leader.

use std::ops::Range;

use zk_wire::ensemble::Ensemble;
use zk_wire::request::ReconfigRequest;
use zk_wire::{Code, Zxid};

use super::LeaderHandle;
use super::learner_handler::LearnerStage;
use super::requests::SyncRequestOrigin;
use crate::config::Config;
use crate::ids::{ClientHandle, PeerId};
use crate::members::EnsembleMembership;
use crate::pending::UnappliedWrite;
use crate::replica::clients::UpstreamRole;
use crate::replica::context::StepContext;
use crate::replica::ensemble::zookeeper_peers;
use crate::replica::pipeline::{CommitPipeline, TxnRole, TxnSequencer};
use crate::txn::TxnHeader;

impl TxnSequencer for LeaderHandle<'_> {
    fn txn_role(&self) -> TxnRole {
        TxnRole::Leading
    }

    fn next_epoch(&self) -> Option<Zxid> {
        self.leader.next_epoch()
    }

    fn propose(&mut self, cx: &mut StepContext, zxid: Zxid, txn: Range<usize>) {
        self.leader.propose(cx, zxid, txn);
    }

    fn has_zookeeper_member(&self) -> bool {
        self.peers.zookeeper_member().is_some()
    }

    fn logs_resumes(&self) -> bool {
        self.leader.resumes.is_logging()
    }

    /// Returns whether all servers support closing a session in several transactions. If a server
    /// without that support became the leader midway, it would let the client resume the session.
    fn can_split_session_close(&self) -> bool {
        let mut learners =
            self.leader.learners.values().filter(|learner| learner.stage > LearnerStage::Connected);
        !self.has_zookeeper_member() && learners.all(|learner| learner.runs_agent)
    }

    /// Returns whether a `create2` in a multi is logged as a plain `create`.
    ///
    /// This applies even if all members run zk-agent, because a member may be rolled back to
    /// ZooKeeper and then receive the transaction in a DIFF.
    fn hides_create2(&self, config: &Config) -> bool {
        !config.create2_in_multi
    }

    fn check_size(&mut self, cx: &mut StepContext, body_bytes: usize) -> Option<Code> {
        if !zookeeper_peers::is_too_large(cx.config, body_bytes) {
            return None;
        }
        let member = self.peers.zookeeper_member()?;
        Some(self.peers.implementations.reject_oversized_write(cx, member, body_bytes))
    }

    fn plan_members(
        &self,
        config: &Config,
        request: &ReconfigRequest<'_>,
    ) -> Result<Ensemble, Code> {
        self.leader.plan_members(config, self.peers.known(), request)
    }

    fn on_reconfig(
        &mut self,
        cx: &mut StepContext,
        members: EnsembleMembership,
        effect_index: usize,
    ) {
        self.peers.members.propose_before(cx, &mut self.peers.voting, members, effect_index);
    }
}

impl UpstreamRole for LeaderHandle<'_> {
    fn on_applying(&mut self, header: &TxnHeader, txn: &[u8]) -> Option<UnappliedWrite> {
        self.peers.txn_cache.push(header.zxid, txn);
        None
    }

    fn begin_sync(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        client: ClientHandle,
    ) {
        self.leader.begin_sync(cx, pipeline, SyncRequestOrigin::Client(client));
    }

    fn unconfirmed_syncs(&self) -> usize {
        self.leader.syncs.len()
    }

    fn quorum_confirmed_ms(&self, now_ms: i64) -> Option<i64> {
        self.leader.serves().then(|| self.leader.confirmed_ms(self.peers, now_ms))
    }

    fn ping_quorum(&mut self, cx: &mut StepContext, pipeline: &CommitPipeline) {
        if self.leader.confirmed_round(self.peers) >= self.leader.clock.round() {
            self.leader.begin_round(cx, pipeline);
        }
    }

    fn next_synced(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
    ) -> Option<ClientHandle> {
        self.leader.next_synced(cx, pipeline, self.peers)
    }

    fn on_session_moved(&mut self, cx: &mut StepContext, session: i64) {
        self.leader.announce_move(cx, session, None);
    }

    fn on_session_ended(&mut self, cx: &mut StepContext, session: i64, learners: &[PeerId]) {
        for peer in learners {
            self.leader.answer_revalidate(cx, *peer, session, false);
        }
    }
}
