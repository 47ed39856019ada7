//! The data directories, container volumes and CA directory of release 0.2.0.

use std::process::Command;

use zk_tests::fixture::RawSession;
use zk_tests::wait;

use super::checks::{ADMIN_PORT, CLIENT_PORT, assert_contains, assert_rows, entries, recorded};
use super::unpacked::{Running, Unpacked, stdout};
use super::znodes::{self, assert_same, served_by};
use crate::admin::http::Admin;
use crate::zkctl::zkctl;

/// The stored admin port of `unsynced`.
const UNSYNCED_ADMIN_PORT: u16 = 29_011;
/// The time of the backup of `unsynced`, as the release reported it.
const LAST_BACKUP_S: f64 = 1_798_966_742.0;
/// The stored client port of both containers in `selected`.
const CONTAINER_PORT: u16 = 29_050;
/// The placeholder for the TLS port of a host in `created`. `Unpacked::relocate` replaces the
/// placeholder with a free port, as it does with the stored ports.
const TLS_PORT: u16 = 29_013;
/// The CA directory of `created`.
const CA_DIR: &str = "created/admin/zk-tls";

fn unpack(archive: &str) -> Unpacked {
    Unpacked::new("3b97b3e1", &[archive])
}

#[test]
fn an_unsynced_log_keeps_its_keeper_writes_sessions_and_backup_time() {
    let files = unpack("unsynced");
    files.run("zk-agent", "verify unsynced/data");
    let recorded = recorded(&files, "unsynced");
    let mut server = files.start("unsynced", CLIENT_PORT);
    recorded.check_znodes(&mut server);
    recorded.check_sessions(&server);

    let changes = files.run("zkctl", "history -R /table -n 1000 -o json --conf unsynced/zoo.cfg");
    assert_rows(&files, "unsynced.changes", &changes);
    let admin = Admin(files.address(UNSYNCED_ADMIN_PORT));
    assert_eq!(admin.metric("zk_agent_last_backup_timestamp_seconds"), Some(LAST_BACKUP_S));
}

/// Goal: a member with the file of another ensemble refuses clients until the file is corrected.
/// Method: the file has not changed since the last run, so only `omits_quorum` causes the refusal.
#[test]
fn a_member_with_a_foreign_file_still_refuses_clients() {
    let files = unpack("foreign");
    let _ports = files.keep_ports_near(29_101);
    let spawn = |id: u16| files.spawn(&format!("foreign/{id}"), 29_100 + id);
    let mut servers = [1, 2, 3].map(spawn);
    wait::until("member 3 explains its refusal", || {
        let health = zkctl(servers[2].address, &["health"]);
        (health.out + &health.error).contains("`zkctl cluster reset`")
    });
    assert!(RawSession::try_open(servers[2].address).is_none());

    servers[2].stop();
    files.write("foreign/3/zoo.cfg", &files.read("foreign/3/zoo.cfg.correct"));
    servers[2] = spawn(3);
    for server in &mut servers {
        server.wait_serving();
    }
    let recorded = znodes::parse(&files.read("foreign.znodes.jsonl.gz"));
    for (id, server) in (1..).zip(&servers) {
        assert_same(&recorded, &served_by(server));
        let mut stored = entries(&files, &format!("foreign/{id}/data/zk-agent"), "");
        stored.retain(|entry| files.path(entry).is_dir());
        assert!(stored.is_empty(), "files were set aside: {stored:?}");
    }
}

/// Returns the command of a container in `selected`, for which `ZOOCFG` selects `file`.
///
/// The other variables are enough to run the server, so only `selected.cfg` can cause a refusal.
fn container(files: &Unpacked, name: &str, log_dir: &str, file: &str) -> Command {
    let volumes = files.path("selected").join(name);
    let mut command = files.command("zk-agent", "container");
    command
        .env("ZOOCFG", file)
        .env("ZOO_CONF_DIR", volumes.join("conf"))
        .env("ZOO_DATA_DIR", volumes.join("data"))
        .env("ZOO_DATA_LOG_DIR", volumes.join(log_dir))
        .env("ZOO_PORT_NUMBER", files.address(CONTAINER_PORT).port().to_string())
        .env("ZOO_CFG_clientPortAddress", "127.0.0.1");
    command
}

#[test]
fn a_container_needs_the_file_that_it_has_selected() {
    for (name, log_dir) in [("marker", "data"), ("copy", "datalog")] {
        let files = unpack("selected");
        let home = format!("selected/{name}");
        for directory in ["conf", "data/conf"] {
            for file in entries(&files, &format!("{home}/{directory}"), "") {
                files.relocate(&file, "selected");
            }
        }
        let refusal = files.refusal(&mut container(&files, name, log_dir, "missing.cfg"));
        assert_contains(&refusal, "selected.cfg shows that the server has used such a file");

        // The second start needs the record again.
        for _ in 0..2 {
            let mut command = container(&files, name, log_dir, "custom.cfg");
            let server = files.start_with(&mut command, &home, CONTAINER_PORT);
            let recorded = znodes::parse(&files.read(&format!("selected.{name}.znodes.jsonl.gz")));
            assert_same(&recorded, &served_by(&server));
        }
    }
}

/// Starts a host of `created` as a standalone server, with its data and its security settings.
///
/// The stored membership names hosts that are not on loopback, so `recover` removes it first. The
/// plaintext port is added to see when the server is ready.
fn start_alone(files: &Unpacked, host: &str) -> Running {
    let home = format!("created/{host}");
    let stored = files.read(&format!("{home}/etc/zk-agent/zoo.cfg"));
    let replaced = ["server.", "secureClientPort=", "admin.serverAddress="];
    let is_kept = |line: &&str| !replaced.iter().any(|prefix| line.starts_with(prefix));
    let kept = stored.lines().filter(is_kept).collect::<Vec<_>>().join("\n");
    let kept = kept.replace("=/", &format!("=@DIR@/{host}/"));
    let config = format!("{home}/zoo.cfg");
    let text = format!(
        "{kept}\nclientPort={CLIENT_PORT}\nclientPortAddress=127.0.0.1\n\
         secureClientPort={TLS_PORT}\nsecureClientPortAddress=127.0.0.1\n\
         admin.serverPort={ADMIN_PORT}\nadmin.serverAddress=127.0.0.1\n"
    );
    files.write(&config, &text);
    files.relocate(&config, "created");
    files.run("zk-agent", &format!("verify --config {config}"));
    files.run("zk-agent", &format!("recover --config {config}"));
    files.start(&home, CLIENT_PORT)
}

/// Returns a `zkctl` command for the TLS port. The host's certificate does not name loopback.
fn over_tls(files: &Unpacked, words: &str) -> Command {
    files.command("zkctl", &format!("-s {} --any-name {words}", files.address(TLS_PORT)))
}

#[test]
fn every_created_host_has_its_data_and_admits_the_saved_context() {
    let files = unpack("created");
    let contexts = "created/admin/.config/zkctl/contexts";
    files.relocate(contexts, "created");
    let export = |path| {
        let mut command = over_tls(&files, &format!("--context default export {path}"));
        stdout(command.env("ZKCTL_CONFIG", files.path(contexts)))
    };
    let recorded = znodes::parse(&files.read("created.export.jsonl.gz"));
    for host in ["zk1", "zk2", "zk3"] {
        let _server = start_alone(&files, host);
        assert_same(&recorded, &znodes::parse(&["/", "/zookeeper/quota"].map(export).concat()));
    }
}

/// Goal: in the middle of a CA rotation, the passwords and both CAs work, and a revoked certificate
/// stays revoked.
#[test]
fn the_created_credentials_work_except_for_the_revoked_one() {
    let files = unpack("created");
    let _server = start_alone(&files, "zk1");
    let client = |words: &str| over_tls(&files, &format!("--ca {CA_DIR}/ca.pem {words}"));
    let lists_orders = |login: &str| {
        assert_contains(&stdout(&mut client(&format!("{login} ls /shop"))), "order");
    };
    lists_orders(&format!("--user admin --password-file {CA_DIR}/admin.pw"));
    files.write("ann.pw", "released\n");
    assert_contains(&stdout(&mut client("--user ann --password-file ann.pw ls /")), "shop");

    for directory in [CA_DIR.to_owned(), format!("{CA_DIR}/next")] {
        let certificate = format!("{directory}/shop.pem");
        let stored = files.read(&certificate);
        lists_orders(&format!("--cert {certificate}"));
        files.run("zkctl", &format!("tls renew --dir {directory} --days 90"));
        assert_ne!(files.read(&certificate), stored);
        lists_orders(&format!("--cert {certificate}"));
    }

    // A session would retry a rejected certificate until its timeout.
    let is_admitted = |name: &str| {
        client(&format!("--cert {CA_DIR}/{name}.pem srvr")).output().unwrap().status.success()
    };
    assert!(is_admitted("shop"));
    assert!(!is_admitted("gone"));
}
