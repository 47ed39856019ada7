//! The options of `ClientBuilder` against real servers.

use std::sync::{Arc, Mutex};

use zk_tests::gate::Gate;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tools::ZooKeeperRelease;
use zk_tests::{fixture, wait};
use zkclient::{Acl, Code, EventKind, Mode, Settings, State, Watcher, perms};

#[test]
fn the_default_acl_applies_only_to_new_znodes_without_an_acl() {
    let server = fixture::server();
    let builder = Settings::new(&server.address().to_string()).builder();
    let client = builder.default_acl([Acl::new(perms::ALL, "auth", "")]).connect().unwrap();
    assert_eq!(client.create_all("/early").unwrap_err().code(), Code::INVALID_ACL);

    client.auth("digest", b"ann:secret").unwrap();
    client.create_with("/open", None, &Acl::open(), Mode::Persistent).unwrap();
    client.create_all("/open/a/b").unwrap();
    client.create("/c", b"", Mode::Persistent).unwrap();
    client.create1("/d", b"", Mode::Persistent).unwrap();
    for path in ["/open/a", "/open/a/b", "/c", "/d"] {
        assert_eq!(client.get_acl(path).unwrap().0[0].id.scheme(), "digest", "{path}");
    }
    assert_eq!(client.get_acl("/open").unwrap().0, Acl::open());
}

/// Goal: a client that gives up joins a server that has lost its data, and its watches fire.
/// Method: replace the server with an empty one at the same address.
fn rejoin_rebuilt_server(kind: ServerKind) {
    let mut server = TestServer::start(TestServerOptions::new(kind));
    let settings = Settings {
        session_timeout_ms: 4000,
        recreate: true,
        ..Settings::new(&server.address().to_string())
    };
    let client = settings.builder().give_up_after_ms(4000).connect().unwrap();
    client.create_all("/a/b/c/d/e/f").unwrap();
    let events = Arc::new(Mutex::new(Vec::new()));
    let recorded = events.clone();
    let watcher = Watcher::new(move |event| recorded.lock().unwrap().push(event.kind()));
    client.get_w("/a", watcher.clone()).unwrap();
    client.children_w("/", watcher).unwrap();

    server.kill();
    let _rebuilt = TestServer::spawn(TestServerOptions::new(kind), server.address());
    let expected = [
        EventKind::Session(State::Expired),
        EventKind::Session(State::Connected),
        EventKind::Deleted,
        EventKind::ChildrenChanged,
    ];
    wait::until("the watches fire", || events.lock().unwrap().ends_with(&expected));
    assert_eq!(client.stats().expiries, 1);
}

#[test]
fn a_client_that_gives_up_rejoins_a_rebuilt_server() {
    rejoin_rebuilt_server(ServerKind::Ours);
}

#[test]
#[ignore = "needs Apache ZooKeeper"]
fn a_client_that_gives_up_rejoins_a_rebuilt_zookeeper() {
    rejoin_rebuilt_server(ServerKind::Apache(ZooKeeperRelease::Current));
}

/// Goal: moving on from a slow server does not lose its answer.
/// Method: the first address answers only once the client has connected to the silent second one.
#[test]
fn a_slow_server_is_used_although_the_client_has_tried_the_next_address() {
    let server = fixture::server();
    let slow = Gate::start(server.address());
    slow.close();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let servers = format!("{},{}", slow.addresses[0], silent.local_addr().unwrap());
    let client = Settings { shuffle: false, ..Settings::new(&servers) }.builder().open().unwrap();
    let _connection = silent.accept().unwrap();
    slow.open();
    client.create_all("/a").unwrap();
    assert_eq!(client.server(), Some(slow.addresses[0]));
    let sessions = zk_tests::four_letter::ask(server.address(), "dump");
    assert_eq!(sessions.matches("\t0x").count(), 1, "the handshake was repeated: {sessions}");
}
