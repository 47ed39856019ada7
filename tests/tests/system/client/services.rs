//! Contenders and registrations with real threads, as an ordinary user below a protected root.

use std::sync::mpsc::{Receiver, channel};

use zk_tests::fixture::RawSession;
use zk_tests::wait::{self, DEADLINE};
use zkclient::multi::{Outcome, Write};
use zkclient::recipes::{
    Contender, ContenderState, FOREVER, Grant, Lock, LockKind, NO_WAIT, Registration,
    RegistrationState,
};
use zkclient::{Acl, AsyncClient, Client, Code, Driver, Error, Settings, Watcher, WatcherType};
use zkclient::{calls, perms};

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
        client.multi(&[grant.check(), Write::Set("/", None, -1)]).unwrap().remove(0)
    };
    let first = next_grant(&states);
    assert_eq!(write(&first), Outcome::Checked);

    server.expire(&client);
    assert_eq!(next_loss(&states), Code::SESSION_EXPIRED);
    contender.rejoin().unwrap();
    let second = next_grant(&states);
    assert!(second.token() > first.token());
    assert_eq!(write(&first), Outcome::Failed(Code::NO_NODE));
    assert_eq!(write(&second), Outcome::Checked);

    let stranger = Client::connect_to(&server.process.address().to_string()).unwrap();
    let removed = stranger.remove(&format!("/app{}", second.path()));
    assert_eq!(removed, Err(Error::Server(Code::NO_AUTH)));
}

#[test]
fn a_waiter_that_cannot_read_the_holder_reports_each_failure_and_leaves() {
    let server = SecuredServer::start();
    let client = server.connect();
    let held = Lock::new(&client, LOCK).acquire(FOREVER).unwrap().unwrap();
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
    let held = Lock::new(&server.connect(), LOCK).acquire(FOREVER).unwrap().unwrap();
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
    assert!(super::futures::wait(next).unwrap().token() > token);
}

#[test]
fn a_lock_needs_neither_the_callback_thread_nor_space_in_the_request_queue() {
    let server = SecuredServer::start();
    let client =
        connect_with(Settings { pending_max: 1, queued_bytes_max: 1, ..server.settings() });
    let (resume, blocked) = channel::<()>();
    client.start(calls::sync("/"), move |_| _ = blocked.recv()).unwrap();
    for _ in 0..20 {
        assert!(Lock::new(&client, LOCK).acquire(NO_WAIT).unwrap().is_some());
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
    other.multi(&[Write::Delete(INSTANCE, -1), Write::Delete("/app/services", -1)]).unwrap();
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
