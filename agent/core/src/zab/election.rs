//! ZooKeeper's fast leader election, implemented as a state machine without I/O.
//!
//! Its inputs are notifications and the time, and its outputs are [`ElectionAction`]s. Safety does
//! not depend on the election, but on the discovery and synchronization phases that follow it.

mod vote;

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::Zxid;

use super::{Electorate, EnsembleMembership, Sid};
use crate::config::EmptyDiskPolicy;

use vote::ReceivedVote;
pub use vote::{ElectionCandidate, ElectionState, NOBODY, Vote, VoteNotification};

/// The initial delay before this server sends its vote again.
const RESEND_MS_MIN: i64 = 200;
/// The maximum number of non-voters whose latest notification is remembered. All of them are
/// forgotten when the limit is reached.
const NON_VOTERS_MAX: usize = 64;
/// The limit up to which the resend delay doubles. ZooKeeper's limit is one minute.
const RESEND_MS_MAX: i64 = 2_000;

/// How long a withdrawn server waits for another candidate. Every voter resends its vote within
/// this time.
const WITHDRAWN_MS: i64 = RESEND_MS_MAX + 500;

/// An action that the election asks its caller to carry out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionAction {
    /// Send a notification to one server.
    Send(Sid, ElectionState, Vote),
    /// Send this server's vote to every voter.
    Broadcast(Vote),
    /// Reconnect to every voter, because no notification has arrived recently.
    Redial,
    /// Report that this server cannot vote yet, because its disk is empty and some voters have not
    /// answered.
    ReportMissingVoters,
    /// Start leading or following, because the given server has been elected.
    Settled(Sid),
}

type StateAndVote = (ElectionState, Vote);

/// One server's state in the leader election.
#[derive(Debug)]
pub struct LeaderElection {
    me: Sid,
    round: i64,
    state: ElectionState,
    /// The vote that this server reports after the election has ended.
    current: Vote,
    /// The vote with which this server starts each round.
    own: Vote,
    candidate: Option<ElectionCandidate>,
    /// Each voter's best vote since this process started, excluding votes for non-voters.
    best_votes: BTreeMap<Sid, Vote>,
    /// The vote that this server currently supports.
    proposal: Vote,
    /// The votes of the current round.
    received: BTreeMap<Sid, ReceivedVote>,
    /// The votes of the servers that already have a leader, from any round.
    settled_votes: BTreeMap<Sid, ReceivedVote>,
    /// The last notification of each non-voter, and this server's answer.
    answered: BTreeMap<Sid, (StateAndVote, StateAndVote)>,
    resend_ms: i64,
    resend_at_ms: i64,
    /// The time at which the election ends unless a better vote arrives. It is set once a quorum
    /// agrees.
    settle_at_ms: Option<i64>,
    settle_ms: i64,
    heard_since_resend: bool,
    /// Whether this server voted for the elected leader, or could have done so.
    trusted: bool,
    /// The time until which this server is not a candidate. See [`LeaderElection::withdraw`].
    withdrawn_until_ms: Option<i64>,
}

impl LeaderElection {
    /// Creates an election that waits `settle_ms` for a better vote once a quorum agrees.
    pub fn new(me: Sid, settle_ms: i64) -> LeaderElection {
        LeaderElection {
            me,
            round: 0,
            state: ElectionState::Looking,
            current: Vote::NONE,
            own: Vote::NONE,
            candidate: None,
            best_votes: BTreeMap::new(),
            proposal: Vote::NONE,
            received: BTreeMap::new(),
            settled_votes: BTreeMap::new(),
            answered: BTreeMap::new(),
            resend_ms: RESEND_MS_MIN,
            resend_at_ms: i64::MAX,
            settle_at_ms: None,
            settle_ms,
            heard_since_resend: false,
            trusted: false,
            withdrawn_until_ms: None,
        }
    }

    pub fn state(&self) -> ElectionState {
        self.state
    }

    /// Returns the vote that this server reports to the others.
    pub fn current(&self) -> Vote {
        if self.state == ElectionState::Looking { self.proposal } else { self.current }
    }

    /// Starts an election. If `candidate` is `None`, this server does not stand for election.
    pub fn start(
        &mut self,
        now_ms: i64,
        candidate: Option<ElectionCandidate>,
        electorate: &Electorate<'_>,
        out: &mut Vec<ElectionAction>,
    ) {
        // A peer can send any round number, so the counter may wrap, as it does in ZooKeeper.
        self.round = self.round.wrapping_add(1);
        self.state = ElectionState::Looking;
        self.candidate = candidate;
        self.trusted = false;
        self.best_votes.retain(|_, vote| !vote.is_for_non_voter(electorate));
        self.own = self.own_vote(electorate);

        // If this server abstained in epoch 0, voters with empty disks would assume that it is
        // empty too.
        let hides_data = self.own.epoch == 0 && self.own.zxid != Zxid::ZERO;
        if self.own.leader != self.me || self.abstains() || hides_data {
            self.withdrawn_until_ms = None;
        }
        self.proposal = Vote { round: self.round, ..self.own };
        if self.withdrawn_until_ms.is_some() {
            self.proposal.zxid = Zxid::NONE;
        }

        self.received.clear();
        self.settled_votes.clear();
        self.answered.clear();
        self.settle_at_ms = None;
        self.resend_ms = RESEND_MS_MIN;
        self.resend_at_ms = now_ms + self.resend_ms;
        self.heard_since_resend = true;
        self.propose(self.proposal, out);

        // A voter that is a quorum by itself does not need to wait.
        let own_ballot =
            ReceivedVote { state: ElectionState::Looking, vote: self.proposal, version: 0 };
        if candidate.is_some() && Self::quorum_agrees(&self.received, &own_ballot, electorate) {
            self.settle_at_ms = Some(now_ms);
        }
    }

    /// Keeps this server from winning the next election, because the others seem unable to connect
    /// to it.
    ///
    /// The server abstains until it hears of a candidate that is at least as up to date, and then
    /// votes for that candidate. If none appears soon, the server becomes a candidate again.
    pub fn withdraw(&mut self) {
        self.withdrawn_until_ms = Some(i64::MAX);
    }

    /// Returns whether a withdrawn server can support `vote` without putting its own transactions
    /// at risk.
    fn may_replace_own(&self, vote: &Vote, electorate: &Electorate<'_>) -> bool {
        let is_current = (vote.epoch, vote.zxid) >= (self.own.epoch, self.own.zxid);
        vote.leader != self.me
            && vote.zxid != Zxid::NONE
            && electorate.is_voter(vote.leader)
            && electorate.weight(vote.leader) != 0
            && is_current
    }

    /// Ends a withdrawal by proposing `vote` in a round that the vote's other supporters accept.
    fn end_withdrawal(&mut self, vote: Vote, out: &mut Vec<ElectionAction>) {
        self.withdrawn_until_ms = None;
        self.round = self.round.max(vote.round);
        self.propose(Vote { round: self.round, ..vote }, out);
    }

    /// Returns whether the sender has started a later election than the one that gave this server
    /// its role.
    pub fn is_of_later_election(&self, notification: &VoteNotification) -> bool {
        notification.state == ElectionState::Looking && notification.vote.round > self.round
    }

    /// Returns this server's initial vote.
    fn own_vote(&self, electorate: &Electorate<'_>) -> Vote {
        let Some(ElectionCandidate { zxid, epoch, disk }) = self.candidate else {
            return Vote::NONE;
        };
        let own = Vote { leader: self.me, zxid, round: 0, epoch };
        if disk == EmptyDiskPolicy::Votes {
            return own;
        }
        if disk == EmptyDiskPolicy::Abstains || self.missing_voters(electorate).next().is_some() {
            return Vote { zxid: Zxid::NONE, ..own };
        }

        // Votes for this server are invalid, because they date from before it lost its disk.
        let others = self.best_votes.values().copied();
        let others = others.filter(|vote| vote.zxid != Zxid::NONE && vote.leader != self.me);
        others
            .chain([own])
            .max_by_key(Vote::rank)
            .expect("the server's own vote is always included")
    }

    /// Returns the voters that have not sent a vote since this process started.
    pub fn missing_voters(&self, electorate: &Electorate<'_>) -> impl Iterator<Item = Sid> {
        let voters: Vec<Sid> = electorate.voters().collect();
        voters.into_iter().filter(|sid| *sid != self.me && !self.best_votes.contains_key(sid))
    }

    /// Returns whether this server is abstaining because it may have lost data.
    fn abstains(&self) -> bool {
        self.own.zxid == Zxid::NONE
    }

    /// Returns whether this server's promise can count toward a quorum. If its disk was empty, it
    /// must have heard from every voter before it voted.
    pub fn is_trusted(&self) -> bool {
        self.trusted
            || self.candidate.is_none_or(|candidate| candidate.disk == EmptyDiskPolicy::Votes)
    }

    /// Records a voter's vote. A server with an empty disk stops abstaining once it has heard from
    /// every voter.
    fn record_vote(
        &mut self,
        notification: &VoteNotification,
        electorate: &Electorate<'_>,
        out: &mut Vec<ElectionAction>,
    ) {
        let best = self.best_votes.entry(notification.from).or_insert(notification.vote);
        if notification.vote.rank() > best.rank() {
            *best = notification.vote;
        }
        if self.abstains() {
            let own = self.own_vote(electorate);
            if own.zxid != Zxid::NONE {
                self.own = own;
                let rounds = self.best_votes.values().map(|vote| vote.round);
                self.round = rounds.fold(self.round, i64::max);
                self.propose(Vote { round: self.round, ..own }, out);
            }
        }
    }

    /// Records the epoch of the established leader, which this server's vote reports from now on.
    pub fn on_established(&mut self, epoch: i64) {
        self.current.epoch = epoch;
    }

    /// Returns the monotonic time at which the next timer expires.
    pub fn deadline_ms(&self) -> i64 {
        match self.state {
            ElectionState::Looking => self.resend_at_ms.min(self.settle_at_ms.unwrap_or(i64::MAX)),
            _ => i64::MAX,
        }
    }

    /// Ends the election or resends this server's vote if the corresponding timer has expired.
    pub fn on_time(&mut self, now_ms: i64, out: &mut Vec<ElectionAction>) {
        if self.state != ElectionState::Looking {
            return;
        }
        if self.settle_at_ms.is_some_and(|at_ms| now_ms >= at_ms) {
            self.trusted = true;
            self.settle(self.proposal, out);
            return;
        }

        if now_ms >= self.resend_at_ms {
            if self.withdrawn_until_ms.is_some_and(|until_ms| now_ms >= until_ms) {
                // A new round makes the others repeat the votes that were ignored meanwhile.
                self.end_withdrawal(Vote { round: self.round.wrapping_add(1), ..self.own }, out);
            }
            if !std::mem::take(&mut self.heard_since_resend) {
                out.push(ElectionAction::Redial);
            }
            if self.abstains() && self.own.epoch == 0 {
                out.push(ElectionAction::ReportMissingVoters);
            }
            out.push(ElectionAction::Broadcast(self.proposal));
            self.resend_ms = (self.resend_ms * 2).min(RESEND_MS_MAX);
            self.resend_at_ms = now_ms + self.resend_ms;
        }
    }

    /// Stops waiting for a better vote if every voter either agrees with this server or is down.
    /// The candidate and a quorum must be running.
    pub fn stop_waiting_if_complete(
        &mut self,
        now_ms: i64,
        electorate: &Electorate<'_>,
        is_down: impl Fn(Sid) -> bool,
    ) {
        let Some(at_ms) = self.settle_at_ms else { return };
        let running: BTreeSet<Sid> = electorate.voters().filter(|sid| !is_down(*sid)).collect();
        let agrees =
            |sid: &Sid| self.received.get(sid).is_some_and(|ballot| ballot.vote == self.proposal);
        if running.iter().all(agrees)
            && running.contains(&self.proposal.leader)
            && electorate.is_quorum(&running)
        {
            self.settle_at_ms = Some(at_ms.min(now_ms));
        }
    }

    fn settle(&mut self, vote: Vote, out: &mut Vec<ElectionAction>) {
        self.current = Vote { round: self.round, ..vote };
        self.settle_at_ms = None;
        self.resend_at_ms = i64::MAX;
        self.withdrawn_until_ms = None;
        // An observer corrects its state afterward by calling `observe`.
        let leads = vote.leader == self.me;
        self.state = if leads { ElectionState::Leading } else { ElectionState::Following };
        self.received.clear();
        self.settled_votes.clear();
        out.push(ElectionAction::Settled(vote.leader));
    }

    /// Skips the election because the previous leader has named its successor. As in ZooKeeper, the
    /// vote's epoch is -1 until the new leader is established.
    pub fn designate(&mut self, leader: Sid, zxid: Zxid) {
        let mut decided = Vec::new();
        self.settle(Vote { leader, zxid, round: self.round, epoch: -1 }, &mut decided);
    }

    /// Changes this server's reported state from following to observing.
    pub fn observe(&mut self) {
        assert_eq!(self.state, ElectionState::Following, "a leader cannot observe");
        self.state = ElectionState::Observing;
    }

    /// Handles a notification from another server.
    pub fn on_notification(
        &mut self,
        now_ms: i64,
        notification: VoteNotification,
        electorate: &Electorate<'_>,
        out: &mut Vec<ElectionAction>,
    ) {
        if !electorate.is_voter(notification.from) {
            // Observers and joining servers learn who the leader is from this answer.
            let vote = Vote { round: self.round, ..self.current() };
            if notification.from != self.me && self.should_answer(&notification, vote) {
                out.push(ElectionAction::Send(notification.from, self.state, vote));
            }
            return;
        }
        if self.state != ElectionState::Looking {
            if notification.state == ElectionState::Looking && notification.from != self.me {
                out.push(ElectionAction::Send(notification.from, self.state, self.current));
            }
            return;
        }

        self.heard_since_resend = true;
        // A server under repair does not know which transactions it had, so its vote must not end
        // the wait of a server with an empty disk.
        let is_repairing = notification.vote.zxid == Zxid::NONE && notification.vote.epoch > 0;
        if notification.state == ElectionState::Looking
            && !notification.vote.is_for_non_voter(electorate)
            && !is_repairing
        {
            self.record_vote(&notification, electorate, out);
        }

        if notification.state == ElectionState::Looking
            && let Some(until_ms) = &mut self.withdrawn_until_ms
        {
            // The others may keep dialing this server for a long time, so the wait begins only now.
            *until_ms = (now_ms + WITHDRAWN_MS).min(*until_ms);
            if !self.may_replace_own(&notification.vote, electorate) {
                return;
            }
            self.end_withdrawal(notification.vote, out);
        }

        if notification.state == ElectionState::Looking && notification.vote.round < self.round {
            if notification.from != self.me {
                out.push(ElectionAction::Send(
                    notification.from,
                    ElectionState::Looking,
                    self.proposal,
                ));
            }
            return;
        }

        // A server that does not know yet that it is a voter votes for nobody. If its round is
        // ahead, this server must catch up, because the sender ignores votes from earlier rounds.
        let is_ahead =
            notification.state == ElectionState::Looking && notification.vote.round > self.round;
        let is_unaware = is_ahead && notification.vote.leader == NOBODY;
        if !electorate.is_voter(notification.vote.leader) && !is_unaware {
            return;
        }

        let (vote, is_outdated) = self.corrected(notification.vote);
        match notification.state {
            ElectionState::Looking => {
                self.on_looking(now_ms, VoteNotification { vote, ..notification }, electorate, out)
            }
            // These servers will fail to find their leader and then vote again.
            ElectionState::Following | ElectionState::Leading if is_outdated => {}
            ElectionState::Following | ElectionState::Leading => {
                self.on_settled(notification, electorate, out)
            }
            ElectionState::Observing => {}
        }
    }

    /// Lowers a vote for this server to its actual epoch and zxid, and returns whether that was
    /// necessary. Other servers may remember a zxid from before a truncation.
    fn corrected(&self, vote: Vote) -> (Vote, bool) {
        match self.candidate {
            Some(ElectionCandidate { zxid, epoch, disk: EmptyDiskPolicy::Votes })
                if vote.leader == self.me && (epoch, zxid) < (vote.epoch, vote.zxid) =>
            {
                (Vote { zxid, epoch, ..vote }, true)
            }
            _ => (vote, false),
        }
    }

    /// Returns whether to answer a non-voter.
    ///
    /// Two servers that do not both consider each other voters would reply to each other forever.
    /// An answer is therefore only repeated if the sender is looking for the leader.
    fn should_answer(&mut self, notification: &VoteNotification, answer: Vote) -> bool {
        if self.state != ElectionState::Looking && notification.state == ElectionState::Looking {
            return true;
        }
        if self.answered.len() >= NON_VOTERS_MAX {
            self.answered.clear();
        }
        let exchange = ((notification.state, notification.vote), (self.state, answer));
        self.answered.insert(notification.from, exchange) != Some(exchange)
    }

    fn beats(electorate: &Electorate<'_>, vote: &Vote, other: &Vote) -> bool {
        electorate.weight(vote.leader) != 0 && vote.rank() > other.rank()
    }

    fn on_looking(
        &mut self,
        now_ms: i64,
        notification: VoteNotification,
        electorate: &Electorate<'_>,
        out: &mut Vec<ElectionAction>,
    ) {
        // An abstaining server neither casts nor receives votes.
        if self.abstains() || notification.vote.zxid == Zxid::NONE {
            return;
        }

        if notification.vote.round > self.round {
            self.round = notification.vote.round;
            self.received.clear();
            self.settle_at_ms = None;
            let better = Self::beats(electorate, &notification.vote, &self.own);
            let vote = if better { notification.vote } else { self.own };
            self.propose(Vote { round: self.round, ..vote }, out);
        } else if Self::beats(electorate, &notification.vote, &self.proposal) {
            self.settle_at_ms = None;
            self.propose(notification.vote, out);
        } else if self.settle_at_ms.is_some() && notification.from != self.me {
            // Each further vote restarts the wait for a better one.
            self.settle_at_ms = Some(now_ms + self.settle_ms);
        }

        if Self::beats(electorate, &self.proposal, &notification.vote)
            && notification.from != self.me
        {
            // The sender may have ignored this server's vote because it was not looking yet.
            out.push(ElectionAction::Send(
                notification.from,
                ElectionState::Looking,
                self.proposal,
            ));
        }

        let ballot =
            ReceivedVote { state: ElectionState::Looking, vote: notification.vote, version: 0 };
        self.received.insert(notification.from, ballot);
        let expected =
            ReceivedVote { state: ElectionState::Looking, vote: self.proposal, version: 0 };
        if self.settle_at_ms.is_none() && Self::quorum_agrees(&self.received, &expected, electorate)
        {
            self.settle_at_ms = Some(now_ms + self.settle_ms);
        }
    }

    fn propose(&mut self, vote: Vote, out: &mut Vec<ElectionAction>) {
        self.proposal = vote;
        let own_ballot = ReceivedVote { state: ElectionState::Looking, vote, version: 0 };
        self.received.insert(self.me, own_ballot);
        out.push(ElectionAction::Broadcast(vote));
    }

    fn quorum_agrees(
        votes: &BTreeMap<Sid, ReceivedVote>,
        expected: &ReceivedVote,
        electorate: &Electorate<'_>,
    ) -> bool {
        let same = votes.iter().filter(|(_, ballot)| ballot.equals(expected));
        let sids: BTreeSet<Sid> = same.map(|(sid, _)| *sid).collect();
        electorate.is_quorum(&sids)
    }

    /// Returns whether a quorum follows a leader. A quorum of either membership is enough, because
    /// the proposed one may have failed without this server's knowledge, and discovery checks
    /// again.
    fn quorum_follows(
        votes: &BTreeMap<Sid, ReceivedVote>,
        expected: &ReceivedVote,
        electorate: &Electorate<'_>,
    ) -> bool {
        let agrees = |members: &EnsembleMembership| {
            Self::quorum_agrees(votes, expected, &members.electorate())
        };
        agrees(electorate.committed) || electorate.proposed.is_some_and(agrees)
    }

    fn is_leader_confirmed(&self, votes: &BTreeMap<Sid, ReceivedVote>, vote: &Vote) -> bool {
        if vote.leader == self.me {
            return self.round == vote.round;
        }
        votes.get(&vote.leader).is_some_and(|ballot| ballot.state == ElectionState::Leading)
    }

    fn on_settled(
        &mut self,
        notification: VoteNotification,
        electorate: &Electorate<'_>,
        out: &mut Vec<ElectionAction>,
    ) {
        let VoteNotification { from, state, vote, version } = notification;
        if vote.round == self.round {
            let ballot = ReceivedVote { state, vote, version: 0 };
            self.received.insert(from, ballot);
            if Self::quorum_follows(&self.received, &ballot, electorate)
                && self.is_leader_confirmed(&self.received, &vote)
            {
                self.join(vote, out);
                return;
            }
        }

        let ballot = ReceivedVote { state, vote, version };
        self.settled_votes.insert(from, ballot);
        if Self::quorum_follows(&self.settled_votes, &ballot, electorate)
            && self.is_leader_confirmed(&self.settled_votes, &vote)
        {
            self.round = vote.round;
            self.join(vote, out);
        }
    }

    /// Joins the leader that other servers have already elected.
    ///
    /// If this server could have voted for that leader, its promise counts as if it had, because
    /// the leader may need the promise for its quorum.
    fn join(&mut self, vote: Vote, out: &mut Vec<ElectionAction>) {
        self.trusted = !self.abstains() && vote.rank() >= self.own.rank();
        self.settle(vote, out);
    }
}

#[cfg(test)]
mod tests;
