//! Tests the event loop's decisions on a server that runs in the test's thread.

use std::fs;
use std::net::TcpStream;

use nix::sys::signal::{Signal, raise};
use zk_core::session_key::{SessionKey, SessionKeys};
use zk_core::trouble::Trouble;
use zk_core::{Config, ConnId, Effect, Now, Replica, StateLoader};
use zk_secure::sasl::ClientStep;
use zk_secure::sasl::digest::{CLIENTS, DigestClient};
use zk_wire::header::RequestHeader;
use zk_wire::{Op, Reader, Writer};

use super::core::TimerWork;
use super::{AT_ONCE, CoreDriver, LoopExit, RunningServer};
use crate::disk::directory::session_keys::{self, SESSION_KEYS};
use crate::test_server::{SASL_USERS, TestServer};
use crate::testing::{logged, state_with};

fn secret_keys() -> SessionKeys {
    SessionKeys { current: SessionKey(7), ..SessionKeys::default() }
}

/// Queues a reply for the first client, as the core would.
fn push_reply(server: &mut RunningServer) {
    let effects = &mut server.core.effects;
    effects.bytes.extend_from_slice(b"\0\0\0\x01!");
    effects.list.push(Effect::Send { conn: ConnId(0), frames: 0..5 });
}

/// Goal: no client gets a password whose key the server would not know after a restart.
#[test]
fn effects_after_saving_the_session_keys_are_discarded_if_the_save_fails() {
    for is_saved in [true, false] {
        let mut test = TestServer::standalone("");
        let _client = test.open_session();
        let server = &mut test.server;
        let dir = server.disk.dir().data().to_owned();
        if !is_saved {
            fs::remove_file(dir.join(SESSION_KEYS)).unwrap();
            fs::create_dir(dir.join(SESSION_KEYS)).unwrap();
        }

        server.core.effects.list.push(Effect::SaveSessionKeys { keys: Box::new(secret_keys()) });
        push_reply(server);
        server.carry_out();
        assert_eq!(server.clients.table.has_output(), is_saved);
        assert_eq!(server.has_failed(), !is_saved, "{:?}", server.exit_reason);
        if is_saved {
            assert_eq!(session_keys::load(&dir).unwrap(), secret_keys());
        }
    }
}

#[test]
fn a_server_whose_disk_has_failed_carries_out_no_further_effects() {
    let mut test = TestServer::standalone("");
    let _client = test.open_session();
    let server = &mut test.server;
    server.exit_reason = Some(LoopExit::DiskFailed("broken".to_owned()));
    push_reply(server);
    server.core.effects.list.push(Effect::Close { conn: ConnId(0) });
    server.carry_out();
    assert!(!server.clients.table.has_output());
    assert!(server.clients.table.is_served(0));
}

/// Opens a session, and logs in through SASL.
fn log_in(test: &mut TestServer, user: &str) -> (TcpStream, i64) {
    let (mut client, session) = test.open_session();
    let mut exchange = DigestClient::new(user, "secret", [1; 30], CLIENTS);
    let mut token = Vec::new();
    loop {
        match exchange.step(&token) {
            ClientStep::Continue(next) => {
                let reply = test.call(&mut client, |out| {
                    RequestHeader { xid: 1, op: Op::SASL }.encode(out);
                    out.put_buffer(Some(&next));
                });
                token = Reader::new(&reply[16..]).buffer("token").unwrap().unwrap().to_vec();
            }
            ClientStep::Done => return (client, session),
            ClientStep::Refused(reason) => panic!("{reason}"),
        }
    }
}

/// Goal: a client loses its connection with its password, and its session only with its user.
#[test]
fn a_reload_closes_the_connections_and_ends_the_sessions_of_withdrawn_logins_only() {
    for (users, withdrawal) in [
        ("ann:secret\nbob:secret\ncat:secret\n", None),
        ("ann:other\nbob:secret\n", Some((false, "the client's SASL password is no longer valid"))),
        ("bob:secret\n", Some((true, "the SASL user ann was removed"))),
    ] {
        let mut test = TestServer::standalone(SASL_USERS);
        let clients = ["ann", "bob", "ann"].map(|user| log_in(&mut test, user));
        let anonymous = test.open_session();
        let previous_users = test.server.withdrawals.checked.users.clone();

        fs::write(test.host.file("users"), users).unwrap();
        raise(Signal::SIGHUP).unwrap();
        let lines = logged(|| {
            test.until("the reload", |server| server.withdrawals.checked.users != previous_users);
        });
        let keeps_session = withdrawal.is_none_or(|(ends, _)| !ends);
        test.until("the commits", |server| {
            let is_known = |index: usize| server.core.replica.knows_session(clients[index].1);
            server.disk.queued_bytes() == 0 && (keeps_session || !is_known(0) && !is_known(2))
        });
        test.server.take_disk_reports();

        let warnings = Vec::from_iter(lines.into_iter().filter(|line| line.contains("revoked")));
        let expected = withdrawal.map(|(ends, reason)| {
            format!("WARN net: client_revoked connections=2 ends_sessions={ends} reason={reason:?}")
        });
        assert_eq!(warnings, Vec::from_iter(expected));

        let server = &test.server;
        let is_open = [0, 1, 2, 3].map(|slot| server.clients.table.get(slot).is_some());
        assert_eq!(is_open, [withdrawal.is_none(), true, withdrawal.is_none(), true], "{users}");
        let sessions = [clients[0].1, clients[1].1, clients[2].1, anonymous.1];
        let is_known = sessions.map(|session| server.core.replica.knows_session(session));
        assert_eq!(is_known, [keeps_session, true, keeps_session, true], "{users}");
    }
}

fn driver(config: Config, paths: &[&str], wants_snapshot: bool) -> CoreDriver {
    let state = state_with(&config, paths);
    CoreDriver::new(Replica::new(config, state, Now::default()), wants_snapshot)
}

#[test]
fn the_snapshot_after_startup_is_requested_once_and_only_while_serving() {
    let member = TestServer::member("").server.core.replica.config().clone();
    for (config, wants_snapshot, is_due) in
        [(Config::default(), true, true), (Config::default(), false, false), (member, true, false)]
    {
        let mut core = driver(config, &[], wants_snapshot);
        assert_eq!(core.deadline_ms() == AT_ONCE, is_due);
        let requests = [0, 1].map(|ms| matches!(core.take_due(ms, || false), TimerWork::Snapshot));
        assert_eq!(requests, [is_due, false]);
    }
}

#[test]
fn only_a_stall_that_could_expire_a_session_is_reported_as_trouble() {
    for (late_ms, expected) in [(4000, &[][..]), (4001, &[Trouble::Stall])] {
        let config = Config { session_timeout_min_ms: 4000, ..Config::default() };
        let mut core = driver(config, &[], false);
        core.on_stall(late_ms, Now::default());
        assert!(core.is_after_stall());
        let kinds = core.replica.recent_trouble().reports(0).map(|report| report.kind);
        assert_eq!(Vec::from_iter(kinds), expected);
    }
}

/// Goal: restored sessions can be resumed, whether they come from this server or from elsewhere.
#[test]
fn a_restore_keeps_the_session_keys_unless_the_server_was_unused() {
    for (paths, expected) in [(&["/a"][..], secret_keys()), (&[], SessionKeys::default())] {
        let config = Config { session_keys: secret_keys(), ..Config::default() };
        let mut core = driver(config.clone(), paths, false);
        core.replica.metrics().counts.writes = 5;
        core.replace(StateLoader::new(&config).finish(), Now { mono_ms: 9, wall_ms: 9 });
        assert_eq!(core.replica.passwords().keys, expected);
        assert_eq!(core.replica.client_znodes(), 0);
        assert_eq!((core.replica.metrics().counts.writes, core.last_step_ms()), (5, 9));
    }
}

#[test]
fn a_long_wait_for_other_clients_is_reported_as_slow_and_as_throttled() {
    let mut test = TestServer::standalone("agent.slowRequestMs=100");
    let server = &mut test.server;
    let mut frame = Vec::new();
    RequestHeader { xid: 1, op: Op::PING }.encode(&mut frame);
    // The warning needs waits in three different seconds.
    for (waited_ms, slow_count, is_throttled) in
        [(99, 0, false), (100, 3, false), (999, 6, false), (1000, 9, true)]
    {
        let core = &mut server.core.replica;
        for mono_ms in [0, 1000, 2000] {
            let now = Now { mono_ms, wall_ms: 0 };
            server.admin.observe_wait(
                ConnId(0),
                &frame,
                waited_ms,
                core,
                &server.clients.table,
                now,
            );
        }
        assert_eq!(server.admin.meters.slow.detected, slow_count);
        let mut reports = core.recent_trouble().reports(2000);
        assert_eq!(reports.any(|report| report.kind == Trouble::Throttled), is_throttled);
    }
}
