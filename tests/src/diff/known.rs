//! Checks the intentional differences between zk-agent and ZooKeeper.
//!
//! The random sequence excludes these requests, because the servers would diverge after them. Each
//! one is tested separately on new sessions instead. Both servers are checked against the table,
//! which keeps it accurate. `docs/reference/differences-from-zookeeper.md` lists the common
//! differences, and `tests/COMPATIBILITY.md` the rare ones.

use zk_wire::connect::ConnectRequest;
use zk_wire::{Op, Writer};

use crate::diff::plan::EpisodeMode;
use crate::diff::run::options;
use crate::fixture::RawSession;
use crate::raw::new_session;
use crate::record;
use crate::server::{ServerKind, TestServer};

/// An intentional difference from ZooKeeper.
#[derive(Debug)]
pub struct KnownDifference {
    /// The name used in the documentation.
    pub name: &'static str,
    /// The reason why zk-agent behaves differently.
    pub reason: &'static str,
    /// ZooKeeper's behavior, or `None` if the request would break ZooKeeper and must not be sent.
    pub zookeeper: Option<&'static str>,
    /// zk-agent's behavior.
    pub ours: &'static str,
    /// A function that sends the request and describes the observed behavior.
    probe: fn(&TestServer) -> String,
}

pub const TABLE: &[KnownDifference] = &[
    KnownDifference {
        name: "deleteContainer from a client",
        reason: "both servers refuse the operation, and an error code tells the client why",
        zookeeper: Some("closed"),
        ours: "UNIMPLEMENTED(-6), then closed",
        probe: |server| {
            RawSession::open(server.address()).create("/victim", 0);
            one_request(server, Op::DELETE_CONTAINER, &record::path("/victim"))
        },
    },
    KnownDifference {
        name: "create of an existing znode",
        reason: "a failure changes nothing, so it should not have to wait for a disk",
        zookeeper: Some("NODEEXISTS(-110), zxids used: 1"),
        ours: "NODEEXISTS(-110), zxids used: 0",
        probe: |server| {
            let mut conn = RawSession::open(server.address());
            let create = record::create("/twice", b"", 0);
            let first = conn.call(Op::CREATE, &create).header;
            let second = conn.call(Op::CREATE, &create).header;
            format!("{}, zxids used: {}", second.code, second.zxid.0 - first.zxid.0)
        },
    },
    KnownDifference {
        name: "oversized frame",
        reason: "an oversized request should fail by itself, without aborting the session's \
                 connection and everything in flight on it",
        zookeeper: Some("closed"),
        ours: "CONNECTIONLOSS(-4), then open",
        probe: |server| {
            let mut conn = RawSession::open(server.address());
            conn.send(Op::CREATE, &record::create("/big", &vec![0; 2 << 20], 0));
            match conn.receive_or_end() {
                None => "closed".to_owned(),
                Some(reply) if reply.header.code.0 == 0 => "accepted".to_owned(),
                Some(reply) => {
                    format!("{}, then {}", reply.header.code, connection_state(&mut conn))
                }
            }
        },
    },
    KnownDifference {
        name: "createTTL without a TTL",
        reason: "ZooKeeper accepts flags 0 to 4 with a negative TTL, and then fails when it \
                 applies the transaction",
        zookeeper: None,
        ours: "BADARGUMENTS(-8), then open",
        probe: |server| one_request(server, Op::CREATE_TTL, &record::create_ttl("/t", 0, -1)),
    },
    KnownDifference {
        name: "unreadable text in a quota node",
        reason: "ZooKeeper refuses the text, or before 3.9.7 throws on the next write below the \
                 quota; text that does not parse counts as no limit and no usage",
        zookeeper: None,
        ours: "OK(0), then open",
        probe: |server| {
            let mut conn = RawSession::open(server.address());
            for path in ["/quota", "/zookeeper/quota/quota"] {
                conn.create(path, 0);
            }
            for name in ["zookeeper_limits", "zookeeper_stats"] {
                let path = format!("/zookeeper/quota/quota/{name}");
                conn.ok(Op::CREATE, &record::create(&path, b"count=1,bytes=1", 0));
                conn.ok(Op::SET_DATA, &record::set_data(&path, Some(b"not a quota"), -1));
            }
            one_request(server, Op::CREATE, &record::create("/quota/a", b"data", 0))
        },
    },
    KnownDifference {
        name: "createSession from a client",
        reason: "the operation is internal to the server; ZooKeeper treats it as a second session \
                 on the same connection",
        zookeeper: None,
        ours: "UNIMPLEMENTED(-6), then closed",
        probe: |server| {
            let mut record = Vec::new();
            record.put_int(30_000);
            one_request(server, Op::CREATE_SESSION, &record)
        },
    },
];

/// Sends a request on a new session, and describes its result code and whether the connection
/// stayed open.
fn one_request(server: &TestServer, op: Op, record: &[u8]) -> String {
    let request: ConnectRequest<'_> = new_session(600_000);
    let mut conn = RawSession::with_handshake(server.address(), &request)
        .expect("the server refused a new session");
    conn.send(op, record);
    match conn.receive_or_end() {
        None => "closed".to_owned(),
        Some(reply) => format!("{}, then {}", reply.header.code, connection_state(&mut conn)),
    }
}

fn connection_state(conn: &mut RawSession) -> &'static str {
    conn.send(Op::PING, &[]);
    if conn.receive_or_end().is_some() { "open" } else { "closed" }
}

/// Runs the probes against both servers, and describes each result that does not match the table.
pub fn check(apache: ServerKind, ours: ServerKind) -> Vec<String> {
    let mut mismatches = Vec::new();
    let mode = EpisodeMode { enforce_quota: true, pipeline_max: 1 };
    for (kind, is_zookeeper) in [(apache, true), (ours, false)] {
        let server = TestServer::start(options(kind, mode));
        for known in TABLE {
            let expected = if is_zookeeper { known.zookeeper } else { Some(known.ours) };
            let Some(expected) = expected else { continue };
            let actual = (known.probe)(&server);
            if actual != expected {
                mismatches.push(format!(
                    "{} on {kind:?}: expected {expected:?}, got {actual:?}",
                    known.name
                ));
            }
        }
    }
    mismatches
}
