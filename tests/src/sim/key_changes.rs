//! Scenarios in which a client must keep its session although a change of the key is disturbed.

use zk_core::config::LocalSessionMode;
use zk_core::leader_command::LeaderCommand;
use zk_core::session_key::KeyChoice;
use zk_wire::request::flags::EPHEMERAL;

use super::SimWorld;
use super::disk::CrashKind;
use super::key_use::KeyUse;

/// Returns an ensemble with a key, and its leader, to which client 0 is connected.
///
/// The leader logs no resumes, so the newest transaction does not reveal who has the newest key.
fn keyed_ensemble() -> (SimWorld, usize) {
    let mut world = SimWorld::scripted_with(|plan| {
        plan.session_keys = Some(KeyUse::Always);
        plan.hold_ms = 0;
        plan.timeout_ms = 20_000;
    });
    let leader = world.leader();
    world.run_for(1_000);
    world.attach(0, leader);
    world.run_for(500);
    (world, leader)
}

/// Orders a new key, and waits until the leader has closed the connection of client 0.
fn begin_change(world: &mut SimWorld, leader: usize) {
    world.order(leader, &LeaderCommand::ChangeSessionKey(KeyChoice::NewKey));
    assert!(world.run_until(1_000, |world| world.connection(0).is_none()), "not disconnected");
}

/// Gives client 0 a password whose key the follower with the higher ID has not received. Returns
/// that follower.
fn move_past_a_follower(world: &mut SimWorld, leader: usize) -> usize {
    let behind = world.followers()[1];
    world.block_link(leader, behind);
    begin_change(world, leader);
    world.attach(0, leader);
    world.disconnect(0);
    behind
}

fn assert_session_lives(mut world: SimWorld, server: usize) {
    world.attach(0, server);
    assert_eq!(world.clients[0].expired, 0);
    world.conclude();
}

pub fn next_leader_learns_the_key() {
    let (mut world, leader) = keyed_ensemble();
    let behind = move_past_a_follower(&mut world, leader);
    world.stop(leader, CrashKind::Process);
    world.heal_partitions();
    world.run_for(3_000);
    assert_eq!(world.leader(), behind);
    assert_session_lives(world, behind);
}

pub fn lagging_follower_calls_no_password_wrong() {
    let (mut world, leader) = keyed_ensemble();
    let behind = move_past_a_follower(&mut world, leader);
    world.connect_client(0, behind);
    world.run_for(200);
    world.heal_partitions();
    assert_session_lives(world, behind);
}

pub fn isolated_leader_issues_no_new_password() {
    let (mut world, leader) = keyed_ensemble();
    let follower = world.followers()[0];
    world.isolate(leader);
    world.order(leader, &LeaderCommand::ChangeSessionKey(KeyChoice::NewKey));
    world.run_for(500);
    assert!(world.connection(0).is_some(), "the change began without a quorum");
    world.stop(leader, CrashKind::Process);
    assert_session_lives(world, follower);
}

pub fn lost_response_keeps_the_old_password_valid() {
    let (mut world, leader) = keyed_ensemble();
    begin_change(&mut world, leader);
    world.connect_client(0, leader);
    world.abandon(0);
    world.run_for(2_000);
    assert_session_lives(world, leader);
}

pub fn second_order_takes_no_password_back() {
    let (mut world, leader) = keyed_ensemble();
    let follower = world.followers()[0];
    begin_change(&mut world, leader);
    world.attach(0, leader);
    let outdated = world.clients[0].former_password;

    world.disconnect(0);
    world.connect_client(0, leader);
    for _ in 0..200 {
        world.order(leader, &LeaderCommand::ChangeSessionKey(KeyChoice::NewKey));
        world.run_for(1);
    }
    assert_eq!(world.clients[0].former_password, outdated, "the previous key was issued again");
    assert_session_lives(world, follower);
}

pub fn upgraded_session_is_awaited() {
    let mut world = SimWorld::scripted_with(|plan| {
        plan.session_keys = Some(KeyUse::Always);
        plan.local_sessions = LocalSessionMode::Upgraded;
        plan.timeout_ms = 20_000;
    });
    let leader = world.leader();
    let behind = world.followers()[1];
    world.run_for(1_000);
    world.attach(0, behind);
    world.block_link(leader, behind);
    world.order(leader, &LeaderCommand::ChangeSessionKey(KeyChoice::NewKey));
    world.run_for(300);
    world.create(0, "/lock", EPHEMERAL);
    world.run_for(300);
    world.stop(behind, CrashKind::Process);
    world.heal_partitions();
    world.run_for(2_000);
    assert_session_lives(world, leader);
}

pub fn long_local_session_is_awaited() {
    let mut world = SimWorld::scripted_with(|plan| {
        plan.session_keys = Some(KeyUse::Always);
        plan.local_sessions = LocalSessionMode::Upgraded;
        plan.timeout_ms = 20_000;
        plan.clients = 2;
    });
    let leader = world.leader();
    let follower = world.followers()[0];
    world.run_for(1_000);
    world.clients[1].requested_timeout_ms = 3_000;
    world.attach(1, leader);
    world.attach(0, follower);
    world.disconnect(0);
    world.order(leader, &LeaderCommand::ChangeSessionKey(KeyChoice::NewKey));
    world.run_for(12_000);
    let replica = world.servers[leader].replica.as_ref().expect("the leader runs");
    assert!(replica.passwords().is_changing(), "the transition ended early");
    assert_session_lives(world, follower);
}
