//! Edited lists, restored disks, standalone pasts and repairs, on real servers.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use zk_tests::ensemble::{TestEnsemble, TestMember, compare};
use zk_tests::fixture::RawSession;
use zk_tests::four_letter;
use zk_tests::server::ServerKind;
use zk_tests::wait;

use crate::admin::http::{self, Admin};

fn three() -> (TestEnsemble, usize) {
    let (ensemble, _, leader) = http::ensemble(&["participant"; 3]);
    (ensemble, leader)
}

/// Creates a znode, and waits until these servers have it.
pub(super) fn write(ensemble: &TestEnsemble, through: &[usize], path: &str) {
    ensemble.first_write(through, path);
    compare::assert_equal_trees(&Vec::from_iter(through.iter().map(|at| ensemble.address(*at))));
}

pub(super) fn edit_list(ensemble: &TestEnsemble, at: usize, list: &[TestMember]) {
    let path = ensemble.servers[at].home().join("zoo.cfg");
    let text = fs::read_to_string(&path).unwrap();
    let kept = text.lines().filter(|line| !line.starts_with("server.")).map(str::to_owned);
    fs::write(path, Vec::from_iter(kept.chain(list.iter().map(TestMember::line))).join("\n"))
        .unwrap();
}

pub(super) fn voters(ensemble: &TestEnsemble, at: usize) -> Option<usize> {
    let mntr = four_letter::try_ask(ensemble.address(at), "mntr")?;
    mntr.lines().find_map(|line| line.strip_prefix("zk_quorum_size\t")?.parse().ok())
}

fn readiness(ensemble: &TestEnsemble, at: usize) -> String {
    Admin::of(&ensemble.servers[at]).get("/health/ready?verbose").text()
}

fn entry(dir: &Path, prefix: &str) -> PathBuf {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.file_name().unwrap().to_string_lossy().starts_with(prefix))
        .min()
        .unwrap()
}

/// Goal: two empty members and one with an edited configuration file do not split off. The
/// membership changes once the last file is applied, by a restart or a reload. A member's data is
/// not served standalone.
#[test]
fn an_edited_list_comes_into_force_for_all_at_once() {
    let (mut ensemble, _) = three();
    ensemble.members.extend([4, 5].map(|id| TestMember::new(id, ServerKind::Ours)));
    let five = ensemble.members.clone();
    ensemble.servers.extend(five[3..].iter().map(|new| new.spawn(&five, |options| options)));
    for at in [2, 1, 0] {
        ensemble.wait_serving(5);
        assert_eq!([0, 2, 4].map(|at| voters(&ensemble, at)), [Some(3); 3]);
        write(&ensemble, &[0, 1, 2, 3, 4], &format!("/before{at}"));
        edit_list(&ensemble, at, &five);
        ensemble.restart_keeping_config(at);
    }
    ensemble.wait_until("five voters", |all| (0..5).all(|at| voters(all, at) == Some(5)));
    for at in 0..3 {
        edit_list(&ensemble, at, &five[..3]);
        ensemble.servers[at].signal("HUP");
    }
    ensemble.wait_until("three voters", |all| (0..5).all(|at| voters(all, at) == Some(3)));
    edit_list(&ensemble, 0, &[]);
    ensemble.restart_keeping_config(0);
    ensemble.servers[0].wait_line("its data belongs to an ensemble in which server 2 votes");
    ensemble.servers[3..].iter_mut().for_each(|removed| removed.kill());
    write(&ensemble, &[1, 2], "/after");
}

#[test]
fn an_edited_list_waits_for_the_voter_that_it_adds() {
    let (mut ensemble, _) = three();
    let four = [ensemble.members.clone(), vec![TestMember::new(4, ServerKind::Ours)]].concat();
    for at in 0..3 {
        edit_list(&ensemble, at, &four);
        ensemble.restart_keeping_config(at);
        ensemble.wait_serving(3);
    }
    // The leader looks at the edits five times a second.
    std::thread::sleep(std::time::Duration::from_secs(1));
    assert_eq!(voters(&ensemble, 0), Some(3));
    ensemble.servers.push(four[3].spawn(&four, |options| options));
    ensemble.wait_until("four voters", |all| voters(all, 0) == Some(4));
}

/// Goal: the last member may run standalone, and then grow again with its previous membership.
#[test]
fn the_old_list_returns_after_a_standalone_period() {
    let (mut ensemble, _) = three();
    let list = ensemble.members.clone();
    write(&ensemble, &[0, 1, 2], "/before");
    let socket = ensemble.servers[0].home().join("socket");
    ensemble.servers[0].configure(&format!("agent.adminSocket={}", socket.display()));
    ensemble.respawn(0);
    ensemble.wait_serving(3);
    // An order leaves the file as it is. It is refused while this member catches up.
    let line = list[0].line();
    ensemble.wait_until("one voter", |all| {
        http::call_socket(&socket, "POST /api/ensemble/members", line.as_bytes());
        voters(all, 0) == Some(1)
    });
    ensemble.servers.iter_mut().rev().for_each(|server| _ = server.terminate());
    edit_list(&ensemble, 0, &[]);
    ensemble.servers[0].respawn_keeping_config();
    ensemble.wait_until("a standalone server", |all| all.mode(0).is_some());
    RawSession::open(ensemble.address(0)).create("/alone", 0);
    ensemble.servers[0].terminate();
    ensemble.servers.iter_mut().for_each(|server| server.respawn());
    ensemble.wait_until("three voters", |all| (0..3).all(|at| voters(all, at) == Some(3)));
    write(&ensemble, &[0, 1, 2], "/alone/child");
}

/// Goal: two members that go back to old disks do not erase the third, which reports it.
#[test]
fn a_newer_history_is_kept() {
    let (mut ensemble, _) = three();
    write(&ensemble, &[0, 1, 2], "/early");
    let dirs = [0, 1].map(|at| (ensemble.data_dir(at), ensemble.servers[at].home().join("image")));
    ensemble.servers.iter_mut().for_each(|server| _ = server.terminate());
    for (data, image) in &dirs {
        assert!(Command::new("cp").arg("-a").args([data, image]).status().unwrap().success());
    }
    ensemble.servers.iter_mut().for_each(|server| server.respawn());
    ensemble.wait_serving(3);
    write(&ensemble, &[0, 1, 2], "/paid");
    ensemble.servers.iter_mut().for_each(|server| _ = server.terminate());
    for (at, (data, image)) in dirs.iter().enumerate() {
        fs::remove_dir_all(data).unwrap();
        fs::rename(image, data).unwrap();
        ensemble.servers[at].respawn();
    }
    ensemble.wait_serving(2);
    write(&ensemble, &[0, 1], "/other");
    ensemble.servers[2].respawn();
    ensemble.servers[2].wait_line("history: diverged");
    assert!(readiness(&ensemble, 2).contains("[-]history failed"));
    // Once the other members have lost their data, the ensemble continues from this member's data.
    for at in [0, 1] {
        ensemble.servers[at].kill();
        fs::remove_dir_all(ensemble.data_dir(at).join("zk-agent")).unwrap();
    }
    ensemble.servers.iter_mut().for_each(|server| server.respawn());
    ensemble.wait_serving(3);
    assert_eq!(RawSession::open(ensemble.address(0)).children("/"), ["early", "paid", "zookeeper"]);
    ensemble.servers[2].wait_line("history: quorum_was_empty");
    assert!(readiness(&ensemble, 2).contains("may be missing"));
}

/// Goal: servers that clients have only read from join as empty servers, although they have more
/// transactions.
#[test]
fn the_standalone_server_with_znodes_gives_them_to_the_others() {
    let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
    let mut ensemble = TestEnsemble::start_with(&members, |_, mut options| {
        options.config.retain(|line| !line.starts_with("server."));
        options
    });
    ensemble.wait_until("three standalone servers", |all| (0..3).all(|at| all.mode(at).is_some()));
    RawSession::open(ensemble.address(0)).create("/precious", 0);
    for at in [1, 2, 0] {
        (0..4 * at).for_each(|_| _ = RawSession::open(ensemble.address(at)));
        ensemble.servers[at].terminate();
        edit_list(&ensemble, at, &members);
        ensemble.servers[at].respawn_keeping_config();
    }
    ensemble.wait_serving(3);
    write(&ensemble, &[0, 1, 2], "/precious/child");
}

/// Goal: a member with a damaged log or a false tree keeps its files and takes the leader's data, once.
#[test]
fn a_member_repairs_itself() {
    for is_sealed in [false, true] {
        let (mut ensemble, leader) = three();
        let at = (leader + 1) % 3;
        write(&ensemble, &[0, 1, 2], "/precious");
        ensemble.servers[at].terminate();
        let damaged = ensemble.falsify(at, "/precious", is_sealed);
        ensemble.servers[at].respawn();
        ensemble.wait_until("the repair", |all| {
            all.first_write(&[leader], "/later");
            all.servers[at].output().contains("repair: done folder=")
        });
        write(&ensemble, &[0, 1, 2], "/precious/child");
        let folder = entry(&ensemble.data_dir(at).join("zk-agent"), "damaged-");
        let kept = fs::read(entry(&folder, "log-")).unwrap();
        assert!(if is_sealed {
            kept.windows(9).any(|it| it == b"/qrecious")
        } else {
            kept == damaged
        });
        assert_eq!(Admin::of(&ensemble.servers[at]).metric("zk_agent_repairs_total"), Some(1.0));
        write(&ensemble, &[0, 1, 2], "/second");
        ensemble.servers[at].terminate();
        ensemble.falsify(at, "/second", is_sealed);
        ensemble.servers[at].respawn();
        ensemble.wait_until("no second repair", |all| {
            all.first_write(&[leader], "/later");
            if is_sealed {
                all.mode(at).is_some() && readiness(all, at).contains("[-]tree failed")
            } else {
                all.servers[at]
                    .output()
                    .contains("because it has already done so in the last 24 hours")
            }
        });
        assert!(!ensemble.output().contains("--cut"));
    }
}

/// Goal: a flipped bit in the last acknowledged write is not mistaken for a torn write, which would let
/// its server elect a leader that lacks the write.
/// Method: the files that are written lazily are put back, as after a power loss. Only the mark that an
/// idle log gets can then show that the write was complete.
#[test]
fn a_damaged_last_write_does_not_vote() {
    let (mut ensemble, leader) = three();
    let behind = (leader + 1) % 3;
    let damaged = (leader + 2) % 3;
    write(&ensemble, &[0, 1, 2], "/early");
    ensemble.servers[behind].terminate();
    let mut client = RawSession::open(ensemble.address(leader));
    let lazy_files = ["extent", "provenance"].map(|name| {
        let path = ensemble.data_dir(damaged).join("zk-agent").join(name);
        (fs::read(&path).unwrap(), path)
    });
    client.create("/precious", 0);
    ensemble.servers[leader].kill();
    ensemble.servers[damaged].wait_line("not_serving");
    ensemble.servers[damaged].kill();
    lazy_files.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());
    ensemble.falsify(damaged, "/precious", false);
    ensemble.servers[damaged].configure("admin.authRequired=true\nadmin.openRootAcl=allow");
    ensemble.servers[damaged].respawn();
    ensemble.servers[behind].respawn();
    ensemble.servers[damaged].wait_line("repair: begun");
    assert_eq!(ensemble.mode(behind), None);

    // The open root of the empty tree gives a remote caller no rights, unlike the ensemble's root.
    let admin = Admin::of(&ensemble.servers[damaged]);
    let remote_statuses = || {
        let headers = [http::BY_ADDRESS, "X-Forwarded-For: 10.1.2.3"];
        ["GET /metrics", "GET /api/log"].map(|line| admin.call(line, &headers, b"").status)
    };
    wait::until("the event loop runs", || !remote_statuses().contains(&503));
    assert_eq!(remote_statuses(), [403; 2]);
    ensemble.servers[leader].respawn();
    ensemble.wait_serving(3);
    write(&ensemble, &[0, 1, 2], "/precious/child");
    assert_eq!(remote_statuses(), [200; 2]);
}

/// Goal: a member with a new log disk repairs itself, also across a restart. A changed path and a second
/// loss are refused.
#[test]
fn a_member_with_a_new_log_disk_repairs_itself() {
    let disks = tempfile::tempdir().unwrap();
    let setting = |name: usize| format!("dataLogDir={}/{name}", disks.path().display());
    let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
    let mut ensemble = TestEnsemble::start_with(&members, |at, options| options.line(&setting(at)));
    ensemble.wait_serving(3);
    write(&ensemble, &[0, 1, 2], "/precious");
    ensemble.servers.iter_mut().for_each(|server| _ = server.terminate());
    let replace_disk = || fs::remove_dir_all(disks.path().join("0/zk-agent")).unwrap();
    replace_disk();
    ensemble.servers[0].respawn();
    ensemble.servers[0].wait_line("repair: begun");
    ensemble.servers.iter_mut().for_each(|server| server.respawn());
    ensemble.servers[0].wait_line("repair: done");
    ensemble.servers[0].terminate();
    ensemble.servers[0].respawn();
    ensemble.wait_serving(3);
    write(&ensemble, &[0, 1, 2], "/precious/child");
    ensemble.servers[0].terminate();
    replace_disk();
    ensemble.servers[1].configure(&setting(9));
    for server in &mut ensemble.servers[..2] {
        server.respawn();
        server.wait_line("mount or correct dataLogDir");
    }
}

#[test]
fn orders_are_refused_on_the_admin_port() {
    let (ensemble, _) = three();
    for line in ["POST /api/ensemble/leader?id=1", "POST /api/ensemble/members"] {
        let answer = Admin::of(&ensemble.servers[0]).call(line, &["X-Requested-With: a"], b"");
        assert!(answer.status == 403 && answer.text().contains("unix socket"), "{}", answer.text());
    }
}

/// Goal: a member that has lost its epochs, alone or with all other small files, does not help to
/// elect a leader until it has caught up.
#[test]
fn a_member_without_its_epochs_abstains() {
    let (mut ensemble, _) = three();
    let all = ["epochs", "identity", "extent", "generation", "provenance", "members", "lock"];
    for lost in [&all[..1], &all] {
        let path = format!("/lost{}", lost.len());
        write(&ensemble, &[0, 1, 2], &path);
        ensemble.servers.iter_mut().for_each(|server| _ = server.terminate());
        for name in lost {
            fs::remove_file(ensemble.data_dir(0).join("zk-agent").join(name)).unwrap();
        }
        ensemble.servers[..2].iter_mut().for_each(|server| server.respawn());
        ensemble.servers[0].wait_line("disk: abstaining");
        std::thread::sleep(std::time::Duration::from_secs(2));
        assert_eq!(ensemble.mode(1), None);
        ensemble.servers[2].respawn();
        ensemble.wait_serving(3);
        ensemble.servers[0].wait_line("repair: done");
        write(&ensemble, &[0, 1, 2], &format!("{path}/child"));
    }
}
