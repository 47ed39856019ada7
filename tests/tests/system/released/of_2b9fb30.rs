//! The data directories, backups, certificates, contexts and settings of release 2b9fb30.

use serde_json::{Value, json};

use super::checks::{
    ADMIN_PORT, CLIENT_PORT, assert_contains, check_export, check_offline_tools, check_settings,
    recorded, recorded_ensemble, start_empty, start_ensemble, zkctl_as_super,
};
use super::recorded::Recorded;
use super::unpacked::{Running, Unpacked, stdout};
use super::znodes::{SUPER, Znodes, assert_same, served_by};

/// Unpacks these archives, the certificates, and the secrets that the stored files refer to.
fn unpack(archives: &[&str]) -> Unpacked {
    let files = Unpacked::new("2b9fb30", &[archives, &["zk-tls"]].concat());
    files.write("password", "released\n");
    files.write("login", &format!("{SUPER}\n"));
    files.write("users", "ann:released\n");
    files.write("jaas.conf", &files.read("config/jaas.conf"));
    files
}

/// zkctl's flags for a connection with this certificate.
fn with_certificate(server: &Running, file: &str) -> String {
    format!("-s localhost:{} --ca zk-tls/ca.pem --cert {file}", server.address.port())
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
    check_export(files, name, server);
    recorded.check_sessions(server);
    recorded.check_writes(server);
    check_acls(files, server);
}

/// The offline tools read the data directory, and then a server does.
fn is_opened(name: &str, stored_port: u16) {
    let files = unpack(&[name]);
    let recorded = check_offline_tools(&files, name);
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
    let recorded = recorded_ensemble(&files);
    for id in 1..=4 {
        files.run("zk-agent", &format!("verify ensemble/{id}/data"));
        files.relocate(&format!("ensemble/{id}/zoo.cfg.dynamic.1000001e1"), "ensemble");
    }
    let servers = start_ensemble(&files, &recorded);
    check_clients(&files, "ensemble", &servers[3], &recorded);
}

#[test]
fn a_backup_is_restored() {
    let files = unpack(&["standalone"]);
    let recorded = recorded(&files, "backup");
    let mut server = start_empty(&files);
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
    let mut wanted = recorded(&files, "backup").znodes;
    let mut found = served_by(&server);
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
        check_settings(&files, name);
    }
}
