//! The recipes are right whichever request or reply is lost, and wherever their session ends.
//!
//! Method: a proxy before three servers cuts the connection in place of chosen messages: each one in turn,
//! then each pair. In further runs the session expires, or is closed, at each message. Afterwards another
//! client must find nothing in its way.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use zk_tests::ensemble::TestEnsemble;
use zk_tests::fixture;
use zk_tests::lossy::{LossyProxy, ProxyFault, for_each_message};
use zk_tests::server::ServerKind;
use zk_tests::wait::{self, DEADLINE};
use zkclient::recipes::{
    Barrier, Cache, DoubleBarrier, Election, Holding, Lock, NO_WAIT, Queue, RwLock,
};
use zkclient::{AsyncClient, Client, Error, Mode, Settings};

const WAIT: Option<Duration> = Some(DEADLINE);

/// What the client behind the proxy does at a path. The other client is connected directly.
type Story = fn(client: &Client, other: &Client, path: &str);

fn connect(address: SocketAddr) -> Client {
    Client::connect(Settings { servers: address.to_string(), ..Settings::default() }).unwrap()
}

fn three_servers() -> (TestEnsemble, [SocketAddr; 3], Client) {
    let mut ensemble = TestEnsemble::start(&[(ServerKind::Ours, "participant"); 3], &[]);
    ensemble.wait_serving(3);
    let servers = [0, 1, 2].map(|at| ensemble.address(at));
    (ensemble, servers, connect(servers[0]))
}

fn with_each_loss(story: Story) {
    let (_ensemble, servers, other) = three_servers();
    for_each_message(true, |lost| {
        let proxy = LossyProxy::start(&servers, lost, ProxyFault::Loss);
        let client = connect(proxy.address);
        story(&client, &other, &proxy.path);
        let count = proxy.count();
        client.close().unwrap();
        count
    });
}

fn children(other: &Client, path: &str) -> Vec<String> {
    other.sync("/").unwrap();
    other.children(path, false).unwrap_or_default()
}

fn wait_empty(other: &Client, path: &str) {
    wait::until(&format!("{path} is empty"), || children(other, path).is_empty());
}

#[test]
fn a_lock_is_won_and_its_holder_learns_of_a_deletion() {
    with_each_loss(|client, other, path| {
        let held = Lock::new(client, path).hold(WAIT).expect(path);
        assert_eq!(children(other, path).len(), 1, "{path}");
        other.delete(held.path(), -1).unwrap();
        wait::until(path, || held.holding() == Holding::Lost);
    });
}

#[test]
fn a_candidate_follows_the_leader_before_it_also_from_a_future() {
    with_each_loss(|client, other, path| {
        let first = Election::new(other, path).lead(b"first", WAIT).unwrap();
        let dir = path.to_owned();
        let client = AsyncClient::from(client.clone());
        let second = client.unblock(move |it| Ok(Election::new(it, &dir).lead(b"second", WAIT)?));
        wait::until(path, || children(other, path).len() == 2);
        let term = first.term();
        first.resign().unwrap();
        let second = super::futures::wait(second).expect(path);
        assert!(second.term() > term && children(other, path).len() == 1, "{path}");
        drop(second);
        wait_empty(other, path);
    });
}

#[test]
fn a_contender_that_gives_up_leaves_nothing() {
    with_each_loss(|client, other, path| {
        let writer = RwLock::new(other, path).hold_write(WAIT).unwrap();
        assert!(RwLock::new(client, path).hold_read(NO_WAIT).is_err(), "{path}");
        drop(writer);
        drop(RwLock::new(client, path).hold_write(NO_WAIT));
        wait_empty(other, path);
    });
}

#[test]
fn no_item_is_stranded() {
    with_each_loss(|client, other, path| {
        Queue::new(other, path).put(b"job").unwrap();
        drop(Queue::new(other, path).claim(WAIT));
        wait_empty(other, &format!("{path}/claims"));
        drop(Queue::new(client, path).claim(NO_WAIT));
        let job = Queue::new(client, path).claim(WAIT).unwrap().expect(path);
        assert_eq!(job.data(), b"job");
        drop(job.done());
        wait_empty(other, &format!("{path}/claims"));
    });
}

#[test]
fn a_barrier_keeps_nobody_who_has_given_up() {
    with_each_loss(|client, other, path| {
        assert_ne!(DoubleBarrier::new(client, path, 2).unwrap().enter(NO_WAIT), Ok(true));
        wait_empty(other, path);
    });
}

#[test]
fn a_group_enters_and_leaves_a_barrier() {
    with_each_loss(|client, other, path| {
        let [own, others] = [client, other].map(|it| DoubleBarrier::new(it, path, 2).unwrap());
        for step in [DoubleBarrier::enter, DoubleBarrier::leave] {
            std::thread::scope(|scope| {
                scope.spawn(|| assert_eq!(step(&others, WAIT), Ok(true), "{path}"));
                assert_eq!(step(&own, WAIT), Ok(true), "{path}");
            });
        }
    });
}

#[test]
fn a_cache_comes_to_show_the_tree() {
    with_each_loss(|client, other, path| {
        let [a, b] = ["a", "b"].map(|name| format!("{path}/{name}"));
        [path, &a].iter().for_each(|path| drop(other.create(path, b"", Mode::Persistent).unwrap()));
        let cache = Cache::new(client, path).unwrap();
        other.create(&b, b"", Mode::Persistent).unwrap();
        assert_eq!(cache.wait_ready(DEADLINE), Ok(true), "{path}");
        other.delete(&a, -1).unwrap();
        other.set(&b, Some(b"new"), -1).unwrap();
        let is_new = || cache.get(&b).unwrap().is_some_and(|it| it.stat.version == 1);
        wait::until(path, || is_new() && cache.children(path).unwrap() == ["b"]);
    });
}

/// Uses every recipe until one fails. What it holds then must know that it is lost.
fn use_all(client: &Client, path: &str) -> Result<(), Error> {
    let at = |name: &str| format!("{path}/{name}");
    let held = RwLock::new(client, &at("lock")).hold_write(None)?;
    let rest = || {
        match RwLock::new(client, &at("lock")).hold_read(NO_WAIT) {
            Err(failure) if !failure.timed_out => return Err(failure.error),
            _ => {}
        }
        let _leader = Election::new(client, &at("election")).lead(b"", None)?;
        let _cache = Cache::new(client, &at("queue"))?;
        DoubleBarrier::new(client, &at("barrier"), 1)?.enter(None)?;
        Queue::new(client, &at("queue")).claim(None).map(drop)
    };
    rest().inspect_err(|_| wait::until(path, || held.holding() == Holding::Lost))
}

#[test]
fn a_session_that_ends_at_any_step_leaves_nothing_and_ends_every_wait() {
    let (_ensemble, servers, other) = three_servers();
    for is_closed in [false, true] {
        for_each_message(false, |chosen| {
            let shared: Arc<OnceLock<Client>> = Arc::default();
            let client = shared.clone();
            let close = move || drop(AsyncClient::from(client.wait().clone()).close());
            let mishap =
                if is_closed { ProxyFault::Call(Arc::new(close)) } else { ProxyFault::Expiry };
            let proxy = LossyProxy::start(&servers, chosen, mishap);
            let client = shared.get_or_init(|| connect(proxy.address));
            let path = &proxy.path;
            let queue = Queue::new(&other, &format!("{path}/queue"));
            queue.put(b"job").unwrap();
            let used = use_all(client, path);
            assert!(used.is_ok() || !chosen.is_empty(), "{used:?}");
            let count = proxy.count();
            drop(client.close());
            for name in ["lock", "election", "barrier", "queue/claims"] {
                wait_empty(&other, &format!("{path}/{name}"));
            }
            assert_eq!(queue.take(NO_WAIT), Ok(Some(b"job".to_vec())), "{path}");
            count
        });
    }
}

#[test]
fn a_close_ends_every_wait() {
    let server = fixture::server();
    let client = connect(server.address());
    let other = connect(server.address());
    let _held = Lock::new(&other, "/lock").hold(WAIT).unwrap();
    Barrier::new(&other, "/gate").set().unwrap();
    let cache = Cache::new(&client, "/gate").unwrap();
    assert_eq!(cache.wait_ready(DEADLINE), Ok(true));
    let waits: [&(dyn Fn() -> Option<Error> + Sync); 4] = [
        &|| Lock::new(&client, "/lock").hold(None).err().map(Error::from),
        &|| Queue::new(&client, "/queue").claim(None).err(),
        &|| Barrier::new(&client, "/gate").wait(None).err(),
        &|| DoubleBarrier::new(&client, "/round", 2).unwrap().enter(None).err(),
    ];
    std::thread::scope(|scope| {
        let threads = waits.map(|wait| scope.spawn(wait));
        let watches = || zk_tests::four_letter::ask(server.address(), "wchp");
        let paths = ["/lock/", "/round/ready"];
        wait::until("all wait", || paths.iter().all(|path| watches().contains(path)));
        client.close().unwrap();
        wait::until("all have ended", || threads.iter().all(|thread| thread.is_finished()));
        threads.into_iter().for_each(|it| assert_eq!(it.join().unwrap(), Some(Error::Closing)));
    });
    assert!(!cache.is_current());
}
