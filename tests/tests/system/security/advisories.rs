//! What published advisories about ZooKeeper, etcd and other coordination servers teach, each as a test with its
//! number. `tests/COMPATIBILITY.md` lists them all, with those that are tested elsewhere.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};

use zk_agent::net::clients::throttle::ConnectionThrottle;
use zk_agent::settings::{SettingsSource, ThrottleSettings, Word, load};
use zk_core::{Config, Now};
use zk_secure::tls::{HostnameVerification, TlsConfig};
use zk_tests::certificates::{CertificateSpec, TestAuthority};
use zk_tests::credentials::TestCredentials;
use zk_tests::drive::{DriverEvent, ReplicaDriver};
use zk_tests::ensemble::TestEnsemble;
use zk_tests::fixture::RawSession;
use zk_tests::four_letter::{ask, field};
use zk_tests::ports::free_address;
use zk_tests::program::zkctl_binary;
use zk_tests::raw::{new_session, request};
use zk_tests::rng::Rng;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tunnel::{TlsTunnel, settings};
use zk_tests::{program, record, wait};
use zk_wire::acl::perms;
use zk_wire::{Acl, Op};

fn zkctl() -> Command {
    let mut command = Command::new(zkctl_binary());
    command.env_remove("ZKCTL_SERVERS").env_remove("ZKCTL_AUTH");
    command
}

/// Whether a client with these settings gets a session at a port with TLS.
fn connects(address: SocketAddr, settings: &TlsConfig) -> bool {
    RawSession::with_handshake(TlsTunnel::new(address, settings).address(), &new_session(30_000))
        .is_some()
}

/// A line longer than its buffer crashed ZooKeeper's C shell, or did worse.
#[test]
fn cve_2016_5017_a_long_command_is_only_long() {
    let server = TestServer::start(TestServerOptions::new(ServerKind::Ours));
    let script = format!("create /{} x\npwd\n", "a".repeat(1 << 20));
    let mut command = zkctl();
    command.args(["-s", &server.address().to_string(), "shell"]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("zkctl runs");
    let mut input = child.stdin.take().expect("it was piped");
    // The shell may answer before it has read everything.
    let writer = std::thread::spawn(move || input.write_all(script.as_bytes()));
    let output = child.wait_with_output().expect("it ends");
    writer.join().unwrap().expect("the shell reads on");
    assert!(output.status.code().is_some_and(|code| code != 0), "{:?}", output.status);
    assert_eq!(String::from_utf8_lossy(&output.stdout), "/\n", "the next line is done");
}

/// Words that walk over all watches are answered only where the operator wants them.
#[test]
fn cve_2017_5637_costly_words_are_off_by_default() {
    let overrides = [("dataDir", "/nowhere")].map(|(key, value)| (key.into(), value.into()));
    let settings = load(&SettingsSource::default().with_command_line(overrides.to_vec())).unwrap();
    let answered = Word::ALL.iter().filter(|word| settings.whitelist.allows(**word));
    assert_eq!(answered.collect::<Vec<_>>(), [&Word::Srvr]);
}

/// Goal: the name that a reverse look-up gives an address proves nothing: the owner of the address
/// chooses it.
/// Method: every machine has `localhost` for 127.0.0.1. Certificates for that name make neither a member nor a
/// server where the address is given.
#[test]
fn cve_2026_24281_no_name_is_looked_up_for_an_address() {
    let files = TestCredentials::new();
    let name = "server".to_owned();
    let hosts = vec!["localhost".to_owned()];
    files.authority.issue(CertificateSpec { name, hosts, ..CertificateSpec::default() });
    let lines = [
        "sslQuorum=true".to_owned(),
        format!("ssl.quorum.keyStore.location={}", files.server.display()),
        format!("ssl.quorum.trustStore.location={}", files.ca.display()),
    ];
    let lines = lines.each_ref().map(String::as_str);
    let members = [(ServerKind::Ours, "participant"); 2];
    let ensemble = TestEnsemble::start(&members, &lines);
    let refused = "names localhost, but server 1 is 127.0.0.1 in the server list";
    ensemble.servers[1].wait_line(refused);
    assert_eq!((ensemble.mode(0), ensemble.mode(1)), (None, None), "{}", ensemble.output());
    drop(ensemble);

    let (options, secure) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
    let _server = TestServer::start(options);
    let ask = |host: &str| {
        let mut command = zkctl();
        command.args(["-s", &format!("{host}:{}", secure.port()), "--ca"]).arg(&files.ca);
        command.arg("--cert").arg(&files.client).args(["stat", "/"]);
        command.stdin(Stdio::null()).output().expect("zkctl runs")
    };
    let by_name = ask("localhost");
    let by_address = ask("127.0.0.1");
    assert!(by_name.status.success(), "{by_name:?}");
    assert!(!by_address.status.success(), "{by_address:?}");
}

/// Goal: every TLS port refuses a revoked certificate.
/// Method: run a one-server ensemble with TLS on all ports. Each port must accept a valid
/// certificate of the same kind.
#[test]
fn ghsa_3wh4_j44w_pg92_revocation_counts_on_every_port() {
    let files = TestCredentials::new();
    let issue = |name: &str| {
        let hosts = ["localhost", "127.0.0.1"].map(str::to_owned).to_vec();
        files.authority.issue(CertificateSpec {
            name: name.to_owned(),
            hosts,
            ..CertificateSpec::default()
        })
    };
    let good = issue("good");
    let bad = issue("bad");
    let list = files.authority.revoke(&bad).display().to_string();
    let secure = free_address();
    let mut lines = vec![
        "standaloneEnabled=false".to_owned(),
        "sslQuorum=true".to_owned(),
        "client.portUnification=true".to_owned(),
        format!("secureClientPort={}", secure.port()),
        "secureClientPortAddress=127.0.0.1".to_owned(),
    ];
    for family in ["ssl.", "ssl.quorum."] {
        lines.push(format!("{family}keyStore.location={}", files.server.display()));
        lines.push(format!("{family}trustStore.location={}", files.ca.display()));
        lines.push(format!("{family}crlFile={list}"));
    }
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let mut ensemble = TestEnsemble::start(&[(ServerKind::Ours, "participant")], &lines);
    ensemble.wait_serving(1);
    let with = |own| TlsConfig {
        hostname_verification: HostnameVerification::Unchecked,
        ..settings(&files.ca, Some(own))
    };
    for port in [ensemble.address(0), secure] {
        assert!(connects(port, &with(&good)), "{port}:\n{}", ensemble.output());
        assert!(!connects(port, &with(&bad)), "{port}:\n{}", ensemble.output());
    }
    let conf = ask(ensemble.address(0), "conf");
    let failed = |name: &str| {
        let text = ask(ensemble.address(0), "mntr");
        field(&text, name).expect("TLS is on").parse::<u64>().expect("a number")
    };
    for name in ["quorumPort", "electionPort"] {
        let port = field(&conf, name).expect("a port").parse().expect("a number");
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        for (own, more) in [(&good, [1, 0]), (&bad, [0, 1])] {
            let names = ["zk_quorum_tls_handshakes", "zk_quorum_unsuccessful_handshake"];
            let before = names.map(failed);
            let expected = [before[0] + more[0], before[1] + more[1]];
            let mut stream =
                TcpStream::connect(TlsTunnel::new(address, &with(own)).address()).unwrap();
            wait::until(name, || names.map(failed) == expected);
            stream.shutdown(std::net::Shutdown::Both).ok();
            let _ = stream.read(&mut [0]);
        }
    }
}

/// ACLs that no znode has any more were kept forever.
#[test]
fn zookeeper_2141_acls_go_with_their_znodes() {
    let now = Now { mono_ms: 1000, wall_ms: 1_700_000_000_000 };
    let mut driver = ReplicaDriver::new(Config::default(), now);
    driver.connect(0, 0);
    driver.settle();
    let ask = |driver: &mut ReplicaDriver, op, record: &[u8]| {
        driver.step(&DriverEvent::Frame(0, request(1, op, record)));
        driver.settle();
    };
    let count = |driver: &ReplicaDriver| driver.replica.tree().acls.len();
    let before = count(&driver);
    for at in 0..1000 {
        let acl = [Acl::new(perms::ALL, "ip", &format!("10.0.{}.{}", at / 250, at % 250))];
        ask(&mut driver, Op::CREATE, &record::create_acl(&format!("/{at}"), Some(b""), &acl, 0));
    }
    assert_eq!(count(&driver), before + 1000);
    for at in 0..1000 {
        ask(&mut driver, Op::DELETE, &record::path_int(&format!("/{at}"), -1));
    }
    driver.step(&DriverEvent::Tick(10_000, 10_000));
    assert_eq!(count(&driver), before);
}

/// Random bytes on the ports for other servers ended the thread that listens there.
#[test]
fn zookeeper_2186_noise_does_not_close_the_ports_between_servers() {
    let lines = ["standaloneEnabled=false"];
    let mut ensemble = TestEnsemble::start(&[(ServerKind::Ours, "participant")], &lines);
    ensemble.wait_serving(1);
    let conf = ask(ensemble.address(0), "conf");
    let mut rng = Rng::new(2186);
    for name in ["quorumPort", "electionPort"] {
        let port = field(&conf, name).expect("a port").parse().expect("a number");
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        for _ in 0..200 {
            let mut stream = TcpStream::connect(address).expect("the port is open");
            let length = 1 + rng.below(200);
            // The server may have had enough.
            let _ = stream.write_all(&rng.bytes(length));
        }
        TcpStream::connect(address).expect("the port is still open");
    }
    assert!(ensemble.servers[0].is_running(), "{}", ensemble.output());
    assert_eq!(ensemble.mode(0).as_deref(), Some("leader"), "{}", ensemble.output());
}

/// An unknown user was taken for the one that had authenticated before.
#[test]
fn zookeeper_4839_an_unknown_user_is_not_the_last_one() {
    let files = TestCredentials::new();
    let options = files.enable_sasl(TestServerOptions::new(ServerKind::Ours));
    let server = TestServer::start(options);
    let word = files.write("password", "bobsecret\n");
    let whoami = |user: &str| {
        let mut command = zkctl();
        command.args(["-s", &server.address().to_string(), "--user", user, "--password-file"]);
        command.arg(&word).arg("whoami").stdin(Stdio::null()).output().expect("zkctl runs")
    };
    assert!(whoami("bob").status.success());
    let unknown = whoami("eve");
    assert!(!unknown.status.success(), "{unknown:?}");
}

/// Of two CAs with one subject in a trust store, the last one counted alone.
#[test]
fn zookeeper_4992_two_authorities_may_have_one_name() {
    let files = TestCredentials::new();
    let folder = files.home().join("other");
    std::fs::create_dir(&folder).unwrap();
    let other = TestAuthority::new(&folder, "ca");
    let read = |path| std::fs::read_to_string(path).unwrap();
    let both = files.write("both.pem", &(read(&files.ca) + &read(&other.path())));
    let (options, secure) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
    let options = options.line(&format!("ssl.trustStore.location={}", both.display()));
    let server = TestServer::start(options);
    for own in [&files.client, &other.issue_client("alice")] {
        assert!(connects(secure, &settings(&files.ca, Some(own))), "{}", server.output());
    }
}

/// Goal: a stranger cannot write lines into the log.
/// Method: a certificate of an unknown CA, with a line end in its name, which the log holds.
#[test]
fn zookeeper_5058_names_from_strangers_stay_in_their_line() {
    let files = TestCredentials::new();
    let stranger = TestAuthority::new(files.home(), "stranger");
    let own = stranger.issue_client("eve\n2026-01-01T00:00:00Z info server: forged\r\u{1b}[2J");
    let (options, secure) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
    let server = TestServer::start(options);
    assert!(!connects(secure, &settings(&files.ca, Some(&own))));
    let line = server.wait_line("client_refused");
    assert!(line.contains("eve") && line.contains("forged"), "{line}");
    let output = server.output();
    assert_eq!(output.matches("forged").count(), 1, "{output}");
    assert!(!output.contains(['\r', '\u{1b}']), "{output:?}");
}

/// In ZooKeeper, the token count eventually overflowed and became negative, after which all clients
/// were refused.
#[test]
fn zookeeper_4933_tokens_do_not_overflow() {
    let settings = ThrottleSettings {
        tokens: i64::MAX,
        fill_ms: 1,
        fill_count: i64::MAX,
        freeze_ms: 0,
        drop_increase: 0.02,
        drop_decrease: 0.002,
        decrease_ratio: 0.0,
        new_weight: 1,
        renew_weight: 1,
    };
    let mut throttle = ConnectionThrottle::new(settings, 0);
    for now_ms in [0, 2, 1 << 40, i64::MAX] {
        assert!(throttle.admits(false, now_ms, 0.5), "at {now_ms} ms");
    }
}

/// What is published is searched for the names of these tests, so the page names each of them.
#[test]
fn the_page_names_these_tests() {
    let page = std::fs::read_to_string(program::root().join("tests/COMPATIBILITY.md")).unwrap();
    let text = include_str!("advisories.rs");
    for name in text.lines().filter_map(|line| line.strip_prefix("fn ")?.strip_suffix("() {")) {
        let is_one = ["cve_", "ghsa_", "zookeeper_"].iter().any(|start| name.starts_with(start));
        assert!(!is_one || page.contains(&format!("`advisories::{name}`")), "{name}");
    }
}

/// Goal: `wchs` counts watches without copying their paths.
/// Method: a copy of the one long path for each of its watchers would take 50 MB.
#[test]
fn cve_2017_5637_counting_watches_copies_no_paths() {
    let server = TestServer::start(TestServerOptions::new(ServerKind::Ours));
    let watch = record::path_int(&format!("/{}", "p".repeat(500_000)), 0);
    let mut watchers: Vec<RawSession> =
        (0..100).map(|_| RawSession::open(server.address())).collect();
    for watcher in &mut watchers {
        watcher.ok(Op::ADD_WATCH, &watch);
    }
    let peak_kib = || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
        field(&status, "VmHWM").unwrap().trim_end_matches(" kB").parse::<u64>().unwrap()
    };
    let before_kib = peak_kib();
    let counts = ask(server.address(), "wchs");
    assert_eq!(counts, "100 connections watching 1 paths\nTotal watches:100\n");
    assert!(peak_kib() < before_kib + 20_000, "from {before_kib} to {} KiB", peak_kib());
}
