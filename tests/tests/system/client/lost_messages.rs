//! The recipes are right whichever request or reply is lost.
//!
//! Method: a proxy cuts the connection in place of chosen messages: each one in turn, then each pair.
//! Afterwards another client must find nothing in its way.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use zk_tests::fixture;
use zk_tests::wait::{self, DEADLINE};
use zkclient::recipes::{Barrier, Cache, DoubleBarrier, Holding, Lock, NO_WAIT, Queue, RwLock};
use zkclient::{Client, Error, Settings};

const WAIT: Option<Duration> = Some(DEADLINE);
const AT_ONCE: usize = 32;

/// What the client behind the proxy does at a path. The other client is connected directly.
type Story = fn(client: &Client, other: &Client, path: &str);

fn connect(address: SocketAddr) -> Client {
    Client::connect(Settings { servers: address.to_string(), ..Settings::default() }).unwrap()
}

/// Passes frames on until one is lost. Requests and their replies count, with positive xids.
fn pass(mut from: TcpStream, mut to: TcpStream, count: &AtomicUsize, lost: &[usize]) {
    let (mut length, mut is_first) = ([0; 4], true);
    while from.read_exact(&mut length).is_ok() {
        let mut body = vec![0; u32::from_be_bytes(length) as usize];
        let counts = from.read_exact(&mut body).map(|()| !is_first && body[0] < 0x80);
        if counts.map_or(true, |counts| counts && lost.contains(&count.fetch_add(1, SeqCst)))
            || to.write_all(&[&length[..], &body].concat()).is_err()
        {
            break;
        }
        is_first = false;
    }
    [from, to].iter().for_each(|stream| _ = stream.shutdown(Shutdown::Both));
}

/// Runs a story, and returns the number of its messages.
fn run(server: SocketAddr, other: &Client, story: Story, lost: &[usize]) -> usize {
    static RUNS: AtomicUsize = AtomicUsize::new(0);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (proxy, count) = (listener.local_addr().unwrap(), Arc::new(AtomicUsize::new(0)));
    let (counted, numbers) = (count.clone(), lost.to_vec());
    std::thread::spawn(move || {
        // Each loss costs one connection.
        for near in listener.incoming().take(numbers.len() + 1).flatten() {
            let Ok(far) = TcpStream::connect(server) else { return };
            let [near2, far2] = [&near, &far].map(|it| it.try_clone().unwrap());
            std::thread::scope(|scope| {
                scope.spawn(|| pass(near, far, &counted, &numbers));
                pass(far2, near2, &counted, &numbers);
            });
        }
    });
    let (client, path) = (connect(proxy), format!("/{}-lost-{lost:?}", RUNS.fetch_add(1, SeqCst)));
    story(&client, other, &path);
    count.load(SeqCst)
}

fn with_each_loss(story: Story) {
    let server = fixture::server();
    let (address, other) = (server.address(), connect(server.address()));
    let count = run(address, &other, story, &[]);
    let singles = (0..count).map(|first| vec![first]);
    // A repetition adds messages.
    let pairs = (0..count).flat_map(|first| (first + 1..count + 4).map(move |it| vec![first, it]));
    for cases in singles.chain(pairs).collect::<Vec<_>>().chunks(AT_ONCE) {
        std::thread::scope(|scope| {
            cases.iter().for_each(|lost| _ = scope.spawn(|| run(address, &other, story, lost)));
        });
    }
}

fn wait_empty(other: &Client, path: &str) {
    let is_empty = || other.children(path, false).map_or(true, |names| names.is_empty());
    wait::until(&format!("{path} is empty"), is_empty);
}

#[test]
fn a_lock_is_won_and_its_holder_learns_of_a_deletion() {
    with_each_loss(|client, other, path| {
        let held = Lock::new(client, path).acquire(WAIT).unwrap().expect(path);
        assert_eq!(other.children(path, false).unwrap().len(), 1, "{path}");
        other.delete(held.path(), -1).unwrap();
        wait::until(path, || held.holding() == Holding::Lost);
    });
}

#[test]
fn a_contender_that_gives_up_leaves_nothing() {
    with_each_loss(|client, other, path| {
        let writer = RwLock::new(other, path).write(WAIT).unwrap();
        assert!(!matches!(RwLock::new(client, path).read(NO_WAIT), Ok(Some(_))), "{path}");
        drop(writer);
        drop(RwLock::new(client, path).write(NO_WAIT));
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
fn a_close_ends_every_wait() {
    let server = fixture::server();
    let (client, other) = (connect(server.address()), connect(server.address()));
    let _held = Lock::new(&other, "/lock").acquire(WAIT).unwrap();
    Barrier::new(&other, "/gate").set().unwrap();
    let cache = Cache::new(&client, "/gate").unwrap();
    assert_eq!(cache.wait_ready(DEADLINE), Ok(true));
    let waits: [&(dyn Fn() -> Option<Error> + Sync); 4] = [
        &|| Lock::new(&client, "/lock").acquire(None).err(),
        &|| Queue::new(&client, "/queue").claim(None).err(),
        &|| Barrier::new(&client, "/gate").wait(None).err(),
        &|| DoubleBarrier::new(&client, "/round", 2).unwrap().enter(None).err(),
    ];
    std::thread::scope(|scope| {
        let threads = waits.map(|wait| scope.spawn(wait));
        let watches = || zk_tests::words::ask(server.address(), "wchp");
        let paths = ["/lock/", "/round/ready"];
        wait::until("all wait", || paths.iter().all(|path| watches().contains(path)));
        client.close().unwrap();
        wait::until("all have ended", || threads.iter().all(|thread| thread.is_finished()));
        threads.into_iter().for_each(|it| assert_eq!(it.join().unwrap(), Some(Error::Closing)));
    });
    assert!(!cache.is_current());
}
