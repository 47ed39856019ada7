//! Copied disks, changed addresses and regenerated configuration files, on real servers.

use std::fs;
use std::net::TcpStream;
use std::process::Command;

use zk_tests::ensemble::{TestEnsemble, TestMember, try_create};
use zk_tests::fixture::RawSession;
use zk_tests::passwords::ADMIN_SOCKET;
use zk_tests::ports::free_address;
use zk_tests::server::{ServerKind, TestServer};
use zk_tests::{program, wait};

use super::history::{edit_list, voters, write};
use crate::zkctl::zkctl;

const MEMBER: &str = "standaloneEnabled=false";
const DYNAMIC: &str = "reconfigEnabled=true";

fn members(count: usize) -> Vec<TestMember> {
    (1..=count).map(|id| TestMember::new(id, ServerKind::Ours).with_client_address()).collect()
}

fn three(lines: &[&str]) -> (TestEnsemble, usize) {
    let mut ensemble = TestEnsemble::start_with(&members(3), |_, options| options.lines(lines));
    let leader = ensemble.wait_serving(3);
    write(&ensemble, &[0, 1, 2], "/before");
    (ensemble, leader)
}

fn stop_all(ensemble: &mut TestEnsemble) {
    ensemble.servers.iter_mut().for_each(|server| _ = server.terminate());
}

fn reload(ensemble: &TestEnsemble, at: usize, list: &[TestMember]) {
    edit_list(ensemble, at, list);
    ensemble.servers[at].signal("HUP");
}

#[test]
fn copies_of_all_disks_form_an_ensemble_of_their_own() {
    for setting in [MEMBER, DYNAMIC] {
        let (mut original, _) = three(&[setting]);
        stop_all(&mut original);
        let mut copy = TestEnsemble::start_with(&members(3), |at, options| {
            options.line(setting).data_of(&original.servers[at])
        });
        original.servers.iter_mut().for_each(TestServer::respawn_keeping_config);
        for (ensemble, name) in [(&mut copy, "copy"), (&mut original, "original")] {
            ensemble.wait_serving(3);
            write(ensemble, &[0, 1, 2], &format!("/before/{name}"));
            assert_eq!(RawSession::open(ensemble.address(0)).children("/before"), [name]);
        }
    }
}

#[test]
fn a_single_copy_waits_and_names_the_remedy() {
    let (mut ensemble, _) = three(&[]);
    ensemble.servers[0].terminate();
    let alone = members(1);
    let copy = alone[0].spawn(&alone, |it| it.line(MEMBER).data_of(&ensemble.servers[0]));
    assert!(copy.wait_line("an ensemble on other hosts").contains("`zk-agent recover`"));
    ensemble.wait_serving(2);
    write(&ensemble, &[1, 2], "/acknowledged");
    ensemble.servers[0].respawn();
    ensemble.wait_serving(3);
    write(&ensemble, &[0, 1, 2], "/acknowledged/child");
    assert_eq!(voters(&ensemble, 0), Some(3));
}

/// Goal: one file cannot shrink the ensemble, but the Ansible role's commands can.
/// Method: only the file of the remaining server changes, and the others stop afterwards.
#[test]
fn three_shrink_to_a_follower_only_by_a_command() {
    let (mut ensemble, _) = three(&[MEMBER, ADMIN_SOCKET]);
    let list = ensemble.members.clone();
    for restarts in [false, true] {
        let leader = ensemble.wait_serving(3);
        let stays = (leader + 1) % 3;
        let removed = [leader, (leader + 2) % 3];
        let refusals = |all: &TestEnsemble| all.output().matches("zkctl cluster remove`").count();
        let refusals_before = refusals(&ensemble);
        if restarts {
            edit_list(&ensemble, stays, &list[stays..=stays]);
            ensemble.restart_keeping_config(stays);
        } else {
            reload(&ensemble, stays, &list[stays..=stays]);
        }
        ensemble.wait_until("the reason", |all| refusals(all) > refusals_before);
        assert_eq!(voters(&ensemble, stays), Some(3));
        let socket = ensemble.servers[stays].home().join("admin.sock").display().to_string();
        for at in removed {
            let words = ["--admin", &socket, "cluster", "remove", &(at + 1).to_string()];
            wait::until("the removal", || zkctl(ensemble.address(stays), &words).exit == 0);
        }
        ensemble.wait_until("one voter", |all| voters(all, stays) == Some(1));
        removed.into_iter().for_each(|at| _ = ensemble.servers[at].terminate());
        ensemble.restart_keeping_config(stays);
        ensemble.first_write(&[stays], &format!("/before/{restarts}"));
        reload(&ensemble, stays, &list);
        removed.into_iter().for_each(|at| ensemble.servers[at].respawn());
        ensemble.wait_until("three voters", |all| (0..3).all(|at| voters(all, at) == Some(3)));
        write(&ensemble, &[0, 1, 2], &format!("/before/{restarts}/child"));
    }
}

/// Goal: one restarted voter cannot hand the ensemble to new servers, but the Ansible role can.
/// Method: the same file reaches the voter first by a restart, and then by a reload.
#[test]
fn one_voter_replaces_the_others_only_by_a_reload() {
    let (mut ensemble, _) = three(&[]);
    ensemble.members.extend(members(5).split_off(3));
    let all = ensemble.members.clone();
    let (old, new) = (&all[..3], &all[2..]);
    edit_list(&ensemble, 2, new);
    ensemble.restart_keeping_config(2);
    ensemble.servers.extend(new[1..].iter().map(|member| member.spawn(new, |options| options)));
    wait::until("the reason", || ensemble.output().contains("the servers [1, 2] form a quorum"));
    for at in 2..5 {
        wait::until("the remedy", || {
            let ran = zkctl(ensemble.address(at), &["health"]);
            ran.exit != 0 && (ran.out + &ran.error).contains("`zkctl cluster reset`")
        });
        assert_eq!(ensemble.mode(at), None);
        assert_eq!(try_create(ensemble.address(at), "/foreign", b""), None);
    }
    write(&ensemble, &[0, 1], "/kept");

    reload(&ensemble, 2, old);
    ensemble.first_write(&[2], "/kept/returned");
    reload(&ensemble, 2, new);
    ensemble.wait_until("the new voters", |all| (2..5).all(|at| all.mode(at).is_some()));
    for removed in &mut ensemble.servers[..2] {
        removed.kill();
    }
    write(&ensemble, &[2, 3, 4], "/kept/replaced");
}

#[test]
fn a_member_is_replaced_at_another_address_with_reconfig_enabled() {
    let (mut ensemble, _) = three(&[DYNAMIC]);
    ensemble.servers[2].terminate();
    let follower = 1 - ensemble.wait_serving(2);
    let mut list = ensemble.members.clone();
    list[2] = TestMember::new(3, ServerKind::Ours).with_client_address();
    ensemble.servers[2] = list[2].spawn(&list, |options| options.line(DYNAMIC));
    ensemble.wait_serving(3);
    ensemble.servers[follower].terminate();
    ensemble.servers[follower] =
        list[follower].spawn(&list, |it| it.line(DYNAMIC).data_of(&ensemble.servers[follower]));
    ensemble.wait_serving(3);
    assert!(TcpStream::connect(list[2].election).is_ok());
}

#[test]
fn renumbered_members_keep_their_data_by_the_commands_in_the_refusal() {
    let (mut ensemble, _) = three(&[]);
    stop_all(&mut ensemble);
    let list =
        Vec::from_iter(ensemble.members.iter().map(|it| TestMember { id: it.id % 3 + 1, ..*it }));
    for (at, command) in ["recover", "set-aside", "set-aside"].into_iter().enumerate() {
        edit_list(&ensemble, at, &list);
        fs::write(ensemble.data_dir(at).join("myid"), list[at].id.to_string()).unwrap();
        let server = &mut ensemble.servers[at];
        server.respawn_keeping_config();
        server.wait_line(&format!("`zk-agent {command}`"));
        server.kill();
        let config = server.home().join("zoo.cfg");
        program::run(Command::new(program::agent_binary()).args([command, "--config"]).arg(config));
    }
    ensemble.servers.iter_mut().for_each(TestServer::respawn_keeping_config);
    ensemble.wait_serving(3);
    write(&ensemble, &[0, 1, 2], "/before/child");
}

/// Method: an earlier release leaves two files as they are, so old versions of them are put back.
#[test]
fn a_membership_that_an_earlier_release_has_outrun_is_not_trusted() {
    let (mut ensemble, _) = three(&[]);
    stop_all(&mut ensemble);
    let paths = ["members", "provenance"].map(|it| ensemble.data_dir(0).join("zk-agent").join(it));
    let old = paths.each_ref().map(|path| fs::read(path).unwrap());
    ensemble.servers.iter_mut().for_each(TestServer::respawn);
    ensemble.wait_serving(3);
    stop_all(&mut ensemble);
    paths.iter().zip(old).for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
    let five = [&ensemble.members[..], &members(5)[3..]].concat();
    edit_list(&ensemble, 0, &five);
    ensemble.servers[0].respawn_keeping_config();
    wait::until("five stored voters", || {
        let stored = fs::read_to_string(&paths[0]).unwrap();
        stored.lines().any(|line| line.starts_with("in_force=") && line.contains("server.5="))
    });
}

/// Method: the other members get a file in which one port of a follower is wrong.
#[test]
fn the_checks_name_a_member_that_its_peers_cannot_reach() {
    let (ensemble, leader) = three(&[]);
    let [hidden, other] = [(leader + 1) % 3, (leader + 2) % 3];
    let commands = [&["health", "--all"][..], &["cluster", "status"], &["safe-to-stop"]];
    for port in ["quorum", "election"] {
        let mut list = ensemble.members.clone();
        match port {
            "quorum" => list[hidden].quorum = free_address(),
            _ => list[hidden].election = free_address(),
        }
        [leader, other].into_iter().for_each(|at| reload(&ensemble, at, &list));
        for words in commands {
            wait::until("the cause", || {
                let ran = zkctl(ensemble.address(leader), words);
                ran.exit == 10 && ran.out.contains(&format!("{port} port: connection refused"))
            });
        }
        assert_eq!(zkctl(ensemble.address(hidden), &["safe-to-stop"]).exit, 0);
        // A follower needs only the election ports of the other followers to rejoin.
        let exit = if port == "election" { 10 } else { 0 };
        wait::until("the verdict", || {
            zkctl(ensemble.address(other), &["safe-to-stop"]).exit == exit
        });
    }
    [leader, other].into_iter().for_each(|at| reload(&ensemble, at, &ensemble.members));
    for words in commands {
        wait::until("a healthy ensemble", || zkctl(ensemble.address(leader), words).exit == 0);
    }
}
