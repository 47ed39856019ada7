//! Tests locks, queues, barriers and counters in an outage and with restricted permissions.

use std::sync::Arc;
use std::time::{Duration, Instant};

use zk_tests::fixture;
use zk_tests::lossy::{LossyProxy, ProxyFault, for_each_message};
use zk_tests::server::TestServer;
use zk_tests::wait::{self, DEADLINE};
use zkclient::calls::WatcherType;
use zkclient::recipes::{Barrier, Counter, DoubleBarrier, FOREVER, Lock, NO_WAIT, Queue};
use zkclient::{Acl, Client, Code, Error, Result, Settings, perms};

const SHORT_WAIT: Option<Duration> = Some(Duration::from_millis(1));

type TimedOperation = fn(&Client, Option<Duration>) -> Result<bool>;

const OPERATIONS: [TimedOperation; 6] = [
    |client, wait| match Lock::new(client, "/lock").hold(wait) {
        Ok(_) => Ok(true),
        Err(failure) if failure.timed_out => Ok(false),
        Err(failure) => Err(failure.error),
    },
    |client, wait| Ok(Queue::new(client, "/take").take(wait)?.is_some()),
    |client, wait| Ok(Queue::new(client, "/claim").claim(wait)?.is_some()),
    |client, wait| Barrier::new(client, "/gate").wait(wait),
    |client, wait| DoubleBarrier::new(client, "/enter", 1)?.enter(wait),
    |client, wait| DoubleBarrier::new(client, "/leave", 1)?.leave(wait),
];

fn settings(server: &TestServer) -> Settings {
    Settings::new(&server.address().to_string())
}

#[test]
fn a_wait_applies_in_an_outage_whatever_the_call_timeout_is() {
    let mut server = fixture::server();
    let client = settings(&server).connect().unwrap();
    for path in ["/take", "/take", "/claim", "/claim"] {
        Queue::new(&client, path).put(b"job").unwrap();
    }
    server.kill();
    wait::until("the loss is noticed", || !client.state().is_connected());
    client.set_call_timeout_ms(100);
    let start_all = |wait| {
        OPERATIONS.map(|operation| {
            let client = client.clone();
            std::thread::spawn(move || operation(&client, wait))
        })
    };
    let unlimited = [FOREVER, Some(Duration::MAX)].map(start_all);
    for thread in start_all(NO_WAIT) {
        assert!(matches!(thread.join().unwrap(), Err(Error::Timeout { .. })));
    }

    client.set_call_timeout_ms(0);
    let started = Instant::now();
    for thread in start_all(SHORT_WAIT) {
        wait::until("the wait ends", || thread.is_finished());
        assert_eq!(thread.join().unwrap(), Ok(false));
        assert!(started.elapsed() >= Duration::from_secs(1));
    }
    server.restart();
    for thread in unlimited.into_iter().flatten() {
        assert_eq!(thread.join().unwrap(), Ok(true));
    }
}

/// Goal: a timeout neither loses an item nor leaves a claim or a participant behind.
/// Method: a proxy delays each message in turn until the wait is over.
#[test]
fn a_timeout_at_any_message_loses_nothing_and_leaves_nothing() {
    let server = fixture::server();
    let other = settings(&server).connect().unwrap();
    let delay = ProxyFault::Call(Arc::new(|| std::thread::sleep(Duration::from_millis(3300))));
    for_each_message(false, |fault_points| {
        let proxy = LossyProxy::start(&[server.address()], fault_points, delay.clone());
        let client = Client::connect_to(&proxy.address.to_string()).unwrap();
        let path = &proxy.path;
        let queue = Queue::new(&client, path);
        Queue::new(&other, path).put(b"job").unwrap();
        drop(queue.claim(SHORT_WAIT).unwrap());
        let taken = queue.take(SHORT_WAIT).unwrap();
        let round = DoubleBarrier::new(&client, &format!("{path}/round"), 2).unwrap();
        assert_eq!(round.enter(SHORT_WAIT), Ok(false), "{path}");
        let count = proxy.count();
        assert_eq!(queue.is_empty(), Ok(taken.is_some()), "{path}");
        wait::until(path, || client.ephemerals("/").unwrap().is_empty());
        count
    });
}

#[test]
fn a_short_wait_succeeds_over_a_slow_link() {
    let server = fixture::server();
    Queue::new(&settings(&server).connect().unwrap(), "/claim").put(b"job").unwrap();
    let delay = ProxyFault::Call(Arc::new(|| std::thread::sleep(Duration::from_millis(250))));
    let every_message: Vec<usize> = (0..100).collect();
    let proxy = LossyProxy::start(&[server.address()], &every_message, delay);
    let client = Client::connect_to(&proxy.address.to_string()).unwrap();
    assert!(Lock::new(&client, "/a/b/lock").hold(SHORT_WAIT).is_ok());
    assert!(Queue::new(&client, "/claim").claim(SHORT_WAIT).unwrap().is_some());
}

#[test]
fn a_lost_item_is_never_reported_as_a_timeout() {
    let server = fixture::server();
    let other = settings(&server).connect().unwrap();
    for_each_message(false, |fault_points| {
        let proxy = LossyProxy::start(&[server.address()], fault_points, ProxyFault::Loss);
        let client = Client::connect_to(&proxy.address.to_string()).unwrap();
        Queue::new(&other, &proxy.path).put(b"job").unwrap();
        assert_ne!(Queue::new(&client, &proxy.path).take(Some(DEADLINE)), Ok(None));
        proxy.count()
    });
}

#[test]
fn barriers_leave_no_watches() {
    let server = fixture::server();
    let client = settings(&server).connect().unwrap();
    assert_eq!(Barrier::new(&client, "/gate").wait(FOREVER), Ok(true));
    assert_eq!(DoubleBarrier::new(&client, "/round", 2).unwrap().enter(NO_WAIT), Ok(false));
    for path in ["/gate", "/round", "/round/ready"] {
        let checked = client.check_watches(path, WatcherType::Any);
        assert_eq!(checked, Err(Error::Server(Code::NO_WATCHER)), "{path}");
    }
}

fn create_each_recipe(client: &Client, parent: &str) -> [Result<()>; 5] {
    let path = |name| format!("{parent}/{name}");
    [
        Queue::new(client, &path("put")).put(b"job"),
        Queue::new(client, &path("take")).take(NO_WAIT).map(drop),
        Barrier::new(client, &path("gate")).set(),
        DoubleBarrier::new(client, &path("round"), 1).unwrap().enter(FOREVER).map(drop),
        Counter::new(client, &path("counters/a")).add(1).map(drop),
    ]
}

#[test]
fn recipes_use_the_default_acl_below_a_protected_root() {
    let server = fixture::server();
    let creator_only = [Acl::new(perms::ALL, "auth", "")];
    let client = settings(&server).builder().default_acl(creator_only).connect().unwrap();
    client.auth("digest", b"ann:secret").unwrap();
    client.create_all("/app").unwrap();
    let read_only = [Acl::new(perms::READ, "world", "anyone")];
    client.set_acl("/", &read_only, -1).unwrap();
    assert_eq!(DoubleBarrier::new(&client, "/app", 1).unwrap().enter(NO_WAIT), Ok(true));
    for result in create_each_recipe(&client, "/app/a/b") {
        assert_eq!(result, Ok(()));
    }
    for result in create_each_recipe(&client, "/other") {
        assert_eq!(result, Err(Error::Server(Code::NO_AUTH)));
    }

    let queue = Queue::new(&client, "/app/a/b/put");
    let claimed = queue.claim(NO_WAIT).unwrap().unwrap();
    for path in ["/app/a", "/app/a/b/put/claims/entry-100-0000000000"] {
        assert_eq!(client.get_acl(path).unwrap().0[0].id.scheme(), "digest");
    }
    drop(claimed);
    client.set_acl("/app/a/b/put/claims", &read_only, -1).unwrap();
    assert_eq!(queue.claim(NO_WAIT).err(), Some(Error::Server(Code::NO_AUTH)));
}

#[test]
fn a_missing_chroot_is_reported() {
    let server = fixture::server();
    let client = Client::connect_to(&format!("{}/missing", server.address())).unwrap();
    for result in create_each_recipe(&client, "") {
        assert_eq!(result, Err(Error::Server(Code::NO_NODE)));
    }
}
