//! Copies, moved hosts, outdated files and recoveries. The schedules are in `sim/operator/schedules.rs`.

use zk_tests::sim::{CopyKind, SimWorld};

#[test]
fn a_copy_of_any_member_has_no_effect() {
    for kind in CopyKind::ALL {
        for original in 0..3 {
            SimWorld::copy_runs_beside_the_ensemble(original, kind, false);
            SimWorld::copy_runs_beside_the_ensemble(original, kind, true);
        }
    }
}

#[test]
fn a_member_behind_nat_dials_the_addresses_of_its_file() {
    SimWorld::member_joins_from_behind_nat();
}

#[test]
fn no_server_leads_without_the_reconfig_of_its_membership() {
    SimWorld::only_voter_lacks_the_reconfig(false);
    SimWorld::only_voter_lacks_the_reconfig(true);
}

#[test]
fn reverted_files_are_an_edit_only_without_reconfig_enabled() {
    assert!(SimWorld::first_files_return(false));
    assert!(!SimWorld::first_files_return(true));
}

#[test]
fn equal_files_give_equal_voters_in_a_mixed_ensemble() {
    SimWorld::new_voter_restarts_in_a_mixed_ensemble();
}

#[test]
fn old_members_stop_when_they_reach_the_recovered_ensemble() {
    SimWorld::old_members_return(false);
    SimWorld::old_members_return(true);
}

#[test]
fn the_recovery_of_another_ensemble_stops_nobody() {
    SimWorld::unrelated_recovery_takes_an_address();
}

#[test]
fn a_recovered_server_takes_no_membership_from_an_old_member() {
    SimWorld::old_member_has_a_newer_membership(true);
    SimWorld::old_member_has_a_newer_membership(false);
}
