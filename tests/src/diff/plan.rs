//! Generates random handshakes and requests, both well-formed and malformed.

use zk_wire::multi::{SubRequest, SubRequests, encode_end, encode_header};
use zk_wire::request::{CreateRequest, SetDataRequest};
use zk_wire::{Op, Reader, Writer};

use crate::diff::value::{self, ReferenceState};
use crate::rng::Rng;

#[derive(Clone, Debug)]
pub struct PlannedRequest {
    pub xid: i32,
    pub op: Op,
    /// The encoded record, which may be malformed.
    pub record: Vec<u8>,
}

/// The session that a handshake asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionChoice {
    /// A new session.
    New,
    /// The slot's existing session.
    Own,
    /// A session that has never existed.
    Unknown,
}

/// The password that a handshake presents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordChoice {
    /// The session's actual password.
    Right,
    /// An incorrect password of the correct length.
    Wrong,
    Null,
    /// A password that is too short.
    Short,
}

#[derive(Clone, Copy, Debug)]
pub struct PlannedHandshake {
    pub session: SessionChoice,
    pub password: PasswordChoice,
    /// The requested session timeout.
    pub timeout_ms: i32,
    /// The newest zxid that the client claims to have seen.
    pub last_zxid: i64,
    /// The trailing read-only flag, which older clients omit.
    pub read_only: Option<bool>,
    /// The protocol version.
    pub version: i32,
    /// The number of bytes to remove from the end of the record.
    pub cut: usize,
}

/// The settings that vary between episodes.
#[derive(Clone, Copy, Debug)]
pub struct EpisodeMode {
    /// Whether hard quotas are enforced. Quota checks see only applied state, so requests must not
    /// be pipelined in this mode.
    pub enforce_quota: bool,
    /// The maximum number of requests in flight on the active session.
    pub pipeline_max: usize,
}

/// Returns whether a request must not be pipelined, because its reply can overtake earlier replies
/// or because it closes the connection.
pub fn must_be_sent_alone(op: Op) -> bool {
    matches!(op, Op::AUTH | Op::SASL | Op::CLOSE_SESSION | Op::CHECK)
        || op.name().is_none()
        || matches!(op, Op::NOTIFICATION | Op::ERROR)
}

fn unpipelined_request(rng: &mut Rng, seen: &ReferenceState) -> (Op, Vec<u8>) {
    let mut record = Vec::new();
    let op = match rng.below(20) {
        0..=11 => {
            value::put_auth(rng, &mut record);
            Op::AUTH
        }
        12..=13 => {
            record.put_buffer(value::data(rng).as_deref());
            Op::SASL
        }
        14 => Op::CLOSE_SESSION,
        15 => {
            record.put_buffer(value::path(rng, seen).as_deref());
            record.put_int(value::version(rng));
            Op::CHECK
        }
        _ => {
            let unknown = [0, -1, 10, 23, 99, 108, 999, -12, i32::MAX, i32::MIN];
            Op(*rng.pick(&unknown))
        }
    };
    (op, record)
}

const OPS: &[(u32, Op)] = &[
    (13, Op::CREATE),
    (7, Op::CREATE2),
    (3, Op::CREATE_CONTAINER),
    (5, Op::CREATE_TTL),
    (12, Op::DELETE),
    (7, Op::EXISTS),
    (8, Op::GET_DATA),
    (9, Op::SET_DATA),
    (3, Op::GET_ACL),
    (4, Op::SET_ACL),
    (4, Op::GET_CHILDREN),
    (4, Op::GET_CHILDREN2),
    (2, Op::SYNC),
    (1, Op::PING),
    (10, Op::MULTI),
    (3, Op::MULTI_READ),
    (1, Op::RECONFIG),
    (3, Op::CHECK_WATCHES),
    (3, Op::REMOVE_WATCHES),
    (4, Op::ADD_WATCH),
    (2, Op::SET_WATCHES),
    (2, Op::SET_WATCHES2),
    (2, Op::GET_EPHEMERALS),
    (2, Op::GET_ALL_CHILDREN_NUMBER),
    (2, Op::WHO_AM_I),
];

/// Generates the next batch of requests for a session.
pub fn batch(
    rng: &mut Rng,
    seen: &ReferenceState,
    mode: EpisodeMode,
    next_xid: &mut i32,
) -> Vec<PlannedRequest> {
    let is_unpipelined = rng.one_in(14);
    let count = if is_unpipelined { 1 } else { 1 + rng.below(mode.pipeline_max) };
    let mut requests = Vec::with_capacity(count);
    while requests.len() < count {
        let (op, record) = if is_unpipelined {
            unpipelined_request(rng, seen)
        } else {
            let op = *rng.weighted(OPS);
            let mut record = Vec::new();
            put_record(rng, seen, op, &mut record);
            garble(rng, op, &mut record);
            (op, record)
        };
        if breaks_zookeeper(op, &record) {
            continue;
        }

        let xid = match op {
            Op::AUTH if !rng.one_in(8) => -4,
            Op::SET_WATCHES | Op::SET_WATCHES2 if !rng.one_in(8) => -8,
            Op::PING if rng.one_in(2) => -2,
            _ if rng.one_in(60) => *rng.pick(&[0, -3, 7, i32::MAX, i32::MIN]),
            _ => {
                *next_xid += 1;
                *next_xid
            }
        };
        let is_last = ends_batch(op, &record);
        requests.push(PlannedRequest { xid, op, record });
        if is_last {
            break;
        }
    }
    requests
}

/// Returns whether ZooKeeper's replies to later requests depend on how soon it applies this one.
fn ends_batch(op: Op, record: &[u8]) -> bool {
    match op {
        // ZooKeeper may check later requests against either the old or the new ACL, whereas
        // zk-agent always uses the new one.
        Op::SET_ACL => true,
        // A null in an ACL can make ZooKeeper throw an exception, in which case it does not
        // immediately roll back the preceding operations.
        Op::MULTI => {
            let mut subs = SubRequests::new(Reader::new(record));
            std::iter::from_fn(|| subs.read_next().ok()?).skip(1).any(|sub| {
                let SubRequest::Create(_, create) = sub else { return false };
                create.acl.decode().iter().any(|acl| acl.id.scheme.is_none() || acl.id.id.is_none())
            })
        }
        _ => false,
    }
}

/// Occasionally truncates, extends or corrupts a record.
fn garble(rng: &mut Rng, op: Op, record: &mut Vec<u8>) {
    if matches!(op, Op::PING | Op::WHO_AM_I) {
        return;
    }
    match rng.below(50) {
        0 => {
            let length = rng.below(record.len() + 1);
            record.truncate(length);
        }
        1 => {
            let count = 1 + rng.below(9);
            record.extend(rng.bytes(count));
        }
        2 => {
            let count = rng.below(30);
            *record = rng.bytes(count);
        }
        3 if record.len() >= 4 => {
            let offset = rng.below(record.len() - 3);
            let unusual: [[u8; 4]; 4] = [[0xff; 4], [0xff, 0xff, 0xff, 0xfe], [0x7f; 4], [0; 4]];
            record[offset..offset + 4].copy_from_slice(&unusual[rng.below(unusual.len())]);
        }
        _ => {}
    }
}

fn put_record(rng: &mut Rng, seen: &ReferenceState, op: Op, out: &mut Vec<u8>) {
    match op {
        Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER | Op::CREATE_TTL => {
            put_create(rng, seen, op, out);
        }
        Op::EXISTS | Op::GET_DATA | Op::GET_CHILDREN | Op::GET_CHILDREN2 => {
            out.put_buffer(value::path(rng, seen).as_deref());
            out.put_boolean(rng.one_in(2));
        }
        Op::DELETE | Op::CHECK => {
            out.put_buffer(value::path(rng, seen).as_deref());
            out.put_int(value::version(rng));
        }
        Op::SET_DATA => put_set_data(rng, seen, out),
        Op::SET_ACL => {
            out.put_buffer(value::path(rng, seen).as_deref());
            value::put_acl(rng, out);
            out.put_int(value::version(rng));
        }
        Op::GET_ACL | Op::SYNC | Op::GET_EPHEMERALS | Op::GET_ALL_CHILDREN_NUMBER => {
            out.put_buffer(value::path(rng, seen).as_deref());
        }
        Op::MULTI | Op::MULTI_READ => put_multi(rng, seen, op, out),
        Op::CHECK_WATCHES | Op::REMOVE_WATCHES | Op::ADD_WATCH => {
            out.put_buffer(value::path(rng, seen).as_deref());
            let mode_count = if op == Op::ADD_WATCH { 2 } else { 6 };
            let unusual = *rng.pick(&[-1, 2, 6, 7, i32::MIN]);
            out.put_int(if rng.one_in(12) { unusual } else { rng.below(mode_count) as i32 });
        }
        Op::SET_WATCHES | Op::SET_WATCHES2 => {
            let recent = seen.zxid - rng.below(40) as i64;
            out.put_long(*rng.pick(&[0, -1, recent, recent, recent, i64::MAX]));
            let list_count = if op == Op::SET_WATCHES { 3 } else { 5 };
            for _ in 0..list_count {
                value::put_paths(rng, out);
            }
        }
        Op::RECONFIG => {
            out.put_ustring(*rng.pick(&[None, Some("server.2=127.0.0.1:1:2;3"), Some("")]));
            out.put_ustring(*rng.pick(&[None, Some("1"), Some("x")]));
            out.put_ustring(*rng.pick(&[None, None, Some("server.1=x")]));
            out.put_long(*rng.pick(&[-1, 0, 5]));
        }
        _ => {}
    }
}

fn is_quota_limits_path(path: &Option<Vec<u8>>) -> bool {
    path.as_ref().is_some_and(|path| path.ends_with(b"/zookeeper_limits"))
}

fn put_create(rng: &mut Rng, seen: &ReferenceState, op: Op, out: &mut Vec<u8>) {
    let path = value::path(rng, seen);
    let data =
        if is_quota_limits_path(&path) { Some(value::quota_text(rng)) } else { value::data(rng) };
    out.put_buffer(path.as_deref());
    out.put_buffer(data.as_deref());
    value::put_acl(rng, out);

    let flags = match op {
        Op::CREATE_TTL => *rng.weighted(&[(10, 5), (6, 6), (1, 0), (1, 3), (1, 4), (1, 7)]),
        Op::CREATE_CONTAINER => *rng.weighted(&[(10, 4), (1, 0), (1, 1), (1, 2), (1, 5), (1, 9)]),
        _ => *rng.weighted(&[
            (20, 0),
            (7, 1),
            (5, 2),
            (3, 3),
            (1, 4),
            (1, 5),
            (1, 6),
            (1, 7),
            (1, -1),
        ]),
    };
    out.put_int(flags);
    if op == Op::CREATE_TTL {
        // Znodes must not expire during a run, so the shortest valid TTL used here is one day.
        out.put_long(*rng.weighted(&[
            (12, 86_400_000),
            (2, (1 << 40) - 1),
            (1, 1 << 40),
            (1, 0),
            (1, -1),
            (1, i64::MIN),
        ]));
    }
}

fn put_set_data(rng: &mut Rng, seen: &ReferenceState, out: &mut Vec<u8>) {
    let path = value::path(rng, seen);
    let data =
        if is_quota_limits_path(&path) { Some(value::quota_text(rng)) } else { value::data(rng) };
    out.put_buffer(path.as_deref());
    out.put_buffer(data.as_deref());
    out.put_int(value::version(rng));
}

fn put_multi(rng: &mut Rng, seen: &ReferenceState, op: Op, out: &mut Vec<u8>) {
    const WRITES: &[(u32, Op)] = &[
        (6, Op::CREATE),
        (4, Op::CREATE2),
        (2, Op::CREATE_CONTAINER),
        (2, Op::CREATE_TTL),
        (5, Op::DELETE),
        (5, Op::SET_DATA),
        (4, Op::CHECK),
    ];
    const READS: &[(u32, Op)] = &[(3, Op::GET_DATA), (2, Op::GET_CHILDREN)];
    const UNSUPPORTED: &[Op] = &[Op::GET_DATA, Op::EXISTS, Op::SET_ACL, Op(-1), Op(0), Op::MULTI];
    for _ in 0..rng.below(5) {
        let sub = match op {
            _ if rng.one_in(60) => *rng.pick(UNSUPPORTED),
            Op::MULTI => *rng.weighted(WRITES),
            _ => *rng.weighted(READS),
        };
        let code = if rng.one_in(20) { 3 } else { -1 };
        encode_header(out, sub.0, false, code);
        put_record(rng, seen, sub, out);
    }
    if !rng.one_in(40) {
        encode_end(out);
    }
}

/// Returns whether a request could leave ZooKeeper unusable. The `known` module tests such requests
/// separately.
fn breaks_zookeeper(op: Op, record: &[u8]) -> bool {
    let mut reader = Reader::new(record);
    match op {
        // A `createTTL` without a TTL passes validation, but ZooKeeper fails when applying it.
        Op::CREATE_TTL => CreateRequest::decode_ttl(&mut reader).is_ok_and(|create| {
            create.ttl_ms < 0
                || is_unsafe_quota_write(create.path.as_deref().unwrap_or(""), create.data)
        }),
        Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER => CreateRequest::decode(&mut reader)
            .is_ok_and(|create| {
                is_unsafe_quota_write(create.path.as_deref().unwrap_or(""), create.data)
            }),
        Op::SET_DATA => SetDataRequest::decode(&mut reader)
            .is_ok_and(|set| is_unsafe_quota_write(set.path.as_deref().unwrap_or(""), set.data)),
        Op::MULTI => sub_records(record).any(|(op, record)| breaks_zookeeper(op, record)),
        _ => false,
    }
}

/// Returns everything in a multi that could be a create or `setData` record. Every offset is tried,
/// because the multi may be malformed.
fn sub_records(record: &[u8]) -> impl Iterator<Item = (Op, &[u8])> {
    record.windows(9).enumerate().filter_map(|(offset, header)| {
        let op = i32::from_be_bytes(header[..4].try_into().expect("the slice has four bytes"));
        let op = Op(op);
        let is_write = matches!(
            op,
            Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER | Op::CREATE_TTL | Op::SET_DATA
        );
        is_write.then_some((op, &record[offset + 9..]))
    })
}

/// Returns whether a write could store quota text that ZooKeeper cannot parse, such as valid text
/// that was corrupted afterward. Depending on its version, ZooKeeper refuses such text or throws an
/// exception while it applies a transaction.
fn is_unsafe_quota_write(path: &str, data: Option<&[u8]>) -> bool {
    if path.ends_with("zookeeper_stats") {
        return true;
    }
    let is_valid = |data: &[u8]| value::QUOTA_TEXTS.iter().any(|text| text.as_bytes() == data);
    path.ends_with("zookeeper_limits") && !data.is_some_and(is_valid)
}

/// Generates a handshake, which usually resumes the slot's session if there is one.
pub fn handshake(rng: &mut Rng, seen: &ReferenceState, has_session: bool) -> PlannedHandshake {
    let session = if has_session {
        *rng.weighted(&[(10, SessionChoice::Own), (1, SessionChoice::Unknown)])
    } else {
        *rng.weighted(&[(20, SessionChoice::New), (1, SessionChoice::Unknown)])
    };
    let password = match session {
        SessionChoice::Own => *rng.weighted(&[
            (20, PasswordChoice::Right),
            (2, PasswordChoice::Wrong),
            (1, PasswordChoice::Null),
            (1, PasswordChoice::Short),
        ]),
        _ => *rng.pick(&[
            PasswordChoice::Right,
            PasswordChoice::Wrong,
            PasswordChoice::Null,
            PasswordChoice::Short,
        ]),
    };
    let ahead = seen.zxid + 1_000_000;
    // Only zk-agent logs a longer timeout, so a session resumes with the shortest one.
    let timeout_ms_max = if matches!(session, SessionChoice::Own) { 1 } else { i32::MAX };
    PlannedHandshake {
        session,
        password,
        timeout_ms: timeout_ms_max.min(*rng.pick(&[0, -1, 1, 700_000, 650_000, i32::MAX])),
        last_zxid: *rng.weighted(&[(10, 0), (5, seen.zxid), (1, -1), (1, ahead)]),
        read_only: *rng.weighted(&[(6, Some(false)), (3, None), (1, Some(true))]),
        version: *rng.weighted(&[(9, 0), (1, 7)]),
        cut: if rng.one_in(40) { 1 + rng.below(44) } else { 0 },
    }
}
