//! The reasons that a client gives for having no session.
//!
//! Method: a driver makes progress only on request, so a test decides what each turn finds.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::time::{Duration, Instant};

use zk_tests::ports::free_address;
use zk_tests::wait;
use zk_wire::connect::ConnectResponse;
use zk_wire::frame;
use zkclient::{Driver, Error, Settings, State};

/// Returns a listener, and a client that has sent its connect request to that listener.
fn begin_handshake(recreate: bool) -> (TcpListener, Driver) {
    let address = free_address();
    let listener = TcpListener::bind(address).unwrap();
    let settings = Settings { recreate, ..Settings::new(&address.to_string()) };
    let mut driver = settings.builder().connect_timeout_ms(600_000).open_driver().unwrap();
    wait::until("the request is sent", || {
        driver.process(100).unwrap();
        driver.client().state() == State::Associating
    });
    (listener, driver)
}

/// Reports an expiry and closes the connection, so that the client finds both in one turn.
fn expire(listener: &TcpListener, driver: &mut Driver) {
    let (mut connection, _) = listener.accept().unwrap();
    assert!(connection.read(&mut [0; 1024]).unwrap() > 0);
    let mut reply = Vec::new();
    let start = frame::begin(&mut reply);
    let password = vec![0; 16];
    ConnectResponse {
        protocol_version: 0,
        timeout_ms: 0,
        session_id: 0,
        password,
        read_only: None,
    }
    .encode(&mut reply);
    frame::end(&mut reply, start);
    connection.write_all(&reply).unwrap();
    drop(connection);
    wait::until("the session expires", || {
        driver.process(100).unwrap();
        driver.client().stats().expiries == 1
    });
}

#[test]
fn the_server_that_reports_an_expiry_is_not_blamed_for_the_next_attempt() {
    let (listener, mut driver) = begin_handshake(true);
    expire(&listener, &mut driver);
    let reason = driver.client().why_not_connected().unwrap();
    assert!(!reason.contains("closes the connection"), "{reason}");
}

#[test]
fn only_a_client_that_does_not_replace_its_session_is_told_to_open_one() {
    for recreate in [false, true] {
        let (_listener, driver) = begin_handshake(recreate);
        let message = driver.client().explain(&Error::SessionExpired);
        assert_eq!(message.contains("open a new one"), !recreate, "{message}");
    }
}

#[test]
fn a_server_is_called_silent_only_after_it_has_had_time_to_answer() {
    let started = Instant::now();
    let (_listener, driver) = begin_handshake(false);
    wait::until("the server is blamed", || {
        let reason = driver.client().why_not_connected().unwrap();
        !reason.ends_with(": connecting") && reason.contains("does not answer")
    });
    assert!(started.elapsed() >= Duration::from_millis(200));
}
