//! Tests how one server adopts, stores and resumes its membership.

use zk_wire::Zxid;

use super::MembershipState;
use crate::config::{Config, EnsembleConfig};
use crate::effect::{Effect, Effects};
use crate::ids::StoredEpochs;
use crate::load::{LoadedState, StateLoader};
use crate::members::{EnsembleMembership, Sid};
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
    assert_eq!(member.restarted().proposed(), Some(logged));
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
