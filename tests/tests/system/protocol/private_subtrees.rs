//! The rules of `agent.privateSubtrees`. These tests never run against ZooKeeper.

use std::collections::BTreeMap;

use zk_tests::diff::value::SUPER_DIGEST;
use zk_tests::fixture::RawSession;
use zk_tests::keeper::{self, ANY_STAT, multi_code};
use zk_tests::raw::{framed, request};
use zk_tests::record::{self, multi};
use zk_tests::rng::Rng;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::wait;
use zk_wire::watch::event;
use zk_wire::{Acl, Code, Op, path, perms};

const ENABLED: &str = "agent.privateSubtrees=true";
const DEEP: &str = "/shop/a/b";

fn server(setting: &str) -> TestServer {
    let superuser = format!("DigestAuthenticationProvider.superDigest={SUPER_DIGEST}");
    let lines = [setting, keeper::ENABLED, &superuser, "znode.container.checkIntervalMs=50"];
    TestServer::start(TestServerOptions::new(ServerKind::Ours).lines(&lines))
}

fn log_in(server: &TestServer, login: &str) -> RawSession {
    let mut session = RawSession::open(server.address());
    session.ok(Op::AUTH, &record::auth("digest", login.as_bytes()));
    session
}

fn own(granted: i32) -> Acl {
    Acl::new(granted, "auth", "")
}

fn anyone(granted: i32) -> Acl {
    Acl::new(granted, "world", "anyone")
}

/// Creates a private `/shop` with open descendants, and returns the session of its owner.
fn shop(server: &TestServer) -> RawSession {
    let mut owner = log_in(server, "shop:secret");
    owner.ok(Op::CREATE, &record::create_acl("/shop", None, &[own(perms::ALL)], 0));
    for path in ["/shop/a", DEEP, "/shop/a/b/c"] {
        owner.create(path, 0);
    }
    owner
}

/// Sends every request that needs a permission on [`DEEP`], and returns the results.
fn try_everything(session: &mut RawSession) -> Vec<(Op, Code)> {
    let read = record::path_watch(DEEP, false);
    let single = [
        (Op::EXISTS, read.clone()),
        (Op::GET_DATA, read.clone()),
        (Op::GET_CHILDREN, read.clone()),
        (Op::GET_CHILDREN2, read.clone()),
        (Op::GET_ACL, record::path(DEEP)),
        (Op::GET_ALL_CHILDREN_NUMBER, record::path(DEEP)),
        keeper::filtered_list(DEEP, false, 1),
        keeper::detailed_list(DEEP, false, 0, [true, true]),
        (Op::SET_DATA, record::set_data(DEEP, None, -1)),
        (Op::SET_ACL, record::set_acl(DEEP, &Acl::open(), -1)),
        (Op::CREATE, record::create("/shop/a/b/new", b"", 0)),
        (Op::RESTORE_ZNODE, record::restore("/shop/a/b/restored", b"", 0, 1, 1)),
        (Op::DELETE, record::path_int("/shop/a/b/c", -1)),
    ];
    let mut results = Vec::from_iter(single.map(|(op, record)| (op, session.code(op, &record))));
    for part in [
        (Op::CHECK, record::path_int(DEEP, -1)),
        (Op::SET_DATA, record::set_data(DEEP, None, -1)),
        keeper::check_not_exists(DEEP, 99),
        keeper::check_stat(DEEP, -1, &ANY_STAT),
        keeper::create_if_not_exists("/shop/a/b/conditional", b"", 0),
    ] {
        results.push((part.0, multi_code(session, &[part])));
    }
    // The error follows the type and the flag in the header of the first result.
    let reply = session.ok(Op::MULTI_READ, &multi(&[(Op::GET_DATA, read)]));
    results.push((Op::MULTI_READ, Code(i32::from_be_bytes(reply[5..9].try_into().unwrap()))));
    results
}

#[test]
fn open_znodes_below_a_private_one_belong_to_its_owner() {
    for (setting, login, expected) in [
        (ENABLED, "other:secret", Code::NO_AUTH),
        (ENABLED, "shop:secret", Code::OK),
        (ENABLED, "super:secret", Code::OK),
        ("agent.privateSubtrees=false", "other:secret", Code::OK),
    ] {
        let server = server(setting);
        let _owner = shop(&server);
        let mut session = keeper::open(server.address());
        session.ok(Op::AUTH, &record::auth("digest", login.as_bytes()));
        for (op, code) in try_everything(&mut session) {
            assert_eq!(code, expected, "{op:?} as {login} with {setting}");
        }
    }
}

#[test]
fn a_grant_by_name_reaches_the_open_znodes_below_it() {
    let server = server(ENABLED);
    let mut owner = shop(&server);
    let shared = [own(perms::ALL), Acl::new(perms::READ, "ip", "127.0.0.0/8")];
    owner.ok(Op::SET_ACL, &record::set_acl(DEEP, &shared, -1));
    let mut other = log_in(&server, "other:secret");
    other.data("/shop/a/b/c");
    assert_eq!(other.code(Op::SET_DATA, &record::set_data("/shop/a/b/c", None, -1)), Code::NO_AUTH);
    assert_eq!(other.code(Op::GET_DATA, &record::path_watch("/shop/a", false)), Code::NO_AUTH);
}

#[test]
fn only_clients_that_may_read_a_znode_get_its_events() {
    let server = server(ENABLED);
    let mut owner = shop(&server);
    let new = "/shop/a/b/new";
    let mut watchers = ["shop:secret", "other:secret"].map(|login| log_in(&server, login));
    for watcher in &mut watchers {
        watcher.ok(Op::ADD_WATCH, &record::path_int("/", 1));
        watcher.ok(Op::ADD_WATCH, &record::path_int(DEEP, 0));
        assert_eq!(watcher.code(Op::EXISTS, &record::path_watch(new, true)), Code::NO_NODE);
    }
    owner.create(new, 0);
    owner.ok(Op::SET_DATA, &record::set_data(new, None, -1));
    owner.ok(Op::DELETE, &record::path_int(new, -1));
    let kinds = watchers.map(|mut watcher| {
        // This watch has missed a change.
        watcher.ok(Op::SET_WATCHES, &record::set_watches(0, &[&[DEEP], &[], &[]]));
        Vec::from_iter(watcher.events().iter().map(|event| event.kind))
    });
    let (children, data) = (event::CHILDREN_CHANGED, event::DATA_CHANGED);
    assert_eq!(
        kinds,
        [vec![event::CREATED, children, data, event::DELETED, children, data], vec![]]
    );
}

#[test]
fn an_open_quota_znode_is_protected_by_the_quota_root() {
    let server = server(ENABLED);
    let mut owner = shop(&server);
    owner.set_quota("/shop", "count=5,bytes=-1");
    owner.ok(Op::SET_ACL, &record::set_acl("/zookeeper/quota", &[anyone(perms::READ)], -1));
    let limits = "/zookeeper/quota/shop/zookeeper_limits";
    owner.data(limits);
    assert_eq!(owner.code(Op::SET_DATA, &record::set_data(limits, Some(b""), -1)), Code::NO_AUTH);
    assert_eq!(owner.code(Op::DELETE, &record::path_int(limits, -1)), Code::NO_AUTH);
}

#[test]
fn only_a_top_level_container_outlives_its_children() {
    let server = server(ENABLED);
    let mut session = RawSession::open(server.address());
    session.create("/parent", 0);
    for container in ["/top", "/parent/below"] {
        session.ok(Op::CREATE_CONTAINER, &record::create(container, b"", 4));
        let child = session.create(&format!("{container}/child"), 0);
        session.ok(Op::DELETE, &record::path_int(&child, -1));
    }
    // The scan that finds the second container would delete the first one before it.
    wait::until("the lower container is deleted", || session.children("/parent").is_empty());
    session.stat("/top");
}

#[test]
fn a_client_that_may_list_the_root_learns_that_its_znode_exists() {
    for (setting, on_root, expected) in [
        (ENABLED, perms::READ, Code::NODE_EXISTS),
        (ENABLED, perms::WRITE, Code::NO_AUTH),
        ("agent.privateSubtrees=false", perms::READ, Code::NO_AUTH),
    ] {
        let server = server(setting);
        let mut owner = shop(&server);
        owner.ok(Op::SET_ACL, &record::set_acl("/shop/a", &[anyone(perms::READ)], -1));
        owner.ok(Op::SET_ACL, &record::set_acl("/", &[anyone(on_root)], -1));
        let create = record::create("/shop", b"", 0);
        assert_eq!(owner.code(Op::CREATE, &create), expected);
        assert_eq!(multi_code(&mut owner, &[(Op::CREATE, create)]), expected);
        for (path, flags) in [("/missing", 0), ("/shop", 2), (DEEP, 0)] {
            assert_eq!(owner.code(Op::CREATE, &record::create(path, b"", flags)), Code::NO_AUTH);
        }
    }
}

#[test]
fn only_a_superuser_can_reopen_a_top_level_znode() {
    for (setting, login, expected) in [
        (ENABLED, "shop:secret", Code::NO_AUTH),
        (ENABLED, "super:secret", Code::OK),
        ("agent.privateSubtrees=false", "shop:secret", Code::OK),
    ] {
        let server = server(setting);
        let mut owner = shop(&server);
        log_in(&server, login).ok(Op::SET_ACL, &record::set_acl("/shop", &Acl::open(), 0));
        let write = record::set_data("/shop", None, -1);
        owner.ok(Op::SET_DATA, &write);
        let code = log_in(&server, "other:secret").code(Op::SET_DATA, &write);
        assert_eq!(code, expected, "{login} with {setting}");
    }
}

#[test]
fn a_set_acl_keeps_what_anyone_had_on_a_top_level_znode_and_the_named_entries() {
    let server = server(ENABLED);
    let mut session = RawSession::open(server.address());
    let local = || Acl::new(perms::ALL, "ip", "127.0.0.0/8");
    let other = || Acl::new(perms::READ, "ip", "127.0.0.2");
    let (read, admin, all) = (perms::READ, perms::ADMIN, perms::ALL);
    let cases = [
        (vec![local(), anyone(read)], vec![anyone(all)], vec![anyone(read), local()]),
        (vec![local()], vec![anyone(read), other(), local()], vec![other(), local()]),
        (vec![local(), other()], vec![anyone(read), local()], vec![local()]),
        (vec![local()], vec![anyone(all), other()], vec![other(), local()]),
        (vec![local(), anyone(all)], vec![anyone(read)], vec![anyone(read)]),
        // An empty ACL would be open.
        (vec![anyone(admin)], vec![anyone(read)], vec![anyone(admin)]),
    ];
    for (index, (before, requested, expected)) in cases.iter().enumerate() {
        let path = format!("/top{index}");
        session.ok(Op::CREATE, &record::create_acl(&path, None, before, 0));
        session.ok(Op::SET_ACL, &record::set_acl(&path, requested, 0));
        let reply = session.ok(Op::GET_ACL, &record::path(&path));
        let stored = Acl::decode_list(&mut zk_wire::Reader::new(&reply)).unwrap();
        assert_eq!(stored.as_ref(), Some(expected), "{path}");
    }
}

/// The permissions that each znode grants to the client by name, and to anyone.
#[derive(Default)]
struct ModelTree(BTreeMap<String, (i32, i32)>);

impl ModelTree {
    fn granted(&self, path: &str) -> i32 {
        if path.is_empty() {
            return perms::ALL;
        }
        let (by_name, to_anyone) = self.0[path];
        by_name | (to_anyone & self.granted(path::parent(path).unwrap()))
    }

    /// Applies a write, and returns its result.
    fn write(&mut self, op: Op, path: &str, acl: (i32, i32)) -> Code {
        let parent = path::parent(path).unwrap();
        let (checked, wanted) = match op {
            Op::CREATE => (parent, perms::CREATE),
            Op::DELETE => (parent, perms::DELETE),
            Op::SET_ACL => (path, perms::ADMIN),
            _ => (path, perms::WRITE),
        };
        if !checked.is_empty() && !self.0.contains_key(checked) {
            return Code::NO_NODE;
        }
        if self.granted(checked) & wanted == 0 {
            return Code::NO_AUTH;
        }
        let has_child = self.0.contains_key(&format!("{path}/n"));
        match (op, self.0.contains_key(path)) {
            (Op::CREATE, true) => return Code::NODE_EXISTS,
            (Op::DELETE, false) => return Code::NO_NODE,
            (Op::DELETE, true) if has_child => return Code::NOT_EMPTY,
            (Op::DELETE, true) => _ = self.0.remove(path),
            (Op::SET_ACL, _) if parent.is_empty() && acl.1 & !self.0[path].1 != 0 => {
                let (by_name, to_anyone) = self.0[path];
                self.0.insert(path.to_owned(), (acl.0 | by_name, acl.1 & to_anyone));
            }
            (Op::CREATE | Op::SET_ACL, _) => _ = self.0.insert(path.to_owned(), acl),
            _ => {}
        }
        Code::OK
    }
}

/// Goal: a write is judged by the ACLs that its ancestors have after all earlier writes, including
/// those that are not applied yet.
///
/// Method: random writes to a chain of znodes are sent in bursts, and compared with a model.
#[test]
fn pipelined_writes_see_the_pending_acls_of_their_ancestors() {
    let server = server(ENABLED);
    let mut session = log_in(&server, "shop:secret");
    let mut model = ModelTree::default();
    let mut rng = Rng::new(1);
    let mut results = BTreeMap::new();
    for burst in 0..200 {
        let mut bytes = Vec::new();
        let mut expected = Vec::new();
        for xid in 0..30 {
            let path = format!("/top{}{}", burst / 4, "/n".repeat(rng.below(4)));
            let to_anyone = if rng.one_in(3) { rng.below(32) as i32 } else { perms::ALL };
            let acl = (perms::ADMIN | (1 << rng.below(5)), to_anyone);
            let list = [own(acl.0), anyone(acl.1)];
            let op = *rng.pick(&[Op::CREATE, Op::CREATE, Op::DELETE, Op::SET_ACL, Op::SET_DATA]);
            let record = match op {
                Op::CREATE => record::create_acl(&path, None, &list, 0),
                Op::DELETE => record::path_int(&path, -1),
                Op::SET_ACL => record::set_acl(&path, &list, -1),
                _ => record::set_data(&path, None, -1),
            };
            bytes.extend(framed(&request(burst * 30 + xid + 1, op, &record)));
            expected.push((model.write(op, &path, acl), op, path));
        }
        session.raw.send(&bytes);
        for (code, op, path) in expected {
            assert_eq!(session.receive().header.code, code, "{op:?} {path} in burst {burst}");
            *results.entry(code.0).or_insert(0) += 1;
        }
    }
    assert!(results[&Code::OK.0] > 1000 && results[&Code::NO_AUTH.0] > 100, "{results:?}");
}
