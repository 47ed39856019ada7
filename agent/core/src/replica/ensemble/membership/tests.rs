//! Tests of a server that starts without a stored membership.

use zk_wire::Zxid;

use super::MembershipState;
use crate::config::{Config, EnsembleConfig};
use crate::effect::Effects;
use crate::ids::StoredEpochs;
use crate::members::{EnsembleMembership, Sid};
use crate::metrics::CoreMetrics;
use crate::replica::context::StepContext;
use crate::replica::ensemble::voting::ElectionDriver;
use crate::time::Now;
use crate::zab::election::{ElectionState, Vote};
use crate::zab::notification;

/// Returns a membership with the voters 1 to `count`.
fn voters(count: Sid) -> EnsembleMembership {
    let lines = (1..=count).map(|sid| format!("server.{sid}=h{sid}:1:2\n"));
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
        now: Now { mono_ms: 1, wall_ms: 1 },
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
