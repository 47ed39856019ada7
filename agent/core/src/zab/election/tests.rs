//! Tests of the leader election on a simulated network.

use std::collections::VecDeque;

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
