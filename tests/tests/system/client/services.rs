//! Contenders and registrations with real threads, as an ordinary user below a protected root.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::task::{Context, Wake, Waker};

use zk_tests::fixture::RawSession;
use zk_tests::ports::free_address;
use zk_tests::wait::{self, DEADLINE};
use zkclient::multi::Write;
use zkclient::recipes::{
    Cache, CacheStatus, Contender, ContenderState, Election, FOREVER, Grant, Holding, Lock,
    LockKind, NO_WAIT, Registration, RegistrationState, RwLock, Semaphore,
};
use zkclient::{Acl, AsyncClient, Client, Code, Driver, Error, Settings, Watcher, WatcherType};
use zkclient::{calls, perms};

use super::futures::wait as block_on;
use super::secured_server::{SecuredServer, connect_with};

const LOCK: &str = "/app/locks/one";
const INSTANCE: &str = "/app/services/one";

fn contend(client: &Client, path: &str) -> (Contender, Receiver<ContenderState>) {
    let contender = Contender::open(client, path, LockKind::Exclusive, b"").unwrap();
    let (sender, states) = channel();
    contender.on_change(move |state| drop(sender.send(state))).unwrap();
    (contender, states)
}

fn next_grant(states: &Receiver<ContenderState>) -> Grant {
    loop {
        if let ContenderState::Held(grant) = states.recv_timeout(DEADLINE).unwrap() {
            return grant;
        }
    }
}

fn next_loss(states: &Receiver<ContenderState>) -> Code {
    loop {
        if let ContenderState::Lost(error) = states.recv_timeout(DEADLINE).unwrap() {
            return error.code();
        }
    }
}

#[test]
fn a_former_holder_cannot_write_and_rejoins_with_a_larger_token() {
    let server = SecuredServer::start();
    let servers = format!("{}/app", server.settings().servers);
    let client = connect_with(Settings { servers, recreate: true, ..server.settings() });
    let (contender, states) = contend(&client, "/locks/one");
    let write = |grant: &Grant| {
        let result = client.commit(&[grant.check(), Write::Set("/", None, -1)]);
        result.map(drop).map_err(|failure| (failure.index, failure.error.code()))
    };
    let first = next_grant(&states);
    assert_eq!(write(&first), Ok(()));

    server.expire(&client);
    assert_eq!(next_loss(&states), Code::SESSION_EXPIRED);
    contender.rejoin().unwrap();
    let second = next_grant(&states);
    assert!(second.token() > first.token());
    assert_eq!(write(&first), Err((Some(0), Code::NO_NODE)));
    assert_eq!(write(&second), Ok(()));

    let stranger = Client::connect_to(&server.process.address().to_string()).unwrap();
    let removed = stranger.remove(&format!("/app{}", second.path()));
    assert_eq!(removed, Err(Error::Server(Code::NO_AUTH)));
}

#[test]
fn a_waiter_that_cannot_read_the_holder_reports_each_failure_and_leaves() {
    let server = SecuredServer::start();
    let client = server.connect();
    let held = Lock::new(&client, LOCK).hold(FOREVER).unwrap();
    client.set_acl(held.path(), &[Acl::new(perms::ADMIN, "auth", "")], -1).unwrap();
    let (contender, states) = contend(&client, LOCK);
    // The later attempts need the backoff timer.
    for _ in 0..6 {
        assert_eq!(next_loss(&states), Code::NO_AUTH);
        contender.rejoin().unwrap();
    }
    assert_eq!(next_loss(&states), Code::NO_AUTH);
    wait::until("the waiter has left", || client.list(LOCK).unwrap().len() == 1);
}

#[test]
fn a_canceled_future_leaves_the_queue_and_keeps_the_watches_of_the_application() {
    let server = SecuredServer::start();
    let held = Lock::new(&server.connect(), LOCK).hold(FOREVER).unwrap();
    let client = server.connect();
    let acquire = || AsyncClient::from(client.clone()).acquire(LOCK, LockKind::Exclusive, b"");
    let is_watched = || client.check_watches(held.path(), WatcherType::Data).is_ok();
    let canceled = acquire();
    wait::until("the future waits", is_watched);
    drop(canceled);
    assert_eq!(client.list(LOCK).unwrap().len(), 1);
    wait::until("the watch is removed", || !is_watched());

    let canceled = acquire();
    wait::until("the future waits", is_watched);
    client.get_w(held.path(), Watcher::new(|_| ())).unwrap();
    drop(canceled);
    assert!(is_watched());

    let next = acquire();
    let token = held.token();
    drop(held);
    assert!(block_on(next).unwrap().token() > token);
}

#[test]
fn a_lock_needs_neither_the_callback_thread_nor_space_in_the_request_queue() {
    let server = SecuredServer::start();
    let client =
        connect_with(Settings { pending_max: 1, queued_bytes_max: 1, ..server.settings() });
    let (resume, blocked) = channel::<()>();
    client.start(calls::sync("/"), move |_| _ = blocked.recv()).unwrap();
    for _ in 0..20 {
        assert!(Lock::new(&client, LOCK).hold(NO_WAIT).is_ok());
    }
    drop(resume);
}

#[test]
fn an_event_loop_gets_callbacks_only_while_it_processes() {
    let server = SecuredServer::start();
    let mut driver = Driver::open(server.settings()).unwrap();
    let (contender, states) = contend(driver.client(), LOCK);
    let registration = Registration::open(driver.client(), INSTANCE, b"").unwrap();
    assert!(states.try_recv().is_err());
    wait::until("both succeed", || {
        driver.process(100).unwrap();
        matches!(contender.state(), ContenderState::Held(_))
            && registration.state() == RegistrationState::Registered
    });
    assert_eq!(states.try_iter().collect::<Vec<_>>(), [ContenderState::Waiting, contender.state()]);
}

#[test]
fn a_lock_is_lost_when_its_driver_is_dropped() {
    let server = SecuredServer::start();
    let mut driver = Driver::open(server.settings()).unwrap();
    let client = driver.client().clone();
    let (contender, states) = contend(&client, LOCK);
    wait::until("the lock is held", || {
        driver.process(100).unwrap();
        matches!(contender.state(), ContenderState::Held(_))
    });

    drop(driver);
    assert!(!matches!(contender.state(), ContenderState::Held(_)));
    assert_eq!(states.try_iter().last(), Some(contender.state()));
    assert_eq!(client.state(), zkclient::State::Closed);
}

#[test]
fn a_registration_outlasts_a_conflict_an_expiry_a_deletion_and_an_outage() {
    let mut server = SecuredServer::start();
    let other = server.connect();
    let client = server.recreating();
    let wait_for = |data: &[u8], owner: &Client| {
        wait::until("the znode is registered", || {
            other.get(INSTANCE, false).is_ok_and(|(found, stat)| {
                found.as_deref() == Some(data) && stat.ephemeral_owner == owner.identity().id
            })
        });
    };
    let previous = Registration::open(&other, INSTANCE, b"previous").unwrap();
    wait_for(b"previous", &other);
    let registration = Registration::open(&client, INSTANCE, b"first").unwrap();
    wait::until("the conflict is seen", || registration.state() == RegistrationState::Conflict);
    previous.close().unwrap();
    wait_for(b"first", &client);

    server.expire(&client);
    wait_for(b"first", &client);
    other.commit(&[Write::Delete(INSTANCE, -1), Write::Delete("/app/services", -1)]).unwrap();
    wait_for(b"first", &client);

    server.process.kill();
    wait::until("the loss is noticed", || registration.state() == RegistrationState::Suspect);
    registration.set_data(b"skipped").unwrap();
    registration.set_data(b"latest").unwrap();
    server.process.restart();
    wait_for(b"latest", &client);
    assert_eq!(other.stat(INSTANCE).unwrap().unwrap().version, 1);
    registration.close().unwrap();
    assert_eq!(other.stat(INSTANCE), Ok(None));
}

#[test]
fn a_denied_request_or_an_exceeded_quota_stops_a_recipe() {
    let server = SecuredServer::start();
    let client = server.connect();
    RawSession::open(server.process.address()).set_quota("/app", "countHardLimit=1");
    for (path, code) in [("/other/one", Code::NO_AUTH), (INSTANCE, Code::QUOTA_EXCEEDED)] {
        let (_contender, states) = contend(&client, path);
        assert_eq!(next_loss(&states), code);
        let registration = Registration::open(&client, path, b"").unwrap();
        let failed = RegistrationState::Failed(Error::Server(code));
        wait::until("the registration fails", || registration.state() == failed);
        assert_eq!(registration.set_data(b""), Err(Error::Server(code)));
    }
}

#[test]
fn a_recipe_names_the_request_that_failed_or_the_reason_why_it_has_no_connection() {
    let server = SecuredServer::start();
    let client = server.connect();
    let reason = |client: &Client, path: &str| {
        let (contender, states) = contend(client, path);
        next_loss(&states);
        contender.reason().unwrap()
    };
    let assert_starts = |text: String, start: &str| assert!(text.starts_with(start), "{text}");
    assert_starts(reason(&client, "/typo/leader"), "create /typo: not permitted");

    let held = Lock::new(&client, LOCK).hold(FOREVER).unwrap();
    client.set_acl(held.path(), &[Acl::new(perms::ADMIN, "auth", "")], -1).unwrap();
    assert_starts(reason(&client, LOCK), &format!("getData {}: not permitted", held.path()));

    let servers = format!("{}/orders", server.settings().servers);
    let chrooted = connect_with(Settings { servers, ..server.settings() });
    assert_starts(reason(&chrooted, "/leader"), "create /orders/leader (the chroot does not");

    let registration = Registration::open(&client, "/typo/one", b"").unwrap();
    wait::until("the registration fails", || registration.reason().is_some());
    assert_starts(registration.reason().unwrap(), "create /typo: not permitted");

    client.create_all("/app/secret").unwrap();
    client.set_acl("/app/secret", &[Acl::new(perms::ADMIN, "auth", "")], -1).unwrap();
    let cache = Cache::open(&client, "/app/secret", |_| (), |_| ()).unwrap();
    assert!(cache.wait_ready(DEADLINE).is_err());
    assert!(cache.reason().unwrap().contains(" /app/secret: not permitted"));

    let offline = Client::open(Settings::new(&free_address().to_string())).unwrap();
    let (waiting, _states) = contend(&offline, LOCK);
    wait::until("the reason is known", || {
        waiting.reason().is_some_and(|reason| reason.contains("connection refused"))
    });
}

#[test]
fn a_waiter_can_tell_a_deleted_znode_from_an_expired_session() {
    let server = SecuredServer::start();
    let holder = server.connect();
    let held = Lock::new(&holder, LOCK).hold(FOREVER).unwrap();
    let client = server.recreating();
    let waits: [&(dyn Fn() -> Error + Sync); 2] =
        [&|| Lock::new(&client, LOCK).hold(FOREVER).unwrap_err().error, &|| {
            let client = AsyncClient::from(client.clone());
            block_on(client.acquire(LOCK, LockKind::Exclusive, b"")).unwrap_err()
        }];
    for acquire in waits {
        for expected in [Error::Server(Code::NO_NODE), Error::SessionExpired] {
            std::thread::scope(|scope| {
                let waiter = scope.spawn(acquire);
                let mut paths = Vec::new();
                wait::until("the waiter watches its own znode", || {
                    paths = client.run(calls::ephemerals(LOCK)).unwrap();
                    paths.iter().any(|path| client.check_watches(path, WatcherType::Data).is_ok())
                });
                if expected == Error::SessionExpired {
                    server.expire(&client);
                } else {
                    holder.remove(&paths[0]).unwrap();
                }
                assert_eq!(waiter.join().unwrap(), expected);
            });
        }
    }
    held.release().unwrap();
}

#[test]
fn a_task_that_reads_late_still_learns_of_a_lost_leadership() {
    let server = SecuredServer::start();
    let client = server.connect();
    let (contender, listened) = contend(&client, LOCK);
    let first = next_grant(&listened);
    let mut states = contender.states();
    assert_eq!(block_on(states.recv()), Some(ContenderState::Held(first.clone())));

    client.remove(first.path()).unwrap();
    next_loss(&listened);
    contender.rejoin().unwrap();
    let second = next_grant(&listened);
    assert_eq!(block_on(states.recv()), Some(ContenderState::Lost(Error::Server(Code::NO_NODE))));
    assert_eq!(block_on(states.recv()), Some(ContenderState::Held(second)));

    drop(contender);
    assert_eq!(block_on(states.recv()), Some(ContenderState::Lost(Error::Closing)));
    assert_eq!(block_on(states.recv()), None);
}

#[test]
fn tasks_are_woken_when_a_lock_a_registration_and_a_cache_are_in_doubt() {
    let mut server = SecuredServer::start();
    let client = server.connect();
    let held = Lock::new(&client, LOCK).hold(FOREVER).unwrap();
    let registration = Registration::open(&client, INSTANCE, b"").unwrap();
    let cache = Cache::open(&client, "/app", |_| (), |_| ()).unwrap();
    let mut holding = held.states();
    let mut registered = registration.states();
    let mut cached = cache.states();
    while block_on(registered.recv()).unwrap() != RegistrationState::Registered {}
    while block_on(cached.recv()).unwrap() != CacheStatus::Current {}

    server.process.kill();
    assert_eq!(block_on(holding.recv()), Some(Holding::Suspect));
    assert_eq!(block_on(registered.recv()), Some(RegistrationState::Suspect));
    assert_eq!(block_on(cached.recv()), Some(CacheStatus::Stale));

    drop(cache);
    assert_eq!(block_on(cached.recv()), Some(CacheStatus::Failed(Error::Closing)));
    assert_eq!(block_on(cached.recv()), None);
}

#[test]
fn a_panicking_waker_does_not_stop_the_client() {
    struct PanickingWaker;
    impl Wake for PanickingWaker {
        fn wake(self: Arc<Self>) {
            panic!("this waker always panics");
        }
    }

    let server = SecuredServer::start();
    let client = server.connect();
    let (contender, listened) = contend(&client, LOCK);
    let grant = next_grant(&listened);
    let mut states = contender.states();
    let waker = Waker::from(Arc::new(PanickingWaker));
    assert!(states.poll_next(&mut Context::from_waker(&waker)).is_ready());
    assert!(states.poll_next(&mut Context::from_waker(&waker)).is_pending());

    client.remove(grant.path()).unwrap();
    next_loss(&listened);
    contender.rejoin().unwrap();
    assert!(next_grant(&listened).token() > grant.token());
}

#[test]
fn a_commit_fails_once_the_lock_is_lost() {
    let server = SecuredServer::start();
    let client = server.connect();
    let held = Lock::new(&client, LOCK).hold(FOREVER).unwrap();
    let write = |data: &'static [u8]| [held.check(), Write::Set("/app", Some(data), -1)];
    client.commit(&write(b"first")).unwrap();
    let rejected = client.commit(&[held.check(), Write::Check("/app", 7)]).unwrap_err();
    assert_eq!((rejected.error, rejected.index), (Error::Server(Code::BAD_VERSION), Some(1)));

    client.remove(held.path()).unwrap();
    let lost = client.commit(&write(b"second")).unwrap_err();
    assert_eq!(lost.index, Some(0));
    let committed = AsyncClient::from(client.clone()).commit(&write(b"third"));
    assert_eq!(block_on(committed), Err(lost.clone()));
    assert_eq!(Error::from(lost), Error::Server(Code::NO_NODE));
    assert_eq!(client.read("/app").unwrap(), b"first");
}

#[test]
fn a_failed_wait_names_the_operation_and_the_path() {
    let server = SecuredServer::start();
    let client = server.connect();
    let lock = Lock::new(&client, LOCK);
    let _held = lock.hold(NO_WAIT).unwrap();
    let taken = lock.hold(NO_WAIT).unwrap_err();
    assert!(taken.timed_out);
    assert_eq!(taken.to_string(), format!("lock {LOCK}: not acquired within 0 ms"));

    let denied = Lock::new(&client, "/forbidden").hold(FOREVER).unwrap_err();
    assert!(!denied.timed_out);
    assert!(denied.to_string().starts_with("create /forbidden"), "{denied}");
    assert_eq!(Error::from(denied), Error::Server(Code::NO_AUTH));
}

#[test]
fn each_wait_takes_its_own_kind_of_lock() {
    let server = SecuredServer::start();
    let client = server.connect();
    let shared = RwLock::new(&client, "/app/shared");
    let readers = [shared.hold_read(FOREVER).unwrap(), shared.hold_read(FOREVER).unwrap()];
    assert!(shared.hold_write(NO_WAIT).unwrap_err().timed_out);
    drop(readers);
    let _writer = shared.hold_write(FOREVER).unwrap();
    assert!(shared.hold_read(NO_WAIT).unwrap_err().timed_out);

    let semaphore = Semaphore::new(&client, "/app/permits", 2).unwrap();
    let _permits = [semaphore.hold(FOREVER).unwrap(), semaphore.hold(FOREVER).unwrap()];
    assert!(semaphore.hold(NO_WAIT).unwrap_err().timed_out);

    let election = Election::new(&client, "/app/election");
    let leader = election.lead(b"ann", FOREVER).unwrap();
    assert_eq!(election.leader().unwrap(), Some((b"ann".to_vec(), leader.term())));
}
