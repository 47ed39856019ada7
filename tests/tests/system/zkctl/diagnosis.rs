//! Diagnosing servers from an administrator's machine.
//!
//! Goal: the commands need no additional four-letter words, and show logins only to administrators.
//! Method: real servers with the packaged whitelist, TLS, SASL users and a protected root.

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use serde_json::json;
use zk_tests::credentials::TestCredentials;
use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::fixture::RawSession;
use zk_tests::ports::free_address;
use zk_tests::server::{ServerKind, TestServer};
use zk_tests::{record, wait};
use zk_wire::Op;
use zkclient::{Client, Sasl, Settings};

use super::terminal::Terminal;
use super::{Ran, binary, command, fed, finish, good, zkctl};
use crate::admin::http::{BY_ADDRESS, options, standalone};

struct SecuredEnsemble {
    ensemble: TestEnsemble,
    secure_ports: Vec<SocketAddr>,
    files: TestCredentials,
}

impl SecuredEnsemble {
    fn start() -> SecuredEnsemble {
        let files = TestCredentials::new();
        let users = files.write("users", "admin:secret\nbob:secret\n");
        let mut secure_ports = Vec::new();
        let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
        let mut ensemble = TestEnsemble::start_with(&members, |_, options| {
            let (options, address) = files.enable_tls(options);
            secure_ports.push(address);
            options.lines(&[
                &format!("sasl.users={}", users.display()),
                &format!("admin.serverPort={}", free_address().port()),
                "admin.enableServer=true",
                "admin.forceHttps=true",
                "admin.needClientAuth=true",
                "superUser=admin",
                "sessionRequireClientSASLAuth=true",
                "4lw.commands.whitelist=srvr,ruok,mntr",
                "initLimit=20",
                "syncLimit=10",
            ])
        });
        ensemble.wait_serving(3);
        let secured = SecuredEnsemble { ensemble, secure_ports, files };
        secured.succeed("admin", "acl set / world:anyone:r");
        secured
    }

    /// Runs a command as `user`. With `--all`, it also gets a default admin socket to ignore.
    fn run(&self, user: &str, line: &str) -> Ran {
        let servers = Vec::from_iter(self.secure_ports.iter().map(ToString::to_string)).join(",");
        let mut command = command(&servers, &["--user", user]);
        command.arg("--password-file").arg(self.files.write("password", "secret"));
        command.arg("--ca").arg(&self.files.ca).arg("--cert").arg(&self.files.client);
        if line.contains("--all") {
            command.env("ZKCTL_ADMIN", "missing.sock");
        }
        command.args(line.split(' ')).current_dir(self.files.home());
        finish(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap())
    }

    fn succeed(&self, user: &str, line: &str) -> Ran {
        let ran = self.run(user, line);
        assert_eq!(ran.exit, 0, "{line}: {ran:?}");
        ran
    }
}

#[test]
fn only_the_administrator_sees_the_logins_on_all_members() {
    let secured = SecuredEnsemble::start();
    let clients = [0, 1, 2].map(|index| {
        let settings = Settings {
            servers: secured.ensemble.address(index).to_string(),
            sasl: Some(Sasl::Digest { user: "bob".to_owned(), password: "secret".to_owned() }),
            ..Settings::default()
        };
        settings.builder().open().unwrap()
    });
    let make_requests = || {
        for client in &clients {
            client.stat("/").unwrap();
        }
    };

    for line in ["sessions --all -o json", "top clients --all -o json"] {
        make_requests();
        let listed = secured.succeed("admin", line).out;
        assert_eq!(listed.matches(r#""login":["sasl:bob"]"#).count(), 3, "{listed}");
    }
    let own = secured.succeed("admin", "sessions --all -o table").out;
    assert!(own.contains("sasl:admin,x509:") && own.contains("BYTES_OUT"), "{own}");
    let plain = secured.succeed("admin", "sessions").out;
    assert!(plain.lines().all(|line| line.split('\t').count() == 10), "{plain}");

    make_requests();
    let top = secured.succeed("bob", "top clients -o table");
    assert!(top.out.contains("0x") && !top.out.contains("sasl:"), "{top:?}");
    assert!(top.error.contains("only to an administrator"), "{top:?}");
    let refused = secured.run("bob", "sessions");
    assert!(refused.exit == 1 && refused.error.contains("as an administrator"), "{refused:?}");

    make_requests();
    let bundle = secured.succeed("admin", "debug bundle bundle.tar -o json").out;
    assert!(bundle.contains(r#""missing":[]"#), "{bundle}");
    let archive = std::fs::read_to_string(secured.files.home().join("bundle.tar")).unwrap();
    assert!(!archive.contains("sasl:bob"));

    let anonymous = zkctl(secured.ensemble.address(0), &["health", "--synced"]);
    assert!(anonymous.exit == 13 && anonymous.out.contains("needs a valid login"), "{anonymous:?}");
}

#[test]
fn a_certificate_with_full_access_can_download_a_backup() {
    let secured = SecuredEnsemble::start();
    assert_eq!(secured.run("bob", "backup denied").exit, 6);

    let identities = secured.succeed("bob", "whoami").out;
    let subject = identities.lines().find_map(|line| line.strip_prefix("x509\t")).unwrap();
    secured.succeed("admin", &format!("acl set / x509:{subject}:cdrwa"));
    wait::until("the backup", || secured.run("bob", "backup allowed").exit == 0);
    assert!(secured.files.home().join("allowed").exists());
}

#[test]
fn a_certificate_with_full_access_can_restore_a_backup() {
    let files = TestCredentials::new();
    let (options, address) = files.enable_tls(options(&[
        &format!("admin.serverPort={}", free_address().port()),
        "admin.forceHttps=true",
        "admin.needClientAuth=true",
    ]));
    let _server = TestServer::start(options);
    let backup = files.home().join("saved");
    let [ca, cert, backup] = [&files.ca, &files.client, &backup].map(|path| path.to_str().unwrap());
    let succeed = |words: &[&str]| {
        let ran = zkctl(address, &[&["--ca", ca, "--cert", cert], words].concat());
        assert_eq!(ran.exit, 0, "{words:?}: {ran:?}");
        ran.out
    };
    succeed(&["acl", "set", "/", "auth::cdrwa"]);
    succeed(&["create", "/value", "old"]);
    succeed(&["backup", backup]);
    succeed(&["set", "/value", "new"]);

    succeed(&["restore", "-y", backup]);
    assert_eq!(succeed(&["get", "/value"]).trim_end(), "old");
}

#[test]
fn ui_lists_sessions_without_cons() {
    let secured = SecuredEnsemble::start();
    let mut ui = Terminal::run(&format!(
        "{} -s {} --ca {} --cert {} --user admin --password-file {} ui",
        binary().display(),
        secured.secure_ports[0],
        secured.files.ca.display(),
        secured.files.client.display(),
        secured.files.write("password", "secret").display()
    ));
    ui.shows(&["zookeeper"]);
    ui.press("2");
    ui.shows(&["SESSION", "0x"]);
    ui.press("q");
}

#[test]
fn a_login_is_escaped_and_cannot_be_found_by_other_callers() {
    let (server, admin, _conn) = standalone(&[]);
    let port = admin.0.to_string();
    let script =
        format!("ls /\nsessions --admin {port} -o table\ntop clients --admin {port} -o table\n");
    let ran = fed(server.address(), &["--auth", "digest:eve\u{202e}:secret", "shell"], &script);
    assert_eq!(ran.out.matches("digest:eve\\u202e\n").count(), 2, "{ran:?}");

    let client = Client::connect_to(&server.address().to_string()).unwrap();
    client.auth("digest", b"mallory:secret").unwrap();
    let search = |headers| admin.call("GET /api/sessions?filter=mallory", headers, b"").json();
    assert_eq!(search(&[BY_ADDRESS])["sessions"][0]["login"], json!(["digest:mallory"]));
    assert_eq!(search(&[])["matched"], 0);
    assert_eq!(admin.get("/api/clients").status, 401);
}

#[test]
fn a_few_large_replies_outrank_many_small_requests() {
    let (server, admin, mut chatty) = standalone(&[]);
    let mut heavy = RawSession::open(server.address());
    heavy.ok(Op::CREATE, &record::create("/large", &vec![7; 500_000], 0));
    for _ in 0..4 {
        heavy.data("/large");
    }
    for _ in 0..50 {
        chatty.stat("/");
    }
    let session = format!("{:#x}", heavy.session.session_id);
    assert_eq!(admin.json("/api/top")["clients"][0]["session"], session);
    let listed = admin.json(&format!("/api/sessions?filter={session}"));
    let kilobytes = |field: &str| listed["sessions"][0][field].as_u64().unwrap() / 1000;
    assert_eq!((kilobytes("bytes_in"), kilobytes("bytes_out")), (500, 2000));
}

#[test]
fn quota_set_warns_until_a_reload_enables_enforcement() {
    let server = super::server(ServerKind::Ours);
    good(&server, &["create", "/app"]);
    let set = || zkctl(server.address(), &["quota", "set", "/app", "--hard-count", "1"]);
    let ran = set();
    assert!(ran.exit == 0 && ran.error.contains("enforceQuota is off"), "{ran:?}");

    let config = server.home().join("zoo.cfg");
    std::fs::write(&config, std::fs::read_to_string(&config).unwrap() + "\nenforceQuota=true\n")
        .unwrap();
    server.signal("HUP");
    wait::until("the setting is reloaded", || set().error.is_empty());
    let refused = zkctl(server.address(), &["create", "/app/child"]);
    assert!(refused.exit != 0 && refused.error.contains("quota"), "{refused:?}");
}

/// Method: link the temporary epoch file to `/dev/full`, and force an election.
#[test]
fn health_names_a_full_disk_that_keeps_a_member_from_joining() {
    let mut ensemble = TestEnsemble::start(&[(ServerKind::Ours, "participant"); 3], &[]);
    let leader = ensemble.wait_serving(3);
    let full = (leader + 1) % 3;
    let temporary = ensemble.data_dir(full).join("zk-agent/tmp-epochs");
    std::os::unix::fs::symlink("/dev/full", temporary).unwrap();
    ensemble.servers[leader].kill();
    wait::until("health names the disk", || {
        let ran = zkctl(ensemble.address(full), &["health"]);
        ran.exit == 12 && ran.error.contains("the disk is full")
    });
}

/// Method: freeze both followers while the leader has writes to commit.
#[test]
fn health_warns_about_slow_writes_and_still_succeeds() {
    let mut ensemble =
        TestEnsemble::start(&[(ServerKind::Ours, "participant"); 3], &["syncLimit=100"]);
    let leader = ensemble.wait_serving(3);
    let followers = [1, 2].map(|offset| &ensemble.servers[(leader + offset) % 3]);
    let mut conn = RawSession::open(ensemble.address(leader));
    wait::until("health warns", || {
        for follower in followers {
            follower.signal("STOP");
        }
        conn.send(Op::SET_DATA, &record::set_data("/", None, -1));
        std::thread::sleep(Duration::from_millis(1300));
        for follower in followers {
            follower.signal("CONT");
        }
        conn.receive_or_end().unwrap();
        let ran = zkctl(ensemble.address(leader), &["health", "-o", "json"]);
        ran.exit == 0 && ran.error.contains(" slow: ") && ran.out.contains(" slow: ")
    });
}

#[test]
fn bench_leaves_no_session_behind() {
    let secured = SecuredEnsemble::start();
    secured.succeed("admin", "bench write -t 0.2 --warmup 0 -z 5 -n 12");
    let address = secured.ensemble.address(secured.ensemble.leader().unwrap());
    let metrics = zkctl(address, &["word", "mntr"]).out;
    assert!(metrics.contains("zk_global_sessions\t0\n"), "{metrics}");
    assert!(!secured.ensemble.output().contains("client_lost"));
}
