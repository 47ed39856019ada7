//! The server's role as the clients and the pipeline see it.

use std::ops::Range;

use zk_wire::ensemble::Ensemble;
use zk_wire::request::ReconfigRequest;
use zk_wire::{Code, Id, Zxid};

use super::apache;
use super::leader::{Leader, SyncFrom};
use super::learner::Learner;
use super::peers::Peers;
use crate::bugs::{self, Bug};
use crate::ids::{Client, PeerId};
use crate::members::Members;
use crate::pending::Request;
use crate::replica::clients::Upstream;
use crate::replica::cx::Cx;
use crate::replica::pipeline::{Duty, Pipeline, Sequencer};
use crate::txn::TxnHeader;

pub enum Route<'a> {
    Standalone,
    Looking,
    Leader(&'a mut Leader, &'a mut Peers),
    Learner(&'a mut Learner, &'a mut Peers),
}

impl Sequencer for Route<'_> {
    fn duty(&self) -> Duty {
        match self {
            Route::Standalone => Duty::Standalone,
            Route::Looking => Duty::Looks,
            Route::Leader(..) => Duty::Leads,
            Route::Learner(learner, _) if learner.serves() => Duty::Follows,
            Route::Learner(..) => Duty::CatchesUp,
        }
    }

    fn next_epoch(&self) -> Option<Zxid> {
        if let Route::Leader(leader, _) = self { leader.next_epoch() } else { None }
    }

    fn propose(&mut self, cx: &mut Cx<'_>, zxid: Zxid, txn: Range<usize>) {
        if let Route::Leader(leader, _) = self {
            leader.propose(cx, zxid, txn);
        }
    }

    fn has_apache_member(&self) -> bool {
        matches!(self, Route::Leader(_, it) | Route::Learner(_, it) if it.apache_member().is_some())
    }

    fn check_size(&mut self, cx: &mut Cx<'_>, body_bytes: usize) -> Option<Code> {
        let Route::Leader(_, peers) = self else { return None };
        let member = apache::is_too_large(body_bytes).then(|| peers.apache_member())??;
        Some(peers.kinds.refuse(cx, member, body_bytes))
    }

    fn plan_members(&self, cx: &Cx<'_>, request: &ReconfigRequest<'_>) -> Result<Ensemble, Code> {
        let Route::Leader(leader, peers) = self else { return Err(Code::UNIMPLEMENTED) };
        leader.plan_members(cx.config, peers.known(), request)
    }

    fn on_reconfig(&mut self, cx: &mut Cx<'_>, members: Members, at: usize) {
        if let Route::Leader(_, peers) = self {
            peers.members.propose_before(cx, &mut peers.voting, members, at);
        }
    }
}

impl Upstream for Route<'_> {
    fn forward(
        &mut self,
        cx: &mut Cx<'_>,
        request: Request,
        session: i64,
        ids: &[Id],
        body: &[u8],
    ) {
        if let Route::Learner(learner, _) = self {
            learner.forward(cx, request, session, ids, body);
        }
    }

    fn revalidate(&mut self, cx: &mut Cx<'_>, client: Client, session: i64, timeout_ms: i32) {
        if let Route::Learner(learner, _) = self {
            learner.revalidate(cx, client, session, timeout_ms);
        }
    }

    fn begin_sync(&mut self, cx: &mut Cx<'_>, pipeline: &Pipeline, client: Client) {
        if let Route::Leader(leader, _) = self {
            leader.begin_sync(cx, pipeline, SyncFrom::Client(client));
        }
    }

    fn next_synced(&mut self, cx: &mut Cx<'_>, pipeline: &Pipeline) -> Option<Client> {
        let Route::Leader(leader, peers) = self else { return None };
        leader.next_synced(cx, pipeline, peers)
    }

    fn on_applying(&mut self, header: &TxnHeader, txn: &[u8]) -> Option<Request> {
        let is_kept = is_kept_for_learners(self.duty());
        if let (Route::Leader(_, peers) | Route::Learner(_, peers), true) = (&mut *self, is_kept) {
            peers.history.push(header.zxid, txn);
        }
        let Route::Learner(learner, _) = self else { return None };
        learner.take_forwarded(header.session, header.cxid)
    }

    fn next_refused(&mut self, applied: Zxid) -> Option<(Request, Zxid, Code)> {
        if let Route::Learner(learner, _) = self { learner.next_refused(applied) } else { None }
    }

    fn on_session_ended(&mut self, cx: &mut Cx<'_>, session: i64, learners: &[PeerId]) {
        if let Route::Leader(leader, _) = self {
            learners.iter().for_each(|peer| leader.answer_revalidate(cx, *peer, session, false));
        }
    }
}

fn is_kept_for_learners(duty: Duty) -> bool {
    duty != Duty::CatchesUp || !bugs::on(Bug::Zk4925)
}
