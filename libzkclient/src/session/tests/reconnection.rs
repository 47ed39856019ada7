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
fn attempts_share_the_timeout_and_double_after_each_round() {
    let mut session = opened(SessionConfig::default(), &FIVE_PORTS);
    handshake(&mut session, 0, 5);
    session.on_disconnected(0);
    let expected = [[1200; 5], [2400; 5], [4000; 5]].concat();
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
    assert_eq!(attempt_durations_ms(&mut session, 1), [6000]);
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
fn a_slow_first_handshake_gets_more_time_on_the_next_server() {
    let mut session = opened(SessionConfig::default(), &FIVE_PORTS);
    session.on_connected(500);
    assert_eq!(attempt_durations_ms(&mut session, 2), [6500, 12_000]);
}

#[test]
fn a_slow_kdc_gets_two_thirds_of_the_timeout() {
    let mut session = opened(SessionConfig { sasl: true, ..SessionConfig::default() }, &FIVE_PORTS);
    handshake(&mut session, 0, 5);
    assert_eq!(attempt_durations_ms(&mut session, 2), [4000, 1200]);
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
