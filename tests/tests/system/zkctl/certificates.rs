//! `zkctl tls`: certificates that servers take, and what is wrong with others.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use zk_tests::certificates::{CertificateSpec, TestAuthority};
use zk_tests::four_letter;
use zk_tests::ports::free_address;
use zk_tests::rolling::{RollingEnsemble, with_quorum_certificate};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tunnel::{TlsTunnel, settings};

use super::{Ran, finish, spawn};

/// A call that asks no server of an ensemble.
fn alone(words: &[&str]) -> Ran {
    finish(spawn("localhost:1", words))
}

#[test]
fn a_shared_name_is_in_each_hosts_certificate_and_outlives_a_renewal() {
    let scratch = ScratchDir::new("tls-also");
    let dir = scratch.path().join("tls").display().to_string();
    let made = alone(&["tls", "init", "127.0.0.1", "::1", "--also", "zk.example", "--dir", &dir]);
    assert_eq!((made.exit, alone(&["tls", "renew", "--dir", &dir]).exit), (0, 0), "{made:?}");
    for (name, has) in [("127.0.0.1", true), ("client", false)] {
        let checked = alone(&[
            "tls",
            "check",
            &format!("{dir}/{name}.pem"),
            "--ca",
            &format!("{dir}/ca.pem"),
        ]);
        assert_eq!(checked.out.contains("zk.example"), has, "{checked:?}");
    }
}

/// Goal: what `init` makes serves at once: a server takes its file, a client gets in with its own.
#[test]
fn one_command_makes_certificates_that_work() {
    let scratch = ScratchDir::new("tls-init");
    let dir = scratch.path().join("tls");
    let text = dir.display().to_string();
    let file = |name: &str| dir.join(name);
    let made = alone(&["tls", "init", "localhost", "zk2.example", "--dir", &text]);
    assert_eq!(made.exit, 0, "{made:?}");
    assert!(made.out.contains("ssl.keyStore.location=/etc/zk-agent/localhost.pem"), "{made:?}");
    assert!(made.out.contains("zkctl -s localhost:1 tls enable"), "the port of -s: {made:?}");
    for (name, mode) in [("ca.pem", 0o644), ("ca.key", 0o600), ("localhost.pem", 0o640)] {
        let found = std::fs::metadata(file(name)).unwrap().permissions().mode();
        assert_eq!(found & 0o777, mode, "{name}");
    }
    let address = free_address();
    let options = TestServerOptions::new(ServerKind::Ours)
        .line(&format!("secureClientPort={}", address.port()))
        .line(&format!("ssl.keyStore.location={}", file("localhost.pem").display()))
        .line(&format!("ssl.trustStore.location={}", file("ca.pem").display()));
    let _server = TestServer::start(options);
    let tunnel = TlsTunnel::new(address, &settings(&file("ca.pem"), Some(&file("client.pem"))));
    assert_eq!(four_letter::ask(tunnel.address(), "ruok"), "imok");

    let at = |host: &str| format!("{host}:{}", address.port());
    let ca = file("ca.pem").display().to_string();
    let own = file("client.pem").display().to_string();
    let check = |what: &str| alone(&["tls", "check", what, "--ca", &ca, "--cert", &own]);
    let well = check(&at("localhost"));
    assert!(well.exit == 0 && well.out.contains("\tok"), "{well:?}");
    // It names no other host.
    let strange = check(&at("127.0.0.2"));
    assert!(strange.exit == 10 && strange.out.contains("does not match"), "{strange:?}");
    let refused = alone(&["tls", "check", &at("localhost"), "--ca", &ca]);
    assert!(refused.exit == 10 && refused.out.contains("requires a certificate"), "{refused:?}");
}

/// Goal: certificates are reissued with the same names, and nothing else is ever overwritten.
#[test]
fn certificates_are_renewed_and_never_overwritten() {
    let scratch = ScratchDir::new("tls-renew");
    let dir = scratch.path().join("tls");
    let text = dir.display().to_string();
    let call = |words: &[&str]| alone(&[&["tls"], words, &["--dir", &text]].concat());
    let read = |name: &str| std::fs::read(dir.join(name)).unwrap();
    assert_eq!(call(&["init", "zk1.example"]).exit, 0);
    let ca = read("ca.pem");
    let before = read("zk1.example.pem");
    assert_eq!(call(&["init", "zk1.example"]).exit, 4, "there is a CA");
    assert_eq!(call(&["client", "alice"]).exit, 0);
    assert_eq!(call(&["client", "alice"]).exit, 4, "she has a certificate");
    assert_eq!(call(&["renew", "bob"]).exit, 2, "there is none");
    let alice = read("alice.pem");
    let renewed = call(&["renew", "zk1.example", "--days", "30"]);
    assert_eq!((renewed.exit, renewed.out.lines().count()), (0, 1), "{renewed:?}");
    assert_eq!((read("ca.pem"), read("alice.pem")), (ca, alice));
    let after = read("zk1.example.pem");
    assert_ne!(after, before);
    let names = |bytes: &[u8]| {
        let found = zk_secure::store::load_identity(bytes, "").unwrap().value.chain;
        zk_secure::certificate::read(&found[0]).unwrap().dns_names
    };
    assert_eq!(names(&after), names(&before));
}

/// Goal: a file that would not work is named with the reason before a server depends on it.
#[test]
fn faults_of_files_are_found() {
    let scratch = ScratchDir::new("tls-check");
    let ours = scratch.path().join("ours");
    let theirs = scratch.path().join("theirs");
    for dir in [&ours, &theirs] {
        let made = alone(&["tls", "init", "zk1.example", "--dir", &dir.display().to_string()]);
        assert_eq!(made.exit, 0, "{made:?}");
    }
    let text = |path: &Path| path.display().to_string();
    let ca = text(&ours.join("ca.pem"));
    let check = |file: &Path| alone(&["tls", "check", &text(file), "--ca", &ca]);
    assert_eq!(check(&ours.join("zk1.example.pem")).exit, 0);
    let foreign = check(&theirs.join("zk1.example.pem"));
    assert!(foreign.exit == 10, "{foreign:?}");
    let without_key = check(&ours.join("ca.pem"));
    assert!(without_key.exit == 10 && without_key.out.contains("key"), "{without_key:?}");
    let nothing = check(&ours.join("none.pem"));
    assert!(nothing.exit == 10 && nothing.out.contains("no such file"), "{nothing:?}");
}

/// Goal: the check of a `zoo.cfg` reaches each other member, and names what they would refuse.
#[test]
fn settings_are_checked_up_to_the_other_members() {
    let scratch = ScratchDir::new("tls-check-settings");
    let ca = TestAuthority::new(scratch.path(), "ca");
    let with = |at, options: TestServerOptions| {
        with_quorum_certificate(&ca, at, options.line("sslQuorum=true"))
    };
    let mut servers = RollingEnsemble::start(&[ServerKind::Ours; 3], with);
    servers.wait_serving();
    let text = std::fs::read_to_string(servers.ensemble.servers[0].home().join("zoo.cfg")).unwrap();
    let check = |own: &str| {
        // As an editor of Windows saves it.
        let text = format!("\u{feff}{}", text.replace("zk1.pem", own).replace('\n', "\r\n"));
        let path = scratch.path().join("zoo.cfg");
        std::fs::write(&path, text).unwrap();
        alone(&["tls", "check", &path.display().to_string()])
    };
    let well = check("zk1.pem");
    assert_eq!((well.exit, well.out.matches("\tok").count()), (0, 3), "{well:?}");
    assert!(well.out.contains("server.3=127.0.0.3:") && well.out.contains("CN=zk3"), "{well:?}");
    let standalone = scratch.path().join("standalone.cfg");
    let lines = Vec::from_iter(text.lines().filter(|line| !line.starts_with("server.")));
    std::fs::write(&standalone, lines.join("\n")).unwrap();
    let ran = alone(&["tls", "check", &standalone.display().to_string()]);
    assert_eq!((ran.exit, ran.out.matches("\tok").count()), (0, 1), "{ran:?}");
    let name = "web".to_owned();
    let hosts = vec!["127.0.0.1".to_owned()];
    ca.issue(CertificateSpec { name, hosts, usage: (true, false), ..CertificateSpec::default() });
    for (own, cause) in [
        ("zk2.pem", "it names 127.0.0.2, and the server list has 127.0.0.1"),
        ("web.pem", "usage"),
        ("none.pem", "No such file"),
    ] {
        let ran = check(own);
        assert!(ran.exit == 10 && ran.out.contains(cause), "{ran:?}");
    }
}
