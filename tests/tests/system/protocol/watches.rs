//! Group I: setting, firing and removing watches.

use zk_tests::fixture;
use zk_tests::fixture::{RawSession, ReceivedEvent};
use zk_tests::record::{self, multi};
use zk_wire::acl::perms;
use zk_wire::{Acl, Code, Op};

const CREATED: i32 = 1;
const DELETED: i32 = 2;
const CHANGED: i32 = 3;
const CHILDREN: i32 = 4;

fn events(list: &[(i32, &str)]) -> Vec<(i32, String)> {
    list.iter().map(|(kind, path)| (*kind, (*path).to_owned())).collect()
}

fn watch(conn: &mut RawSession, op: Op, path: &str) {
    let code = conn.code(op, &record::path_watch(path, true));
    assert!(code == Code::OK || (op == Op::EXISTS && code == Code::NO_NODE), "{op:?} {path}");
}

fn delete(conn: &mut RawSession, path: &str) {
    conn.ok(Op::DELETE, &record::path_int(path, -1));
}

fn set(conn: &mut RawSession, path: &str) {
    conn.ok(Op::SET_DATA, &record::set_data(path, Some(b"x"), -1));
}

/// I1, I2: each one-shot watch fires once, and only for the changes that it covers.
#[test]
fn one_shot_watches_fire_once_and_only_for_their_event_types() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    let mut c = RawSession::open(server.address());
    // An exists watch on a missing znode fires for the creation, and not again.
    watch(&mut w, Op::EXISTS, "/a");
    c.create("/a", 0);
    set(&mut c, "/a");
    assert_eq!(w.event_kinds_and_paths(), events(&[(CREATED, "/a")]));
    // getData and exists watches fire for data changes and deletion, but not for children.
    for op in [Op::GET_DATA, Op::EXISTS] {
        watch(&mut w, op, "/a");
        c.create("/a/x", 0);
        delete(&mut c, "/a/x");
        assert_eq!(w.event_kinds_and_paths(), []);
        set(&mut c, "/a");
        set(&mut c, "/a");
        assert_eq!(w.event_kinds_and_paths(), events(&[(CHANGED, "/a")]));
    }
    // A getChildren watch fires when a child is created or deleted, but not for data changes.
    for op in [Op::GET_CHILDREN, Op::GET_CHILDREN2] {
        watch(&mut w, op, "/a");
        set(&mut c, "/a");
        assert_eq!(w.event_kinds_and_paths(), []);
        c.create("/a/x", 0);
        assert_eq!(w.event_kinds_and_paths(), events(&[(CHILDREN, "/a")]));
        watch(&mut w, op, "/a");
        delete(&mut c, "/a/x");
        delete(&mut c, "/a");
        assert_eq!(w.event_kinds_and_paths(), events(&[(CHILDREN, "/a")]));
        c.create("/a", 0);
    }
    for op in [Op::GET_DATA, Op::EXISTS, Op::GET_CHILDREN] {
        watch(&mut w, op, "/a");
        delete(&mut c, "/a");
        assert_eq!(w.event_kinds_and_paths(), events(&[(DELETED, "/a")]), "{op:?}");
        c.create("/a", 0);
    }
}

/// I3: a deletion sends one event, even if both a data watch and a child watch were set.
#[test]
fn a_deletion_sends_one_event_for_data_and_child_watches() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    w.create("/a", 0);
    watch(&mut w, Op::GET_DATA, "/a");
    watch(&mut w, Op::GET_CHILDREN, "/a");
    delete(&mut w, "/a");
    assert_eq!(w.event_kinds_and_paths(), events(&[(DELETED, "/a")]));
}

/// I4: the parent of a top-level znode is the root.
#[test]
fn a_top_level_create_fires_a_child_watch_on_the_root() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    watch(&mut w, Op::GET_CHILDREN, "/");
    w.create("/a", 0);
    assert_eq!(w.event_kinds_and_paths(), events(&[(CHILDREN, "/")]));
}

fn add(conn: &mut RawSession, path: &str, mode: i32) {
    let body = conn.ok(Op::ADD_WATCH, &record::path_int(path, mode));
    assert_eq!(body, [0; 4]);
}

/// I5: a persistent watch stays and sees all four kinds of events.
#[test]
fn persistent_watches_fire_repeatedly() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    add(&mut w, "/a", 0);
    for _ in 0..2 {
        w.create("/a", 0);
        set(&mut w, "/a");
        w.create("/a/b", 0);
        set(&mut w, "/a/b");
        delete(&mut w, "/a/b");
        delete(&mut w, "/a");
        let expected =
            [(CREATED, "/a"), (CHANGED, "/a"), (CHILDREN, "/a"), (CHILDREN, "/a"), (DELETED, "/a")];
        assert_eq!(w.event_kinds_and_paths(), events(&expected));
    }
}

/// I6: a recursive watch reports each change in its subtree with the path of the changed znode. It
/// sends no child events.
#[test]
fn recursive_watches_see_everything_below() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    add(&mut w, "/a", 1);
    for path in ["/a", "/a/b", "/a/b/c", "/ab"] {
        w.create(path, 0);
    }
    set(&mut w, "/a/b/c");
    delete(&mut w, "/a/b/c");
    let expected = [
        (CREATED, "/a"),
        (CREATED, "/a/b"),
        (CREATED, "/a/b/c"),
        (CHANGED, "/a/b/c"),
        (DELETED, "/a/b/c"),
    ];
    assert_eq!(w.event_kinds_and_paths(), events(&expected));
    add(&mut w, "/", 1);
    w.create("/x", 0);
    assert_eq!(w.event_kinds_and_paths(), events(&[(CREATED, "/x")]));
}

/// I7, I8: watches of several types on one path produce one event. Only the one-shot watch is
/// removed.
#[test]
fn different_watch_types_coexist_on_one_path() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    w.create("/a", 0);
    watch(&mut w, Op::GET_DATA, "/a");
    add(&mut w, "/a", 0);
    add(&mut w, "/a", 1);
    add(&mut w, "/", 1);
    set(&mut w, "/a");
    assert_eq!(w.event_kinds_and_paths(), events(&[(CHANGED, "/a")]));
    let check = |w: &mut RawSession, kind| w.code(Op::CHECK_WATCHES, &record::path_int("/a", kind));
    assert_eq!(check(&mut w, 2), Code::NO_WATCHER);
    assert_eq!(check(&mut w, 4), Code::OK);
    assert_eq!(check(&mut w, 5), Code::OK);
    set(&mut w, "/a");
    assert_eq!(w.event_kinds_and_paths(), events(&[(CHANGED, "/a")]));
}

/// I9, I11, I12: the event for a client's own write arrives before the reply, with the zxid of the
/// change.
#[test]
fn the_event_comes_before_the_answer() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    w.create("/a", 0);
    watch(&mut w, Op::GET_DATA, "/a");
    let reply = w.call(Op::SET_DATA, &record::set_data("/a", Some(b"x"), -1));
    let expected =
        ReceivedEvent { kind: CHANGED, path: "/a".to_owned(), zxid: reply.header.zxid.0 };
    assert_eq!(w.take_queued_events(), [expected]);
}

/// I10: no reply shows a change before its event.
#[test]
fn an_event_arrives_before_any_reply_that_shows_the_change() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    let mut c = RawSession::open(server.address());
    c.create("/a", 0);
    for round in 1..=50 {
        watch(&mut w, Op::GET_DATA, "/a");
        c.send(Op::SET_DATA, &record::set_data("/a", Some(b"x"), -1));
        loop {
            let version = w.stat("/a").version;
            let told = !w.take_queued_events().is_empty();
            assert!(version < round || told, "version {version} before its event");
            if told {
                break;
            }
        }
        assert_eq!(c.receive().header.code, Code::OK);
    }
}

/// I13, I14: a client without read permission gets no event, and the watch is consumed.
#[test]
fn a_client_without_read_permission_gets_no_event() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    let mut c = RawSession::open(server.address());
    c.ok(Op::AUTH, &record::auth("digest", b"ann:pw"));
    let mine = [Acl::new(perms::ALL, "auth", "")];
    let open = Acl::open();
    for path in ["/data", "/gone", "/born"] {
        watch(&mut w, Op::EXISTS, path);
    }
    c.ok(Op::CREATE, &record::create_acl("/born", Some(b""), &mine, 0));
    c.create("/data", 0);
    c.create("/gone", 0);
    assert_eq!(w.event_kinds_and_paths(), events(&[(CREATED, "/data"), (CREATED, "/gone")]));
    for path in ["/data", "/gone"] {
        watch(&mut w, Op::GET_DATA, path);
        c.ok(Op::SET_ACL, &record::set_acl(path, &mine, -1));
    }
    set(&mut c, "/data");
    delete(&mut c, "/gone");
    assert_eq!(w.event_kinds_and_paths(), []);
    c.ok(Op::SET_ACL, &record::set_acl("/data", &open, -1));
    set(&mut c, "/data");
    assert_eq!(w.event_kinds_and_paths(), [], "the watch was spent in silence");
}

/// I13: permissions are checked against the identities that the client has when the event fires.
#[test]
fn permissions_are_checked_when_the_event_fires() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    let mut c = RawSession::open(server.address());
    c.ok(Op::AUTH, &record::auth("digest", b"ann:pw"));
    watch(&mut w, Op::EXISTS, "/a");
    w.ok(Op::AUTH, &record::auth("digest", b"ann:pw"));
    let mine = [Acl::new(perms::ALL, "auth", "")];
    c.ok(Op::CREATE, &record::create_acl("/a", Some(b""), &mine, 0));
    assert_eq!(w.event_kinds_and_paths(), events(&[(CREATED, "/a")]));
}

/// I18: removeWatches removes only watches of the given type.
#[test]
fn watches_are_removed_by_type() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    w.create("/a", 0);
    let remove =
        |w: &mut RawSession, kind| w.code(Op::REMOVE_WATCHES, &record::path_int("/a", kind));
    for kind in 1..=5 {
        assert_eq!(remove(&mut w, kind), Code::NO_WATCHER, "{kind}");
    }
    let all = |w: &mut RawSession| {
        watch(w, Op::GET_DATA, "/a");
        watch(w, Op::GET_CHILDREN, "/a");
    };
    all(&mut w);
    assert_eq!(remove(&mut w, 1), Code::OK);
    assert_eq!(remove(&mut w, 1), Code::NO_WATCHER);
    assert_eq!(remove(&mut w, 2), Code::OK);
    assert_eq!(remove(&mut w, 3), Code::NO_WATCHER);
    add(&mut w, "/a", 0);
    assert_eq!(remove(&mut w, 5), Code::NO_WATCHER);
    assert_eq!(remove(&mut w, 4), Code::OK);
    add(&mut w, "/a", 1);
    assert_eq!(remove(&mut w, 4), Code::NO_WATCHER);
    assert_eq!(remove(&mut w, 5), Code::OK);
    all(&mut w);
    add(&mut w, "/a", 1);
    assert_eq!(remove(&mut w, 3), Code::OK);
    set(&mut w, "/a");
    w.create("/a/b", 0);
    assert_eq!(w.events(), []);
}

/// I19: checkWatches finds only the client's own watches of the given type.
#[test]
fn watches_are_checked_by_type() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    let mut other = RawSession::open(server.address());
    w.create("/a", 0);
    let found = |w: &mut RawSession| -> Vec<i32> {
        (1..=5)
            .filter(|kind| w.code(Op::CHECK_WATCHES, &record::path_int("/a", *kind)) == Code::OK)
            .collect()
    };
    assert_eq!(found(&mut w), [0; 0]);
    watch(&mut w, Op::GET_CHILDREN, "/a");
    assert_eq!(found(&mut w), [1, 3]);
    watch(&mut w, Op::GET_DATA, "/a");
    assert_eq!(found(&mut w), [1, 2, 3]);
    add(&mut w, "/a", 0);
    assert_eq!(found(&mut w), [1, 2, 3, 4]);
    add(&mut w, "/a", 1);
    assert_eq!(found(&mut w), [1, 2, 3, 4, 5]);
    assert_eq!(found(&mut other), [0; 0]);
}

/// I20: invalid watch types and modes are refused.
#[test]
fn other_types_and_modes_are_refused() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    for kind in [0, 6, -1, i32::MAX] {
        for op in [Op::CHECK_WATCHES, Op::REMOVE_WATCHES] {
            let code = w.code(op, &record::path_int("/a", kind));
            assert_eq!(code, Code::MARSHALLING_ERROR, "{op:?} {kind}");
        }
    }
    for mode in [-1, 2, 3] {
        let code = w.code(Op::ADD_WATCH, &record::path_int("/a", mode));
        assert_eq!(code, Code::MARSHALLING_ERROR, "{mode}");
    }
}

/// I21: watches end with their connection, not with the session.
#[test]
fn watches_end_with_the_connection() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    w.create("/a", 0);
    watch(&mut w, Op::GET_DATA, "/a");
    add(&mut w, "/a", 0);
    let mut again = RawSession::reattach(server.address(), &w.session, 30_000).expect("an answer");
    set(&mut again, "/a");
    assert_eq!(again.events(), []);
}

/// I22: setACL, sync and check fire nothing.
#[test]
fn set_acl_sync_and_check_fire_no_watch() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    w.create("/a", 0);
    add(&mut w, "/a", 0);
    watch(&mut w, Op::GET_DATA, "/a");
    w.ok(Op::SET_ACL, &record::set_acl("/a", &Acl::open(), -1));
    w.ok(Op::SYNC, &record::path("/a"));
    w.ok(Op::MULTI, &multi(&[(Op::CHECK, record::path_int("/a", 0))]));
    assert_eq!(w.events(), []);
}

/// I23: the events of a multi come in the order of its operations, under one zxid.
#[test]
fn the_events_of_a_multi_arrive_in_operation_order() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    add(&mut w, "/", 1);
    add(&mut w, "/a", 0);
    let subs = [
        (Op::CREATE, record::create("/a", b"", 0)),
        (Op::CREATE, record::create("/a/b", b"", 0)),
        (Op::SET_DATA, record::set_data("/a", Some(b"x"), -1)),
        (Op::DELETE, record::path_int("/a/b", -1)),
    ];
    let zxid = w.call(Op::MULTI, &multi(&subs)).header.zxid.0;
    let seen = w.events();
    assert!(seen.iter().all(|event| event.zxid == zxid), "{seen:?}");
    let seen: Vec<_> = seen.into_iter().map(|event| (event.kind, event.path)).collect();
    let expected = [
        (CREATED, "/a"),
        (CREATED, "/a/b"),
        (CHILDREN, "/a"),
        (CHANGED, "/a"),
        (DELETED, "/a/b"),
        (CHILDREN, "/a"),
    ];
    assert_eq!(seen, events(&expected));
}
