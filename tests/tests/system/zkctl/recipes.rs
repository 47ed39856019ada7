//! lock and elect.

use zk_tests::lossy::{LossyProxy, ProxyFault, for_each_message};
use zk_tests::server::{NO_SYNC, ServerKind, TestServer, TestServerOptions};
use zk_tests::wait;

use super::{bad, ended, good, good_fed, server, signal, spawn, zkctl};

pub fn check(server: &TestServer) {
    let address = server.address().to_string();
    let out = good(
        server,
        &["lock", "/l", "--", "sh", "-c", "echo $ZKCTL_LOCK; test $ZKCTL_TOKEN -gt 0"],
    );
    assert!(out.starts_with("/l/"), "{out}");
    let ran = zkctl(server.address(), &["lock", "/l", "--", "sh", "-c", "exit 7"]);
    assert_eq!((ran.exit, ran.error.as_str()), (7, ""));
    assert!(bad(server, 127, &["lock", "/l", "--", "/no/such/program"]).contains("/no/such"));

    // While one session holds the lock, another one waits and times out.
    let holder = spawn(&address, &["lock", "/l", "--", "sleep", "60"]);
    let standing = || zkctl(server.address(), &["ls", "/l"]).out.lines().count();
    wait::until("it is held", || standing() == 1);
    bad(server, 8, &["lock", "/l", "--try-once", "--", "true"]);
    bad(server, 8, &["--timeout", "0.3", "lock", "/l", "--", "true"]);
    let waiting = spawn(&address, &["lock", "/l", "--", "echo", "mine"]);
    wait::until("another waits", || standing() == 2);
    signal(&holder, "TERM");
    assert_eq!(ended(holder).exit, 143, "the command was ended by SIGTERM");
    let ran = ended(waiting);
    assert_eq!((ran.exit, ran.out.as_str()), (0, "mine\n"), "{ran:?}");
    // The znode of an unused lock is deleted automatically.
    let left = zkctl(server.address(), &["ls", "/l"]);
    assert!(left.out.is_empty() && [0, 3].contains(&left.exit), "nobody holds it: {left:?}");

    let leader = spawn(&address, &["elect", "/e", "--value", "me", "--", "sleep", "60"]);
    wait::until("somebody leads", || zkctl(server.address(), &["elect", "/e", "--who"]).exit == 0);
    assert_eq!(good(server, &["elect", "/e", "--who"]), "me\n");
    let json = good(server, &["elect", "/e", "--who", "-o", "json"]);
    assert!(json.starts_with("{\"leader\":\"me\",\"token\":"), "{json}");
    signal(&leader, "INT");
    assert_eq!(ended(leader).exit, 143);
    assert!(bad(server, 10, &["elect", "/e", "--who"]).contains("there is no leader"));
    zkctl(server.address(), &["rm", "-R", "/l"]);
    zkctl(server.address(), &["rm", "-R", "/e"]);
}

#[test]
fn a_lock_that_is_taken_away_ends_its_command() {
    let server = server(ServerKind::Ours);
    let holder = spawn(&server.address().to_string(), &["lock", "/l", "--", "sleep", "60"]);
    wait::until("it is held", || zkctl(server.address(), &["ls", "/l"]).out.lines().count() == 1);
    let name = good(&server, &["ls", "/l"]);
    good(&server, &["delete", &format!("/l/{}", name.trim())]);
    let ran = ended(holder);
    assert_eq!(ran.exit, 1, "{ran:?}");
    assert!(ran.error.contains("the command was terminated"), "{ran:?}");
}

#[test]
fn only_one_holds_a_lock_at_a_time() {
    let server = server(ServerKind::Ours);
    let home = zk_tests::scratch::ScratchDir::new("lock");
    let place = home.path().join("held").display().to_string();
    // If the directory exists already, two commands ran at once.
    let script = format!("mkdir {place} && sleep 0.05 && rmdir {place}");
    let words = ["lock", "/l", "--", "sh", "-c", &script];
    let all: Vec<_> = (0..8).map(|_| spawn(&server.address().to_string(), &words)).collect();
    for child in all {
        let ran = ended(child);
        assert_eq!((ran.exit, ran.error.as_str()), (0, ""), "{ran:?}");
    }
}

#[test]
fn all_processes_of_a_command_end_with_its_lock() {
    let server = server(ServerKind::Ours);
    let home = zk_tests::scratch::ScratchDir::new("lock");
    let address = server.address().to_string();
    let file = home.path().join("pids");
    // A child, and an orphan in a session of its own that ignores SIGTERM.
    let script = format!(
        "(trap '' TERM; setsid sleep 60 & echo $! >> {0}); sleep 60 & echo $! >> {0}; wait",
        file.display()
    );
    let holder = spawn(&address, &["lock", "/l", "--", "sh", "-c", &script]);
    let pids = || std::fs::read_to_string(&file).unwrap_or_default();
    wait::until("both run", || pids().lines().count() == 2);
    let waiting = spawn(&address, &["lock", "/l", "--", "true"]);
    wait::until("another waits", || good(&server, &["ls", "/l"]).lines().count() == 2);
    signal(&waiting, "TERM");
    assert_ne!(ended(waiting).exit, 0);
    good(&server, &["rm", "-R", "/l"]);
    assert_eq!(ended(holder).exit, 1);
    for pid in pids().lines() {
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        assert!(line.is_empty(), "{pid} still runs");
    }
}

/// Goal: `lock` runs its command once at most, and leaves no znode, whichever message or pair is lost.
#[test]
fn a_lock_leaves_nothing_whichever_message_is_lost() {
    let server = server(ServerKind::Ours);
    for mishap in [ProxyFault::Loss, ProxyFault::Expiry] {
        for_each_message(matches!(mishap, ProxyFault::Loss), |chosen| {
            let proxy = LossyProxy::start(&[server.address()], chosen, mishap.clone());
            let ran = zkctl(proxy.address, &["lock", &proxy.path, "--", "echo", "held"]);
            let must_run = chosen.is_empty() || matches!(mishap, ProxyFault::Loss);
            assert!(ran.out == "held\n" || ran.out.is_empty() && !must_run, "{chosen:?}: {ran:?}");
            let left = || zkctl(server.address(), &["ls", &proxy.path]).out;
            wait::until(&proxy.path, || left().is_empty());
            proxy.count()
        });
    }
}

#[test]
fn other_signals_end_the_command_too() {
    let server = server(ServerKind::Ours);
    for name in ["USR1", "ALRM"] {
        // The command's parent is the supervisor, whose parent is zkctl.
        let script = format!("kill -{name} $(cut -d' ' -f4 /proc/$PPID/stat); exec sleep 60");
        let ran = zkctl(server.address(), &["lock", "/l", "--", "sh", "-c", &script]);
        assert_eq!(ran.exit, 143, "{name}: {ran:?}");
    }
}

/// Goal: a holder that hears nothing ends its command, and a waiter keeps its place for longer than
/// its requests may take.
#[test]
fn a_silent_server_ends_the_command_but_not_the_wait() {
    let server = TestServer::start(TestServerOptions::new(ServerKind::Ours).line(NO_SYNC));
    let home = zk_tests::scratch::ScratchDir::new("lock");
    let address = server.address().to_string();
    let file = home.path().join("pid");
    let script = format!("trap '' TERM; echo $$ > {}; exec sleep 60", file.display());
    let holder =
        spawn(&address, &["--session-timeout", "6s", "lock", "/l", "--", "sh", "-c", &script]);
    let pid =
        wait::value("it runs", || std::fs::read_to_string(&file).ok()?.trim().parse::<u32>().ok());
    let settings =
        zkclient::Settings { servers: address, call_timeout_ms: 3000, ..Default::default() };
    let client = zkclient::Client::connect(settings).unwrap();
    let waiter = std::thread::spawn(move || zkclient::recipes::Lock::new(&client, "/l").hold(None));
    wait::until("another waits", || good(&server, &["ls", "/l"]).lines().count() == 2);
    let mut server = server;
    server.signal("STOP");
    wait::until("the command has ended", || std::fs::metadata(format!("/proc/{pid}")).is_err());
    server.kill();
    std::thread::sleep(std::time::Duration::from_secs(4));
    server.respawn();
    assert!(waiter.join().unwrap().is_ok());
    assert_eq!(ended(holder).exit, 1);
}

#[test]
fn an_acl_applies_to_one_command_and_uses_the_identities_of_the_shell() {
    let server = server(ServerKind::Ours);
    let script = "addauth digest ann:secret\n\
                  lock --acl auth::cdrwa /locks/a -- true\n\
                  elect --acl auth::cdrwa /elections/a -- true\n\
                  lock /open/a -- true\n\
                  ls /locks\n";
    good_fed(&server, &["shell"], script);
    bad(&server, 6, &["ls", "/locks"]);
    bad(&server, 6, &["ls", "/elections"]);
    good(&server, &["ls", "/open"]);

    good(&server, &["lock", "--acl", "world:anyone:cdr", "/fixed/a", "--", "true"]);
    bad(&server, 6, &["set", "/fixed", "data"]);
    bad(&server, 2, &["lock", "--acl", "auth::cdrwa", "/anonymous", "--", "true"]);
    bad(&server, 2, &["elect", "--acl", "nonsense", "/e", "--", "true"]);
}

#[test]
fn a_timeout_in_an_outage_does_not_blame_another_session() {
    let mut server = server(ServerKind::Ours);
    good(&server, &["create", "-p", "-s", "/l/other-lock-"]);
    let words = ["--timeout", "5", "lock", "/l", "--", "true"];
    let waiter = spawn(&server.address().to_string(), &words);
    let watches = || zk_tests::four_letter::ask(server.address(), "wchp");
    wait::until("it waits", || watches().contains("/l/other-lock-"));
    server.kill();
    let ran = ended(waiter);
    assert_eq!(ran.exit, 8, "{ran:?}");
    assert!(ran.error.contains("zkctl health"), "{ran:?}");
    bad(&server, 7, &words);
}
