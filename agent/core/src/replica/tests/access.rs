//! Checks every operation against a model of the permission rules.

use std::collections::BTreeSet;

use zk_wire::header::xid;
use zk_wire::request::{
    encode_create, encode_path, encode_path_int, encode_path_watch, encode_set_acl,
    encode_set_data, flags,
};
use zk_wire::{Acl, Code, Op, Writer, multi, perms};

use super::standalone::StandaloneDriver;
use crate::config::{Config, SaslConfig};
use crate::event::Event;
use crate::ids::ConnId;
use crate::session::auth::expand_acl;

const ADMIN: u32 = 0;
const ANN: u32 = 1;
const STRANGER: u32 = 2;

type Encoder = fn(&mut Vec<u8>);

/// Each operation on `/top/node`, with the permissions of which it needs one.
const OPERATIONS: [(Op, i32, Encoder); 12] = [
    (Op::EXISTS, perms::READ, |out| encode_path_watch(out, "/top/node", false)),
    (Op::GET_DATA, perms::READ, |out| encode_path_watch(out, "/top/node", false)),
    (Op::GET_CHILDREN, perms::READ, |out| encode_path_watch(out, "/top/node", false)),
    (Op::GET_CHILDREN2, perms::READ, |out| encode_path_watch(out, "/top/node", false)),
    (Op::GET_ALL_CHILDREN_NUMBER, perms::READ, |out| encode_path(out, "/top/node")),
    (Op::GET_ACL, perms::READ | perms::ADMIN, |out| encode_path(out, "/top/node")),
    (Op::SET_DATA, perms::WRITE, |out| encode_set_data(out, "/top/node", None, -1)),
    (Op::CREATE, perms::CREATE, |out| {
        encode_create(out, "/top/node/new", None, &Acl::open(), flags::PERSISTENT, None);
    }),
    (Op::CREATE, perms::CREATE, |out| {
        encode_create(out, "/top/node/old", None, &Acl::open(), flags::PERSISTENT, None);
    }),
    (Op::DELETE, perms::DELETE, |out| encode_path_int(out, "/top/node/old", 7)),
    (Op::SET_ACL, perms::ADMIN, |out| encode_set_acl(out, "/top/node", &Acl::open(), 7)),
    (Op::MULTI, perms::READ, |out| {
        multi::encode_header(out, Op::CHECK.0, false, -1);
        encode_path_int(out, "/top/node", -1);
        multi::encode_end(out);
    }),
];

fn anyone(perms: i32) -> Acl {
    Acl::new(perms, "world", "anyone")
}

fn ann(perms: i32) -> Acl {
    Acl::new(perms, "sasl", "ann")
}

fn with_three_clients(private_subtrees: bool) -> StandaloneDriver {
    let sasl = Some(SaslConfig::default());
    let mut driver = StandaloneDriver::new(Config { sasl, private_subtrees, ..Config::default() });
    for conn in [ADMIN, ANN, STRANGER] {
        driver.connect(conn);
    }
    driver.step(Event::ClientTrusted { conn: ConnId(ADMIN) });
    driver.step(Event::ClientLoggedIn { conn: ConnId(ANN), user: "ann" });
    driver
}

fn create(driver: &mut StandaloneDriver, conn: u32, path: &str, acl: &[Acl], flags: i32) -> Code {
    driver.call(conn, Op::CREATE, |out| encode_create(out, path, None, acl, flags, None)).0
}

fn set_acl(driver: &mut StandaloneDriver, conn: u32, path: &str, acl: &[Acl]) -> Code {
    driver.call(conn, Op::SET_ACL, |out| encode_set_acl(out, path, acl, -1)).0
}

fn acl_of(driver: &mut StandaloneDriver, conn: u32, path: &str) -> Vec<Acl> {
    let (_, body) = driver.call(conn, Op::GET_ACL, |out| encode_path(out, path));
    Acl::decode_some(&mut zk_wire::Reader::new(&body)).unwrap()
}

fn is_refused(driver: &mut StandaloneDriver, conn: u32, op: Op, encode: Encoder) -> bool {
    match driver.call(conn, op, encode) {
        // A multi reports the error of its first operation in that operation's header.
        (_, body) if op == Op::MULTI => body[5..9] == Code::NO_AUTH.0.to_be_bytes(),
        (code, _) => code == Code::NO_AUTH,
    }
}

/// Goal: an operation needs its own permission. With private subtrees, an entry for anyone grants
/// only what the client may also do on the parent.
/// Method: try all operations with every pair of entries on a top-level znode and on its child.
#[test]
fn every_operation_needs_its_own_permission() {
    let single = perms::LETTERS.map(|(_, permission)| permission);
    let entries = Vec::from_iter(
        single.into_iter().chain([perms::ALL]).flat_map(|perms| [anyone(perms), ann(perms)]),
    );
    let pairs = entries.iter().flat_map(|top| entries.iter().map(move |node| (top, node)));
    for (top, node) in pairs {
        for is_private in [false, true] {
            let mut driver = with_three_clients(is_private);
            for (path, acl) in [("/top", top), ("/top/node", node), ("/top/node/old", node)] {
                let acl = std::slice::from_ref(acl);
                assert_eq!(create(&mut driver, ADMIN, path, acl, flags::PERSISTENT), Code::OK);
            }
            for conn in [STRANGER, ANN] {
                let of = |acl: &Acl| if acl.is_for_anyone() || conn == ANN { acl.perms } else { 0 };
                let is_limited = is_private && node.is_for_anyone();
                let granted = if is_limited { of(node) & of(top) } else { of(node) };
                for (op, needed, encode) in OPERATIONS {
                    assert_eq!(
                        is_refused(&mut driver, conn, op, encode),
                        granted & needed == 0,
                        "{op:?} by {conn} on {node:?} below {top:?}, private: {is_private}"
                    );
                }
            }
        }
    }
}

#[test]
fn a_refused_create_reveals_only_a_top_level_znode_that_the_client_could_list() {
    for (is_private, root_perms, path, flags, expected) in [
        (true, perms::READ, "/top", flags::PERSISTENT, Code::NODE_EXISTS),
        (false, perms::READ, "/top", flags::PERSISTENT, Code::NO_AUTH),
        (true, perms::WRITE, "/top", flags::PERSISTENT, Code::NO_AUTH),
        (true, perms::READ, "/top/node", flags::PERSISTENT, Code::NO_AUTH),
        (true, perms::READ, "/missing", flags::PERSISTENT, Code::NO_AUTH),
        (true, perms::READ, "/top", flags::PERSISTENT_SEQUENTIAL, Code::NO_AUTH),
    ] {
        let mut driver = with_three_clients(is_private);
        for path in ["/top", "/top/node"] {
            create(&mut driver, ADMIN, path, &[anyone(perms::READ)], flags::PERSISTENT);
        }
        set_acl(&mut driver, ADMIN, "/", &[anyone(root_perms)]);
        let code = create(&mut driver, STRANGER, path, &Acl::open(), flags);
        assert_eq!(code, expected, "{is_private} {root_perms} {path} {flags}");
    }
}

#[test]
fn only_a_superuser_opens_a_private_top_level_znode_further() {
    let ben = Acl::new(perms::READ, "sasl", "ben");
    let all = perms::ALL;
    let read = perms::READ;
    let before = vec![ann(all), ben.clone(), anyone(read)];
    let open = Acl::open();
    let named = vec![Acl::new(read, "sasl", "cem"), anyone(all)];
    let narrower = vec![anyone(read)];
    for (is_private, conn, path, requested, stored) in [
        (true, ANN, "/top", &open, vec![anyone(read), ann(all), ben.clone()]),
        (true, ANN, "/top", &named, vec![named[0].clone(), anyone(read), ann(all)]),
        (true, ANN, "/top", &narrower, narrower.clone()),
        (true, ADMIN, "/top", &open, Acl::open()),
        (false, ANN, "/top", &open, Acl::open()),
        (true, ANN, "/top/node", &open, Acl::open()),
        (true, ANN, "/", &open, Acl::open()),
    ] {
        let mut driver = with_three_clients(is_private);
        for path in ["/top", "/top/node"] {
            create(&mut driver, ADMIN, path, &before, flags::PERSISTENT);
        }
        set_acl(&mut driver, ADMIN, "/", &before);
        assert_eq!(set_acl(&mut driver, conn, path, requested), Code::OK);
        assert_eq!(acl_of(&mut driver, ADMIN, path), stored, "{is_private} {conn} {path}");
    }
}

#[test]
fn a_pending_acl_of_an_ancestor_already_protects_its_subtree() {
    let mut driver = with_three_clients(true);
    for path in ["/top", "/top/node", "/top/node/leaf"] {
        create(&mut driver, ADMIN, path, &Acl::open(), flags::PERSISTENT);
    }
    for (acl, expected) in [(ann(perms::ALL), Code::NO_AUTH), (anyone(perms::ALL), Code::OK)] {
        driver.is_disk_stalled = true;
        driver.request(ADMIN, 1, Op::SET_ACL, |out| encode_set_acl(out, "/top", &[acl], -1));
        driver.request(STRANGER, 1, Op::SET_DATA, |out| {
            encode_set_data(out, "/top/node/leaf", None, -1);
        });
        driver.sync_disk();
        assert_eq!(driver.headers()[1].3, expected);
    }
}

#[test]
fn a_watch_event_reaches_only_clients_that_may_read_the_znode() {
    for (is_private, top, node, recipients) in [
        (false, ann(perms::ALL), anyone(perms::ALL), &[ANN, STRANGER][..]),
        (true, ann(perms::ALL), anyone(perms::ALL), &[ANN]),
        (true, anyone(perms::ALL), anyone(perms::ALL), &[ANN, STRANGER]),
        (false, anyone(perms::ALL), ann(perms::READ), &[ANN]),
        (false, anyone(perms::ALL), ann(perms::WRITE), &[]),
    ] {
        let mut driver = with_three_clients(is_private);
        create(&mut driver, ADMIN, "/top", &[top], flags::PERSISTENT);
        for conn in [ANN, STRANGER] {
            driver.call(conn, Op::EXISTS, |out| encode_path_watch(out, "/top/node", true));
        }
        create(&mut driver, ADMIN, "/top/node", &[node], flags::PERSISTENT);
        let notified = |driver: &mut StandaloneDriver| {
            let events =
                driver.headers().into_iter().filter(|header| header.1 == xid::NOTIFICATION);
            BTreeSet::from_iter(events.map(|header| header.0))
        };
        let expected = BTreeSet::from_iter(recipients.iter().copied());
        assert_eq!(notified(&mut driver), expected);

        // The same clients get the event if they have missed it while reconnecting.
        for conn in [ANN, STRANGER] {
            driver.request(conn, 1, Op::SET_WATCHES, |out| {
                out.put_long(0);
                for paths in [&[][..], &["/top/node".to_owned()], &[]] {
                    out.put_strings(paths);
                }
            });
        }
        assert_eq!(notified(&mut driver), expected);
    }
}

#[test]
fn only_an_administrator_of_a_znode_sees_the_password_hashes_in_its_acl() {
    let password_digest = Some((|_| "hash".to_owned()) as fn(&[u8]) -> String);
    for (granted, shown) in [(perms::READ, "ben:x"), (perms::ADMIN, "ben:hash")] {
        let mut driver = StandaloneDriver::new(Config { password_digest, ..Config::default() });
        driver.connect(STRANGER);
        let acl = |id| vec![anyone(granted), Acl::new(perms::WRITE, "digest", id)];
        create(&mut driver, STRANGER, "/a", &acl("ben:hash"), flags::PERSISTENT);
        assert_eq!(acl_of(&mut driver, STRANGER, "/a"), acl(shown));
    }
}

#[test]
fn an_acl_is_freed_once_no_znode_uses_it() {
    let mut driver = with_three_clients(false);
    let acls = |driver: &StandaloneDriver| {
        let acls = &driver.replica.tree().acls;
        (acls.len(), acls.weight())
    };
    let before = acls(&driver);
    for path in ["/a", "/b"] {
        create(&mut driver, ADMIN, path, &[ann(perms::ALL)], flags::PERSISTENT);
    }
    for (path, is_freed) in [("/a", false), ("/b", true)] {
        driver.call(ADMIN, Op::DELETE, |out| encode_path_int(out, path, -1));
        driver.step(Event::Tick);
        let (count, weight) = acls(&driver);
        assert_eq!((count == before.0, weight == before.1), (is_freed, is_freed));
    }
}

#[test]
fn a_request_that_would_open_a_private_znode_never_leaves_it_without_an_acl() {
    let mut driver = with_three_clients(true);
    let before = [anyone(perms::ADMIN)];
    create(&mut driver, ADMIN, "/top", &before, flags::PERSISTENT);
    assert_eq!(set_acl(&mut driver, STRANGER, "/top", &[anyone(perms::READ)]), Code::OK);
    assert_eq!(acl_of(&mut driver, ADMIN, "/top"), before);
}

#[test]
fn an_acl_names_only_certificate_subjects_that_could_exist() {
    for (x509_any, subject, is_valid) in [
        (false, "1.39=a", true),
        (false, "1.40=a", false),
        (false, "0.9=a", true),
        (false, "1.100=a", false),
        (false, "2.100=a", true),
        (false, "2.=a", false),
        (false, "2.x=a", false),
        (false, "CN=\"a\" \n", true),
        (false, "CN=\"<a>\"", true),
        (false, "CN=a\"b\"", false),
        (false, "CN=\"a\\\",b\"", true),
        (false, "CN=a\\\\,O=b", true),
        (false, "CN=\\4x", false),
        (false, "CN=\\x4", false),
        (false, "CN=a+X=b", false),
        (false, "CN=#0c810141", true),
        (false, "CN=#0c82000141", true),
        (false, "CN=#0c810241", false),
        (false, "CN=#0c80", false),
        (true, "any text", true),
        (true, "", false),
    ] {
        let config = Config { x509: true, x509_any, ..Config::default() };
        let result = expand_acl(&config, &[Acl::new(perms::READ, "x509", subject)], &[], 0);
        assert_eq!(result.is_ok(), is_valid, "{subject:?}");
    }
}

#[test]
fn the_acl_of_the_root_does_not_restrict_a_private_subtree() {
    let mut driver = with_three_clients(true);
    for path in ["/top", "/top/node", "/top/node/old"] {
        create(&mut driver, ADMIN, path, &Acl::open(), flags::PERSISTENT);
    }
    set_acl(&mut driver, ADMIN, "/", &[ann(perms::ALL)]);
    for (op, _, encode) in OPERATIONS {
        assert!(!is_refused(&mut driver, STRANGER, op, encode), "{op:?}");
    }
}
