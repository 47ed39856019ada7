//! A client that never logs in cannot keep its session alive by reconnecting.

use super::standalone::{StandaloneDriver, TIMEOUT_MS};
use crate::config::{Config, SaslConfig};
use crate::event::Event;
use crate::ids::ConnId;
use crate::trouble::Trouble;

fn requiring_login() -> StandaloneDriver {
    let enforced_schemes = vec!["sasl".to_owned()];
    let sasl = Some(SaslConfig::default());
    StandaloneDriver::new(Config { sasl, enforced_schemes, ..Config::default() })
}

fn log_in(driver: &mut StandaloneDriver, conn: u32) {
    driver.step(Event::ClientLoggedIn { conn: ConnId(conn), user: "ann" });
}

/// Ends a session's connection without a login, and again after each of the intervals. Returns the
/// session, which stays alive because no tick passes.
fn miss_logins(driver: &mut StandaloneDriver, intervals_ms: &[i64]) -> i64 {
    let session = driver.connect(0);
    driver.step(Event::ClientClosed { conn: ConnId(0) });
    for interval_ms in intervals_ms {
        driver.open(0, None);
        assert!(driver.resume(0, session));
        driver.now.mono_ms += interval_ms;
        driver.step(Event::ClientClosed { conn: ConnId(0) });
    }
    session
}

#[test]
fn a_resume_is_refused_after_three_recent_misses_that_span_more_than_the_timeout() {
    for (intervals_ms, pause_ms, is_refused) in [
        (&[1, TIMEOUT_MS][..], 0, true),
        (&[1, TIMEOUT_MS - 1], 0, false),
        (&[TIMEOUT_MS + 1], 0, false),
        (&[1, TIMEOUT_MS], 4 * TIMEOUT_MS - 1, true),
        (&[1, TIMEOUT_MS], 4 * TIMEOUT_MS, false),
    ] {
        let mut driver = requiring_login();
        let session = miss_logins(&mut driver, intervals_ms);
        driver.now.mono_ms += pause_ms;
        driver.open(0, None);
        assert_eq!(driver.resume(0, session), !is_refused, "{intervals_ms:?}, {pause_ms}");
        assert_eq!(driver.refusals.contains(&Trouble::LoginRequired), is_refused);
    }
}

#[test]
fn a_login_lifts_the_refusal() {
    for closes in [false, true] {
        let mut driver = requiring_login();
        let session = miss_logins(&mut driver, &[1, TIMEOUT_MS]);
        driver.open(0, None);
        log_in(&mut driver, 0);
        assert!(driver.resume(0, session));
        if closes {
            driver.step(Event::ClientClosed { conn: ConnId(0) });
        }
        driver.open(1, None);
        assert!(driver.resume(1, session), "closes: {closes}");
    }
}

#[test]
fn unread_requests_renew_a_session_only_after_the_login() {
    let mut driver = requiring_login();
    let sessions = [driver.connect(0), driver.connect(1)];
    log_in(&mut driver, 1);
    for _ in 0..20 {
        driver.advance_time(1_000);
        for conn in [0, 1] {
            driver.step(Event::ClientUnread { conn: ConnId(conn) });
        }
    }
    assert_eq!(sessions.map(|session| driver.replica.knows_session(session)), [false, true]);
}
