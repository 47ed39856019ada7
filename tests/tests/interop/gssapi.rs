//! Tests the client and server sides of GSSAPI in a private realm.
//!
//! Goal: a client with a ticket gets the ID of its principal, and each common setup mistake is
//! explained.
//! Method: run a KDC on loopback, with its files in a separate directory. The Kerberos library
//! reads the path of its configuration from the environment, which must be set before a process has
//! threads. The test therefore runs itself again with that environment.

use zk_secure::sasl::gssapi::{GssapiAcceptor, GssapiInitiator, KerberosLibrary};
use zk_secure::sasl::{ClientStep, SaslServerStep};
use zk_tests::realm::{DIR_VARIABLE, KerberosRealm};

#[test]
fn kerberos_works_on_both_sides() {
    let realm = KerberosRealm::start();
    let alice = realm.dir().join("alice.keytab");
    realm.run("kinit", &["-k", "-t", alice.to_str().unwrap(), "alice"]);
    let run = |test: &str| {
        let mut again = realm.command(std::env::current_exe().unwrap());
        let again = again.args(["--exact", test, "--ignored", "--nocapture"]).output().unwrap();
        let text = String::from_utf8_lossy(&again.stdout) + String::from_utf8_lossy(&again.stderr);
        assert!(again.status.success() && text.contains("1 passed"), "{test}:\n{text}");
    };
    run("gssapi::with_a_realm");
    // From now on the server's keytab is older than the tickets that clients get.
    realm.add_keys("zookeeper/localhost", "newer");
    run("gssapi::with_an_old_keytab");
}

/// Passes the tokens between a client and a server until both have ended.
fn exchange(client: &GssapiInitiator, server: &GssapiAcceptor) -> (ClientStep, SaslServerStep) {
    let mut client = client.open();
    let mut server = server.open();
    let mut token = Vec::new();
    loop {
        let ClientStep::Continue(sent) = client.step(&token) else { panic!("the client ended") };
        let step = server.step(&sent);
        match &step {
            SaslServerStep::Continue(answer) => token = answer.clone(),
            SaslServerStep::Done { token, .. } => {
                return (client.step(token.as_deref().unwrap_or_default()), step);
            }
            SaslServerStep::Refused(_) => return (client.step(b""), step),
        }
    }
}

fn keytab(name: &str) -> String {
    let folder = std::env::var(DIR_VARIABLE).expect("the first test starts this one with a realm");
    format!("{folder}/{name}.keytab")
}

fn refused(step: SaslServerStep) -> String {
    match step {
        SaslServerStep::Refused(reason) => reason,
        other => panic!("not refused but {other:?}"),
    }
}

#[test]
#[ignore = "kerberos_works_on_both_sides starts it with a realm"]
fn with_a_realm() {
    let library = KerberosLibrary::load().unwrap();
    assert_eq!(library.default_realm().as_deref(), Ok("EXAMPLE.TEST"));
    let service = "zookeeper/localhost";
    let server = GssapiAcceptor::new(library, &keytab("server"), service);
    server.check().unwrap();

    let done =
        |id: &str| (ClientStep::Done, SaslServerStep::Done { token: None, id: id.to_string() });
    let client =
        |name, principal| GssapiInitiator::new(library, service, Some(&keytab(name)), principal);
    let alice = client("alice", Some("alice"));
    assert_eq!(exchange(&alice, &server), done("alice@EXAMPLE.TEST"));
    // On a helper thread, with the first principal of the keytab, and as servers do it.
    let quorum =
        GssapiAcceptor::quorum(library, &keytab("server"), "zookeeper/localhost@EXAMPLE.TEST");
    let bob = client("bob", None);
    let other = std::thread::spawn(move || exchange(&bob, &quorum)).join().unwrap();
    assert_eq!(other, done("bob/host1@EXAMPLE.TEST"));
    // With the tickets of kinit, and a service that is named in full.
    let cached = GssapiInitiator::new(library, "zookeeper/localhost@EXAMPLE.TEST", None, None);
    assert_eq!(exchange(&cached, &server), done("alice@EXAMPLE.TEST"));
    // DNS maps this address back to `localhost`.
    let numeric = GssapiAcceptor::new(library, &keytab("numeric"), "zookeeper/127.0.0.1");
    let to = |service: &str| GssapiInitiator::new(library, service, Some(&keytab("alice")), None);
    assert_eq!(exchange(&to("zookeeper/127.0.0.1"), &numeric), done("alice@EXAMPLE.TEST"));
    assert_eq!(exchange(&to("zookeeper/LocalHost."), &server), done("alice@EXAMPLE.TEST"));
    // The KDC knows this service only by its canonical host, which an exact principal never uses.
    let canonical = GssapiAcceptor::new(library, &keytab("other"), "other/localhost");
    assert!(matches!(to("other/127.0.0.1@EXAMPLE.TEST").open().step(b""), ClientStep::Refused(_)));
    assert_eq!(exchange(&to("other/127.0.0.1"), &canonical), done("alice@EXAMPLE.TEST"));
    // This label is too long for DNS, so the resolver sends no query for its canonical name.
    let step = to(&format!("zookeeper/{}.elsewhere.test", "x".repeat(64))).open().step(b"");
    assert!(
        matches!(&step, ClientStep::Refused(why) if why.contains("ELSEWHERE.TEST")),
        "{step:?}"
    );

    let ClientStep::Continue(ticket) = alice.open().step(b"") else { panic!("no ticket") };
    let mut first = server.open();
    assert!(matches!(first.step(&ticket), SaslServerStep::Continue(_)));
    let reason = refused(first.step(b"no signature"));
    assert!(
        reason.starts_with("cannot verify the client's choice of security layer: "),
        "{reason}"
    );
    assert!(refused(first.step(&ticket)).contains("connect again"));
    let reason = refused(server.open().step(&ticket));
    assert!(reason.contains("Request is a replay"), "{reason}");
    assert!(refused(server.open().step(b"")).contains("no ticket"));
    let reason = refused(server.open().step(b"garbage"));
    assert!(reason.starts_with("cannot accept the client's ticket: "), "{reason}");
    // Tickets need a realm, so they are damaged here and not in a fuzz target.
    for at in 0..ticket.len() {
        let mut damaged = ticket.clone();
        damaged[at] ^= 1 << (at % 8);
        for token in [&damaged[..], &ticket[..at]] {
            assert!(
                !matches!(server.open().step(token), SaslServerStep::Done { .. }),
                "at byte {at}"
            );
        }
    }
}

#[test]
#[ignore = "kerberos_works_on_both_sides starts it with a realm"]
fn with_an_old_keytab() {
    let library = KerberosLibrary::load().unwrap();
    let service = "zookeeper/localhost";
    let alice = GssapiInitiator::new(library, service, Some(&keytab("alice")), Some("alice"));
    let acceptor = |name| GssapiAcceptor::new(library, &keytab(name), service);

    let (client, server) = exchange(&alice, &acceptor("server"));
    let reason = refused(server);
    assert!(reason.contains("kvno"), "{reason}");
    assert!(matches!(&client, ClientStep::Refused(why) if why.contains("refused the ticket")));
    assert_eq!(exchange(&alice, &acceptor("newer")).0, ClientStep::Done);

    for name in ["none", "other"] {
        let reason = acceptor(name).check().unwrap_err();
        assert!(reason.contains(&format!("{name}.keytab for {service}: ")), "{reason}");
    }
    for (service, name, cause) in [
        ("nothing/localhost", "alice", "nothing/localhost"),
        ("zookeeper/localhost", "none", "none.keytab' not found"),
        ("zookeeper/localhost", "other", "No key table entry found for alice"),
    ] {
        let client = GssapiInitiator::new(library, service, Some(&keytab(name)), Some("alice"));
        let step = client.open().step(b"");
        assert!(matches!(&step, ClientStep::Refused(why) if why.contains(cause)), "{step:?}");
    }
}
