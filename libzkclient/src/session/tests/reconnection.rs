//! Tests how a session behaves during an outage. The scripted server grants a timeout of 6 s.

use super::*;

const FIVE_PORTS: [u16; 5] = [1, 2, 3, 4, 5];

/// Lets `count` attempts time out, and returns how long each one took.
fn attempt_durations_ms(session: &mut TestSession, count: usize) -> Vec<u64> {
    let mut durations_ms = Vec::new();
    while durations_ms.len() < count {
        let due_ms = session.deadline_ms();
        if session.address().is_some() {
            durations_ms.push(due_ms - session.attempt_started_ms);
        }
        session.on_timer(due_ms);
    }
    durations_ms
}

#[test]
fn attempts_share_the_timeout_and_get_longer_after_timeouts() {
    let mut session = opened(SessionConfig::default(), &FIVE_PORTS);
    handshake(&mut session, 0, 5);
    session.on_disconnected(0);
    let expected = [vec![1200], vec![2400; 9], vec![4000; 5]].concat();
    assert_eq!(attempt_durations_ms(&mut session, 15), expected);

    let now_ms = session.deadline_ms();
    session.on_timer(now_ms);
    outcomes(&mut session);
    handshake(&mut session, now_ms, 5);
    session.on_disconnected(now_ms);
    assert_eq!(attempt_durations_ms(&mut session, 1), [1200], "a success resets the limit");
}

#[test]
fn refused_attempts_do_not_raise_the_limit() {
    let mut session = opened(SessionConfig::default(), &FIVE_PORTS);
    for _ in FIVE_PORTS {
        session.on_disconnected(0);
    }
    assert_eq!(attempt_durations_ms(&mut session, 1), [1800]);
}

#[test]
fn the_attempt_limit_has_a_minimum_and_an_override() {
    let short = SessionConfig { timeout_ms: 3000, ..SessionConfig::default() };
    assert_eq!(attempt_durations_ms(&mut opened(short.clone(), &FIVE_PORTS), 1), [1000]);
    let fixed = SessionConfig { connect_timeout_ms: 9000, ..short };
    assert_eq!(attempt_durations_ms(&mut opened(fixed, &FIVE_PORTS), 6), [9000; 6]);
}

#[test]
fn a_slow_link_gets_the_time_that_it_needed_before() {
    let mut session = opened(SessionConfig::default(), &FIVE_PORTS);
    handshake(&mut session, 2000, 5);
    session.on_disconnected(2000);
    assert_eq!(attempt_durations_ms(&mut session, 1), [3000]);
}

#[test]
fn handshakes_that_become_slow_succeed_on_the_second_server() {
    let mut session = opened(SessionConfig::default(), &FIVE_PORTS);
    handshake(&mut session, 0, 5);
    session.on_disconnected(0);
    run_until(&mut session, 3000);
    assert_eq!(session.attempt_started_ms, 1200, "the attempt is still running after 1800 ms");
    handshake(&mut session, 3000, 5);
    assert!(session.state().is_connected());
}

#[test]
fn a_silent_address_costs_less_than_two_seconds_unless_it_is_the_only_one() {
    let mut session = opened(SessionConfig::default(), &[1, 2, 3]);
    assert_eq!(attempt_durations_ms(&mut session, 7), [1800, 1800, 1800, 3600, 3600, 3600, 7200]);
    assert_eq!(attempt_durations_ms(&mut opened(SessionConfig::default(), &[1]), 1), [20_000]);

    let identity = Identity { id: 5, ..Identity::new() };
    let config = SessionConfig { identity, ..SessionConfig::default() };
    assert_eq!(attempt_durations_ms(&mut opened(config, &[1, 2, 3]), 2), [1800, 20_000]);
}

#[test]
fn a_request_to_resume_gets_its_full_share_of_the_timeout() {
    let identity = Identity { id: 5, ..Identity::new() };
    let mut resumed = opened(SessionConfig { identity, ..SessionConfig::default() }, &[1, 2, 3]);
    resumed.on_connected(0);
    resumed.sent(resumed.output().len());
    assert!(resumed.late_handshake(10_000).is_none(), "two servers would compete for the session");
    assert_eq!(attempt_durations_ms(&mut resumed, 2), [10_000, 20_000]);
}

#[test]
fn a_slow_first_handshake_succeeds_after_the_client_has_moved_on() {
    let mut session = opened(SessionConfig::default(), &FIVE_PORTS);
    session.on_connected(0);
    session.sent(session.output().len());
    let late = session.late_handshake(1800).unwrap();
    run_until(&mut session, 5000);
    assert_eq!(session.address(), Some(address(3)));
    assert!(session.on_late_answer(5000, late));
    session.on_bytes(5000, &response(5, false));
    assert_eq!((session.state(), session.address()), (State::Connected, Some(address(1))));
    assert!(!session.on_late_answer(5000, late));
    session.on_disconnected(5000);
    assert_eq!(attempt_durations_ms(&mut session, 1), [4000], "the link is known to be slow");
}

#[test]
fn a_slow_kdc_gets_two_thirds_of_the_timeout() {
    let mut session = opened(SessionConfig { sasl: true, ..SessionConfig::default() }, &FIVE_PORTS);
    handshake(&mut session, 0, 5);
    assert_eq!(attempt_durations_ms(&mut session, 2), [4000, 2400]);
}

fn log_messages(session: &mut TestSession) -> Vec<String> {
    session.take_log().into_iter().map(|(_, message)| message).collect()
}

#[test]
fn each_outage_logs_each_reason_once() {
    let mut session = connected(SessionConfig::default());
    session.enable_log();
    for (granted_id, ending) in [(5, "connected"), (0, "expired")] {
        session.on_disconnected(session.last_received_ms);
        attempt_durations_ms(&mut session, 3);
        let now_ms = session.deadline_ms();
        session.on_timer(now_ms);
        outcomes(&mut session);
        handshake(&mut session, now_ms, granted_id);

        let messages = log_messages(&mut session);
        assert_eq!(messages.len(), 3, "{messages:?}");
        for (message, event) in messages.iter().zip(["disconnected", "cannot connect", ending]) {
            let expected = format!("session: {event} id=0x5 server=127.0.0.1:1 ");
            assert!(message.starts_with(&expected), "{message}");
        }
    }
}

/// Returns a session that set a watch at zxid 9, and then lost its server at time 0.
fn stranded(recreate: bool, give_up_after_ms: u64) -> TestSession {
    let mut session =
        opened(SessionConfig { recreate, timeout_ms: 3000, ..SessionConfig::default() }, &[1]);
    session.set_give_up_after_ms(0, give_up_after_ms);
    session.enable_log();
    handshake(&mut session, 0, 5);
    outcomes(&mut session);
    get(&mut session, 0, "/a", 1);
    session.on_bytes(0, &reply(1, 9, Code::OK));
    session.on_disconnected(0);
    outcomes(&mut session);
    session
}

/// Runs all timers up to `end_ms`, and returns the outcomes.
fn run_until(session: &mut TestSession, end_ms: u64) -> Vec<SessionOutcome<u32, u32>> {
    while session.deadline_ms() <= end_ms {
        session.on_timer(session.deadline_ms());
    }
    outcomes(session)
}

/// Lets the current or next attempt succeed, and returns its request.
fn reconnect(session: &mut TestSession, id: i64) -> ConnectRequest<'static> {
    if session.address().is_none() {
        session.on_timer(session.deadline_ms());
    }
    outcomes(session);
    let request = handshake(session, session.attempt_started_ms, id);
    outcomes(session);
    request
}

#[test]
fn giving_up_looks_like_an_expiry_and_waits_for_the_granted_timeout() {
    for recreate in [false, true] {
        let mut expired = stranded(recreate, 0);
        get(&mut expired, 0, "/b", 2);
        handshake(&mut expired, 0, 0);

        let mut session = stranded(recreate, 3000);
        get(&mut session, 0, "/b", 2);
        assert_eq!(run_until(&mut session, 5999), []);
        assert_eq!(run_until(&mut session, 6000), outcomes(&mut expired));
        assert_eq!(run_until(&mut session, 100_000), [], "an outage causes only one expiry");
        assert_eq!(session.usable().is_ok(), recreate);
    }
}

#[test]
fn giving_up_needs_the_option_and_a_session() {
    assert_eq!(run_until(&mut stranded(false, 0), 100_000), []);
    for (id, expires) in [(0, false), (5, true)] {
        let identity = Identity { id, ..Identity::new() };
        let mut session = opened(SessionConfig { identity, ..SessionConfig::default() }, &[1]);
        session.set_give_up_after_ms(0, 30_000);
        run_until(&mut session, 30_000);
        assert_eq!(session.state() == State::Expired, expires);
    }
}

#[test]
fn the_session_after_a_give_up_joins_a_rebuilt_ensemble() {
    let relative_zxid =
        |session: &TestSession| i64::from_be_bytes(session.output()[12..20].try_into().unwrap());
    let mut session = stranded(true, 8000);
    run_until(&mut session, 8000);
    let request = reconnect(&mut session, 6);
    assert_eq!((request.session_id, request.last_zxid_seen), (0, 0));
    assert_eq!(relative_zxid(&session), -1);

    session.on_disconnected(9000);
    reconnect(&mut session, 6);
    assert_eq!(relative_zxid(&session), -1, "no server has confirmed the watches");
    session.on_bytes(9000, &reply(xid::SET_WATCHES, 2, Code::OK));
    assert!(log_messages(&mut session).last().unwrap().contains("zxid went backward"));

    session.on_disconnected(9000);
    reconnect(&mut session, 6);
    assert_eq!(relative_zxid(&session), 2);
}

#[test]
fn giving_up_between_two_sessions_only_discards_the_zxid() {
    let mut session = stranded(true, 8000);
    reconnect(&mut session, 0);
    assert_eq!(run_until(&mut session, 8000), []);
    assert_eq!(reconnect(&mut session, 6).last_zxid_seen, 0);
}

#[test]
fn statistics_count_expiries_and_the_time_since_the_last_reply() {
    assert_eq!(opened(SessionConfig::default(), &[1]).stats(7).since_last_reply_ms, None);
    let mut session = stranded(true, 8000);
    session.on_connected(100);
    run_until(&mut session, 8000);
    let stats = session.stats(8000);
    assert_eq!((stats.expiries, stats.since_last_reply_ms), (1, Some(8000)));
    reconnect(&mut session, 6);
    session.on_bytes(9000, &reply(xid::PING, 9, Code::OK));
    assert_eq!(session.stats(9001).since_last_reply_ms, Some(1));
}

#[test]
fn names_that_resolve_late_do_not_move_the_session() {
    for seed in 0..20 {
        let mut session = TestSession::new(SessionConfig { seed, ..SessionConfig::default() });
        session.open();
        session.on_partial_addresses(0, vec![address(2)]);
        handshake(&mut session, 0, 5);
        session.on_addresses(1, FIVE_PORTS.map(address).to_vec());
        assert_eq!(actions(&mut session), [IoAction::Resolve, IoAction::Dial(address(2))]);
        session.on_disconnected(2);
        assert_ne!(session.address(), Some(address(2)), "seed {seed}");
    }
}

#[test]
fn only_a_reply_keeps_the_connection_of_a_lock_holder_alive() {
    let event = notify(event::DELETED, "/a");
    let ping = reply(xid::PING, 0, Code::OK);
    for (holds_lock, bytes, stays_connected) in [
        (false, &event[..], true),
        (true, &event[..], false),
        (true, &event[..10], false),
        (true, &ping[..], true),
        (true, &ping[..10], true),
    ] {
        let mut session = connected(SessionConfig::default());
        session.set_holds_lock(holds_lock);
        session.on_bytes(3000, bytes);
        session.on_timer(4000);
        assert_eq!(session.state().is_connected(), stays_connected, "{holds_lock} {bytes:?}");
    }
}

#[test]
fn the_log_tells_a_backlog_of_events_from_silence() {
    let event = notify(event::DELETED, "/a");
    for (gets_event, reason) in
        [(true, "no reply for 4000 ms, only watch events"), (false, "was silent for 4000 ms")]
    {
        let mut session = connected(SessionConfig::default());
        session.enable_log();
        session.set_holds_lock(true);
        if gets_event {
            session.on_bytes(3000, &event);
        }
        session.on_timer(4000);
        let messages = log_messages(&mut session);
        assert!(messages.iter().any(|message| message.contains(reason)), "{messages:?}");
    }
}
