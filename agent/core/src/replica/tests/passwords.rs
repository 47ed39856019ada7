//! Tests who may resume a session, and each step of a change to the key for session passwords.

use zk_wire::connect::{ConnectRequest, ConnectResponse, session_password};
use zk_wire::header::xid;
use zk_wire::{Code, Op};

use super::standalone::{StandaloneDriver, TIMEOUT_MS};
use super::testbed::{NEW_SESSION, TestEnsemble, line, voters};
use crate::config::Config;
use crate::event::Event;
use crate::ids::ConnId;
use crate::leader_command::LeaderCommand;
use crate::members::Sid;
use crate::replica::KeySource;
use crate::session_key::{KeyChoice, KeyVersion, SessionKey, SessionKeys};
use crate::trouble::{Trouble, WarningSubject};

const NEW_KEY: LeaderCommand = LeaderCommand::ChangeSessionKey(KeyChoice::NewKey);
const FORMULA: LeaderCommand = LeaderCommand::ChangeSessionKey(KeyChoice::Formula);

fn keyed() -> Config {
    Config { may_use_session_key: true, startup_secret: 7, ..Config::default() }
}

fn with_sessions(count: u32) -> (StandaloneDriver, Vec<ConnectResponse>) {
    let mut driver = StandaloneDriver::new(keyed());
    let sessions = Vec::from_iter((0..count).map(|conn| {
        driver.open(conn, None);
        driver.greet(conn, 0, None).unwrap()
    }));
    (driver, sessions)
}

fn order(driver: &mut StandaloneDriver, order: &LeaderCommand) {
    driver.step(Event::LeaderCommand { number: 0, order });
    driver.step(Event::Tick);
}

/// Resumes a session on a new connection, and returns the response if the server accepts it.
fn reconnect(
    driver: &mut StandaloneDriver,
    conn: u32,
    old: &ConnectResponse,
) -> Option<ConnectResponse> {
    driver.open(conn, None);
    driver.greet(conn, old.session_id, Some(&old.password)).filter(|new| new.session_id != 0)
}

fn ping(driver: &mut StandaloneDriver, conn: u32) {
    driver.request(conn, xid::PING, Op::PING, |_| {});
}

#[test]
fn a_password_that_was_issued_with_a_certificate_needs_one() {
    for (had_certificate, has_certificate, requests_certificates, is_accepted) in [
        (true, true, true, true),
        (true, false, true, false),
        (true, false, false, true),
        (false, true, true, true),
        (false, false, true, true),
    ] {
        let mut driver = StandaloneDriver::new(Config { requests_certificates, ..keyed() });
        driver.open(0, had_certificate.then_some("CN=ann"));
        let old = driver.greet(0, 0, None).unwrap();
        driver.open(1, has_certificate.then_some("CN=ann"));
        let new = driver.greet(1, old.session_id, Some(&old.password));
        assert_eq!(new.map(|new| new.session_id), is_accepted.then_some(old.session_id));
        assert_eq!(driver.closed, [ConnId(u32::from(!is_accepted))]);
        assert_eq!(driver.refusals.contains(&Trouble::Auth), !is_accepted);
    }
}

#[test]
fn a_wrong_password_is_reported_only_for_a_session_that_exists() {
    let (mut driver, sessions) = with_sessions(1);
    let session = sessions[0].session_id;
    for (conn, session, refusals) in [(1, session + 1, vec![]), (2, session, vec![Trouble::Auth])] {
        driver.open(conn, None);
        let response = driver.greet(conn, session, Some(&session_password(session)));
        assert_eq!(response.map(|response| response.session_id), Some(0));
        assert_eq!(driver.refusals, refusals);
    }
    assert_eq!(driver.closed, [ConnId(1), ConnId(2)]);
}

#[test]
fn a_session_has_moved_once_its_client_has_used_the_new_connection_for_a_second() {
    for (ping_ms, ends_ms) in [(200, 1_000), (1_600, 1_800)] {
        let (mut driver, sessions) = with_sessions(1);
        order(&mut driver, &NEW_KEY);
        assert_eq!(driver.closed, [ConnId(0)]);
        let renewed = reconnect(&mut driver, 1, &sessions[0]).unwrap();
        assert_ne!(renewed.password, sessions[0].password);
        driver.advance_time(ping_ms);
        ping(&mut driver, 1);
        driver.advance_time(ends_ms - ping_ms - 1);
        assert!(driver.replica.passwords().is_changing());
        driver.advance_time(1);
        assert!(!driver.replica.passwords().is_changing());

        assert_eq!(driver.session_keys, driver.replica.passwords().keys);
        assert_eq!(driver.closed, [ConnId(0)]);
        assert!(reconnect(&mut driver, 2, &sessions[0]).is_none());
        assert!(reconnect(&mut driver, 3, &renewed).is_some());
    }
}

#[test]
fn disconnections_are_spread_over_the_session_timeout() {
    for (count, per_check) in [(10, 4), (300, 6)] {
        let (mut driver, _) = with_sessions(count);
        order(&mut driver, &NEW_KEY);
        assert_eq!(driver.closed.len(), per_check);
        driver.advance_time(199);
        driver.step(Event::Tick);
        assert_eq!(driver.closed.len(), per_check);
        driver.advance_time(1);
        assert_eq!(driver.closed.len(), 2 * per_check);
    }
}

#[test]
fn a_busy_connection_is_closed_only_in_the_second_half_of_the_timeout() {
    let (mut driver, _) = with_sessions(1);
    driver.is_disk_stalled = true;
    driver.create(0, 1, "/a", 0);
    order(&mut driver, &NEW_KEY);
    for xid in 2..=25 {
        driver.advance_time(200);
        assert_eq!(driver.closed, [], "{xid}");
        driver.sync_disk();
        driver.create(0, xid, &format!("/{xid}"), 0);
    }
    driver.advance_time(200);
    assert_eq!(driver.closed, [ConnId(0)]);
}

#[test]
fn a_transition_waits_three_timeouts_for_a_client_that_never_stays() {
    let (mut driver, sessions) = with_sessions(1);
    order(&mut driver, &NEW_KEY);
    for _ in 0..3 * TIMEOUT_MS / 1_000 {
        assert!(reconnect(&mut driver, 1, &sessions[0]).is_some());
        driver.step(Event::ClientClosed { conn: ConnId(1) });
        driver.advance_time(1_000);
    }
    assert!(reconnect(&mut driver, 1, &sessions[0]).is_none());
}

#[test]
fn a_second_new_key_waits_for_the_transition_and_the_formula_is_refused() {
    let (mut driver, _) = with_sessions(1);
    order(&mut driver, &NEW_KEY);
    let first = driver.session_keys;
    order(&mut driver, &FORMULA);
    assert_eq!(driver.session_keys, first);
    order(&mut driver, &NEW_KEY);
    assert_eq!(driver.session_keys.current, first.current);
    driver.advance_time(2 * TIMEOUT_MS);
    assert!(driver.session_keys.accepted().all(|key| key.is_secret() && key != first.current));
    assert!(!driver.replica.passwords().is_changing());
}

#[test]
fn the_formula_stays_for_an_hour_or_until_a_restart() {
    let (mut driver, _) = with_sessions(0);
    driver.step(Event::Tick);
    order(&mut driver, &FORMULA);
    let mut restarted =
        StandaloneDriver::new(Config { session_keys: driver.session_keys, ..keyed() });
    restarted.step(Event::Tick);
    assert!(restarted.session_keys.current.is_secret());

    for (elapsed_ms, is_secret) in [(SessionKeys::FORMULA_KEPT_MS - 1, false), (1, true)] {
        driver.now.wall_ms += elapsed_ms;
        driver.step(Event::Tick);
        assert_eq!(driver.session_keys.current.is_secret(), is_secret);
        assert_eq!(driver.session_keys.previous, None);
    }
}

/// Starts three servers under server 3, of which `sharing` authenticate their peers.
fn ensemble(sharing: &'static [Sid]) -> TestEnsemble {
    TestEnsemble::with(&[1, 2, 3], |config| {
        config.may_use_session_key = sharing.contains(&config.session_tag.into());
        config.startup_secret = config.session_tag.into();
    })
}

fn stored(bed: &TestEnsemble, sid: Sid) -> SessionKeys {
    bed.nodes[&sid].config.session_keys
}

fn warning(bed: &mut TestEnsemble, sid: Sid) -> Option<String> {
    let now = bed.now;
    let mut warnings = bed.replica(sid).warnings_by_subject(now).into_iter();
    warnings.find(|(subject, _)| *subject == WarningSubject::SessionPasswords).map(|(_, text)| text)
}

#[test]
fn an_ensemble_uses_a_key_only_if_all_members_can() {
    use KeySource::{Following, Leading, Own, Withheld};
    for (sharing, sources, refusal) in [
        (&[1, 2, 3][..], [Following, Following, Leading], None),
        (&[2, 3], [Withheld, Following, Leading], Some("server 1 is down, needs an upgrade")),
        (&[1, 2], [Own, Own, Own], Some("do not all authenticate each other")),
    ] {
        let mut bed = ensemble(sharing);
        bed.advance_time(3_000);
        assert_eq!([1, 2, 3].map(|sid| bed.replica(sid).passwords().source), sources);
        for sid in 1..=3 {
            assert_eq!(stored(&bed, sid).current.is_secret(), refusal.is_none());
            assert!(!bed.replica(sid).passwords().is_changing());
            let warns = warning(&mut bed, sid).is_some_and(|text| text.contains("ends once all"));
            assert_eq!(warns, refusal.is_some() && sharing.contains(&sid));
        }
        match (bed.command(2, &NEW_KEY), refusal) {
            (Err(reason), Some(refusal)) => assert!(reason.contains(refusal), "{reason}"),
            (result, _) => assert_eq!(result.err().as_deref(), refusal),
        }
    }
}

#[test]
fn a_new_key_is_confirmed_by_a_quorum_and_needs_no_absent_member() {
    let mut bed = ensemble(&[1, 2, 3]);
    bed.advance_time(3_000);
    let old = stored(&bed, 3).current;
    bed.crash(1);
    bed.delayed.insert(2);
    assert!(bed.command(3, &NEW_KEY).is_ok());
    bed.advance_time(1_500);
    assert!(!bed.replica(3).passwords().is_confirmed);
    assert!(bed.command(3, &NEW_KEY).is_err());
    bed.release(2);
    bed.advance_time(3_000);
    bed.start(1);
    bed.advance_time(1_000);
    for sid in 1..=3 {
        assert_eq!(stored(&bed, sid), stored(&bed, 3));
        assert!(stored(&bed, sid).accepted().all(|key| key.is_secret() && key != old));
        assert!(!bed.replica(sid).passwords().is_changing());
    }
}

#[test]
fn members_warn_of_the_formula_that_was_chosen_for_a_rollback() {
    let mut bed = ensemble(&[1, 2, 3]);
    bed.advance_time(3_000);
    assert!(bed.command(1, &FORMULA).is_ok());
    bed.advance_time(3_000);
    bed.crash(1);
    bed.start(1);
    assert_eq!(warning(&mut bed, 1), None, "it is not serving");
    bed.advance_time(1_000);
    for sid in 1..=3 {
        assert_eq!(Vec::from_iter(stored(&bed, sid).accepted()), [SessionKey::FORMULA]);
        assert!(warning(&mut bed, sid).is_some_and(|text| text.contains("for a rollback")));
    }
}

#[test]
fn a_server_without_keys_brings_back_the_formula_only_once_it_is_a_member() {
    let mut bed = ensemble(&[1, 2, 3]);
    bed.add_server(4, voters(&[1, 2, 3, 4]));
    bed.advance_time(3_000);
    assert!(stored(&bed, 3).current.is_secret());
    assert_eq!(stored(&bed, 4), SessionKeys::default());
    assert_eq!(bed.replica(4).passwords().source, KeySource::Withheld);

    // The server cannot tell a wrong password from a right one, so it reports no expiry.
    let session_id = bed.open_session(3, ConnId(1), 20_000);
    let password = bed.client(3, ConnId(1)).connect_response.clone().unwrap().password;
    let request = ConnectRequest { session_id, password: Some(&password), ..NEW_SESSION };
    bed.connect_client(4, ConnId(1), &request);
    bed.deliver();
    let client = bed.client(4, ConnId(1));
    assert!(client.closed && client.connect_response.is_none(), "{client:?}");

    let xid = bed.reconfigure(3, &[line(4, "participant")], "");
    assert_eq!(bed.answer(3, xid), Some(Code::OK));
    bed.advance_time(1_000);
    assert!((1..=4).all(|sid| !stored(&bed, sid).current.is_secret()));
}

#[test]
fn an_unlisted_server_without_keys_resumes_only_its_own_sessions() {
    let mut bed = ensemble(&[1, 2, 3]);
    bed.add_server(4, voters(&[1, 2, 3, 4]));
    bed.advance_time(3_000);
    for (conn, (home, writes)) in
        (1..).zip([1, 3, 4].into_iter().flat_map(|sid| [(sid, false), (sid, true)]))
    {
        let session_id = bed.open_session(home, ConnId(conn), 20_000);
        if writes {
            bed.send_create(home, ConnId(conn), &format!("/{conn}"), 0);
        }
        let formula = session_password(session_id);
        let request = ConnectRequest { session_id, password: Some(&formula), ..NEW_SESSION };
        bed.connect_client(4, ConnId(conn + 10), &request);
        bed.advance_time(300);
        let response = bed.client(4, ConnId(conn + 10)).connect_response.as_ref();
        // A response without the session would report that it has expired.
        let resumed = response.map(|response| response.session_id);
        assert_eq!(resumed, (home == 4).then_some(session_id), "a session of server {home}");
        assert_eq!(bed.client(home, ConnId(conn)).closed, home == 4);
    }
}

/// Starts three servers again with the given stored keys, as if the leader had crashed.
fn restarted_with(keys: [SessionKeys; 3], sharing: &[Sid]) -> TestEnsemble {
    let mut bed = ensemble(&[1, 2, 3]);
    bed.create(3, "/a");
    for (sid, keys) in (1..).zip(keys) {
        bed.crash(sid);
        let config = &mut bed.nodes.get_mut(&sid).unwrap().config;
        config.session_keys = keys;
        config.may_use_session_key = sharing.contains(&sid);
    }
    (1..=3).for_each(|sid| bed.start(sid));
    bed.advance_time(1_000);
    assert_eq!(bed.leader(), Some(3));
    bed
}

fn keys(epoch: i64, current: u128, previous: Option<u128>) -> SessionKeys {
    SessionKeys {
        version: KeyVersion { epoch, counter: 1 },
        current: SessionKey(current),
        previous: previous.map(SessionKey),
        ..SessionKeys::default()
    }
}

/// Method: a session of the default client keeps each transition from ending. An expected key of
/// `None` means that the leader creates a new one.
#[test]
fn a_new_leader_begins_with_the_newest_keys_and_replaces_only_an_inherited_key() {
    let all = &[1, 2, 3][..];
    for (stored_keys, sharing, current, previous) in [
        ([keys(1, 5, None); 3], all, Some(5), None),
        ([keys(1, 5, Some(4)); 3], all, Some(5), Some(4)),
        ([keys(1, 5, None), keys(1, 5, None), keys(0, 0, None)], all, Some(5), None),
        ([keys(0, 4, None), keys(0, 4, None), keys(1, 5, None)], all, Some(5), None),
        ([keys(0, 5, None); 3], all, None, Some(5)),
        ([keys(0, 5, Some(4)); 3], all, Some(5), Some(4)),
        ([keys(1, 0, None); 3], all, None, Some(0)),
        ([keys(1, 5, None); 3], &[3], Some(0), Some(5)),
        ([keys(1, 5, None); 3], &[1, 2], Some(0), Some(5)),
    ] {
        let mut bed = restarted_with(stored_keys, sharing);
        for sid in 1..=3 {
            let actual = stored(&bed, sid);
            let is_old = stored_keys.iter().any(|keys| keys.current == actual.current);
            let is_new = actual.current.is_secret() && !is_old;
            assert_eq!((!is_new).then_some(actual.current.0), current, "{stored_keys:?} on {sid}");
            assert_eq!(actual.previous, previous.map(SessionKey), "{stored_keys:?} on {sid}");
        }
        if !sharing.contains(&3) {
            assert_eq!(bed.replica(1).passwords().source, KeySource::Withheld);
        }
    }
}

#[test]
fn a_follower_that_has_not_received_the_new_key_asks_its_leader_before_it_refuses() {
    let mut bed = ensemble(&[1, 2, 3]);
    bed.advance_time(3_000);
    bed.delayed.insert(1);
    assert!(bed.command(3, &NEW_KEY).is_ok());
    bed.advance_time(300);
    let session_id = bed.open_session(3, ConnId(1), 20_000);
    let right = bed.client(3, ConnId(1)).connect_response.clone().unwrap().password;
    for (conn, password) in [(ConnId(1), &right[..]), (ConnId(2), &[1; 16])] {
        let request = ConnectRequest { session_id, password: Some(password), ..NEW_SESSION };
        bed.connect_client(1, conn, &request);
        assert!(!bed.client(1, conn).closed);
    }
    bed.release(1);
    bed.advance_time(300);
    let granted = |conn| bed.client(1, conn).connect_response.as_ref().unwrap().session_id;
    assert_eq!([ConnId(1), ConnId(2)].map(granted), [session_id, 0]);
}

#[test]
fn the_log_reports_the_beginning_and_the_end_of_a_transition_once() {
    let mut bed = ensemble(&[1, 2, 3]);
    bed.advance_time(3_000);
    bed.nodes.values_mut().for_each(|node| node.lines.clear());
    assert!(bed.command(1, &FORMULA).is_ok());
    bed.advance_time(3_000);
    for node in bed.nodes.values() {
        let lines = Vec::from_iter(node.lines.iter().filter(|line| line.contains("passwords")));
        let expected =
            ["session: changing_passwords to=formula", "session: passwords_changed to=formula"];
        assert_eq!(lines, expected);
    }
}

#[test]
fn a_session_that_is_still_being_created_keeps_its_password_valid() {
    let (mut driver, _) = with_sessions(0);
    driver.is_disk_stalled = true;
    driver.open(0, None);
    assert!(driver.greet(0, 0, None).is_none());
    order(&mut driver, &NEW_KEY);
    assert!(driver.session_keys.previous.is_some());
}
