//! Tests how one server adopts, stores and resumes its membership.

use zk_wire::Zxid;

use super::MembershipState;
use crate::config::{Config, EnsembleConfig};
use crate::effect::{Effect, Effects};
use crate::hash::SeededRng;
use crate::ids::StoredEpochs;
use crate::load::{LoadedState, StateLoader};
use crate::members::{EnsembleMembership, KnownMemberships, Sid};
use crate::metrics::CoreMetrics;
use crate::provenance::StoredMembership;
use crate::replica::context::StepContext;
use crate::replica::ensemble::voting::ElectionDriver;
use crate::replica::pipeline::CommitPipeline;
use crate::time::Now;
use crate::zab::election::{ElectionState, Vote};
use crate::zab::notification;

const NOW: Now = Now { mono_ms: 1, wall_ms: 1 };

/// Returns a membership with the voters 1 to `count`.
fn voters(count: Sid) -> EnsembleMembership {
    let lines = (1..=count).map(|sid| format!("server.{sid}=h{sid}:1:2\n"));
    EnsembleMembership::parse(&String::from_iter(lines)).unwrap()
}

/// Numbers the hosts from 1. A `-` leaves out a number.
pub(super) fn on_hosts(hosts: &str) -> EnsembleMembership {
    let lines = hosts
        .split(' ')
        .zip(1..)
        .filter(|(host, _)| *host != "-")
        .map(|(host, sid)| format!("server.{sid}={host}:1:2\n"));
    EnsembleMembership::parse(&String::from_iter(lines)).unwrap()
}

/// Returns the configuration of server `me`, which has stored nothing.
pub(super) fn config(me: Sid, members: EnsembleMembership) -> EnsembleConfig {
    EnsembleConfig {
        me,
        members,
        proposed: None,
        stored_membership: None,
        provenance: Default::default(),
        init_ticks: 1,
        sync_ticks: 1,
        settle_ms: 1,
        ensemble_id: Default::default(),
        startup_nonce: 1,
        is_list_shared: false,
        empty_disk: Default::default(),
    }
}

/// Runs `test` on the empty server `me`, whose file lists four voters.
fn with_empty_server(
    me: Sid,
    test: impl FnOnce(&mut MembershipState, &mut StepContext, &mut ElectionDriver),
) {
    let member = config(me, voters(4));
    let mut cx = StepContext {
        now: NOW,
        config: &Config::default(),
        effects: &mut Effects::new(),
        metrics: &mut CoreMetrics::default(),
    };
    let mut membership = MembershipState::new(&member, false, StoredEpochs::default());
    test(&mut membership, &mut cx, &mut ElectionDriver::new(&member, 1_000));
}

#[test]
fn a_smaller_membership_waits_until_the_omitted_voter_has_been_heard() {
    let vote = Vote { leader: 2, zxid: Zxid::ZERO, round: 1, epoch: 1 };
    let mut payload = Vec::new();
    notification::put(ElectionState::Looking, vote, &voters(3).text, &mut payload);
    with_empty_server(1, |membership, cx, voting| {
        for (sender, would_skip) in [(2, true), (4, false)] {
            membership.record_peer(cx, voting, sender, true);
            assert_eq!(membership.would_skip_voter(&payload), would_skip);
        }
    });
}

#[test]
fn a_new_server_returns_to_its_file_only_in_a_mixed_ensemble() {
    for is_mixed in [false, true] {
        with_empty_server(4, |membership, cx, voting| {
            assert!(membership.adopt_from_leader(cx, voting, voters(3)));
            membership.record_peer(cx, voting, 1, !is_mixed);
            assert_eq!(membership.store(cx, voting), is_mixed);
            assert_eq!(membership.known().committed.is_voter(4), is_mixed);
        });
    }
}

/// Returns the membership that transaction `counter` of epoch 1 creates.
fn reconfigured(hosts: &str, counter: u32) -> EnsembleMembership {
    on_hosts(hosts).with_version(Zxid::new(1, counter).0)
}

/// Returns the configuration of server 1, which has stored `active` and has not changed its file.
fn with_stored(active: EnsembleMembership, file: EnsembleMembership) -> EnsembleConfig {
    let stored = StoredMembership {
        committed: active,
        proposed: None,
        file: file.clone(),
        template: None,
        edited: false,
        omits_quorum: false,
        legacy_voters: Default::default(),
        required: Zxid::ZERO,
    };
    EnsembleConfig { stored_membership: Some(stored), ..config(1, file) }
}

/// The membership of one server, with a disk that stores only `SaveMembership` effects.
struct TestMember {
    disk: EnsembleConfig,
    membership: MembershipState,
    voting: ElectionDriver,
    pipeline: CommitPipeline,
    /// The effects of the latest step.
    effects: Vec<Effect>,
}

impl TestMember {
    /// Starts a server that has entered epoch 2. Its stored membership is outdated if its
    /// provenance ends in epoch 1.
    fn start(disk: EnsembleConfig, is_dynamic: bool) -> TestMember {
        let epochs = StoredEpochs { accepted: 2, current: 2 };
        let membership = MembershipState::new(&disk, is_dynamic, epochs);
        let mut voting = ElectionDriver::new(&disk, 1_000);
        membership.announce(&mut voting);
        let LoadedState { tree, sessions, .. } = StateLoader::new(&Config::default()).finish();
        let pipeline = CommitPipeline::new(&Config::default(), tree, sessions, 0, NOW);
        TestMember { disk, membership, voting, pipeline, effects: Vec::new() }
    }

    fn restarted(&self) -> TestMember {
        TestMember::start(self.disk.clone(), self.membership.is_dynamic)
    }

    fn step<T>(
        &mut self,
        action: impl FnOnce(
            &mut MembershipState,
            &mut StepContext,
            &mut ElectionDriver,
            &mut CommitPipeline,
        ) -> T,
    ) -> T {
        let mut effects = Effects::new();
        let mut cx = StepContext {
            now: NOW,
            config: &Config::default(),
            effects: &mut effects,
            metrics: &mut CoreMetrics::default(),
        };
        let result = action(&mut self.membership, &mut cx, &mut self.voting, &mut self.pipeline);
        self.effects = effects.list;
        for effect in &self.effects {
            if let Effect::SaveMembership { list } = effect {
                self.disk.stored_membership = Some((**list).clone());
            }
        }
        result
    }

    fn activate(&mut self, members: EnsembleMembership) -> bool {
        self.step(|membership, cx, voting, _| membership.activate(cx, voting, members, None))
    }

    fn reload(&mut self, file: &EnsembleMembership) {
        self.step(|membership, cx, voting, _| membership.on_file_read(cx, voting, file));
    }

    fn enter_epoch(&mut self) {
        self.step(|membership, cx, voting, _| membership.store(cx, voting));
    }

    /// Delivers a ZooKeeper server's notification, and returns whether the servers have changed.
    fn hear_of(&mut self, text: &str) -> bool {
        let vote = Vote { leader: 2, zxid: Zxid::ZERO, round: 1, epoch: 1 };
        let mut payload = Vec::new();
        notification::put(ElectionState::Looking, vote, text, &mut payload);
        self.step(|membership, cx, voting, pipeline| {
            membership.adopt_from_notification(cx, voting, pipeline, &payload)
        })
    }

    /// Loads a tree whose `/zookeeper/config` contains `members`.
    fn load_tree_with(&mut self, members: &EnsembleMembership) {
        self.pipeline.update_config_znode(members, NOW);
        self.membership.on_loaded(&mut self.pipeline, NOW);
    }

    /// Returns the hosts of the active membership.
    fn hosts(&self) -> String {
        let servers = self.membership.known().committed.servers.values();
        Vec::from_iter(servers.map(|member| member.quorum[0].0.as_str())).join(" ")
    }

    fn proposed(&self) -> Option<EnsembleMembership> {
        self.membership.known().proposed.clone()
    }

    /// Returns whether the latest step has asked for the ports to be updated.
    fn moves_ports(&self) -> bool {
        self.effects.iter().any(|effect| matches!(effect, Effect::MembershipActivated { .. }))
    }
}

/// Starts server 1 of three, whose file matches the membership from transaction 5.
fn one_of_three(is_dynamic: bool) -> TestMember {
    TestMember::start(with_stored(reconfigured("a b c", 5), on_hosts("a b c")), is_dynamic)
}

#[test]
fn a_proposal_survives_a_restart_unless_its_transaction_is_lost() {
    let mut member = one_of_three(false);
    let next = reconfigured("a b c d", 9);
    member.step(|membership, cx, voting, _| membership.propose(cx, voting, next.clone()));
    let joining = &next.servers[&4].election;
    let dials_joining_server = member
        .effects
        .iter()
        .any(|effect| matches!(effect, Effect::Dial { addresses, .. } if addresses == joining));
    assert!(dials_joining_server, "{:?}", member.effects);

    for (logged, expected) in [(9, Some(next)), (8, None)] {
        member
            .step(|membership, cx, _, _| membership.forget_lost_proposal(cx, Zxid::new(1, logged)));
        assert_eq!(member.restarted().proposed(), expected);
    }
}

#[test]
fn only_a_newer_membership_with_other_servers_ends_the_role() {
    let mut member = one_of_three(false);
    for (hosts, counter) in [("a b", 4), ("a b", 5), ("a b c", 6)] {
        assert!(!member.activate(reconfigured(hosts, counter)));
        assert_eq!(member.hosts(), "a b c");
    }
    member.voting.election.designate(3, Zxid::ZERO);
    assert!(member.activate(reconfigured("a b", 7)));
}

#[test]
fn a_server_cannot_lead_without_the_reconfig_that_its_leader_has_reported() {
    let mut member = one_of_three(false);
    let newer = reconfigured("a b c d", 9);
    member.step(|membership, cx, voting, _| membership.adopt_from_leader(cx, voting, newer));
    assert_eq!(member.restarted().membership.required(), Zxid::new(1, 9));
}

#[test]
fn an_edit_waits_without_moving_ports_and_becomes_stale_after_another_change() {
    let mut member = one_of_three(false);
    member.reload(&on_hosts("a b c d"));
    assert!(member.membership.list_status().is_edit && !member.moves_ports());
    member.reload(&on_hosts("a b c d"));
    assert!(member.effects.is_empty(), "the file is unchanged: {:?}", member.effects);

    member.activate(reconfigured("a b c - e", 9));
    assert!(!member.membership.list_status().is_edit && member.moves_ports());
}

#[test]
fn a_file_that_the_leader_corrects_is_an_edit_only_on_a_server_with_data() {
    let file = on_hosts("a b c d");
    for (disk, is_edit) in
        [(with_stored(file.clone(), file.clone()), true), (config(1, file), false)]
    {
        let mut member = TestMember::start(disk, false);
        let theirs = on_hosts("a b c");
        member.step(|membership, cx, voting, _| membership.adopt_from_leader(cx, voting, theirs));
        assert_eq!(member.hosts(), "a b c");
        assert_eq!(member.membership.list_status().is_edit, is_edit);
    }
}

#[test]
fn a_server_with_a_foreign_list_serves_once_a_reconfig_adds_it() {
    let mut disk = with_stored(reconfigured("- b c d", 5), on_hosts("a - c - e"));
    disk.stored_membership.as_mut().unwrap().omits_quorum = true;
    let mut member = TestMember::start(disk, true);
    assert!(member.membership.refuses_clients());

    member.activate(reconfigured("a b c d - f", 9));
    assert!(!member.membership.refuses_clients());
    assert_eq!(member.membership.warning(), None, "the server has rewritten its file");
}

#[test]
fn a_server_with_a_foreign_list_remembers_it_through_a_reconfig_of_others() {
    let mut disk = with_stored(reconfigured("- b c d", 5), on_hosts("a - c - e"));
    disk.stored_membership.as_mut().unwrap().omits_quorum = true;
    let mut member = TestMember::start(disk, true);
    member.activate(reconfigured("- b c d - f", 9));
    assert!(member.membership.refuses_clients());
    assert!(member.disk.stored_membership.unwrap().omits_quorum);
}

#[test]
fn a_removed_server_refuses_clients_once_its_old_file_is_restored() {
    let old = reconfigured("a b c", 5);
    let mut member = TestMember::start(with_stored(old.clone(), old.clone()), true);
    member.activate(reconfigured("- - c d e", 9));
    assert!(!member.membership.refuses_clients());
    member.reload(&old);
    assert!(member.membership.refuses_clients());
}

#[test]
fn only_the_connection_to_a_moved_member_is_closed() {
    let mut member = one_of_three(false);
    member.step(|membership, cx, voting, _| {
        voting.with_links(cx, membership.known(), |links, out| {
            links.send(2, b"vote", out);
            links.send(3, b"vote", out);
        })
    });
    member.reload(&on_hosts("a b z"));
    assert_eq!(Vec::from_iter(member.voting.links.known()), [2]);
}

#[test]
fn the_addresses_in_a_dynamic_file_apply_unless_the_file_is_older() {
    for (counter, hosts) in [(4, "a b c"), (5, "a b z")] {
        let active = reconfigured("a b c", 5);
        let mut member = TestMember::start(with_stored(active.clone(), active), true);
        member.reload(&reconfigured("a b z", counter));
        assert_eq!(member.hosts(), hosts);
    }
}

/// Method: as in an earlier release, the stored record has the file but no separate template.
#[test]
fn a_template_that_was_current_can_be_edited_while_the_server_is_stopped() {
    let mut disk = with_stored(reconfigured("a b c", 5), on_hosts("a b c"));
    disk.members = on_hosts("a b z");
    assert_eq!(TestMember::start(disk, true).hosts(), "a b z");
}

#[test]
fn the_ports_move_to_the_stored_address_if_the_file_is_superseded() {
    for (file, moves) in [("old b c", true), ("a b old", false)] {
        let disk = with_stored(reconfigured("a b c", 5), reconfigured(file, 4));
        let mut member = TestMember::start(disk, true);
        for expected in [moves, false] {
            member.step(|membership, cx, _, _| membership.save_if_changed(cx));
            assert_eq!(member.moves_ports(), expected, "{file}");
        }
    }
}

#[test]
fn a_moved_copy_learns_the_missing_addresses_from_notifications() {
    let mut disk = with_stored(reconfigured("a b c", 5), on_hosts("a b c"));
    disk.members = on_hosts("x y");
    let mut member = TestMember::start(disk, false);
    member.hear_of(&on_hosts("x other z").text);
    assert_eq!(member.hosts(), "x y z");
    assert_eq!(member.restarted().hosts(), "x y z");
}

#[test]
fn a_zookeeper_membership_without_a_version_is_not_adopted() {
    let mut member = TestMember::start(config(1, on_hosts("a b c")), true);
    assert!(!member.hear_of("server.1=a:1:2\nserver.2=b:1:2"));
    assert_eq!(member.hosts(), "a b c");
}

#[test]
fn a_replacement_host_keeps_its_own_address_when_it_adopts_a_membership() {
    for counter in [0, 5] {
        let mut member = TestMember::start(config(1, on_hosts("new b c")), true);
        member.hear_of(&reconfigured("a b z", counter).text);
        assert_eq!(member.hosts(), "new b z");
    }
}

/// Goal: the server cannot lead a second ensemble of the servers that have missed the reconfig.
#[test]
fn a_logged_reconfig_is_proposed_again_when_an_older_membership_is_adopted() {
    let logged = reconfigured("a - - d e", 9);
    let mut member = one_of_three(true);
    member.load_tree_with(&logged);
    assert_eq!(member.proposed(), None);

    assert!(member.hear_of(&reconfigured("a b c d", 7).text));
    assert_eq!(member.proposed(), Some(logged.clone()));
    let proposal = Effect::MembershipProposed { members: Box::new(logged.clone()) };
    assert!(member.effects.contains(&proposal), "the shell is not told: {:?}", member.effects);
    assert_eq!(member.restarted().proposed(), Some(logged));
}

/// Goal: a reconfig that ZooKeeper or an earlier release has begun still needs its quorum.
#[test]
fn a_proposal_in_a_dynamic_file_applies_unless_a_current_record_has_its_own() {
    let in_record = reconfigured("a b c - e", 8);
    let in_file = reconfigured("a b c d", 9);
    let active = reconfigured("a b c", 5);
    let without_proposal = with_stored(active.clone(), active.clone());
    let mut current = without_proposal.clone();
    current.stored_membership.as_mut().unwrap().proposed = Some(in_record.clone());
    let mut outdated = current.clone();
    outdated.provenance.floor = Zxid::new(1, 5);
    let behind_file = EnsembleConfig { members: reconfigured("a b c", 6), ..current.clone() };

    for (record, disk, expected) in [
        ("missing", config(1, active), &in_file),
        ("without a proposal", without_proposal, &in_file),
        ("current", current, &in_record),
        ("outdated", outdated, &in_file),
        ("older than the file", behind_file, &in_file),
    ] {
        let disk = EnsembleConfig { proposed: Some(in_file.clone()), ..disk };
        let proposed = TestMember::start(disk, true).proposed();
        assert_eq!(proposed.as_ref(), Some(expected), "the record is {record}");
    }
}

/// Starts a server with `reconfigEnabled` whose data an earlier release has used in the meantime.
fn after_a_downgrade() -> TestMember {
    let mut disk = with_stored(reconfigured("a b c", 5), on_hosts("a b c"));
    disk.provenance.floor = Zxid::new(1, 5);
    TestMember::start(disk, true)
}

#[test]
fn a_reconfig_that_an_earlier_release_has_logged_is_proposed_at_startup() {
    let logged = reconfigured("a b c d", 9);
    let mut member = after_a_downgrade();
    member.load_tree_with(&logged);
    assert_eq!(member.proposed(), Some(logged));
}

#[test]
fn a_template_applies_again_once_an_outdated_server_has_a_leader() {
    for (has_leader, hosts) in [(false, "a b c"), (true, "a b z")] {
        let mut member = after_a_downgrade();
        if has_leader {
            member.enter_epoch();
        }
        member.reload(&on_hosts("a b z"));
        assert_eq!(member.hosts(), hosts);
    }
}

#[test]
fn a_possible_copy_stops_reporting_itself_once_it_has_a_leader() {
    let mut member = TestMember::start(with_stored(reconfigured("a b c", 5), on_hosts("a")), false);
    assert!(member.voting.trailer.process.may_be_copy);
    member.enter_epoch();
    assert!(!member.voting.trailer.process.may_be_copy);
    assert!(member.effects.is_empty(), "the record is unchanged: {:?}", member.effects);
}

#[test]
fn a_membership_is_binding_only_while_every_voter_stores_it() {
    let mut member = one_of_three(false);
    for stores in [false, true] {
        member.step(|membership, cx, voting, _| membership.record_peer(cx, voting, 2, stores));
        assert_eq!(member.voting.trailer.is_binding, stores);
        assert_eq!(member.restarted().voting.trailer.is_binding, stores);
    }
}

#[test]
fn an_unchanged_file_undoes_no_move_in_a_mixed_ensemble() {
    let mut disk = with_stored(reconfigured("a b z", 5), on_hosts("a b c"));
    disk.stored_membership.as_mut().unwrap().legacy_voters.insert(2);
    assert_eq!(TestMember::start(disk, false).hosts(), "a b z");
}

/// Returns a membership of some of the servers 1 to 4, a few of which have moved or only observe.
fn random_membership(rng: &mut SeededRng, has_own_line: bool) -> EnsembleMembership {
    let mut text = String::new();
    for sid in 1..=4 {
        let is_required = sid == 2 || sid == 1 && has_own_line;
        if is_required || rng.below(3) > 0 {
            let host = if rng.below(6) == 0 { "moved" } else { "h" };
            let role = if sid != 2 && rng.below(6) == 0 { ":observer" } else { "" };
            text += &format!("server.{sid}={host}{sid}:1:2{role}\n");
        }
    }
    EnsembleMembership::parse(&text).unwrap()
}

impl TestMember {
    /// Checks that the disk, the ports and the notifications follow the membership in memory.
    fn check_published(&self, before: &KnownMemberships) {
        let MembershipState { known, required, .. } = &self.membership;
        assert!(known.committed.version >= before.committed.version);
        assert!(known.proposed.as_ref().is_none_or(|next| next.version > known.committed.version));
        assert!(known.edited.as_ref().is_none_or(|edit| !edit.same_roles(&known.committed)));

        let stored = self.disk.stored_membership.as_ref().unwrap();
        assert_eq!((&stored.committed, &stored.proposed), (&known.committed, &known.proposed));
        assert_eq!((&stored.file, stored.required), (self.membership.file(), *required));
        assert_eq!(stored.edited, known.edited.is_some());
        assert_eq!(self.moves_ports(), known.committed != before.committed);
        if known.proposed.is_some() && known.newest().version != before.newest().version {
            let is_proposal = |effect: &Effect| matches!(effect, Effect::MembershipProposed { .. });
            assert!(self.effects.iter().any(is_proposal));
        }
        for effect in &self.effects {
            if let Effect::MembershipActivated { kept, .. } = effect {
                let is_newer = known.committed.version > before.committed.version;
                assert!(!kept || is_newer && self.membership.is_dynamic);
            }
        }

        assert_eq!(self.voting.trailer.version, known.committed.version);
        let announced = EnsembleMembership::parse(&self.voting.membership_text).unwrap();
        let version = if self.membership.is_dynamic { known.committed.version } else { 0 };
        assert_eq!(announced.version, version);
        assert!(announced.same_roles(&known.committed));
        assert!(!self.membership.refuses_clients() || self.membership.warning().is_some());
    }
}

/// Goal: every change is stored and announced, and only a reconfig changes the roles.
/// Method: apply random edits, proposals, activations and notifications to one server.
#[test]
fn random_changes_are_stored_and_announced() {
    for seed in 0..300 {
        assert!(std::panic::catch_unwind(|| check_random_changes(seed)).is_ok(), "seed {seed}");
    }
}

fn check_random_changes(seed: u64) {
    let rng = &mut SeededRng::new(seed);
    let mut member = one_of_three(seed.is_multiple_of(2));
    member.step(|membership, cx, _, _| membership.save_if_changed(cx));
    for counter in 6..14 {
        let before = member.membership.known().clone();
        let version = Zxid::new(1, counter - 3 * rng.below(2) as u32).0;
        let next = random_membership(rng, false).with_version(version);
        let mut expected = &before.committed;
        let mut proposed = before.proposed.as_ref();
        let is_newer = version > expected.version;
        match rng.below(4) {
            0 => member.reload(&random_membership(rng, true)),
            1 => {
                let next_clone = next.clone();
                member.step(|state, cx, voting, _| state.propose(cx, voting, next_clone));
                if version != before.newest().version && version >= expected.version {
                    proposed = is_newer.then_some(&next);
                }
            }
            2 => {
                member.activate(next.clone());
                expected = if is_newer { &next } else { expected };
            }
            _ => {
                member.hear_of(&next.text);
                let adopts = is_newer && member.membership.is_dynamic;
                expected = if adopts { &next } else { expected };
            }
        }
        let known = member.membership.known();
        assert_eq!(known.committed.version, expected.version);
        assert!(known.committed.same_roles(expected));
        let proposed = proposed.map(|next| next.version).filter(|at| *at > expected.version);
        assert_eq!(known.proposed.as_ref().map(|next| next.version), proposed);
        member.check_published(&before);
    }
}

#[test]
fn an_edit_moves_a_server_in_the_proposed_membership_too() {
    let mut member = one_of_three(false);
    let next = reconfigured("a b c d", 9);
    member.step(|membership, cx, voting, _| membership.propose(cx, voting, next));
    member.reload(&on_hosts("a b z"));
    assert_eq!(member.proposed(), Some(reconfigured("a b z d", 9)));
}

#[test]
fn a_leader_corrects_the_observers_only_of_a_server_that_is_no_voter() {
    let theirs = EnsembleMembership::parse(&(voters(3).text + "\nserver.5=h5:1:2:observer"));
    let own = EnsembleMembership::parse(&(voters(3).text + "\nserver.4=h4:1:2:observer")).unwrap();
    for (me, adopts) in [(1, false), (4, true)] {
        let mut member = TestMember::start(config(me, own.clone()), false);
        for expected in [adopts, false] {
            let theirs = theirs.clone().unwrap();
            let adopted =
                member.step(|state, cx, voting, _| state.adopt_from_leader(cx, voting, theirs));
            assert_eq!(adopted, expected, "server {me}");
        }
    }
}

#[test]
fn a_reconfig_is_required_once_its_sender_has_proven_it() {
    let newer = reconfigured("a b c d", 9);
    for (counter, required) in [(8, Zxid::ZERO), (9, Zxid::new(1, 9))] {
        let mut member = one_of_three(true);
        let vote = Vote { leader: 2, zxid: Zxid::new(1, counter), round: 1, epoch: 1 };
        let mut payload = Vec::new();
        notification::put(ElectionState::Looking, vote, &newer.text, &mut payload);
        assert!(member.step(|membership, cx, voting, pipeline| {
            membership.adopt_from_notification(cx, voting, pipeline, &payload)
        }));
        assert_eq!(member.membership.required(), required);
    }
}

#[test]
fn only_a_voter_can_make_the_ensemble_mixed() {
    for (sid, is_recorded) in [(2, true), (4, true), (5, true), (6, false)] {
        let disk = with_stored(reconfigured("a b c", 5), on_hosts("a - c d"));
        let mut member = TestMember::start(disk, false);
        let next = reconfigured("a b c - e", 9);
        member.step(|membership, cx, voting, _| membership.propose(cx, voting, next));
        member.step(|membership, cx, voting, _| membership.record_peer(cx, voting, sid, false));
        assert_eq!(member.membership.is_binding(), sid != 2);
        let stored = member.disk.stored_membership.unwrap();
        assert_eq!(stored.legacy_voters.contains(&sid), is_recorded, "server {sid}");
    }
}

#[test]
fn a_server_takes_its_own_move_from_a_stale_template_once_a_peer_has() {
    for (theirs, counter, hosts) in
        [("x b c", 5, "x b c"), ("x b c", 4, "a b c"), ("a b c", 5, "a b c"), ("x b z", 5, "a b c")]
    {
        let mut disk = with_stored(reconfigured("a b c", 5), reconfigured("a b c", 5));
        disk.stored_membership.as_mut().unwrap().template = Some(on_hosts("a b"));
        disk.members = on_hosts("x b c");
        let mut member = TestMember::start(disk, true);
        assert_eq!(member.hosts(), "a b c");
        member.hear_of(&reconfigured(theirs, counter).text);
        assert_eq!(member.hosts(), hosts, "{theirs} at {counter}");
    }
}

#[test]
fn a_wildcard_or_a_missing_client_address_is_no_move() {
    for (listed, active, has_moved) in [
        ("a:1:2", "a:1:2", false),
        ("b:1:2", "a:1:2", true),
        ("a:9:2", "a:1:2", true),
        ("a:1:9", "a:1:2", true),
        ("0.0.0.0:1:2", "a:1:2", false),
        ("a:1:2", "0.0.0.0:1:2", false),
        ("0.0.0.0:1:9", "a:1:2", true),
        ("a:1:2", "a:1:2;3", false),
        ("a:1:2;3", "a:1:2;3", false),
        ("a:1:2;9", "a:1:2;3", true),
    ] {
        let [file, members] = [listed, active]
            .map(|line| EnsembleMembership::parse(&format!("server.1={line}")).unwrap());
        assert_eq!(super::list::describes(&file, &members), !has_moved, "{listed}, {active}");
    }
}

#[test]
fn the_warning_names_the_difference_and_its_remedy() {
    let parse = |extra: &str| {
        EnsembleMembership::parse(&format!("{}\n{extra}", on_hosts("a b c").text)).unwrap()
    };
    let three = on_hosts("a b c");
    let observed = parse("server.4=d:1:2:observer");
    for (active, file, is_dynamic, parts) in [
        (reconfigured("a b c", 5), three.clone(), false, &[][..]),
        (three.clone(), observed.clone(), false, &[]),
        (reconfigured("a b c", 5), observed, false, &["observers [4]", "save-list"]),
        (reconfigured("a b c", 5), parse("group.1=1:2:3"), false, &["groups or weights"]),
        (reconfigured("a b c d", 5), three.clone(), false, &["voters [1, 2, 3],", "save-list"]),
        (reconfigured("a b c d", 5), three.clone(), true, &["without a version"]),
        (reconfigured("a b c d", 5), reconfigured("a b c", 4), true, &["and reload before"]),
        (reconfigured("- b c", 5), three, false, &["is not a member"]),
        (reconfigured("a b c", 5), on_hosts("a"), false, &["names no other member"]),
    ] {
        let member = TestMember::start(with_stored(active, file), is_dynamic);
        let warning = member.membership.warning().unwrap_or_default();
        assert_eq!(warning.is_empty(), parts.is_empty(), "{parts:?}: {warning}");
        assert!(parts.iter().all(|part| warning.contains(part)), "{parts:?}: {warning}");
    }

    for (stores, part) in [(true, "the change waits"), (false, "a voter runs ZooKeeper")] {
        let mut member = one_of_three(false);
        member.step(|membership, cx, voting, _| membership.record_peer(cx, voting, 2, stores));
        member.reload(&on_hosts("a b c d"));
        assert!(member.membership.warning().unwrap().contains(part), "{part}");
    }
}

#[test]
fn an_edit_is_deliberate_if_it_was_reloaded_or_only_removes_servers_from_a_shared_list() {
    for (file, is_list_shared, is_reloaded, is_deliberate) in [
        ("a b c d", false, true, true),
        ("a b c d", true, false, false),
        ("a b", true, false, true),
        ("a b", false, true, false),
    ] {
        let mut disk = with_stored(reconfigured("a b c", 5), on_hosts("a b c"));
        disk.is_list_shared = is_list_shared;
        if !is_reloaded {
            disk.members = on_hosts(file);
        }
        let mut member = TestMember::start(disk, false);
        member.reload(&on_hosts(file));
        let origin = member.membership.list_status().origin.unwrap();
        assert_eq!(origin.is_deliberate, is_deliberate, "{file} {is_list_shared} {is_reloaded}");
    }
}

#[test]
fn a_reloaded_edit_is_no_longer_deliberate_after_a_restart() {
    let mut member = one_of_three(false);
    member.disk.members = on_hosts("a b c d");
    member.reload(&on_hosts("a b c d"));
    assert!(!member.restarted().membership.list_status().origin.unwrap().is_deliberate);
}
