//! Checks for the fixture layout that all releases since 2b9fb30 share.

use std::fs;

use serde_json::Value;
use zk_agent::handover::state::HandoverState;

use super::recorded::Recorded;
use super::unpacked::{Running, Unpacked};
use super::znodes::{self, CONFIG, SUPER, Znodes, assert_same, hex, served_by, unhex, zxid};

/// The stored ports of the server `standalone`.
pub const CLIENT_PORT: u16 = 29_010;
pub const ADMIN_PORT: u16 = 29_012;

/// The server `standalone` without its data.
pub fn start_empty(files: &Unpacked) -> Running {
    fs::remove_dir_all(files.path("standalone/data")).unwrap();
    files.start("standalone", CLIENT_PORT)
}

pub fn recorded(files: &Unpacked, name: &str) -> Recorded {
    // The backup was taken of the server `standalone`, and has its sessions.
    let server = if name.starts_with("backup") { "standalone" } else { name };
    let state = files.read(&format!("{server}.json"));
    let state: Value = serde_json::from_str(&state).unwrap();
    let session =
        |it: &Value| (it["id"].as_i64().unwrap(), unhex(it["password"].as_str().unwrap()));
    let sessions = |key: &str| state[key].as_array().unwrap().iter().map(session).collect();
    // Release 0.2.0 recorded only the sessions.
    let next = state["next"].as_object().into_iter().flatten();
    Recorded {
        zxid: state.get("zxid").map_or(0, zxid),
        alive: sessions("sessions"),
        closed: sessions("closed"),
        next: next.map(|(parent, number)| (parent.clone(), number.as_i64().unwrap())).collect(),
        znodes: znodes::parse(&files.read(&format!("{name}.znodes.jsonl.gz"))),
    }
}

pub fn zkctl_as_super(files: &Unpacked, server: &Running, words: &str) -> String {
    files.run("zkctl", &format!("-s {} --auth digest:{SUPER} {words}", server.address))
}

#[track_caller]
pub fn assert_contains(text: &str, wanted: &str) {
    assert!(text.contains(wanted), "no {wanted:?} in {text:?}");
}

/// Returns the paths of the entries of a directory whose names start with `prefix`.
pub fn entries(files: &Unpacked, directory: &str, prefix: &str) -> Vec<String> {
    let names = fs::read_dir(files.path(directory)).unwrap();
    let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names
        .filter(|name| name.starts_with(prefix))
        .map(|name| format!("{directory}/{name}"))
        .collect()
}

/// Compares JSON rows, given as an array or one per line, with the recorded rows in their order.
#[track_caller]
pub fn assert_rows(files: &Unpacked, name: &str, printed: &str) {
    let numbered = |text: &str| -> Znodes {
        let lines = |_| text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let rows: Vec<Value> = serde_json::from_str(text).unwrap_or_else(lines);
        rows.into_iter().enumerate().map(|(index, row)| (format!("row {index}"), row)).collect()
    };
    assert_same(&numbered(&files.read(&format!("{name}.jsonl.gz"))), &numbered(printed));
}

pub fn check_export(files: &Unpacked, name: &str, server: &Running) {
    let export = |path| zkctl_as_super(files, server, &format!("export --ephemerals {path}"));
    let mut exported = znodes::parse(&files.read(&format!("{name}.export.jsonl.gz")));
    let members = &mut exported.get_mut(CONFIG).unwrap()["data"];
    *members = files.with_ports(members.as_str().unwrap()).into();
    assert_same(&exported, &znodes::parse(&["/", "/zookeeper"].map(export).concat()));
}

/// Verifies and exports a data directory. Returns what a server on that directory must answer.
pub fn check_offline_tools(files: &Unpacked, name: &str) -> Recorded {
    let mut recorded = recorded(files, name);
    let tool = |words: &str| files.run("zk-agent", words);
    tool(&format!("verify {name}/data"));
    tool(&format!("export --extended-types --data-dir {name}/data exported"));
    assert_contains(&tool("snapshot exported"), &format!("zxid={:#x}", recorded.zxid));
    assert_same(&recorded.znodes, &znodes::parse(&tool("snapshot --json --data exported")));
    recorded.znodes.values_mut().for_each(to_served);
    recorded
}

/// Turns a znode of a snapshot into what clients see. A snapshot counts only created children.
fn to_served(znode: &mut Value) {
    let [created, children] = ["cversion", "children"].map(|key| znode[key].as_i64().unwrap());
    znode["cversion"] = (2 * created - children).into();
    znode.as_object_mut().unwrap().retain(|key, _| key != "container" && key != "ttl_ms");
}

pub fn recorded_ensemble(files: &Unpacked) -> Recorded {
    let mut recorded = recorded(files, "ensemble");
    let config = recorded.znodes.get_mut(CONFIG).unwrap();
    let members = String::from_utf8(unhex(config["data"].as_str().unwrap())).unwrap();
    config["data"] = hex(files.with_ports(&members).as_bytes()).into();
    // It is the time of the server's start.
    config.as_object_mut().unwrap().remove("mtime");
    recorded
}

/// Starts three voters and an observer, and checks that each has all znodes.
pub fn start_ensemble(files: &Unpacked, recorded: &Recorded) -> [Running; 4] {
    let mut servers = [1, 2, 3, 4].map(|id| files.spawn(&format!("ensemble/{id}"), 29_100 + id));
    let mut modes = servers.each_mut().map(Running::wait_serving);
    modes[..3].sort();
    assert_eq!(modes, ["follower", "follower", "leader", "observer"]);
    for server in &servers {
        assert_same(&recorded.znodes, &served_by(server));
    }
    servers
}

/// Checks that a configuration file gives every line that the release printed for it.
pub fn check_settings(files: &Unpacked, name: &str) {
    let folder = format!("config/{name}");
    fs::create_dir_all(files.path(&folder).join("data")).unwrap();
    if files.relocate(&format!("{folder}.cfg"), &folder).starts_with("# myid=1\n") {
        files.write(&format!("{folder}/data/myid"), "1\n");
    }
    let output = files.command("zk-agent", &format!("check-config {folder}.cfg")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let [printed, errors] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(!printed.contains("no effect"), "{printed}");
    assert!(!errors.contains("no effect"), "{errors}");
    // Release 2b9fb30 printed standaloneEnabled=true for every ensemble, whatever its file had.
    let counts = |line: &&str| !line.starts_with('#') && !line.starts_with("standaloneEnabled=");
    for line in files.relocate(&format!("{folder}.printed"), &folder).lines().filter(counts) {
        assert!(printed.lines().any(|today| today == line), "{name}: no {line} in\n{printed}");
    }
}

/// Moves the clock readings in a handover state, as if its server had just stopped.
pub fn as_of_now(stored: &[u8]) -> Vec<u8> {
    let mut state = HandoverState::decode(stored).unwrap();
    let uptime = fs::read_to_string("/proc/uptime").unwrap();
    let now_ms = (uptime.split(' ').next().unwrap().parse::<f64>().unwrap() * 1000.0) as i64;
    // The head ends with the times of the last contact with a quorum and of the stop.
    for reading in state.head.rchunks_mut(8).take(2) {
        reading.copy_from_slice(&now_ms.to_be_bytes());
    }
    for conn in &mut state.conns {
        conn.due_ms = now_ms + 60_000;
    }
    state.encode()
}
