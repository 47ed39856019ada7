//! The data directories, backups, certificates, contexts and settings of release 2b9fb30.

use std::fs;

use serde_json::{Value, json};

use super::recorded::Recorded;
use super::unpacked::{Running, Unpacked, stdout};
use super::znodes::{self, CONFIG, SUPER, Znodes, assert_same, hex, served_by, unhex, zxid};

/// The stored ports of the server `standalone`.
const CLIENT_PORT: u16 = 29_010;
const ADMIN_PORT: u16 = 29_012;

/// Unpacks these archives, the certificates, and the secrets that the stored files refer to.
fn unpack(archives: &[&str]) -> Unpacked {
    let files = Unpacked::new("2b9fb30", &[archives, &["zk-tls"]].concat());
    files.write("password", "released\n");
    files.write("login", &format!("{SUPER}\n"));
    files.write("users", "ann:released\n");
    files.write("jaas.conf", &files.read("config/jaas.conf"));
    files
}

/// The server `standalone` without its data.
fn start_empty(files: &Unpacked) -> Running {
    fs::remove_dir_all(files.path("standalone/data")).unwrap();
    files.start("standalone", CLIENT_PORT)
}

fn recorded(files: &Unpacked, name: &str) -> Recorded {
    // The backup was taken of the server `standalone`, and has its sessions.
    let state = files.read(&format!("{}.json", name.replace("backup", "standalone")));
    let state: Value = serde_json::from_str(&state).unwrap();
    let session =
        |it: &Value| (it["id"].as_i64().unwrap(), unhex(it["password"].as_str().unwrap()));
    let sessions = |key: &str| state[key].as_array().unwrap().iter().map(session).collect();
    let next = state["next"].as_object().unwrap().iter();
    Recorded {
        zxid: zxid(&state["zxid"]),
        alive: sessions("sessions"),
        closed: sessions("closed"),
        next: next.map(|(parent, number)| (parent.clone(), number.as_i64().unwrap())).collect(),
        znodes: znodes::parse(&files.read(&format!("{name}.znodes.jsonl.gz"))),
    }
}

fn zkctl_as_super(files: &Unpacked, server: &Running, words: &str) -> String {
    files.run("zkctl", &format!("-s {} --auth digest:{SUPER} {words}", server.address))
}

/// zkctl's flags for a connection with this certificate.
fn with_certificate(server: &Running, file: &str) -> String {
    format!("-s localhost:{} --ca zk-tls/ca.pem --cert {file}", server.address.port())
}

#[track_caller]
fn assert_contains(text: &str, wanted: &str) {
    assert!(text.contains(wanted), "no {wanted:?} in {text:?}");
}

/// ACLs of the schemes x509 and sasl admit their owners and refuse others.
fn check_acls(files: &Unpacked, server: &Running) {
    let certificate = with_certificate(server, "zk-tls/ann.pem");
    let user = format!("-s {} --user ann --password-file password", server.address);
    for parent in ["/borders", "/borders-in-the-log"] {
        let get = |who: &str, name| files.command("zkctl", &format!("{who} get {parent}/{name}"));
        assert_contains(&stdout(&mut get(&certificate, "x509")), "for a certificate");
        assert_contains(&stdout(&mut get(&user, "sasl")), "for a user");
        for mut refused in [get(&certificate, "sasl"), get(&user, "x509")] {
            assert_eq!(refused.output().unwrap().status.code(), Some(6), "{refused:?}");
        }
    }
}

/// Checks the export, sessions, new writes and ACLs.
fn check_clients(files: &Unpacked, name: &str, server: &Running, recorded: &Recorded) {
    let export = |path| zkctl_as_super(files, server, &format!("export --ephemerals {path}"));
    let mut exported = znodes::parse(&files.read(&format!("{name}.export.jsonl.gz")));
    let members = &mut exported.get_mut(CONFIG).unwrap()["data"];
    *members = files.with_ports(members.as_str().unwrap()).into();
    assert_same(&exported, &znodes::parse(&["/", "/zookeeper"].map(export).concat()));
    recorded.check_sessions(server);
    recorded.check_writes(server);
    check_acls(files, server);
}

/// Turns a znode of a snapshot into what clients see. A snapshot counts only created children.
fn to_served(znode: &mut Value) {
    let [created, children] = ["cversion", "children"].map(|key| znode[key].as_i64().unwrap());
    znode["cversion"] = (2 * created - children).into();
    znode.as_object_mut().unwrap().retain(|key, _| key != "container" && key != "ttl_ms");
}

/// The offline tools read the data directory, and then a server does.
fn is_opened(name: &str, stored_port: u16) {
    let files = unpack(&[name]);
    let mut recorded = recorded(&files, name);
    let tool = |words: &str| files.run("zk-agent", words);
    tool(&format!("verify {name}/data"));
    tool(&format!("export --data-dir {name}/data exported"));
    assert_contains(&tool("snapshot exported"), &format!("zxid={:#x}", recorded.zxid));
    assert_same(&recorded.znodes, &znodes::parse(&tool("snapshot --json --data exported")));
    recorded.znodes.values_mut().for_each(to_served);
    let mut server = files.start(name, stored_port);
    recorded.check_znodes(&mut server);
    check_clients(&files, name, &server, &recorded);
    server.stop();
}

#[test]
fn a_server_that_was_killed_with_a_torn_write_is_opened() {
    is_opened("standalone", CLIENT_PORT);
}

#[test]
fn a_server_that_restored_a_backup_is_opened() {
    is_opened("restored", 29_020);
}

#[test]
fn an_ensemble_forms_and_every_member_has_all_znodes() {
    let files = unpack(&["ensemble"]);
    let mut recorded = recorded(&files, "ensemble");
    let config = recorded.znodes.get_mut(CONFIG).unwrap();
    let members = String::from_utf8(unhex(config["data"].as_str().unwrap())).unwrap();
    config["data"] = hex(files.with_ports(&members).as_bytes()).into();
    // It is the time of the server's start.
    config.as_object_mut().unwrap().remove("mtime");
    for id in 1..=4 {
        files.run("zk-agent", &format!("verify ensemble/{id}/data"));
        files.relocate(&format!("ensemble/{id}/zoo.cfg.dynamic.1000001e1"), "ensemble");
    }
    let mut servers = [1, 2, 3, 4].map(|id| files.spawn(&format!("ensemble/{id}"), 29_100 + id));
    let mut modes = servers.each_mut().map(Running::wait_serving);
    modes[..3].sort();
    assert_eq!(modes, ["follower", "follower", "leader", "observer"]);
    for server in &servers {
        assert_same(&recorded.znodes, &served_by(server));
    }
    check_clients(&files, "ensemble", &servers[3], &recorded);
}

#[test]
fn a_backup_is_restored() {
    let files = unpack(&["standalone"]);
    let (recorded, mut server) = (recorded(&files, "backup"), start_empty(&files));
    files.run("gzip", "-d backup.snapshot.gz");
    let flags = format!("--admin {} --auth digest:{SUPER}", files.address(ADMIN_PORT));
    files.run("zkctl", &format!("{flags} restore --yes backup.snapshot"));
    server.wait_serving();
    recorded.check_znodes(&mut server);
    recorded.check_sessions(&server);
    check_acls(&files, &server);
}

/// Goal: an import gives the data and ACLs of all znodes but ephemerals and `/zookeeper`.
#[test]
fn an_export_is_imported() {
    let files = unpack(&["standalone"]);
    let server = start_empty(&files);
    files.run("gzip", "-d export.jsonl.gz");
    zkctl_as_super(&files, &server, "import export.jsonl");
    let is_reserved = |path: &str| path.split('/').nth(1) == Some("zookeeper");
    let (mut wanted, mut found) = (recorded(&files, "backup").znodes, served_by(&server));
    wanted.retain(|path, znode| !is_reserved(path) && znode["ephemeral_owner"].is_null());
    for znode in wanted.values_mut() {
        *znode = json!({"data": znode["data"], "acl": znode["acl"]});
    }
    found.retain(|path, _| !is_reserved(path));
    assert_same(&wanted, &found);
}

#[test]
fn the_ca_issues_certificates_that_work_with_the_old_ones() {
    let files = unpack(&["standalone"]);
    let server = files.start("standalone", CLIENT_PORT);
    let zkctl = |words: &str| files.run("zkctl", words);
    files.run("cp", "-rp zk-tls renewed");
    zkctl("tls renew --dir renewed --days 90");
    zkctl("tls client bob --dir renewed --days 90");
    let names = |file: &str| {
        let answer = zkctl(&format!("tls check -o json --ca zk-tls/ca.pem {file}"));
        let answer: Value = serde_json::from_str(&answer).unwrap();
        ["subject", "names"].map(|key| answer[0].get(key).expect(key).clone())
    };
    for name in ["localhost", "zk1.example.com", "client", "ann"] {
        let [old, new] = ["zk-tls", "renewed"].map(|folder| format!("{folder}/{name}.pem"));
        assert_ne!(files.read(&old), files.read(&new));
        assert_eq!(names(&old), names(&new));
    }
    for (folder, name) in [("zk-tls", "client"), ("renewed", "ann"), ("renewed", "bob")] {
        let flags = with_certificate(&server, &format!("{folder}/{name}.pem"));
        assert_contains(&zkctl(&format!("{flags} whoami")), &format!("CN={name}"));
    }
}

/// The output of `zkctl context list` by name, with sorted options.
fn contexts(list: &str) -> Znodes {
    let entry = |mut context: Value| {
        context["options"].as_array_mut().unwrap().sort_by_key(Value::to_string);
        (context["name"].to_string(), context)
    };
    serde_json::from_str::<Vec<Value>>(list).unwrap().into_iter().map(entry).collect()
}

#[test]
fn contexts_are_listed_and_connect_also_after_a_rewrite() {
    let files = unpack(&["standalone"]);
    let _server = files.start("standalone", CLIENT_PORT);
    files.relocate("contexts", ".");
    let recorded = contexts(&files.relocate("contexts.json", "."));
    let config = files.path("contexts");
    let zkctl = |words| stdout(files.command("zkctl", words).env("ZKCTL_CONFIG", &config));
    for _ in 0..2 {
        assert_same(&recorded, &contexts(&zkctl("context list -o json")));
        assert_contains(&zkctl("get /borders/x509"), "for a certificate");
        assert_contains(&zkctl("--context user get /borders/sasl"), "for a user");
        assert_contains(&zkctl("--context root get /x509"), "for a certificate");
        assert_contains(&zkctl("--context root whoami"), "bob");
        assert_contains(&zkctl("--context root log-level"), &files.address(ADMIN_PORT).to_string());
        zkctl("context set new --servers 127.0.0.1:1");
        zkctl("context remove new");
    }
}

#[test]
fn settings_give_what_they_gave() {
    let files = unpack(&[]);
    for name in ["admin", "members", "secure"] {
        let folder = format!("config/{name}");
        fs::create_dir_all(files.path(&folder).join("data")).unwrap();
        if files.relocate(&format!("{folder}.cfg"), &folder).starts_with("# myid=1\n") {
            files.write(&format!("{folder}/data/myid"), "1\n");
        }
        let output =
            files.command("zk-agent", &format!("check-config {folder}.cfg")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let [printed, errors] =
            [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
        assert!(!printed.contains("no effect"), "{printed}");
        assert!(!errors.contains("no effect"), "{errors}");
        // The release printed standaloneEnabled=true for every ensemble, whatever its file had.
        let counts =
            |line: &&str| !line.starts_with('#') && !line.starts_with("standaloneEnabled=");
        for line in files.relocate(&format!("{folder}.printed"), &folder).lines().filter(counts) {
            assert!(printed.lines().any(|today| today == line), "{name}: no {line} in\n{printed}");
        }
    }
}
