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
fn reverted_files_are_an_edit_only_if_they_have_matched_the_membership() {
    for reconfigs in [false, true] {
        assert!(SimWorld::first_files_return(reconfigs, true));
        assert!(!SimWorld::first_files_return(reconfigs, false));
    }
}

#[test]
fn a_voter_that_missed_a_resize_does_not_block_the_rollback() {
    SimWorld::voter_misses_a_resize(false);
    SimWorld::voter_misses_a_resize(true);
}

#[test]
fn a_file_that_missed_only_observers_still_counts() {
    SimWorld::files_miss_only_observers();
}

#[test]
fn templates_control_the_addresses_after_a_resize() {
    SimWorld::templates_replace_a_host_after_a_resize();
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
    SimWorld::i51_only_a_successor_stops_members();
}

#[test]
fn a_recovered_server_takes_no_membership_from_an_old_member() {
    SimWorld::old_member_has_a_newer_membership(true);
    SimWorld::old_member_has_a_newer_membership(false);
}
