//! Group I: the events that setWatches delivers to a client that was away.

use zk_tests::fixture::RawSession;
use zk_tests::{fixture, record};
use zk_wire::{Acl, Code, Op, Writer, perms};

/// I15, I16: each of the three watch lists is tested with each kind of change. Missed events arrive
/// before the reply, with zxid -1.
#[test]
fn missed_events_are_delivered_before_the_reply() {
    let server = fixture::server();
    let mut c = RawSession::open(server.address());
    for path in ["/same", "/set", "/grown", "/gone", "/born"] {
        c.create(path, 0);
    }
    c.ok(Op::DELETE, &record::path_int("/born", -1));
    let seen = c.call(Op::PING, &[]).header.zxid.0;
    c.ok(Op::SET_DATA, &record::set_data("/set", Some(b"x"), -1));
    c.create("/grown/child", 0);
    c.ok(Op::DELETE, &record::path_int("/gone", -1));
    c.create("/born", 0);

    let mut w = RawSession::open(server.address());
    let data: &[&str] = &["/same", "/set", "/gone", "/grown"];
    let exist: &[&str] = &["/born", "/never"];
    let child: &[&str] = &["/same", "/grown", "/gone", "/set"];
    let reply = w.call(Op::SET_WATCHES, &record::set_watches(seen, &[data, exist, child]));
    assert_eq!((reply.header.code, reply.record.len()), (Code::OK, 0));
    let told = w.take_queued_events();
    assert!(told.iter().all(|event| event.zxid == -1), "{told:?}");
    let told: Vec<_> = told.iter().map(|event| (event.kind, event.path.as_str())).collect();
    assert_eq!(told, [(3, "/set"), (2, "/gone"), (1, "/born"), (4, "/grown"), (2, "/gone")]);

    // The watches that did not fire are set, and no others.
    c.ok(Op::SET_DATA, &record::set_data("/set", Some(b"y"), -1));
    c.ok(Op::SET_DATA, &record::set_data("/same", Some(b"y"), -1));
    c.ok(Op::SET_DATA, &record::set_data("/grown", Some(b"y"), -1));
    c.create("/same/child", 0);
    c.create("/set/child", 0);
    c.create("/never", 0);
    c.create("/gone", 0);
    let expected = [(3, "/same"), (3, "/grown"), (4, "/same"), (4, "/set"), (1, "/never")];
    let expected: Vec<_> = expected.iter().map(|(k, path)| (*k, (*path).to_owned())).collect();
    assert_eq!(w.event_kinds_and_paths(), expected);
}

/// I17: setWatches2 sets persistent watches again and sends no event that they missed.
#[test]
fn persistent_watches_are_restored_without_missed_events() {
    let server = fixture::server();
    let mut c = RawSession::open(server.address());
    c.create("/p", 0);
    c.create("/r", 0);
    let mut w = RawSession::open(server.address());
    let lists: [&[&str]; 5] = [&[], &[], &[], &["/p", "/none"], &["/r"]];
    w.ok(Op::SET_WATCHES2, &record::set_watches(0, &lists));
    assert_eq!(w.events(), []);
    for path in ["/p/x", "/r/x", "/none"] {
        c.create(path, 0);
    }
    c.ok(Op::SET_DATA, &record::set_data("/p", Some(b"x"), -1));
    let expected = [(4, "/p"), (1, "/r/x"), (1, "/none"), (3, "/p")];
    let expected: Vec<_> = expected.iter().map(|(k, path)| (*k, (*path).to_owned())).collect();
    assert_eq!(w.event_kinds_and_paths(), expected);
    for (path, kind) in [("/p", 4), ("/none", 4), ("/r", 5)] {
        assert_eq!(w.code(Op::CHECK_WATCHES, &record::path_int(path, kind)), Code::OK, "{path}");
    }
}

/// I15: a null list is refused rather than treated as empty.
#[test]
fn null_lists_are_refused() {
    let server = fixture::server();
    let mut w = RawSession::open(server.address());
    for (op, count) in [(Op::SET_WATCHES, 3), (Op::SET_WATCHES2, 5)] {
        for null in 0..count {
            let mut record = Vec::new();
            record.put_long(0);
            for list in 0..count {
                record.put_int(if list == null { -1 } else { 0 });
            }
            assert_eq!(w.code(op, &record), Code::MARSHALLING_ERROR, "{op:?} {null}");
        }
    }
}

/// Goal: a missed event requires the READ permission, like any other event.
/// Method: two clients restore the same watches, and only the owner may read `/private`.
#[test]
fn missed_events_require_read_permission() {
    let server = fixture::server();
    let mut owner = RawSession::open(server.address());
    owner.ok(Op::AUTH, &record::auth("digest", b"ann:pw"));
    let all_but_read = Acl::new(perms::ALL & !perms::READ, "world", "anyone");
    let acl = [Acl::new(perms::ALL, "auth", ""), all_but_read];
    owner.ok(Op::CREATE, &record::create_acl("/private", Some(b""), &acl, 0));
    let lists: [&[&str]; 5] = [&["/private", "/gone"], &["/private"], &["/private"], &[], &[]];
    let any_watch = record::path_int("/private", 3);
    for (op, count) in [(Op::SET_WATCHES, 3), (Op::SET_WATCHES2, 5)] {
        let request = record::set_watches(0, &lists[..count]);
        owner.ok(op, &request);
        let kinds: Vec<i32> = owner.take_queued_events().iter().map(|event| event.kind).collect();
        assert_eq!(kinds, [3, 2, 1, 4], "{op:?}");

        let mut other = RawSession::open(server.address());
        other.ok(op, &request);
        assert_eq!(other.event_kinds_and_paths(), [(2, "/gone".to_owned())], "{op:?}");
        assert_eq!(other.code(Op::CHECK_WATCHES, &any_watch), Code::NO_WATCHER, "{op:?}");
    }
}
