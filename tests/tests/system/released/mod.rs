//! Goal: what a released server stored is opened by today's, whole: every znode with data, stat and
//! ACL, the sessions, the sequence numbers and the newest zxid.
//!
//! Method: the directories of `tests/fixtures/released`, each started twice. Members of an ensemble are
//! started alone, which shows what is on their own disks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use zk_tests::fixture::Conn;
use zk_tests::scratch::Scratch;
use zk_tests::server::{Kind, Options, Server};
use zk_tests::{record, tools};
use zk_wire::connect::ConnectResponse;
use zk_wire::{Acl, Op, Reader};

const RELEASE: &str = "released/6a5aeec";
const SUPER: &[u8] = b"super:released";
const SUPER_DIGEST: &str = "super:cP8OMbctODP5eP1+rIjiL7K+ols=";

/// The newest txn of the ensemble's third member.
const BEHIND: i64 = 0x1_0000_0192;

/// How long a server may take to stop.

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures").join(RELEASE).join(name)
}

/// The files of a data directory, by path from it; `None` when there is no tar here.
fn files(archive: &str, data: &str) -> Vec<(String, Vec<u8>)> {
    let tar = tools::tool("tar");
    let scratch = Scratch::new("released");
    let archive = fixture(&format!("{archive}.tar.gz"));
    let status = Command::new(tar).arg("xzf").arg(archive).arg("-C").arg(scratch.path()).status();
    assert!(status.expect("tar runs").success(), "the archive is not whole");
    let mut files = Vec::new();
    for folder in ["zk-agent", "version-2"] {
        let Ok(entries) = std::fs::read_dir(scratch.path().join(data).join(folder)) else {
            continue;
        };
        for entry in entries {
            let path = entry.expect("an entry").path();
            let name = path.file_name().expect("a name").to_string_lossy().into_owned();
            files.push((format!("{folder}/{name}"), std::fs::read(&path).expect("a file")));
        }
    }
    assert!(files.len() > 3, "{files:?}");
    files
}

fn start(files: Vec<(String, Vec<u8>)>) -> Server {
    let mut options = Options::new(Kind::Ours)
        .line("maxSessionTimeout=86400000")
        .line("znode.container.checkIntervalMs=86400000")
        .line(&format!("DigestAuthenticationProvider.superDigest={SUPER_DIGEST}"));
    options.files = files;
    Server::start(options)
}

fn root(server: &Server) -> Conn {
    let mut conn = Conn::open(server.address());
    conn.ok(Op::AUTH, &record::auth("digest", SUPER));
    conn
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The znode and all below it as the text files have them: path, and the rest of the line.
fn walk(conn: &mut Conn, path: &str, out: &mut BTreeMap<String, String>) {
    let (data, s) = conn.data(path);
    let body = conn.ok(Op::GET_ACL, &record::path(path));
    let acl = Acl::decode_some(&mut Reader::new(&body)).expect("a list");
    let acl: Vec<String> = acl
        .iter()
        .map(|one| format!("{}:{}:{}", one.perms, one.id.scheme(), one.id.id()))
        .collect();
    let data = data.map_or("-".to_owned(), |data| format!("x{}", hex(&data)));
    let line = format!(
        "{data}\t{} {} {} {} {} {} {} {} {} {} {}\t{}",
        s.czxid,
        s.mzxid,
        s.ctime_ms,
        s.mtime_ms,
        s.version,
        s.cversion,
        s.aversion,
        s.ephemeral_owner,
        s.data_length,
        s.num_children,
        s.pzxid,
        acl.join(",")
    );
    out.insert(path.to_owned(), line);
    for name in conn.children(path) {
        walk(conn, &format!("{}/{name}", path.trim_end_matches('/')), out);
    }
}

/// What the released server answered.
#[derive(Default)]
struct Told {
    zxid: i64,
    alive: Vec<ConnectResponse>,
    closed: Vec<ConnectResponse>,
    next: Vec<(String, String)>,
    znodes: BTreeMap<String, String>,
}

impl Told {
    fn read(name: &str) -> Told {
        let text = std::fs::read_to_string(fixture(&format!("{name}.txt"))).expect("in the tree");
        let mut told = Told::default();
        for line in text.lines() {
            let (what, rest) = line.split_once('\t').expect("a tab");
            let (first, second) = rest.split_once('\t').unwrap_or((rest, ""));
            match what {
                "zxid" => told.zxid = first.parse().expect("a number"),
                "next" => told.next.push((first.to_owned(), second.to_owned())),
                "znode" => drop(told.znodes.insert(first.to_owned(), second.to_owned())),
                "session" if first == "alive" => told.alive.push(session(second)),
                "session" => told.closed.push(session(second)),
                _ => panic!("{line}"),
            }
        }
        assert!(told.znodes.len() > 100 && !told.alive.is_empty(), "{name} tells too little");
        told
    }
}

fn session(text: &str) -> ConnectResponse {
    let (id, password) = text.split_once('\t').expect("an id and a password");
    let byte = |at: usize| u8::from_str_radix(&password[at..at + 2], 16).expect("two digits");
    ConnectResponse {
        protocol_version: 0,
        timeout_ms: 0,
        session_id: id.parse().expect("a number"),
        password: (0..password.len()).step_by(2).map(byte).collect(),
        read_only: Some(false),
    }
}

/// Whether a member that ends at this zxid has the znode as in the line: its stat names no newer txn,
/// and its ACL, of which the stat names none, was never set again.
fn holds(end: i64, line: &str) -> bool {
    let stat = line.split('\t').nth(1).expect("a stat");
    let numbers: Vec<i64> = stat.split(' ').map(|n| n.parse().expect("a number")).collect();
    numbers[0].max(numbers[1]).max(numbers[10]) <= end && numbers[6] == 0
}

fn assert_same(told: &BTreeMap<String, String>, found: &BTreeMap<String, String>) {
    let paths: BTreeSet<&String> = told.keys().chain(found.keys()).collect();
    for path in paths {
        assert_eq!(found.get(path), told.get(path), "{path:?}");
    }
}

/// Sessions continue, and new data follows the old.
fn goes_on(server: &Server, told: &Told) {
    for old in &told.alive {
        let conn = Conn::reattach(server.address(), old, 86_400_000).expect("an answer");
        assert_eq!(conn.session.session_id, old.session_id, "the session is taken up again");
    }
    for old in &told.closed {
        let conn = Conn::reattach(server.address(), old, 30_000).expect("an answer");
        assert_eq!(conn.session.session_id, 0, "it was closed");
    }
    let mut conn = root(server);
    for (parent, number) in &told.next {
        let path = conn.create(&format!("{}/next-", parent.trim_end_matches('/')), 2);
        assert_eq!(path[path.len() - 10..].trim_start_matches('0'), number.trim_start_matches('0'));
        assert!(conn.stat(&path).czxid > told.zxid, "{path}");
        conn.ok(Op::DELETE, &record::path_int(&path, -1));
    }
}

fn is_opened(name: &str) {
    let told = Told::read(name);
    let mut server = start(files(name, "data"));
    for life in 0..2 {
        let mut found = BTreeMap::new();
        walk(&mut root(&server), "/", &mut found);
        assert_same(&told.znodes, &found);
        if life == 0 {
            assert!(server.terminate().success(), "{}", server.output());
            server.restart();
        }
    }
    goes_on(&server, &told);
}

#[test]
fn a_server_that_was_killed_with_a_torn_write_is_opened() {
    is_opened("standalone");
}

#[test]
fn a_backup_is_opened() {
    is_opened("backup");
}

#[test]
fn a_directory_that_was_taken_over_from_apaches_server_is_opened() {
    is_opened("taken-over");
}

#[test]
fn the_members_of_an_ensemble_are_opened() {
    let mut told = Told::read("ensemble");
    // Its mtime is that of the server's start, and a server alone has no members to list.
    told.znodes.remove("/zookeeper/config");
    for (member, end) in [(1, i64::MAX), (2, i64::MAX), (3, BEHIND), (4, i64::MAX)] {
        let server = start(files("ensemble", &format!("{member}/data")));
        let mut found = BTreeMap::new();
        walk(&mut root(&server), "/", &mut found);
        found.remove("/zookeeper/config");
        let mut znodes = told.znodes.clone();
        if end < i64::MAX {
            // The usage of a quota changes without a trace in the stat.
            znodes.retain(|path, line| holds(end, line) && !path.ends_with("/zookeeper_stats"));
            found.retain(|path, _| znodes.contains_key(path));
            assert!(znodes.len() > 100, "{} are older", znodes.len());
        }
        assert_same(&znodes, &found);
    }
}
