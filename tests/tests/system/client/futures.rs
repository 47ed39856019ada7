//! Tests the `async` interface of the client library, and the causes that its errors report.
//!
//! Goal: every future is woken, requests and events keep their order, and dropping a future or a
//! stream at any point does not affect the others.
//! Method: the executor polls only after a wake-up, so a lost wake-up fails the test. A stopped
//! server keeps requests unanswered.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::pin::pin;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::task::{Context, Poll, Wake, Waker};

use zk_tests::ports::free_address;
use zk_tests::raw::framed;
use zk_tests::server::TestServer;
use zk_tests::wait::DEADLINE;
use zk_tests::{fixture, wait};
use zkclient::multi::{Outcome, Read, Write};
use zkclient::recipes::{FOREVER, Lock};
use zkclient::{
    ANY_VERSION, Acl, AddWatchMode, AsyncClient, Client, Code, Error, EventKind, Events, Mode,
    Settings, State, WatcherType, calls, perms,
};

struct Bell(Sender<()>);

impl Wake for Bell {
    fn wake(self: Arc<Bell>) {
        // The future may be finished already.
        let _ = self.0.send(());
    }
}

/// Runs a future. The bound proves that a runtime with several threads would accept it.
pub fn wait<T>(future: impl Future<Output = T> + Send) -> T {
    let (send, rung) = channel();
    let waker = Waker::from(Arc::new(Bell(send)));
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(value) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return value;
        }
        rung.recv_timeout(DEADLINE).expect("a wake-up");
    }
}

/// Polls a future once, like a task that is then canceled.
fn is_pending(future: impl Future) -> bool {
    pin!(future).poll(&mut Context::from_waker(Waker::noop())).is_pending()
}

fn connect(server: &TestServer) -> AsyncClient {
    wait(AsyncClient::connect(Settings::new(&server.address().to_string()))).expect("a session")
}

/// Returns the next znode event.
fn next(events: &mut Events) -> (EventKind, String) {
    loop {
        let event = wait(events.recv()).expect("an event");
        if let Some(path) = event.path() {
            return (event.kind(), path.to_owned());
        }
    }
}

/// Returns the error that ends a stream.
fn end(events: &mut Events) -> Error {
    std::iter::repeat_with(|| wait(events.recv())).find_map(Result::err).unwrap()
}

#[test]
fn each_call_returns_its_answer() {
    let server = fixture::server();
    let client = connect(&server);
    let calls = async {
        client.auth("digest", b"ann:secret").await?;
        client.create("/a", b"0", Mode::Persistent).await?;
        let writes: Vec<_> = (1..=200).map(|at| client.write("/a", at.to_string())).collect();
        assert_eq!(client.read("/a").await?, b"200", "requests are sent before they are polled");
        for (version, write) in (1..).zip(writes) {
            assert_eq!(write.await?.version, version);
        }
        assert_eq!(client.set("/a", None, 7).await, Err(Error::Server(Code::BAD_VERSION)));
        let acl = vec![Acl::new(perms::READ | perms::ADMIN, "world", "anyone")];
        client.create_with("/a/z", None, &acl, Mode::Ephemeral).await?;
        client.create("/a/b", b"", Mode::Persistent).await?;
        assert_eq!(client.list("/a").await?, ["b", "z"]);
        assert_eq!((client.get("/a/z").await?.0, client.get_acl("/a/z").await?.0), (None, acl));
        assert_eq!(client.set_acl("/a/z", &Acl::open(), 0).await?.aversion, 1);
        assert_eq!(client.commit(&[Write::Delete("/a/z", ANY_VERSION)]).await?, [Outcome::Deleted]);
        client.remove("/a/b").await?;
        client.sync("/a").await?;
        assert_eq!(client.multi_read(&[Read::Children("/a")]).await?, [Outcome::Children(vec![])]);
        assert_eq!(client.stat("/a/b").await?, None);
        assert!(client.run(calls::who_am_i()).await?.contains(&("digest".into(), "ann".into())));
        client.close().await
    };
    assert_eq!(wait(calls), Ok(()));
    assert_eq!(wait(client.read("/a")), Err(Error::Closing));
    assert_eq!(
        wait(client.commit(&[Write::Check("a", 0)])).unwrap_err().error.code(),
        Code::BAD_ARGUMENTS
    );
    assert_eq!(wait(client.watch("/a", AddWatchMode::Persistent)).unwrap_err(), Error::Closing);
    assert_eq!(end(&mut client.states()), Error::Closing);
}

#[test]
fn a_stream_has_the_events_in_order_and_ends_with_the_session() {
    let mut server = fixture::server();
    let client = connect(&server);
    let mut events = wait(client.watch("/a", AddWatchMode::Persistent)).unwrap();
    let mut states = client.states();
    server.restart();
    for stream in [&mut states, &mut events] {
        while wait(stream.recv()).unwrap().kind() != EventKind::Session(State::Connecting) {}
        assert_eq!(wait(stream.recv()).unwrap().kind(), EventKind::Session(State::Connected));
    }
    assert!(is_pending(events.recv()));
    drop(client.create("/a", b"", Mode::Persistent));
    drop(client.write("/a", "x"));
    drop(client.create("/a/b", b"", Mode::Persistent));
    drop(client.remove("/a/b"));
    wait(client.remove("/a")).unwrap();
    drop(client);
    use EventKind::{ChildrenChanged, Created, DataChanged, Deleted};
    for kind in [Created, DataChanged, ChildrenChanged, ChildrenChanged, Deleted] {
        assert_eq!(next(&mut events), (kind, "/a".to_owned()));
    }
    assert_eq!([end(&mut events), end(&mut events)], [Error::Closing, Error::Closing]);
    let mut poll = || wait(std::future::poll_fn(|context| states.poll_next(context)));
    assert_eq!([poll(), poll()], [Some(Err(Error::Closing)), None]);
}

#[test]
fn a_stream_ends_when_an_identity_is_refused() {
    let server = fixture::server();
    let client = connect(&server);
    let mut states = client.states();
    assert_eq!(wait(client.auth("no-such-scheme", b"x")), Err(Error::AuthFailed));
    assert_eq!(end(&mut states), Error::AuthFailed);
}

#[test]
fn dropping_a_future_or_stream_does_not_affect_the_others() {
    let server = fixture::server();
    let client = connect(&server);
    let mode = AddWatchMode::Persistent;
    let old = wait(client.watch("/a", mode)).unwrap();
    server.signal("STOP");
    let stat = format!("/proc/{}/task", server.pid());
    wait::until("all threads of the server are stopped", || {
        let tasks = std::fs::read_dir(&stat).unwrap().flatten();
        let mut texts = tasks.flat_map(|task| std::fs::read_to_string(task.path().join("stat")));
        texts.all(|text| text.contains(") T "))
    });
    // The old stream is dropped while the request for the same watch has no answer yet.
    let new = client.watch("/a", mode);
    drop(old);
    assert!(is_pending(client.watch("/dropped", mode)));
    assert!(is_pending(client.create("/written", b"x", Mode::Persistent)));
    let mut moved = client.read("/written");
    assert!(is_pending(&mut moved));
    server.signal("CONT");
    assert_eq!(wait(moved).unwrap(), b"x", "the waker of the last poll is woken");
    let mut new = wait(new).unwrap();
    let is_watched = |path| wait(client.run(calls::check_watches(path, WatcherType::Any))).is_ok();
    assert!(is_watched("/a"));
    wait(client.create("/a", b"", Mode::Persistent)).unwrap();
    assert_eq!(next(&mut new), (EventKind::Created, "/a".to_owned()));
    drop(new);
    wait::until("both watches are removed", || !is_watched("/a") && !is_watched("/dropped"));
}

#[test]
fn a_lock_whose_future_was_dropped_is_released() {
    let server = fixture::server();
    let client = connect(&server);
    let lock = || client.unblock(|client| Ok(Lock::new(client, "/lock").hold(FOREVER)?));
    let held = wait(lock()).unwrap();
    assert!(is_pending(lock()));
    wait::until("it stands in line", || wait(client.list("/lock")).unwrap().len() == 2);
    drop(held);
    assert!(wait(lock()).is_ok());
    let panicked = wait(client.unblock::<()>(|_| panic!("a failure of the caller's code")));
    assert!(panicked.unwrap_err().to_string().contains("panicked"));
}

#[test]
fn a_failure_to_connect_has_its_reason() {
    let nobody = free_address().to_string();
    let settings = || Settings { call_timeout_ms: 100, ..Settings::new(&nobody) };
    let is_refused = |error: Error| {
        assert!(matches!(error, Error::NoSession { code: Code::OPERATION_TIMEOUT, .. }), "{error}");
        error.to_string().contains(&format!("{nobody}: connection refused"))
    };
    // On a busy machine, the timeout may expire before the first attempt.
    wait::until("async", || is_refused(wait(AsyncClient::connect(settings())).unwrap_err()));
    wait::until("blocking", || is_refused(settings().connect().unwrap_err()));
    assert!(matches!(Client::connect(settings()), Err(Error::Timeout { .. })));
}

/// Goal: only a request above the default limit is blamed for a lost connection.
/// Method: a mock server grants a session and closes the connection on the first request, as
/// ZooKeeper does on an oversized request.
#[test]
fn a_connection_that_ends_on_a_large_request_names_the_limit() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let servers = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        let timeout = 30_000i32.to_be_bytes();
        let session = 7i64.to_be_bytes();
        let granted = [&[0; 4][..], &timeout, &session, &16i32.to_be_bytes(), &[0; 17]].concat();
        for mut stream in listener.incoming().flatten() {
            // The client may have gone already.
            let _ = stream.read_exact(&mut [0; 49]);
            let _ = stream.write_all(&framed(&granted));
            let _ = stream.read(&mut [0; 1]);
        }
    });
    let client = Client::connect_to(&servers).unwrap();
    for (bytes, is_blamed) in [(1_100_000, true), (1_000_000, false)] {
        let error = client.write("/a", vec![0; bytes]).unwrap_err();
        assert_eq!(error, Error::ConnectionLoss { maybe_executed: true });
        assert_eq!(client.explain(&error).contains("jute.maxbuffer"), is_blamed);
    }
}
