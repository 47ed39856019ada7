//! Who holds a lock or makes the load, and ending a session.

use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServerOptions};
use zk_tests::wait;
use zkclient::Client;

use super::admin::{Watched, ensemble};
use super::{bad, ended, good, spawn, zkctl};

/// Goal: an operator finds the holder, and frees the lock through another member than the holder's.
#[test]
fn a_holder_is_found_and_its_session_is_ended() {
    let scratch = ScratchDir::new("holders");
    let (ensemble, socket) = ensemble(&scratch, &["4lw.commands.whitelist=*"]);
    let here = &ensemble.servers[0];
    let there = ensemble.address(1).to_string();
    let who = || zkctl(ensemble.address(1), &["lock", "/l", "--who"]).out;
    assert!(bad(here, 10, &["lock", "/l", "--who"]).contains("the lock is not held"));
    let holder = spawn(&there, &["lock", "/l", "--", "sleep", "600"]);
    wait::until("it is held", || who().lines().count() == 1);
    let waiter = spawn(&there, &["lock", "/l", "--", "echo", "mine"]);
    wait::until("another waits", || who().lines().count() == 2);
    let listed = who();
    let rows: Vec<Vec<&str>> = listed.lines().map(|line| line.split('\t').collect()).collect();
    for (row, state, child) in [(&rows[0], "holds", &holder), (&rows[1], "waits", &waiter)] {
        assert!(row[0] == state && row[2].ends_with(&format!(":{}", child.id())), "{listed}");
        assert!(row[3].contains("127.0.0.1:"), "{listed}");
    }
    let end = ["sessions", "--end", rows[0][1], "--admin", &socket];
    good(here, &end);
    assert_eq!(ended(waiter).out, "mine\n");
    assert!(ended(holder).error.contains("the command was terminated; the session has ended"));
    here.wait_line(&format!("admin: session_ended session={}", rows[0][1]));
    assert!(bad(here, 1, &end).contains("there is no session"));
    assert!(bad(here, 1, &["sessions", "--end", "0", "--admin", &socket]).contains("id=0x0"));
}

/// Goal: a client that reconnects at once cannot keep its session. That is a race, so it is tried often.
#[test]
fn the_session_of_a_live_client_is_always_ended() {
    let scratch = ScratchDir::new("holders");
    let (ensemble, socket) = ensemble(&scratch, &[]);
    for attempt in 0..20 {
        let path = format!("/lock{attempt}");
        let holder =
            spawn(&ensemble.address(0).to_string(), &["lock", &path, "--", "sleep", "600"]);
        let who = || zkctl(ensemble.address(0), &["lock", &path, "--who"]).out;
        let session = wait::value("it is held", || who().split('\t').nth(1).map(str::to_owned));
        good(&ensemble.servers[0], &["sessions", "--end", &session, "--admin", &socket]);
        assert_eq!(who(), "");
        ended(holder);
    }
}

/// Goal: a command does not outlive its lock, even if it ignores SIGTERM and has a child.
#[test]
fn a_command_ends_with_a_killed_zkctl() {
    let server = super::server(ServerKind::Ours);
    let scratch = ScratchDir::new("killed-holder");
    let pid_file = scratch.path().join("pid");
    let script = format!("trap '' TERM; sleep 100 & echo $! > {}; wait", pid_file.display());
    let words = ["lock", "/l", "--", "sh", "-c", &script];
    let mut holder = spawn(&server.address().to_string(), &words);
    let pid: u32 = wait::value("the command runs", || {
        std::fs::read_to_string(&pid_file).ok()?.trim().parse().ok()
    });
    holder.kill().and_then(|()| holder.wait()).unwrap();
    wait::until("its child has ended", || !std::fs::exists(format!("/proc/{pid}/fd/1")).unwrap());
}

#[test]
fn a_background_process_ends_before_the_lock_is_released() {
    let server = super::server(ServerKind::Ours);
    let script = "sleep 100 > /dev/null 2>&1 & echo $!; exit 7";
    let ran = super::zkctl(server.address(), &["lock", "/l", "--", "sh", "-c", script]);
    assert!(ran.exit == 7 && ran.error.contains("systemd-run"), "{ran:?}");
    assert!(!std::fs::exists(format!("/proc/{}/fd/1", ran.out.trim())).unwrap());
}

#[test]
fn the_data_of_a_contender_stays_in_its_field() {
    let server = super::server(ServerKind::Ours);
    let data = format!("a\nholds\t0x1{}", "x".repeat(5000));
    good(&server, &["create", "-p", "-s", "/l/x-lock-", &data]);
    let out = good(&server, &["lock", "/l", "--who"]);
    assert!(out.lines().count() == 1 && out.split('\t').count() == 5 && out.len() < 300, "{out}");
}

#[test]
fn a_load_over_many_znodes_and_sessions_is_summed() {
    let Watched { server, socket, .. } = &Watched::start(TestServerOptions::new(ServerKind::Ours));
    for session in 0..5 {
        let client = Client::connect_to(&server.address().to_string()).unwrap();
        (0..80).for_each(|n| _ = client.stat(&format!("/app/jobs/{session}-{n}/state")).unwrap());
    }
    let first = |view| {
        let out = good(server, &["top", view, "--admin", socket, "-n", "1"]);
        let row: Vec<&str> = out.trim_end().split('\t').collect();
        (row[1].to_owned(), row[row.len() - 2].parse::<f64>().unwrap())
    };
    let [path, subtree, client, host] = ["paths", "subtrees", "clients", "hosts"].map(first);
    assert!(subtree.0.starts_with("/app") && subtree.1 > 20.0 * path.1, "{subtree:?} {path:?}");
    assert!(host.0 == "127.0.0.1" && host.1 > client.1, "{host:?} {client:?}");
}

#[test]
fn a_lock_that_kazoo_shares_with_another_library_gets_a_warning() {
    let server = super::server(ServerKind::Ours);
    good(&server, &["create", "-p", "-s", "/l/a__lock__", "kazoo"]);
    good(&server, &["lock", "/l", "--who"]);
    good(&server, &["create", "-s", "/l/b-lock-", "zkctl"]);
    let ran = zkctl(server.address(), &["lock", "/l", "--who"]);
    assert_eq!((ran.exit, ran.out.lines().count()), (0, 2), "{ran:?}");
    assert!(ran.error.contains("extra_lock_patterns"), "{ran:?}");
}
