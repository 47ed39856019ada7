//! ClickHouse Keeper's operations on a standalone server. These tests never run against ZooKeeper.

use zk_tests::fixture::{RawSession, multi_results, sorted_strings};
use zk_tests::keeper::{
    self, ANY_STAT, ENABLED, EncodedOperation, all_writes, check_not_exists, check_stat,
    create_if_not_exists, detailed_list, filtered_list, flags_record, multi_code,
};
use zk_tests::raw::{framed, new_session, request};
use zk_tests::record::{self, multi};
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_wire::connect::ConnectRequest;
use zk_wire::multi::{encode_end, encode_header};
use zk_wire::watch::event;
use zk_wire::{Acl, Code, Op, Stat, Writer, perms};

fn server(lines: &[&str]) -> TestServer {
    TestServer::start(TestServerOptions::new(ServerKind::Ours).lines(lines))
}

/// Starts a server on which `/p` has a persistent, an ephemeral and a container child.
fn populated() -> (TestServer, RawSession) {
    let server = server(&[ENABLED]);
    let mut session = keeper::open(server.address());
    session.create("/p", 0);
    session.ok(Op::CREATE, &record::create("/p/a", b"one", 0));
    session.ok(Op::CREATE, &record::create("/p/b", b"two", 1));
    session.ok(Op::CREATE_CONTAINER, &record::create_acl("/p/c", None, &Acl::open(), 4));
    (server, session)
}

fn ok(session: &mut RawSession, (op, record): EncodedOperation) -> Vec<u8> {
    session.ok(op, &record)
}

fn code(session: &mut RawSession, (op, record): EncodedOperation) -> Code {
    session.code(op, &record)
}

fn get(path: &str) -> EncodedOperation {
    (Op::GET_DATA, record::path_watch(path, false))
}

/// Asserts that a multiRead returns what its parts return on their own.
fn assert_same_in_multi(session: &mut RawSession, reads: &[EncodedOperation]) {
    let mut expected = Vec::new();
    for (op, record) in reads {
        let reply = session.call(*op, record);
        encode_header(&mut expected, op.0, false, reply.header.code.0);
        expected.extend(reply.record);
    }
    encode_end(&mut expected);
    assert_eq!(session.ok(Op::MULTI_READ, &multi(reads)), expected);
}

#[test]
fn lists_select_children_and_keep_their_details_in_order() {
    let (_server, mut session) = populated();
    for (filter, names) in [(0, &["a", "b", "c"][..]), (1, &["a", "c"]), (2, &["b"])] {
        let mut plain = Vec::new();
        plain.put_strings(names);
        session.stat("/p").encode(&mut plain);
        assert_eq!(ok(&mut session, filtered_list("/p", false, filter)), plain);

        let children: Vec<_> =
            names.iter().map(|name| session.data(&format!("/p/{name}"))).collect();
        for details in [[false, false], [true, false], [false, true], [true, true]] {
            let [stats, values] = details.map(|wanted| if wanted { &children[..] } else { &[] });
            let mut expected = plain.clone();
            expected.put_int(stats.len() as i32);
            for (_, stat) in stats {
                stat.encode(&mut expected);
            }
            expected.put_int(values.len() as i32);
            for (data, _) in values {
                expected.put_buffer(data.as_deref());
            }
            assert_eq!(ok(&mut session, detailed_list("/p", false, filter, details)), expected);
        }
    }
    assert_eq!(code(&mut session, filtered_list("/p", false, 3)), Code::BAD_ARGUMENTS);
    assert_eq!(code(&mut session, filtered_list("/none", false, 1)), Code::NO_NODE);
}

#[test]
fn a_watch_ignores_the_filter_and_is_not_set_in_a_multi_read() {
    let (_server, mut session) = populated();
    session.ok(Op::MULTI_READ, &multi(&[filtered_list("/p", true, 2)]));
    session.create("/p/d", 0);
    assert_eq!(session.events(), []);
    ok(&mut session, filtered_list("/p", true, 2));
    session.create("/p/e", 0);
    assert_eq!(session.event_kinds_and_paths(), [(event::CHILDREN_CHANGED, "/p".to_owned())]);
}

#[test]
fn parts_of_a_multi_read_fail_independently_with_only_a_header() {
    let (_server, mut session) = populated();
    let mut reads = Vec::new();
    for path in ["/none", "/p"] {
        reads.extend([3, 4, 8, 12].map(|op| (Op(op), record::path_watch(path, false))));
        reads.extend((0..4).map(|filter| filtered_list(path, false, filter)));
        reads.extend([true, false].map(|wanted| detailed_list(path, false, 0, [wanted; 2])));
    }
    assert_same_in_multi(&mut session, &reads);
}

#[test]
fn a_conditional_create_leaves_an_existing_znode_alone() {
    let (server, mut owner) = populated();
    let before = owner.data("/p/b");
    owner.ok(Op::ADD_WATCH, &record::path_int("/", 1));
    let mut other = keeper::open(server.address());
    let mut expected = Vec::new();
    let paths = ["/", "/p/b", "/p/new", "/p/new"];
    for path in paths {
        encode_header(&mut expected, 1, false, 0);
        expected.put_string(path);
    }
    encode_end(&mut expected);

    let reply =
        other.call(Op::MULTI, &multi(&paths.map(|path| create_if_not_exists(path, b"", 1))));
    assert_eq!(reply.record, expected);
    assert_eq!(reply.header.zxid.0, owner.stat("/p/new").czxid);
    assert_eq!(owner.data("/p/b"), before);
    assert_eq!(owner.event_kinds_and_paths(), [(event::CREATED, "/p/new".to_owned())]);
}

#[test]
fn a_failing_operation_rolls_back_its_multi() {
    let (_server, mut session) = populated();
    session.ok(Op::DELETE, &record::path_int("/p/a", -1));
    let stat = session.stat("/p");
    let passing =
        [check_stat("/p", 0, &stat), check_not_exists("/p", 1), check_not_exists("/x/y", 0)];
    assert_eq!(multi_code(&mut session, &passing), Code::OK);

    let mut cases = vec![
        (check_not_exists("/p", -1), Code::NODE_EXISTS),
        (check_not_exists("/p", 0), Code::NODE_EXISTS),
        (check_not_exists("/p/", -1), Code::BAD_ARGUMENTS),
        (create_if_not_exists("/p", b"", 2), Code::BAD_ARGUMENTS),
        (create_if_not_exists("/none/a", b"", 0), Code::NO_NODE),
        (create_if_not_exists("/p/b/a", b"", 0), Code::NO_CHILDREN_FOR_EPHEMERALS),
        (check_stat("/none", -1, &ANY_STAT), Code::NO_NODE),
        (check_stat("/p", 1, &ANY_STAT), Code::BAD_VERSION),
    ];
    // Every field of the stat is compared.
    for offset in (1..Stat::BYTES).step_by(4) {
        let (op, mut record) = check_stat("/p", -1, &stat);
        let index = record.len() - offset;
        record[index] ^= 1;
        cases.push(((op, record), Code::BAD_VERSION));
    }
    for (part, code) in cases {
        let parts = [create_if_not_exists("/new", b"", 0), part, check_not_exists("/x", -1)];
        let results = multi_results(&session.ok(Op::MULTI, &multi(&parts)));
        assert_eq!(results, [(-1, 0), (-1, code.0), (-1, -2)], "{parts:?}");
    }
    assert_eq!(session.children("/"), ["p", "zookeeper"]);
}

#[test]
fn no_operation_reveals_what_an_acl_hides() {
    let (_server, mut session) = populated();
    let unreadable = [Acl::new(perms::ADMIN, "world", "anyone")];
    session.ok(Op::SET_ACL, &record::set_acl("/p/a", &unreadable, -1));
    let reads = [
        filtered_list("/p", true, 1),
        filtered_list("/p", true, 2),
        detailed_list("/p", true, 0, [true, false]),
        detailed_list("/p", true, 0, [false, true]),
        filtered_list("/p/a", true, 0),
        detailed_list("/p/a", true, 0, [true, true]),
        (Op::EXISTS, record::path_watch("/p/a", true)),
        get("/p/a"),
    ];
    for read in &reads {
        assert_eq!(code(&mut session, read.clone()), Code::NO_AUTH, "{read:?}");
    }
    assert_same_in_multi(&mut session, &reads);
    assert_eq!(sorted_strings(&ok(&mut session, filtered_list("/p", false, 0))), ["a", "b", "c"]);

    // A right guess and a wrong guess get the same answer.
    for version in [0, 1] {
        let stat = Stat { version, ..ANY_STAT };
        for check in [check_not_exists("/p/a", version), check_stat("/p/a", -1, &stat)] {
            assert_eq!(multi_code(&mut session, &[check]), Code::NO_AUTH);
        }
    }
    session.ok(Op::SET_ACL, &record::set_acl("/", &unreadable, -1));
    for (path, code) in [("/p", Code::OK), ("/p/new", Code::OK), ("/new", Code::NO_AUTH)] {
        let parts = [check_not_exists("/none", -1), create_if_not_exists(path, b"", 0)];
        assert_eq!(multi_code(&mut session, &parts), code, "{path}");
    }
    assert_eq!(session.events(), [], "a refused read has set a watch");
}

#[test]
fn malformed_requests_get_an_error_and_change_nothing() {
    let (server, mut session) = populated();
    let list = detailed_list("/p", false, 1, [true, true]);
    let create = create_if_not_exists("/new", b"", 0);
    let writes = (Op::MULTI, multi(&all_writes("/new")));
    let reads = (Op::MULTI_READ, multi(&[get("/p"), list.clone()]));
    for (op, record) in [writes, reads, list.clone(), filtered_list("/p", false, 0)] {
        for length in 0..record.len() {
            assert_eq!(session.code(op, &record[..length]), Code::MARSHALLING_ERROR, "{op:?}");
        }
    }
    let null_path = (Op(501), vec![0xff; 8]);
    for part in [list, null_path, (Op(503), record::path_int("/p", 100))] {
        let record = multi(&[create.clone(), part]);
        for op in [Op::MULTI, Op::MULTI_READ] {
            assert_eq!(session.code(op, &record), Code::MARSHALLING_ERROR);
        }
    }
    let between_servers = (Op(601), multi(&[create]));
    for alone in all_writes("/new").into_iter().chain([between_servers]) {
        assert_eq!(code(&mut keeper::open(server.address()), alone), Code::UNIMPLEMENTED);
    }
    assert_eq!(session.children("/"), ["p", "zookeeper"]);
}

#[test]
fn a_keeper_connection_may_send_larger_multis_but_no_larger_znodes() {
    let (server, mut session) = populated();
    let scan = multi(&vec![get(&format!("/{}", "x".repeat(70))); 20_000]);
    assert_eq!(session.code(Op::MULTI_READ, &scan), Code::OK);
    assert_eq!(
        RawSession::open(server.address()).code(Op::MULTI_READ, &scan),
        Code::CONNECTION_LOSS
    );

    let create = |index| create_if_not_exists(&format!("/{index}"), &vec![7; 1_000_000], 0);
    let creates: Vec<_> = (0..9).map(create).collect();
    assert_eq!(multi_code(&mut session, &creates), Code::CONNECTION_LOSS);
    let too_many = vec![create_if_not_exists("/new", b"", 0); 131_073];
    assert_eq!(multi_code(&mut session, &too_many), Code::CONNECTION_LOSS);
    let huge = record::create("/huge", &vec![7; 1 << 20], 0);
    assert_eq!(session.code(Op::CREATE, &huge), Code::CONNECTION_LOSS);
    assert_eq!(multi_code(&mut session, &[(Op(502), huge)]), Code::CONNECTION_LOSS);
    assert_eq!(session.children("/"), ["p", "zookeeper"]);
    assert_eq!(multi_code(&mut session, &creates[..8]), Code::OK);

    let lists = |count| multi(&vec![detailed_list("/", false, 0, [true, true]); count]);
    assert!(session.ok(Op::MULTI_READ, &lists(5)).len() > 40_000_000);
    for too_large in [lists(9), multi(&vec![get("/0"); 68])] {
        assert_eq!(session.code(Op::MULTI_READ, &too_large), Code::BAD_ARGUMENTS);
    }
}

/// Goal: reads that take long but return little are limited, and a pipeline of them continues when
/// it has used up a turn. `tests/bench/stalls.py` measures how long other clients wait.
#[test]
fn filtered_lists_visit_a_limited_number_of_children() {
    let (_server, mut session) = populated();
    let children = vec![(Op::CREATE, record::create("/p/a/", b"", 2)); 50_000];
    assert_eq!(multi_code(&mut session, &children), Code::OK);
    let lists = |count| multi(&vec![filtered_list("/p/a", false, 2); count]);
    assert_eq!(session.code(Op::MULTI_READ, &lists(11)), Code::BAD_ARGUMENTS);

    let slow_read = framed(&request(1, Op::MULTI_READ, &lists(10)));
    session.raw.send(&slow_read.repeat(8));
    for _ in 0..8 {
        assert_eq!(session.receive().header.code, Code::OK);
    }
}

#[test]
fn other_connections_see_no_difference() {
    let mut requests = vec![
        filtered_list("/", false, 0),
        detailed_list("/", false, 0, [true, true]),
        (Op::EXISTS, flags_record()),
        (Op::GET_CHILDREN, record::path_watch("/", false)),
        (Op::MULTI_READ, multi(&[get(keeper::FLAGS_PATH)])),
        (Op::MULTI_READ, multi(&[(Op::EXISTS, flags_record())])),
        (Op::MULTI_READ, multi(&[filtered_list("/", false, 0)])),
    ];
    requests.extend(all_writes("/new").into_iter().map(|part| (Op::MULTI, multi(&[part]))));
    let [off, on] = [server(&[]), server(&[ENABLED])];
    let _clickhouse = keeper::open(on.address());
    for (op, record) in requests {
        let mut refused = RawSession::open(off.address());
        assert_eq!(refused.code(Op::GET_DATA, &flags_record()), Code::NO_NODE);
        let expected = refused.call(op, &record);
        let reply = RawSession::open(on.address()).call(op, &record);
        assert_eq!((reply.header.code, reply.record), (expected.header.code, expected.record));
    }
    off.wait_line("agent.keeperFeatures=true");
    assert_eq!(off.output().matches("keeper_features_off").count(), 1);
}

#[test]
fn unsupported_handshake_options_are_named() {
    let off = server(&[]);
    let options = [(10, "use_compression"), (12, "pass_opentelemetry_tracing_context")];
    for (protocol_version, option) in options {
        let on = server(&[ENABLED]);
        let handshake = ConnectRequest { protocol_version, ..new_session(30_000) };
        assert!(RawSession::with_handshake(off.address(), &handshake).is_some());
        assert!(RawSession::with_handshake(on.address(), &handshake).is_none());
        on.wait_line(option);
    }

    // The additional byte of ClickHouse's real handshake moves its timeout into the session ID.
    let shifted =
        ConnectRequest { protocol_version: 11, session_id: 0x30 << 56, ..new_session(30_000) };
    assert!(RawSession::with_handshake(off.address(), &shifted).is_none());
    off.wait_line("use_xid_64");
}
