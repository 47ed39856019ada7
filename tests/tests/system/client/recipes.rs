//! The recipes of the client library against a real server: their promises, and what becomes of
//! them when a holder dies or the server goes away. The clients are ordinary users with TLS.

use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::time::Duration;

use zk_tests::recipe_search::{RustSubject, search};
use zk_tests::wait;
use zk_tests::wait::DEADLINE;
use zk_wire::Code;
use zkclient::Error;
use zkclient::calls::Mode;
use zkclient::recipes::{
    Barrier, Cache, CacheEvent, Counter, DoubleBarrier, Election, Holding, Lock, Queue, RwLock,
    Semaphore,
};

use super::secured_server::SecuredServer;

const WAIT: Option<Duration> = Some(DEADLINE);
const NOW: Option<Duration> = Some(Duration::ZERO);

/// Goal: at most one of many holds the lock, tokens only grow, and every client gets it.
#[test]
fn one_holds_the_lock() {
    let server = SecuredServer::start();
    let inside = AtomicUsize::new(0);
    let newest = AtomicI64::new(0);
    let rounds = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let client = server.connect();
                let lock = Lock::new(&client, "/app/locks/one");
                for _ in 0..10 {
                    let held = lock.hold(WAIT).expect("in time");
                    assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "two are inside");
                    let before = newest.swap(held.token(), Ordering::SeqCst);
                    assert!(before < held.token(), "{before} before {}", held.token());
                    assert_eq!(held.holding(), Holding::Held);
                    inside.fetch_sub(1, Ordering::SeqCst);
                    rounds.fetch_add(1, Ordering::SeqCst);
                    held.release().unwrap();
                }
            });
        }
    });
    assert_eq!(rounds.into_inner(), 40);
}

#[test]
fn a_lock_is_lost_with_its_znode_and_passed_on_with_its_session() {
    let server = SecuredServer::start();
    let one = server.connect();
    let other = server.connect();
    let held = Lock::new(&one, "/app/l").hold(WAIT).unwrap();
    let lock = Lock::new(&other, "/app/l");
    assert!(lock.hold(NOW).unwrap_err().timed_out, "it is taken");
    assert_eq!(other.children("/app/l", false).unwrap().len(), 1, "who gave up has left the line");
    other.set(held.path(), Some(b"x"), -1).unwrap();
    assert_eq!(held.holding(), Holding::Held);
    other.delete(held.path(), -1).unwrap();
    wait::until("the loss is noticed", || held.holding() == Holding::Lost);
    let next = lock.hold(NOW).expect("it is free");
    assert!(next.token() > held.token());
    let waiting = Lock::new(&one, "/app/l");
    std::thread::scope(|scope| {
        let waiter = scope.spawn(move || waiting.hold(WAIT).is_ok());
        wait::until("two stand in line", || other.children("/app/l", false).unwrap().len() == 2);
        other.close().unwrap();
        assert!(waiter.join().unwrap());
    });
    assert_eq!(next.holding(), Holding::Lost);
}

#[test]
fn a_lock_outlives_a_restart_of_the_server() {
    let mut server = SecuredServer::start();
    let client = server.connect();
    let held = Lock::new(&client, "/app/l").hold(WAIT).unwrap();
    let token = held.token();
    server.process.kill();
    wait::until("the loss of the connection is noticed", || held.holding() == Holding::Suspect);
    server.process.restart();
    wait::until("it is held again", || held.holding() == Holding::Held);
    assert_eq!(client.exists(held.path(), false).unwrap().czxid, token);
    held.release().unwrap();
    assert_eq!(client.children("/app/l", false).unwrap().len(), 0);
}

/// Returns a listener, and the states that it is called with.
fn state_recorder() -> (impl Fn(Holding) + Send + Sync + 'static, Receiver<Holding>) {
    let (sender, states) = channel();
    let listener = move |holding: Holding| {
        assert_eq!(std::thread::current().name(), Some("zkc-callbacks"));
        // The test may have ended.
        let _ = sender.send(holding);
    };
    (listener, states)
}

#[test]
fn a_listener_follows_the_connection_and_the_znode() {
    let mut server = SecuredServer::start();
    let client = server.connect();
    let held = Lock::new(&client, "/app/l").hold(WAIT).unwrap();
    let (listener, states) = state_recorder();
    held.on_change(listener).unwrap();
    server.process.kill();
    assert_eq!(states.recv_timeout(DEADLINE), Ok(Holding::Suspect));
    server.process.restart();
    assert_eq!(states.recv_timeout(DEADLINE), Ok(Holding::Held));
    client.set(held.path(), Some(b"x"), -1).unwrap();
    client.delete(held.path(), -1).unwrap();
    assert_eq!(states.recv_timeout(DEADLINE), Ok(Holding::Lost));

    let (late_listener, late_states) = state_recorder();
    held.on_change(late_listener).unwrap();
    assert_eq!(states.try_recv(), Err(TryRecvError::Disconnected));
    assert_eq!(late_states.recv_timeout(DEADLINE), Ok(Holding::Lost));
    client.close().unwrap();
    assert_eq!(late_states.try_recv(), Err(TryRecvError::Empty), "a loss is reported once");
}

#[test]
fn a_listener_gets_the_end_of_the_session_but_not_a_release() {
    let server = SecuredServer::start();
    let client = server.recreating();
    let lead = || {
        let leader = Election::new(&client, "/app/e").lead(b"me", WAIT).unwrap();
        let (listener, states) = state_recorder();
        leader.on_change(listener).unwrap();
        (leader, states)
    };
    let (leader, states) = lead();
    leader.resign().unwrap();
    assert_eq!(states.try_recv(), Err(TryRecvError::Disconnected));

    let (_expired, states) = lead();
    server.expire(&client);
    while states.recv_timeout(DEADLINE).unwrap() != Holding::Lost {}

    let (leader, states) = lead();
    client.close().unwrap();
    assert_eq!(states.try_iter().last(), Some(Holding::Lost));
    assert_eq!(leader.on_change(|_| ()), Err(Error::Closing));
}

#[test]
fn a_listener_is_warned_when_the_client_moves_to_an_unreachable_server() {
    let server = SecuredServer::start();
    let client = server.connect();
    let held = Lock::new(&client, "/app/l").hold(WAIT).unwrap();
    let (listener, states) = state_recorder();
    held.on_change(listener).unwrap();
    // Callbacks run in order, so this completion follows the listener's initial check.
    let (sender, synced) = channel();
    client.start(zkclient::calls::sync("/"), move |result| sender.send(result).unwrap()).unwrap();
    synced.recv_timeout(DEADLINE).unwrap().unwrap();
    client.set_servers(&zk_tests::ports::free_address().to_string()).unwrap();
    assert_eq!(states.recv_timeout(DEADLINE), Ok(Holding::Suspect));
    client.set_servers(&server.settings().servers).unwrap();
    assert_eq!(states.recv_timeout(DEADLINE), Ok(Holding::Held));
}

#[test]
fn a_listener_may_drop_its_own_lock() {
    let server = SecuredServer::start();
    let client = server.connect();
    let held = Lock::new(&client, "/app/l").hold(WAIT).unwrap();
    let path = held.path().to_owned();
    let slot = std::sync::Arc::new(std::sync::Mutex::new(None));
    let listeners_slot = slot.clone();
    let (record, states) = state_recorder();
    let listener = move |holding: Holding| {
        *listeners_slot.lock().unwrap() = None;
        record(holding);
    };
    held.on_change(listener).unwrap();
    *slot.lock().unwrap() = Some(held);
    client.delete(&path, -1).unwrap();
    assert_eq!(states.recv_timeout(DEADLINE), Ok(Holding::Lost));
}

#[test]
fn readers_share_and_writers_do_not() {
    let server = SecuredServer::start();
    let client = server.connect();
    let lock = RwLock::new(&client, "/app/rw");
    let readers = [lock.hold_read(NOW).unwrap(), lock.hold_read(NOW).unwrap()];
    assert!(lock.hold_write(NOW).unwrap_err().timed_out);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| lock.hold_write(WAIT).unwrap());
        wait::until("the writer waits", || client.children("/app/rw", false).unwrap().len() == 3);
        assert!(
            lock.hold_read(NOW).unwrap_err().timed_out,
            "a reader does not pass a writer that waits"
        );
        readers.into_iter().for_each(|reader| reader.release().unwrap());
        let writer = writer.join().unwrap();
        assert!(lock.hold_read(NOW).unwrap_err().timed_out);
        drop(writer);
        assert!(lock.hold_read(WAIT).is_ok());
    });
}

#[test]
fn a_semaphore_has_so_many_permits() {
    let server = SecuredServer::start();
    let client = server.connect();
    assert!(matches!(Semaphore::new(&client, "/app/s", 0), Err(Error::BadArgument { .. })));
    let semaphore = Semaphore::new(&client, "/app/s", 2).unwrap();
    let one = semaphore.hold(NOW).unwrap();
    let _other = semaphore.hold(NOW).unwrap();
    assert!(semaphore.hold(NOW).unwrap_err().timed_out);
    std::thread::scope(|scope| {
        let waiter = scope.spawn(|| semaphore.hold(WAIT).is_ok());
        wait::until("three stand in line", || client.children("/app/s", false).unwrap().len() == 3);
        one.release().unwrap();
        assert!(waiter.join().unwrap());
    });
}

#[test]
fn a_leader_is_followed_by_the_next_candidate() {
    let server = SecuredServer::start();
    let one = server.connect();
    let other = server.connect();
    let election = Election::new(&one, "/app/e");
    assert_eq!(election.leader().unwrap(), None);
    let first = election.lead(b"one", WAIT).unwrap();
    assert_eq!(election.leader().unwrap(), Some((b"one".to_vec(), first.term())));
    let second = Election::new(&other, "/app/e");
    std::thread::scope(|scope| {
        let candidate = scope.spawn(move || second.lead(b"other", WAIT).unwrap());
        wait::until("both stand", || election.candidates(9).unwrap().len() == 2);
        let term = first.term();
        first.resign().unwrap();
        let leader = candidate.join().unwrap();
        assert!(leader.term() > term && leader.holding() == Holding::Held);
        assert_eq!(election.leader().unwrap().unwrap().0, b"other");
    });
}

#[test]
fn items_leave_a_queue_in_order_and_once() {
    let server = SecuredServer::start();
    let client = server.connect();
    let queue = Queue::new(&client, "/app/jobs/queue");
    assert!(queue.take(NOW).unwrap().is_none() && queue.is_empty().unwrap());
    for number in 0..50u8 {
        queue.put(&[number]).unwrap();
    }
    queue.put_with(b"last", 999).unwrap();
    queue.put_with(b"first", 0).unwrap();
    assert!(matches!(queue.put_with(b"", 1000), Err(Error::BadArgument { .. })));
    assert_eq!((queue.len().unwrap(), queue.take(NOW).unwrap()), (52, Some(b"first".to_vec())));
    let (send, taken) = channel();
    std::thread::scope(|scope| {
        for _ in 0..3 {
            let server = &server;
            let send = send.clone();
            scope.spawn(move || {
                let client = server.connect();
                let queue = Queue::new(&client, "/app/jobs/queue");
                let items = std::iter::from_fn(|| queue.take(NOW).unwrap());
                send.send(Vec::from_iter(items)).unwrap();
            });
        }
    });
    drop(send);
    // The consumers report at different times, so only the order within each one is known.
    let by_consumer: Vec<_> = taken.iter().collect();
    assert!(by_consumer.iter().all(|items| items.is_sorted()), "{by_consumer:?}");
    let mut items = by_consumer.concat();
    items.sort();
    assert_eq!(items.pop().unwrap(), b"last");
    assert_eq!(items, (0..50u8).map(|number| vec![number]).collect::<Vec<_>>());
    std::thread::scope(|scope| {
        let waiter = scope.spawn(|| queue.take(WAIT).unwrap());
        queue.put(b"late").unwrap();
        assert_eq!(waiter.join().unwrap(), Some(b"late".to_vec()));
    });
}

#[test]
fn a_claim_ends_with_its_session_and_the_item_stays() {
    let server = SecuredServer::start();
    let one = server.connect();
    let other = server.connect();
    let first = Queue::new(&one, "/app/q");
    let second = Queue::new(&other, "/app/q");
    first.put(b"x").unwrap();
    let claimed = first.claim(NOW).unwrap().unwrap();
    assert!(second.claim(NOW).unwrap().is_none(), "it is claimed");
    std::thread::scope(|scope| {
        let waiter = scope.spawn(|| second.claim(WAIT).unwrap().unwrap());
        one.close().unwrap();
        let again = waiter.join().unwrap();
        assert_eq!((again.data(), again.token() > claimed.token()), (&b"x"[..], true));
        again.done().unwrap();
    });
    assert!(claimed.done().is_err(), "the claim was lost");
    assert!(second.is_empty().unwrap());
    second.put(b"y").unwrap();
    drop(second.claim(NOW).unwrap().unwrap());
    second.claim(WAIT).unwrap().expect("it went back").done().unwrap();
}

/// Goal: a worker that has lost its claims can neither finish nor release those of the next worker.
/// Method: the claims go with the session, or are deleted as an operator would delete them.
#[test]
fn a_lost_claim_leaves_the_next_claim_alone() {
    let server = SecuredServer::start();
    let one = server.recreating();
    let other = server.connect();
    let first = Queue::new(&one, "/app/q");
    let second = Queue::new(&other, "/app/q");
    for by_expiry in [true, false] {
        first.put(b"x").unwrap();
        first.put(b"y").unwrap();
        let [finished, dropped] = [(); 2].map(|()| first.claim(NOW).unwrap().unwrap());
        if by_expiry {
            server.expire(&one);
        } else {
            let names = other.children("/app/q", false).unwrap();
            for name in names.iter().filter(|name| name.starts_with("entry-")) {
                other.delete(&format!("/app/q/claims/{name}"), -1).unwrap();
            }
        }
        let next = [(); 2].map(|()| second.claim(WAIT).unwrap().unwrap());
        assert_eq!(finished.done(), Err(Error::Server(Code::NO_NODE)));
        drop(dropped);
        assert_eq!(first.len().unwrap(), 2);
        assert!(first.claim(NOW).unwrap().is_none(), "both are still claimed");
        next.into_iter().for_each(|claimed| claimed.done().unwrap());
        assert_eq!(
            other.all_children_number("/app/q").unwrap(),
            1,
            "only the folder of claims stays"
        );
    }
}

#[test]
fn barriers_hold_until_they_are_removed_or_enough_have_come() {
    let server = SecuredServer::start();
    let client = server.connect();
    let barrier = Barrier::new(&client, "/app/gates/one");
    assert!(barrier.wait(NOW).unwrap());
    barrier.set().unwrap();
    assert!(!barrier.wait(Some(Duration::from_millis(20))).unwrap());
    std::thread::scope(|scope| {
        let waiter = scope.spawn(|| barrier.wait(WAIT).unwrap());
        barrier.remove().unwrap();
        assert!(waiter.join().unwrap());
    });
    let alone = DoubleBarrier::new(&client, "/app/gates/two", 3).unwrap();
    assert!(!alone.enter(Some(Duration::from_millis(50))).unwrap(), "two are missing");
    let inside = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                let client = server.connect();
                let barrier = DoubleBarrier::new(&client, "/app/gates/two", 3).unwrap();
                inside.fetch_add(1, Ordering::SeqCst);
                assert!(barrier.enter(WAIT).unwrap());
                assert_eq!(inside.load(Ordering::SeqCst), 3, "all came before one went in");
                assert!(barrier.leave(WAIT).unwrap());
            });
        }
    });
}

#[test]
fn a_counter_loses_nothing() {
    let server = SecuredServer::start();
    let client = server.connect();
    let counter = Counter::new(&client, "/app/counters/c");
    assert_eq!(counter.get().unwrap(), 0);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let client = server.connect();
                let counter = Counter::new(&client, "/app/counters/c");
                for _ in 0..25 {
                    counter.add(2).unwrap();
                }
            });
        }
    });
    assert_eq!(counter.get().unwrap(), 200);
    assert!(!counter.compare_and_set(1, 2).unwrap());
    assert!(counter.compare_and_set(200, i64::MAX).unwrap());
    assert!(matches!(counter.add(1), Err(Error::BadArgument { .. })));
    client.set("/app/counters/c", Some(b"many"), -1).unwrap();
    assert!(matches!(counter.get(), Err(Error::BadArgument { .. })));
}

/// Goal: the copy is the subtree, before and after a lost connection, whatever changed meanwhile.
#[test]
fn a_cache_follows_its_subtree() {
    let mut server = SecuredServer::start();
    let client = server.connect();
    let writer = server.connect();
    writer.create("/app/c", b"root", Mode::Persistent).unwrap();
    writer.create("/app/c/a", b"1", Mode::Persistent).unwrap();
    writer.create("/app/d", b"", Mode::Persistent).unwrap();
    let (send, told) = channel();
    let cache = Cache::with_listener(&client, "/app/c", move |event| {
        let _ = send.send(event.clone());
    })
    .unwrap();
    assert!(cache.wait_ready(DEADLINE).unwrap());
    assert_eq!(cache.paths().unwrap(), ["/app/c", "/app/c/a"]);
    writer.set("/app/c/a", Some(b"2"), -1).unwrap();
    writer.create("/app/c/b", b"", Mode::Persistent).unwrap();
    writer.create("/app/c/b/deep", b"x", Mode::Persistent).unwrap();
    let data =
        |path: &str| cache.get(path).unwrap().and_then(|cached| cached.data).map(|d| d.to_vec());
    wait::until("changes arrive", || {
        data("/app/c/b/deep").is_some() && data("/app/c/a") == Some(b"2".into())
    });
    assert_eq!(cache.children("/app/c").unwrap(), ["a", "b"]);
    server.process.kill();
    wait::until("the loss is noticed", || !cache.is_current());
    server.process.restart();
    // Either client may reconnect first, so the change may come before the cache is back.
    wait::until("the writer is back", || writer.delete("/app/c/a", -1).is_ok());
    assert!(cache.wait_ready(DEADLINE).unwrap());
    wait::until("what went is gone", || cache.get("/app/c/a").unwrap().is_none());
    assert_eq!(cache.paths().unwrap(), ["/app/c", "/app/c/b", "/app/c/b/deep"]);
    // The listener is called after the change itself, which may come before or after the second
    // reading.
    let mut events = Vec::new();
    wait::until("both readings and the removal are told", || {
        events.extend(told.try_iter());
        events.iter().filter(|event| **event == CacheEvent::Ready).count() >= 2
            && events
                .iter()
                .any(|it| matches!(it, CacheEvent::Deleted { path, .. } if path == "/app/c/a"))
    });
    drop(cache);
    let watch = zkclient::calls::WatcherType::PersistentRecursive;
    wait::until("the watch is removed", || {
        client.check_watches("/app/c", watch).is_err_and(|error| error.code() == Code::NO_WATCHER)
    });
}

#[test]
fn a_cache_is_ready_again_on_a_new_session() {
    let server = SecuredServer::start();
    let client = server.recreating();
    let (send, told) = channel();
    let cache =
        Cache::with_listener(&client, "/app/c", move |event| drop(send.send(event.clone())));
    let cache = cache.unwrap();
    assert_eq!(told.recv_timeout(DEADLINE), Ok(CacheEvent::Ready));
    server.expire(&client);
    client.create("/app/c", b"new", Mode::Persistent).unwrap();
    wait::until("it follows the new session", || {
        cache.get("/app/c").unwrap().is_some() && cache.is_current()
    });
    assert_eq!(cache.wait_ready(DEADLINE), Ok(true));
}

#[test]
fn the_recipe_search_agrees_with_the_model() {
    search(12, RustSubject::default);
}
