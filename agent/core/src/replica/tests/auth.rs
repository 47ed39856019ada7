//! Clients that authenticate by SASL or with a certificate; the test plays the shell that checks
//! their credentials.

use zk_wire::request::encode_auth;
use zk_wire::{Code, Op};

use super::standalone::StandaloneDriver;
use crate::config::{Config, SaslConfig};
use crate::event::{Event, SaslStep};
use crate::ids::ConnId;
use crate::trouble::Trouble;

const CLIENT: ConnId = ConnId(0);

fn connected(admits_failed: bool, enforced: &[&str]) -> StandaloneDriver {
    let sasl = SaslConfig { admits_failed, ..SaslConfig::default() };
    let enforced_schemes = enforced.iter().map(|name| (*name).to_owned()).collect();
    let config = Config { sasl: Some(sasl), enforced_schemes, ..Config::default() };
    let mut driver = StandaloneDriver::new(config);
    driver.connect(0);
    driver
}

impl StandaloneDriver {
    fn token(&mut self, xid: i32, step: SaslStep<'_>) {
        self.request(0, xid, Op::SASL, |out| out.extend_from_slice(&[0, 0, 0, 1, 7]));
        assert_eq!(self.tokens.pop(), Some(vec![7]));
        assert!(self.sent.is_empty(), "the shell has not verified it");
        self.step(Event::ClientAuthenticated { conn: CLIENT, step });
    }

    fn user(&mut self) -> Vec<u8> {
        self.request(0, 9, Op::WHO_AM_I, |_| {});
        self.sent.pop().expect("an answer").1
    }
}

#[test]
fn a_client_becomes_the_user_that_it_logged_in_as() {
    let mut driver = connected(false, &[]);
    driver.token(1, SaslStep::Continue(b"more"));
    assert_eq!(driver.sent[0].1[16..], *b"\0\0\0\x04more");
    assert_eq!(driver.headers(), [(0, 1, 0, Code::OK)]);
    driver.token(2, SaslStep::Done(None, "ann"));
    assert_eq!(driver.headers(), [(0, 2, 0, Code::OK)]);
    assert!(driver.user().windows(3).any(|part| part == b"ann"));
}

#[test]
fn a_client_that_has_failed_is_closed_unless_the_settings_admit_it() {
    for (admits, enforced, code) in [
        (false, &[][..], Code::AUTH_FAILED),
        (true, &[], Code::OK),
        (true, &["sasl"], Code::SESSION_CLOSED_REQUIRE_SASL_AUTH),
    ] {
        let mut driver = connected(admits, enforced);
        driver.token(1, SaslStep::Refused);
        assert_eq!(driver.headers(), [(0, 1, 0, code)]);
        assert_eq!(driver.closed.is_empty(), code == Code::OK);
    }
}

#[test]
fn a_client_that_does_not_wait_for_its_token_is_closed() {
    let mut driver = connected(false, &[]);
    driver.request(0, 1, Op::SASL, |out| out.extend_from_slice(&[0, 0, 0, 0]));
    driver.request(0, 2, Op::PING, |_| {});
    assert_eq!(driver.closed, [CLIENT]);
    driver.step(Event::ClientAuthenticated { conn: CLIENT, step: SaslStep::Done(None, "ann") });
    assert!(driver.sent.is_empty(), "its connection is closing");
}

#[test]
fn no_request_is_answered_before_an_enforced_identity_is_there() {
    let mut driver = connected(false, &["sasl"]);
    driver.request(0, 1, Op::PING, |_| {});
    let code = Code::SESSION_CLOSED_REQUIRE_SASL_AUTH;
    assert_eq!(driver.headers().last().map(|reply| reply.3), Some(code));
    assert_eq!(driver.closed, [CLIENT]);
}

#[test]
fn a_trusted_client_needs_no_login() {
    let mut driver = connected(false, &["sasl"]);
    driver.step(Event::ClientTrusted { conn: CLIENT });
    assert_eq!(driver.call(0, Op::PING, |_| {}).0, Code::OK);
}

#[test]
fn a_client_may_name_only_this_ensemble() {
    for (names, name, is_accepted) in [
        (&["a", "b"][..], "b", true),
        (&["a", "b"], "c", false),
        (&["a", "b"], "", true),
        (&[], "c", true),
    ] {
        let ensemble_names = Some(names.iter().map(|name| (*name).to_owned()).collect());
        let mut driver = StandaloneDriver::new(Config { ensemble_names, ..Config::default() });
        driver.connect(0);
        driver.request(0, 1, Op::AUTH, |out| encode_auth(out, "ensemble", name.as_bytes()));
        assert_eq!(
            (driver.sent.len(), driver.closed.is_empty()),
            (is_accepted.into(), is_accepted)
        );
        let counts = driver.replica.metrics().counts;
        let expected = (u64::from(is_accepted), u64::from(!is_accepted));
        assert_eq!((counts.ensemble_right, counts.ensemble_wrong), expected);
    }
}

#[test]
fn a_malformed_request_closes_its_connection_without_a_reply() {
    let null_token = (-1i32).to_be_bytes();
    for (op, body) in [(Op::AUTH, &[][..]), (Op::SASL, &[]), (Op::SASL, &null_token)] {
        let mut driver = StandaloneDriver::new(Config::default());
        driver.connect(0);
        driver.request(0, 1, op, |out| out.extend_from_slice(body));
        assert!(driver.sent.is_empty() && driver.tokens.is_empty());
        assert_eq!((driver.closed, driver.refusals), (vec![CLIENT], vec![Trouble::Malformed]));
    }
}

#[test]
fn a_certificate_is_an_identity_only_if_the_x509_scheme_is_enabled() {
    for (x509, expected) in [(true, &["super", "x509", "ip"][..]), (false, &["ip"])] {
        let x509_super = Some("CN=root".to_owned());
        let mut driver = StandaloneDriver::new(Config { x509, x509_super, ..Config::default() });
        driver.open(0, Some("CN=root"));
        driver.greet(0, 0, None).unwrap();
        let ids = driver.replica.conn_status(CLIENT).unwrap().ids.to_vec();
        assert_eq!(Vec::from_iter(ids.iter().map(|id| id.scheme())), expected);
    }
}
