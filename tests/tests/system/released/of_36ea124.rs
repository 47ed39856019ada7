//! The data directories, history, users, backups, handover state and settings of release 36ea124.

use std::fs;
use std::net::TcpListener;
use std::os::fd::AsRawFd;

use serde_json::{Value, json};
use zk_agent::sys::pass_fds::park;
use zk_tests::fixture::RawSession;
use zk_tests::process::TestProcess;
use zk_tests::program::agent_binary;
use zk_tests::raw::{RawConnection, RawReply, new_session};
use zk_tests::service_manager::{FakeServiceManager, StoredHandover};
use zk_tests::{record, wait};
use zk_wire::Op;
use zk_wire::connect::ConnectRequest;

use super::checks::{
    ADMIN_PORT, CLIENT_PORT, as_of_now, assert_contains, assert_rows, check_export,
    check_offline_tools, check_settings, entries, recorded, recorded_ensemble, start_empty,
    start_ensemble, zkctl_as_super,
};
use super::unpacked::Unpacked;
use super::znodes::{self, SUPER, Znodes, as_super, assert_same, served_by, unhex};

const CONF: &str = "--conf standalone/zoo.cfg";

fn unpack(archives: &[&str]) -> Unpacked {
    Unpacked::new("36ea124", archives)
}

/// Returns the output of a server that must refuse to start.
fn refusal(files: &Unpacked, arguments: &str) -> String {
    files.refusal(&mut files.command("zk-agent", arguments))
}

#[test]
fn a_server_that_was_killed_is_opened() {
    let files = unpack(&["standalone"]);
    let recorded = check_offline_tools(&files, "standalone");
    let mut server = files.start("standalone", CLIENT_PORT);
    recorded.check_znodes(&mut server);
    check_export(&files, "standalone", &server);
    recorded.check_sessions(&server);
    recorded.check_writes(&server);
}

#[test]
fn the_history_gives_authors_past_states_and_deleted_znodes() {
    let files = unpack(&["standalone"]);
    files.relocate("standalone/zoo.cfg", "standalone");
    let history = |words: &str| files.run("zkctl", &format!("history {words} {CONF}"));
    let changes = history("-R / -n 100000 -o json");
    assert_rows(&files, "history.changes", &changes);
    let changes: Vec<Value> = serde_json::from_str(&changes).unwrap();
    let mut deletions = changes.iter().filter(|row| {
        row["change"] == "delete" && row["path"].as_str().unwrap().starts_with("/early/queue/")
    });
    let moment = deletions.nth(1).unwrap()["zxid"].as_str().unwrap();
    assert_rows(
        &files,
        "history.past",
        &history(&format!("/early/queue --before {moment} --export")),
    );
    let server = files.start("standalone", CLIENT_PORT);
    zkctl_as_super(&files, &server, &format!("undelete /early/queue --yes {CONF}"));
    assert_rows(&files, "history.past", &zkctl_as_super(&files, &server, "export /early/queue"));
}

#[test]
fn users_keep_their_passwords_and_rights_also_after_a_rewrite() {
    let files = unpack(&["standalone"]);
    let mut server = files.start("standalone", CLIENT_PORT);
    let users = [("ann", "released", 0), ("admin", "with: a colon and #", 0), ("bob", "Grüße", 6)];
    for _ in 0..2 {
        for (user, password, exit_code) in users {
            files.write("password", password);
            let login = format!("-s {} --user {user} --password-file password", server.address);
            files.run("zkctl", &format!("{login} get /again"));
            let output = files.command("zkctl", &format!("{login} get /of-ann")).output().unwrap();
            assert_eq!(output.status.code(), Some(exit_code), "{user}");
        }
        files.run("zkctl", &format!("user add new --password-file password {CONF}"));
        files.run("zkctl", &format!("user remove new {CONF}"));
        server.restart();
    }
}

#[test]
fn every_form_of_backup_is_recovered() {
    let files = unpack(&["standalone", "backups"]);
    files.relocate("standalone/zoo.cfg", "standalone");
    // A recovery drops the ephemerals, which changes their parent.
    let mut expected = recorded(&files, "backups").znodes;
    expected.retain(|_, znode| znode["ephemeral_owner"].is_null());
    expected.insert("/live".to_owned(), json!({}));
    let mut backups = entries(&files, "backups/folders", "");
    backups.extend(["backups/piped", "backups/by-zkctl"].map(str::to_owned));
    for backup in backups {
        files.run("zk-agent", &format!("verify {backup}"));
        fs::remove_dir_all(files.path("standalone/data")).unwrap();
        files.run("zk-agent", &format!("recover --config standalone/zoo.cfg --from {backup}"));
        assert_same(&expected, &served_by(&files.start("standalone", CLIENT_PORT)));
    }
}

#[test]
fn a_backup_file_is_restored_with_its_sessions() {
    for backup in ["piped", "by-zkctl"] {
        let files = unpack(&["standalone", "backups"]);
        let mut server = start_empty(&files);
        let flags = format!("--admin {} --auth digest:{SUPER}", files.address(ADMIN_PORT));
        files.run("zkctl", &format!("{flags} restore --yes backups/{backup}"));
        server.wait_serving();
        let recorded = recorded(&files, "backups");
        recorded.check_znodes(&mut server);
        recorded.check_sessions(&server);
    }
}

#[test]
fn an_export_is_imported_with_versions_and_counters() {
    let files = unpack(&["standalone"]);
    let server = start_empty(&files);
    files.run("gzip", "-d export.jsonl.gz");
    zkctl_as_super(&files, &server, "import --exact export.jsonl");
    let exported_fields = |mut znodes: Znodes| {
        znodes.retain(|path, znode| {
            path != "/" && !path.starts_with("/zookeeper") && znode["ephemeral_owner"].is_null()
        });
        for znode in znodes.values_mut() {
            let counter =
                (znode["cversion"].as_i64().unwrap() + znode["children"].as_i64().unwrap()) / 2;
            let [data, acl, version] = ["data", "acl", "version"].map(|field| &znode[field]);
            *znode = json!({"data": data, "acl": acl, "version": version, "counter": counter});
        }
        znodes
    };
    assert_same(
        &exported_fields(recorded(&files, "backups").znodes),
        &exported_fields(served_by(&server)),
    );
}

#[test]
fn a_recovered_server_needs_its_moved_log_and_keeps_what_it_set_aside() {
    let files = unpack(&["recovered"]);
    files.relocate("recovered/zoo.cfg", "recovered");
    files.run("mv", "recovered/log away");
    refusal(&files, "--config recovered/zoo.cfg");
    files.run("rm", "-rf recovered/log");
    files.run("mv", "away recovered/log");
    let mut server = files.start("recovered", 29_020);
    assert_same(&znodes::parse(&files.read("recovered.znodes.jsonl.gz")), &served_by(&server));
    server.stop();
    let aside = entries(&files, "recovered/data/zk-agent", "aside-").concat();
    files.run("zk-agent", &format!("recover --config recovered/zoo.cfg --from {aside}"));
    let server = files.start("recovered", 29_020);
    assert_eq!(as_super(&server).data("/set-aside").0.unwrap(), b"before the recovery");
}

#[test]
fn a_session_that_was_ending_does_not_return() {
    let files = unpack(&["ending"]);
    let server = files.start("ending", 29_030);
    let state: Value = serde_json::from_str(&files.read("ending.json")).unwrap();
    let session_id = state["closed"][0]["id"].as_i64().unwrap();
    let password = unhex(state["closed"][0]["password"].as_str().unwrap());
    let request =
        ConnectRequest { session_id, password: Some(&password), ..new_session(86_400_000) };
    assert!(
        RawSession::with_handshake(server.address, &request)
            .is_none_or(|conn| conn.session.session_id == 0)
    );
    let mut conn = as_super(&server);
    wait::until("its ephemerals are deleted", || conn.children("/ending").is_empty());
}

#[test]
fn a_refusal_after_a_downgrade_names_a_remedy_that_works() {
    let files = unpack(&["downgraded"]);
    let config =
        format!("dataDir=@DIR@/data\nclientPortAddress=127.0.0.1\nclientPort={CLIENT_PORT}\n");
    files.write("downgraded/zoo.cfg", &config);
    files.relocate("downgraded/zoo.cfg", "downgraded");
    assert_contains(&refusal(&files, "--config downgraded/zoo.cfg"), "`extent` and `generation`");
    files.run("rm", "downgraded/data/zk-agent/extent downgraded/data/zk-agent/generation");
    let server = files.start("downgraded", CLIENT_PORT);
    RawSession::open(server.address).stat("/after-the-restore");
}

/// Method: a new connection replaces the recorded connection, and continues without a handshake.
#[test]
fn a_handed_over_connection_keeps_its_login_request_and_watches() {
    let files = unpack(&["handed-over"]);
    let _ports = files.keep_ports_near(29_040);
    files.relocate("handed-over/zoo.cfg", "handed-over");
    let address = files.address(29_040);
    let listener = TcpListener::bind(address).unwrap();
    let mut client = RawConnection::open(address);
    let (accepted, _) = listener.accept().unwrap();
    accepted.set_nonblocking(true).unwrap();
    drop(listener);
    let state = as_of_now(&fs::read(files.path("handed-over/state")).unwrap());
    let manager = FakeServiceManager::new(&files.path("handed-over"));
    let kept = StoredHandover {
        connection: park(&[accepted.as_raw_fd()], 0).unwrap().pop(),
        state: Some(state),
    };
    drop(accepted);
    let mut command = manager.command(agent_binary(), kept);
    let server = TestProcess::spawn(command.args(["--config", "zoo.cfg"]), &files.path("output"));
    client.send(b"wn\0");
    let mut receive = || client.frame().unwrap_or_else(|| panic!("{}", server.output()));
    assert_contains(&String::from_utf8_lossy(&receive()), "of ann");
    let mut writer = RawSession::open(address);
    writer.ok(Op::DELETE, &record::path_int("/data", -1));
    writer.create("/children/new", 0);
    writer.create("/recursive/new", 0);
    for path in ["/data", "/children", "/recursive/new"] {
        let frame = receive();
        assert!(
            RawReply::parse(&frame).event().is_some() && frame.ends_with(path.as_bytes()),
            "{path}"
        );
    }
}

#[test]
fn an_ensemble_forms_by_its_stored_membership() {
    let files = unpack(&["ensemble"]);
    let _ports = files.keep_ports_near(29_101);
    let tail = entries(&files, "ensemble/1/data/zk-agent", "tail-").concat();
    assert_rows(&files, "ensemble.tail", &files.run("zk-agent", &format!("log --json {tail}")));
    files.relocate("ensemble/4/zoo.cfg", "ensemble");
    let changes = files.run("zkctl", "history -R / -n 100000 -o json --conf ensemble/4/zoo.cfg");
    assert_rows(&files, "ensemble.changes", &changes);
    refusal(&files, "-DdataDir=ensemble/1/data --port 0");
    let damaged = || {
        [1, 2, 3, 4].map(|id| entries(&files, &format!("ensemble/{id}/data/zk-agent"), "damaged-"))
    };
    let damaged_before = damaged();
    // Two voters are a quorum of the stored membership, but not of the one in their files.
    for server in &mut [1, 2].map(|id| files.spawn(&format!("ensemble/{id}"), 29_100 + id)) {
        server.wait_serving();
    }
    let recorded = recorded_ensemble(&files);
    let servers = start_ensemble(&files, &recorded);
    recorded.check_sessions(&servers[3]);
    recorded.check_writes(&servers[3]);
    assert_eq!(damaged(), damaged_before);
}

#[test]
fn settings_give_what_they_gave() {
    check_settings(&unpack(&[]), "member");
}
