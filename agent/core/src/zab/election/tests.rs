//! Tests of the leader election on a simulated network.

use std::collections::VecDeque;

use super::ElectionState::{Following, Leading, Looking, Observing};
use super::*;
use crate::members::EnsembleMembership;

const SETTLE_MS: i64 = 25;

fn members(voters: Sid, observers: Sid) -> EnsembleMembership {
    let line = |sid: Sid| {
        let role = if sid > voters { "observer" } else { "participant" };
        format!("server.{sid}=h{sid}:1:2:{role}")
    };
    let lines: Vec<String> = (1..=voters + observers).map(line).collect();
    EnsembleMembership::parse(&lines.join("\n")).unwrap()
}

/// A group of servers whose notifications are delivered without delay.
struct TestNetwork {
    members: EnsembleMembership,
    elections: BTreeMap<Sid, LeaderElection>,
    queue: VecDeque<(Sid, VoteNotification)>,
    settled: BTreeMap<Sid, Sid>,
}

impl TestNetwork {
    fn new(members: EnsembleMembership) -> TestNetwork {
        TestNetwork {
            members,
            elections: BTreeMap::new(),
            queue: VecDeque::new(),
            settled: BTreeMap::new(),
        }
    }

    fn join(&mut self, now_ms: i64, sid: Sid, candidate: Option<ElectionCandidate>) {
        let mut election = LeaderElection::new(sid, SETTLE_MS);
        let mut actions = Vec::new();
        let electorate = self.members.electorate();
        election.start(now_ms, candidate, &electorate, &mut actions);
        self.elections.insert(sid, election);
        self.enqueue(sid, actions);
        self.deliver_all(now_ms);
    }

    fn enqueue(&mut self, from: Sid, actions: Vec<ElectionAction>) {
        for action in actions {
            match action {
                ElectionAction::Send(to, state, vote) => {
                    self.queue.push_back((to, VoteNotification { from, state, vote, version: 2 }));
                }
                ElectionAction::Broadcast(vote) => {
                    for to in self.members.voters().filter(|to| *to != from) {
                        let notification = VoteNotification {
                            from,
                            state: ElectionState::Looking,
                            vote,
                            version: 2,
                        };
                        self.queue.push_back((to, notification));
                    }
                }
                ElectionAction::Redial | ElectionAction::ReportMissingVoters => {}
                ElectionAction::Settled(leader) => {
                    assert_eq!(self.settled.insert(from, leader), None);
                }
            }
        }
    }

    fn deliver_all(&mut self, now_ms: i64) {
        while let Some((to, notification)) = self.queue.pop_front() {
            let Some(election) = self.elections.get_mut(&to) else { continue };
            let mut actions = Vec::new();
            let electorate = self.members.electorate();
            election.on_notification(now_ms, notification, &electorate, &mut actions);
            self.enqueue(to, actions);
        }
    }

    fn advance_to(&mut self, now_ms: i64) {
        let sids: Vec<Sid> = self.elections.keys().copied().collect();
        for sid in sids {
            let election = self.elections.get_mut(&sid).expect("the ID is a key of this map");
            let mut actions = Vec::new();
            if election.deadline_ms() <= now_ms {
                election.on_time(now_ms, &mut actions);
            }
            self.enqueue(sid, actions);
        }
        self.deliver_all(now_ms);
    }
}

fn candidate(epoch: i64, counter: u32) -> Option<ElectionCandidate> {
    Some(ElectionCandidate {
        zxid: Zxid::new(epoch as i32, counter),
        epoch,
        disk: EmptyDiskPolicy::Votes,
    })
}

fn empty_candidate() -> Option<ElectionCandidate> {
    Some(ElectionCandidate { zxid: Zxid::ZERO, epoch: 0, disk: EmptyDiskPolicy::WaitsForAllVotes })
}

#[test]
fn the_longest_history_wins_and_the_largest_id_breaks_ties() {
    let mut network = TestNetwork::new(members(3, 0));
    network.join(0, 1, candidate(2, 9));
    network.join(0, 2, candidate(2, 9));
    network.join(0, 3, candidate(1, 99));
    network.advance_to(SETTLE_MS);
    // The last server has missed the earlier notifications. The others answer when it sends its
    // own.
    network.advance_to(RESEND_MS_MIN);
    assert_eq!(network.settled, BTreeMap::from([(1, 2), (2, 2), (3, 2)]));
    let leader = &network.elections[&2];
    assert_eq!((leader.state(), leader.current().leader), (ElectionState::Leading, 2));
}

#[test]
fn an_election_needs_a_quorum_and_waits_for_a_better_vote() {
    let mut network = TestNetwork::new(members(5, 0));
    network.join(0, 1, candidate(1, 1));
    network.join(0, 2, candidate(1, 1));
    network.advance_to(1000);
    assert!(network.settled.is_empty(), "two of five voters are not a quorum");
    network.join(2000, 3, candidate(1, 1));
    network.advance_to(2000 + SETTLE_MS - 1);
    assert!(network.settled.is_empty());
    network.join(2000 + SETTLE_MS - 1, 4, candidate(1, 2));
    network.advance_to(2000 + SETTLE_MS);
    assert!(network.settled.is_empty(), "a better vote restarts the wait");
    network.advance_to(2000 + 2 * SETTLE_MS);
    assert_eq!(network.settled, BTreeMap::from([(1, 4), (2, 4), (3, 4), (4, 4)]));
}

#[test]
fn a_late_server_joins_the_established_leader() {
    let mut network = TestNetwork::new(members(3, 1));
    network.join(0, 1, candidate(1, 1));
    network.join(0, 2, candidate(1, 1));
    network.advance_to(SETTLE_MS);
    for sid in [1, 2] {
        network.elections.get_mut(&sid).unwrap().on_established(2);
    }
    // Server 3 has a longer log, but must not disrupt the established leader.
    network.join(1000, 3, candidate(1, 50));
    network.join(1000, 4, None);
    assert_eq!((network.settled[&3], network.settled[&4]), (2, 2));
    assert_eq!(network.elections[&3].current().epoch, 2);
}

/// Goal: a transaction that is on two of three servers survives when one of them gets a new disk
/// and the other is down. The server with the new disk must not elect the third server.
#[test]
fn an_empty_server_does_not_elect_a_candidate_that_may_lack_writes() {
    let mut network = TestNetwork::new(members(3, 0));
    network.join(0, 1, empty_candidate());
    network.join(0, 3, candidate(4, 7));
    for now_ms in (0..60_000).step_by(100) {
        network.advance_to(now_ms);
    }
    assert!(network.settled.is_empty(), "{:?}", network.settled);
    assert!(!network.elections[&1].is_trusted());
    assert_eq!(
        network.elections[&1].missing_voters(&network.members.electorate()).collect::<Vec<_>>(),
        [2]
    );
    network.join(60_000, 2, candidate(4, 9));
    for now_ms in (60_000..63_000).step_by(25) {
        network.advance_to(now_ms);
    }
    assert_eq!(network.settled, BTreeMap::from([(1, 2), (2, 2), (3, 2)]));
}

/// Goal: once an empty server has heard of the longest history, it does not help to elect a server
/// with a shorter one, even if the best candidate goes down again.
#[test]
fn an_empty_server_remembers_the_best_vote_that_it_received() {
    let mut network = TestNetwork::new(members(3, 0));
    network.join(0, 2, candidate(4, 9));
    network.join(0, 1, empty_candidate());
    network.elections.remove(&2);
    network.join(1000, 3, candidate(4, 7));
    for now_ms in (1000..30_000).step_by(100) {
        network.advance_to(now_ms);
    }
    assert!(network.settled.is_empty(), "{:?}", network.settled);
}

/// Goal: a server with an empty disk never votes for a server that is not a voter in its own
/// membership. It would never follow that server, so no leader would get a quorum.
#[test]
fn an_empty_server_votes_only_for_a_voter_of_its_own_configuration() {
    let three = members(3, 0);
    let four = members(4, 0);
    let hear =
        |election: &mut LeaderElection, members: &EnsembleMembership, from, leader, counter| {
            let vote = Vote { leader, zxid: Zxid::new(6, counter), round: 1, epoch: 6 };
            let notification =
                VoteNotification { from, state: ElectionState::Looking, vote, version: 2 };
            election.on_notification(0, notification, &members.electorate(), &mut Vec::new());
        };
    // Server 4 either was never a voter, or was a voter until the membership changed.
    for first in [&three, &four] {
        let mut election = LeaderElection::new(3, SETTLE_MS);
        election.start(0, empty_candidate(), &first.electorate(), &mut Vec::new());
        hear(&mut election, first, 2, 4, 11);
        if first.is_voter(4) {
            election.start(0, empty_candidate(), &three.electorate(), &mut Vec::new());
        }
        hear(&mut election, &three, 1, 1, 9);
        assert!(election.abstains(), "the history of server 2 is unknown: {election:?}");
        hear(&mut election, &three, 2, 2, 11);
        assert_eq!(election.current().leader, 2);
    }
}

#[test]
fn empty_servers_form_an_ensemble_once_all_are_running() {
    let mut network = TestNetwork::new(members(3, 0));
    network.join(0, 1, empty_candidate());
    network.join(0, 2, empty_candidate());
    for now_ms in (0..10_000).step_by(100) {
        network.advance_to(now_ms);
    }
    assert!(network.settled.is_empty(), "{:?}", network.settled);
    network.join(10_000, 3, empty_candidate());
    for now_ms in (10_000..13_000).step_by(25) {
        network.advance_to(now_ms);
    }
    assert_eq!(network.settled, BTreeMap::from([(1, 3), (2, 3), (3, 3)]));
    assert!(network.elections.values().all(LeaderElection::is_trusted));
}

#[test]
fn empty_servers_elect_the_server_that_has_data() {
    let mut network = TestNetwork::new(members(3, 0));
    network.join(0, 3, empty_candidate());
    network.join(0, 2, empty_candidate());
    network.join(0, 1, candidate(0, 500));
    for now_ms in (0..3_000).step_by(25) {
        network.advance_to(now_ms);
    }
    assert_eq!(network.settled, BTreeMap::from([(1, 1), (2, 1), (3, 1)]));
}

#[test]
fn one_voter_is_a_quorum_by_itself() {
    let mut network = TestNetwork::new(members(1, 0));
    network.join(0, 1, candidate(3, 3));
    network.advance_to(0);
    assert_eq!(network.settled, BTreeMap::from([(1, 1)]));
}

/// Goal: a server never claims transactions that it has truncated, even if others remember its
/// older vote. It also does not lead servers that expect those transactions.
#[test]
fn a_server_does_not_vote_for_itself_with_truncated_transactions() {
    let members = members(3, 0);
    let electorate = members.electorate();
    let mut election = LeaderElection::new(1, SETTLE_MS);
    let mut actions = Vec::new();
    let candidate = ElectionCandidate { zxid: Zxid(5), epoch: 1, disk: EmptyDiskPolicy::Votes };
    election.start(0, Some(candidate), &electorate, &mut actions);
    let remembered = Vote { leader: 1, zxid: Zxid(9), round: 1, epoch: 1 };
    for state in [ElectionState::Looking, ElectionState::Following] {
        for from in [2, 3] {
            let notification = VoteNotification { from, state, vote: remembered, version: 2 };
            election.on_notification(1, notification, &electorate, &mut actions);
            assert_eq!(election.current(), Vote { zxid: Zxid(5), ..remembered });
        }
    }
    assert!(!actions.contains(&ElectionAction::Settled(1)), "{actions:?}");
}

/// Goal: the promise of an empty server counts when the leader that it voted for settles first. It
/// does not count when the server has not heard every voter, or has heard of a longer history than
/// the leader's.
#[test]
fn an_empty_server_counts_when_its_leader_settles_first() {
    let members = members(3, 0);
    let electorate = members.electorate();
    let vote = Vote { leader: 3, zxid: Zxid::ZERO, round: 1, epoch: 0 };
    let longer = Vote { leader: 2, zxid: Zxid(9), ..vote };
    for (second_vote, counts) in [(Some(vote), true), (None, false), (Some(longer), false)] {
        let mut election = LeaderElection::new(1, SETTLE_MS);
        let mut actions = Vec::new();
        election.start(0, empty_candidate(), &electorate, &mut actions);
        let first = second_vote.map(|vote| (2, ElectionState::Looking, vote));
        let then = [
            (3, ElectionState::Looking, vote),
            (3, ElectionState::Leading, vote),
            (2, ElectionState::Following, vote),
        ];
        for (from, state, vote) in first.into_iter().chain(then) {
            election.on_notification(
                1,
                VoteNotification { from, state, vote, version: 2 },
                &electorate,
                &mut actions,
            );
        }
        assert!(actions.contains(&ElectionAction::Settled(3)), "{actions:?}");
        assert_eq!(election.is_trusted(), counts, "{second_vote:?}");
    }
}

/// Goal: the wait for a better vote ends early only if no better vote can arrive, and only if the
/// candidate and a quorum are running.
///
/// Method: servers 1, 4 and 5 of five vote for server 5.
#[test]
fn the_wait_ends_when_no_better_vote_can_come() {
    let members = members(5, 0);
    let electorate = members.electorate();
    let best = Vote { leader: 5, zxid: Zxid::new(1, 1), round: 1, epoch: 1 };
    // Each case lists the additional votes, the servers that are down, and whether the wait ends.
    type Case = (&'static [(Sid, Sid)], &'static [Sid], bool);
    let cases: [Case; 7] = [
        (&[(2, 5), (3, 5)], &[], true),
        (&[(2, 5)], &[3], true),
        (&[], &[2, 3], true),
        (&[(2, 5)], &[], false),
        (&[(2, 5), (3, 3)], &[], false),
        (&[(2, 5), (3, 5)], &[5], false),
        (&[], &[2, 3, 4], false),
    ];
    for (votes, down, ends) in cases {
        let mut election = LeaderElection::new(1, SETTLE_MS);
        let mut actions = Vec::new();
        election.start(0, candidate(1, 1), &electorate, &mut actions);
        for &(from, leader) in [(5, 5), (4, 5)].iter().chain(votes) {
            let vote = Vote { leader, ..best };
            let notification =
                VoteNotification { from, state: ElectionState::Looking, vote, version: 2 };
            election.on_notification(0, notification, &electorate, &mut actions);
        }
        election.stop_waiting_if_complete(0, &electorate, |sid| down.contains(&sid));
        let expected_ms = if ends { 0 } else { SETTLE_MS };
        assert_eq!(election.deadline_ms(), expected_ms, "{votes:?}, {down:?} down");
    }
}

/// Goal: a vote with the highest round, which all members adopt, does not prevent later elections.
#[test]
fn elections_continue_after_the_highest_round() {
    let mut network = TestNetwork::new(members(3, 0));
    network.join(0, 1, candidate(1, 1));
    network.join(0, 2, candidate(1, 1));
    let vote = Vote { leader: 2, zxid: Zxid::new(1, 1), round: i64::MAX, epoch: 1 };
    network.queue.push_back((
        1,
        VoteNotification { from: 3, state: ElectionState::Looking, vote, version: 2 },
    ));
    network.deliver_all(0);
    assert!(network.elections.values().all(|election| election.round == i64::MAX));
    for sid in [1, 2] {
        let mut actions = Vec::new();
        let election = network.elections.get_mut(&sid).unwrap();
        election.start(0, candidate(1, 1), &network.members.electorate(), &mut actions);
        network.enqueue(sid, actions);
    }
    network.deliver_all(0);
    network.advance_to(SETTLE_MS);
    assert_eq!(network.settled, BTreeMap::from([(1, 2), (2, 2)]));
}

/// Goal: voters with empty disks cannot mistake a withdrawn server that has data for an empty one.
#[test]
fn a_server_with_data_from_epoch_zero_does_not_withdraw() {
    let members = members(3, 0);
    for (epoch, zxid) in [(0, Zxid(5)), (1, Zxid::NONE)] {
        let mut election = LeaderElection::new(1, SETTLE_MS);
        election.withdraw();
        election.start(0, candidate(epoch, 5), &members.electorate(), &mut Vec::new());
        assert_eq!(election.current().zxid, zxid, "epoch {epoch}");
    }
}

#[test]
fn a_restarted_election_forgets_which_servers_had_a_leader() {
    let members = members(5, 0);
    let electorate = members.electorate();
    let mut election = LeaderElection::new(1, SETTLE_MS);
    let hear_from = |election: &mut LeaderElection, from: Sid| {
        let state = if from == 5 { ElectionState::Leading } else { ElectionState::Following };
        let vote = Vote { leader: 5, zxid: Zxid::new(1, 1), round: 9, epoch: 2 };
        let notification = VoteNotification { from, state, vote, version: 2 };
        election.on_notification(0, notification, &electorate, &mut Vec::new());
        election.state()
    };

    election.start(0, candidate(1, 1), &electorate, &mut Vec::new());
    hear_from(&mut election, 4);
    hear_from(&mut election, 5);
    election.start(0, candidate(1, 1), &electorate, &mut Vec::new());
    let states = [3, 4, 5].map(|from| hear_from(&mut election, from));
    assert_eq!(states, [ElectionState::Looking, ElectionState::Looking, ElectionState::Following]);
}

#[test]
fn the_answers_to_non_voters_are_remembered_up_to_a_limit() {
    let members = members(3, 0);
    let mut election = LeaderElection::new(1, SETTLE_MS);
    for from in 10..10 + 2 * NON_VOTERS_MAX as Sid {
        let state = ElectionState::Looking;
        let notification = VoteNotification { from, state, vote: Vote::NONE, version: 2 };
        election.on_notification(0, notification, &members.electorate(), &mut Vec::new());
        assert!((1..=NON_VOTERS_MAX).contains(&election.answered.len()));
    }
}

#[test]
fn each_further_vote_restarts_the_wait_for_a_better_one() {
    let members = members(5, 0);
    let mut election = LeaderElection::new(5, SETTLE_MS);
    election.start(0, candidate(1, 1), &members.electorate(), &mut Vec::new());
    let vote = election.current();
    for (from, now_ms) in [(1, 0), (2, 0), (3, 20)] {
        let notification =
            VoteNotification { from, state: ElectionState::Looking, vote, version: 2 };
        election.on_notification(now_ms, notification, &members.electorate(), &mut Vec::new());
    }
    assert_eq!(election.deadline_ms(), 20 + SETTLE_MS);
}

/// The election of server 1, whose peers the test plays.
struct ScriptedElection {
    members: EnsembleMembership,
    election: LeaderElection,
}

impl ScriptedElection {
    fn started(voters: Sid, candidate: Option<ElectionCandidate>) -> ScriptedElection {
        let election = LeaderElection::new(1, SETTLE_MS);
        let mut server = ScriptedElection { members: members(voters, 0), election };
        server.restart(candidate);
        server
    }

    fn restart(&mut self, candidate: Option<ElectionCandidate>) {
        self.election.start(0, candidate, &self.members.electorate(), &mut Vec::new());
    }

    fn hear(&mut self, from: Sid, state: ElectionState, vote: Vote) -> Vec<ElectionAction> {
        let notification = VoteNotification { from, state, vote, version: 2 };
        let mut actions = Vec::new();
        self.election.on_notification(0, notification, &self.members.electorate(), &mut actions);
        actions
    }

    fn advance_to(&mut self, now_ms: i64) -> Vec<ElectionAction> {
        let mut actions = Vec::new();
        self.election.on_time(now_ms, &mut actions);
        actions
    }
}

/// Returns a vote for a server that started as `candidate(1, counter)`.
fn vote_for(leader: Sid, counter: u32, round: i64) -> Vote {
    Vote { leader, zxid: Zxid::new(1, counter), round, epoch: 1 }
}

#[test]
fn a_quorum_must_agree_again_after_a_restart_a_later_round_or_a_better_vote() {
    let changes: [fn(&mut ScriptedElection); 3] = [
        |server| server.restart(candidate(1, 5)),
        |server| drop(server.hear(4, Looking, vote_for(4, 1, 2))),
        |server| drop(server.hear(4, Looking, vote_for(4, 9, 1))),
    ];
    for change in changes {
        let mut server = ScriptedElection::started(5, candidate(1, 5));
        server.hear(2, Looking, vote_for(1, 5, 1));
        server.hear(3, Looking, vote_for(1, 5, 1));
        assert_eq!(server.election.deadline_ms(), SETTLE_MS);
        change(&mut server);
        assert_eq!(server.advance_to(SETTLE_MS), []);
    }
}

#[test]
fn votes_for_different_histories_of_one_candidate_are_not_a_quorum() {
    let mut server = ScriptedElection::started(3, candidate(1, 5));
    server.hear(2, Looking, vote_for(1, 4, 1));
    assert_eq!(server.advance_to(SETTLE_MS), []);
}

#[test]
fn a_vote_from_an_earlier_round_is_answered_but_not_adopted() {
    let mut server = ScriptedElection::started(3, candidate(1, 5));
    server.restart(candidate(1, 5));
    let actions = server.hear(2, Looking, vote_for(2, 9, 1));
    assert_eq!(actions, [ElectionAction::Send(2, Looking, vote_for(1, 5, 2))]);
}

#[test]
fn a_vote_for_a_non_voter_is_ignored() {
    let mut server = ScriptedElection::started(3, candidate(1, 5));
    assert_eq!(server.hear(2, Looking, vote_for(4, 9, 7)), []);
    assert_eq!(server.election.current(), vote_for(1, 5, 1));
}

#[test]
fn a_server_that_settled_first_still_counts_in_its_round() {
    for (from, state, leader) in [(2, Leading, 2), (3, Following, 1)] {
        let mut server = ScriptedElection::started(5, candidate(1, 5));
        let vote = vote_for(leader, 5, 1);
        server.hear(4, Looking, vote);
        assert_eq!(server.hear(from, state, vote), [ElectionAction::Settled(leader)]);
    }
}

/// Method: two of five servers report a leader, and a third one does so in the next round.
#[test]
fn a_new_round_does_not_count_the_followers_of_the_previous_one() {
    let mut server = ScriptedElection::started(5, candidate(1, 5));
    server.hear(5, Leading, vote_for(5, 1, 1));
    server.hear(4, Following, vote_for(5, 1, 1));
    server.restart(candidate(1, 5));
    assert_eq!(server.hear(3, Following, vote_for(5, 1, 2)), []);

    // Here another server starts the next round, and server 4 has moved to a different leader.
    let mut server = ScriptedElection::started(5, candidate(1, 5));
    server.hear(5, Leading, vote_for(5, 1, 1));
    server.hear(4, Following, vote_for(5, 1, 1));
    server.hear(2, Looking, vote_for(2, 1, 2));
    server.hear(4, Following, vote_for(2, 1, 0));
    assert_eq!(server.hear(3, Following, vote_for(5, 1, 2)), []);
}

#[test]
fn a_server_that_joins_a_leader_reports_that_leaders_round() {
    let mut server = ScriptedElection::started(3, candidate(1, 5));
    let vote = vote_for(3, 5, 7);
    server.hear(2, Following, vote);
    assert_eq!(server.hear(3, Leading, vote), [ElectionAction::Settled(3)]);
    assert_eq!(server.hear(2, Looking, vote), [ElectionAction::Send(2, Following, vote)]);
    server.election.observe();
    assert_eq!(server.hear(2, Looking, vote), [ElectionAction::Send(2, Observing, vote)]);
}

#[test]
fn an_answer_to_a_non_voter_is_repeated_only_if_it_names_a_leader_or_the_election_is_new() {
    let mut server = ScriptedElection::started(3, candidate(1, 5));
    let ask_twice =
        |server: &mut ScriptedElection| [(); 2].map(|()| server.hear(9, Looking, Vote::NONE).len());
    assert_eq!(ask_twice(&mut server), [1, 0]);

    // The leader's round is earlier, so the next election has the same round as the first.
    server.hear(2, Following, vote_for(3, 5, 0));
    server.hear(3, Leading, vote_for(3, 5, 0));
    assert_eq!(ask_twice(&mut server), [1, 1]);
    server.restart(candidate(1, 5));
    assert_eq!(ask_twice(&mut server), [1, 0]);
}

#[test]
fn the_voters_are_redialed_after_a_full_interval_of_silence() {
    let mut server = ScriptedElection::started(5, candidate(1, 5));
    let redials = |server: &mut ScriptedElection| {
        server.advance_to(server.election.deadline_ms()).contains(&ElectionAction::Redial)
    };
    assert_eq!([redials(&mut server), redials(&mut server)], [false, true]);
    server.hear(2, Looking, vote_for(2, 1, 1));
    assert_eq!([redials(&mut server), redials(&mut server)], [false, true]);
}

#[test]
fn only_an_empty_server_reports_the_missing_voters() {
    for (own, reports) in [(empty_candidate(), true), (candidate(1, 5), false)] {
        let actions = ScriptedElection::started(3, own).advance_to(RESEND_MS_MIN);
        assert_eq!(actions.contains(&ElectionAction::ReportMissingVoters), reports);
    }
}

#[test]
fn an_empty_server_votes_for_the_best_history_in_the_latest_round() {
    let mut server = ScriptedElection::started(3, empty_candidate());
    for counter in [1, 9, 2] {
        assert_eq!(server.hear(2, Looking, vote_for(2, counter, 4)), []);
    }
    let actions = server.hear(3, Looking, vote_for(3, 5, 1));
    assert_eq!(actions[0], ElectionAction::Broadcast(vote_for(2, 9, 4)));
}

#[test]
fn an_empty_server_is_trusted_only_for_the_election_in_which_it_voted() {
    let mut server = ScriptedElection::started(3, empty_candidate());
    server.hear(2, Looking, vote_for(3, 5, 1));
    server.hear(3, Looking, vote_for(3, 5, 1));
    assert_eq!(server.advance_to(SETTLE_MS), [ElectionAction::Settled(3)]);
    assert!(server.election.is_trusted());

    server.restart(empty_candidate());
    server.election.designate(2, Zxid::ZERO);
    assert!(!server.election.is_trusted());
}

/// Returns one of three servers, which has withdrawn from round 2.
fn withdrawn_server() -> ScriptedElection {
    let mut server = ScriptedElection::started(3, candidate(1, 5));
    server.election.withdraw();
    server.restart(candidate(1, 5));
    server
}

#[test]
fn a_withdrawn_server_supports_only_another_candidate_that_has_its_transactions() {
    for (their_round, round) in [(1, 2), (7, 7)] {
        let mut server = withdrawn_server();
        for (leader, counter) in [(2, 4), (1, 5), (9, 5)] {
            assert_eq!(server.hear(2, Looking, vote_for(leader, counter, their_round)), []);
        }
        let actions = server.hear(3, Looking, vote_for(3, 5, their_round));
        assert_eq!(actions[0], ElectionAction::Broadcast(vote_for(3, 5, round)));
    }
}

#[test]
fn a_withdrawn_server_stands_again_in_a_new_round_if_no_candidate_can_replace_it() {
    let mut server = withdrawn_server();
    server.hear(2, Looking, vote_for(2, 4, 2));
    server.advance_to(RESEND_MS_MIN);
    assert_eq!(server.election.current().zxid, Zxid::NONE);

    let own = vote_for(1, 5, 3);
    assert!(server.advance_to(WITHDRAWN_MS).contains(&ElectionAction::Broadcast(own)));
    server.hear(2, Looking, own);
    assert_eq!(server.advance_to(WITHDRAWN_MS), [ElectionAction::Settled(1)]);
    assert_eq!(server.election.current(), own);
}

/// Goal: a server under repair may have lost transactions, so it cannot judge another candidate.
#[test]
fn a_withdrawn_server_that_must_abstain_supports_no_candidate() {
    let repairing =
        ElectionCandidate { zxid: Zxid::new(1, 5), epoch: 1, disk: EmptyDiskPolicy::Abstains };
    let mut server = withdrawn_server();
    server.restart(Some(repairing));
    assert_eq!(server.hear(2, Looking, vote_for(2, 1, 3)), []);
    assert_eq!(server.election.current().zxid, Zxid::NONE);
}

#[test]
fn a_withdrawal_ends_when_the_server_joins_a_leader() {
    let mut server = withdrawn_server();
    server.hear(2, Following, vote_for(3, 5, 2));
    server.hear(3, Leading, vote_for(3, 5, 2));
    server.restart(candidate(1, 5));
    assert_eq!(server.election.current(), vote_for(1, 5, 3));
}

#[test]
fn the_vote_is_resent_exactly_after_delays_that_double_up_to_a_limit() {
    let mut server = ScriptedElection::started(3, candidate(1, 5));
    for due_ms in [200, 600, 1_400, 3_000, 5_000, 7_000] {
        assert_eq!(server.election.deadline_ms(), due_ms);
        assert_eq!(server.advance_to(due_ms - 1), []);
        let resent = ElectionAction::Broadcast(vote_for(1, 5, 1));
        assert!(server.advance_to(due_ms).contains(&resent));
    }
    server.restart(candidate(1, 5));
    assert_eq!(server.election.deadline_ms(), RESEND_MS_MIN);
}

#[test]
fn only_a_looking_server_in_a_later_round_has_begun_a_later_election() {
    let server = ScriptedElection::started(3, candidate(1, 5));
    for (state, round, is_later) in [(Looking, 2, true), (Looking, 1, false), (Following, 2, false)]
    {
        let notification =
            VoteNotification { from: 2, state, vote: vote_for(2, 5, round), version: 2 };
        assert_eq!(server.election.is_of_later_election(&notification), is_later);
    }
}

/// Goal: a server that lists its own address twice does not talk to itself forever.
#[test]
fn a_server_never_answers_its_own_notification() {
    for voters in [members(3, 0), EnsembleMembership::parse("server.2=h2:1:2").unwrap()] {
        for (round, has_leader) in [(0, false), (1, false), (1, true)] {
            let mut server = ScriptedElection::started(3, candidate(1, 5));
            server.members = voters.clone();
            if has_leader {
                server.election.designate(2, Zxid::ZERO);
            }
            assert_eq!(server.hear(1, Looking, vote_for(1, 4, round)), []);
        }
    }
}

#[test]
fn a_server_joins_a_leader_only_if_the_leader_and_a_quorum_confirm_it() {
    for round in [1, 7] {
        for (senders, joins) in [
            (&[(5, Leading), (2, Following), (3, Following)][..], true),
            (&[(5, Leading), (2, Following)], false),
            (&[(5, Leading), (2, Following), (3, Observing)], false),
            (&[(4, Following), (2, Following), (3, Following)], false),
            (&[(5, Following), (2, Following), (3, Following)], false),
        ] {
            let mut server = ScriptedElection::started(5, candidate(1, 5));
            let mut actions = Vec::new();
            for (from, state) in senders {
                actions.extend(server.hear(*from, *state, vote_for(5, 5, round)));
            }
            let expected = Vec::from_iter(joins.then_some(ElectionAction::Settled(5)));
            assert_eq!(actions, expected, "{senders:?} in round {round}");
        }
    }
}

#[test]
fn a_server_answers_a_vote_only_if_its_own_is_better() {
    let own = vote_for(1, 5, 1);
    for (vote, expected) in [
        (vote_for(2, 4, 1), vec![ElectionAction::Send(2, Looking, own)]),
        (own, vec![]),
        (vote_for(2, 5, 1), vec![ElectionAction::Broadcast(vote_for(2, 5, 1))]),
        (Vote { zxid: Zxid::NONE, ..vote_for(2, 0, 9) }, vec![]),
        (Vote { round: 1, ..Vote::NONE }, vec![]),
        (Vote { round: 2, ..Vote::NONE }, {
            let next = vote_for(1, 5, 2);
            vec![ElectionAction::Broadcast(next), ElectionAction::Send(2, Looking, next)]
        }),
    ] {
        let mut server = ScriptedElection::started(3, candidate(1, 5));
        assert_eq!(server.hear(2, Looking, vote), expected, "{vote:?}");
    }
}

#[test]
fn a_voter_without_weight_is_never_proposed() {
    let groups = "\ngroup.1=1:2:3\nweight.1=1\nweight.2=0\nweight.3=1";
    for mut server in [ScriptedElection::started(3, candidate(1, 5)), withdrawn_server()] {
        server.members = EnsembleMembership::parse(&(members(3, 0).text + groups)).unwrap();
        let round = server.election.current().round;
        server.hear(2, Looking, vote_for(2, 9, round));
        assert_eq!(server.election.current().leader, 1);
    }
}

#[test]
fn a_new_server_without_data_can_withdraw() {
    let new = Some(ElectionCandidate { zxid: Zxid::ZERO, epoch: 0, disk: EmptyDiskPolicy::Votes });
    let mut server = ScriptedElection::started(3, new);
    server.election.withdraw();
    server.restart(new);
    assert_eq!(server.election.current().zxid, Zxid::NONE);
}
