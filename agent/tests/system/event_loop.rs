//! The loop with real sockets, a standalone core and a real disk, in a thread of the test.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use mio::{Events, Interest};
use zk_agent::admin::four_letter::caller::WordCaller;
use zk_agent::admin::{FourLetterRequest, answer};
use zk_agent::net::clients::conn::SocketOwner;
use zk_agent::server::{RunningServer, WAKER_TOKEN};
use zk_agent::settings::{self, CommandWhitelist, SettingsSource, Word};
use zk_agent::start::assemble;
use zk_agent::sys::signal::SignalReceiver;
use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::request::{encode_create, encode_path_int, encode_path_watch, encode_set_data};
use zk_wire::wording::is_refusal;
use zk_wire::{Acl, Op, Reader, Writer};

use crate::support::{PATIENCE, wait_until};

/// Runs between two turns of the loop; `None` ends the loop.
type Visit = Option<Box<dyn FnOnce(&mut RunningServer) + Send>>;

struct Running {
    _dir: tempfile::TempDir,
    visits: Sender<Visit>,
    /// A byte on it ends the poll.
    bell: UnixStream,
    thread: Option<JoinHandle<()>>,
}

fn run(overrides: &[(&str, &str)]) -> Running {
    let dir = tempfile::tempdir().unwrap();
    let all = [
        ("clientPort", "0"),
        ("forceSync", "no"),
        ("nio.sessionlessCnxnTimeout", "120000"),
        ("dataDir", dir.path().to_str().unwrap()),
    ];
    // The last value of a key counts.
    let overrides = all.iter().chain(overrides).map(|&(k, v)| (k.into(), v.into())).collect();
    let source = SettingsSource::default().with_command_line(overrides);
    let (visits, visitors) = channel::<Visit>();
    let (bell, rung) = UnixStream::pair().unwrap();
    let thread = std::thread::spawn(move || {
        let settings = settings::load(&source).unwrap();
        let mut server = assemble(&source, settings, SignalReceiver::open().unwrap()).unwrap();
        let mut rung = mio::net::UnixStream::from_std(rung);
        server.registry_and_disk().0.register(&mut rung, WAKER_TOKEN, Interest::READABLE).unwrap();
        let mut events = Events::with_capacity(64);
        loop {
            server.turn(&mut events).unwrap();
            for visit in visitors.try_iter() {
                let Some(visit) = visit else { return };
                rung.read_exact(&mut [0]).unwrap();
                visit(&mut server);
            }
        }
    });
    Running { _dir: dir, visits, bell, thread: Some(thread) }
}

/// A server whose loop drives the sockets, then one with network threads.
fn both(overrides: &[(&str, &str)]) -> impl Iterator<Item = Running> {
    let with = move |count| run(&[overrides, &[("ioThreads", count)]].concat());
    ["1", "2"].into_iter().map(with)
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = (self.visits.send(None), self.bell.write(&[0]));
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl Running {
    fn visit<T: Send + 'static>(
        &self,
        look: impl FnOnce(&mut RunningServer) -> T + Send + 'static,
    ) -> T {
        let (to, result) = channel();
        self.visits.send(Some(Box::new(move |server| to.send(look(server)).unwrap()))).unwrap();
        (&self.bell).write_all(&[0]).unwrap();
        result.recv_timeout(PATIENCE).unwrap()
    }

    fn wait_until(&self, what: &str, holds: fn(&mut RunningServer) -> bool) {
        wait_until(what, || self.visit(holds));
    }

    fn connect(&self) -> TcpStream {
        let port = self.visit(|server| server.view().info.address.port());
        let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.set_nodelay(true).unwrap();
        stream
    }

    /// A connection with a session, and the id of the session.
    fn session(&self) -> (TcpStream, i64) {
        let mut stream = self.connect();
        stream.write_all(&handshake()).unwrap();
        let reply = receive(&mut stream);
        (stream, ConnectResponse::decode(&mut Reader::new(&reply)).unwrap().session_id)
    }

    fn client(&self) -> TcpStream {
        self.session().0
    }
}

fn frame(body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    let at = zk_wire::frame::begin(&mut bytes);
    body(&mut bytes);
    zk_wire::frame::end(&mut bytes, at);
    bytes
}

pub fn handshake() -> Vec<u8> {
    let request = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms: 60_000,
        session_id: 0,
        password: Some(&[0; 16]),
        read_only: Some(false),
    };
    frame(|out| request.encode(out))
}

pub fn request(xid: i32, op: Op, record: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    frame(|out| {
        out.put_int(xid);
        out.put_int(op.0);
        record(out);
    })
}

fn get(xid: i32, path: &str, watch: bool) -> Vec<u8> {
    request(xid, Op::GET_DATA, |out| encode_path_watch(out, path, watch))
}

fn create(path: &str, data: &[u8]) -> Vec<u8> {
    let acl = [Acl::new(31, "world", "anyone")];
    request(1, Op::CREATE, |out| encode_create(out, path, Some(data), &acl, 0, None))
}

pub fn receive(stream: &mut TcpStream) -> Vec<u8> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut body = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut body).unwrap();
    body
}

/// Sends a request and returns the error code of the reply.
fn call(stream: &mut TcpStream, request: &[u8]) -> i32 {
    stream.write_all(request).unwrap();
    i32::from_be_bytes(receive(stream)[12..16].try_into().unwrap())
}

fn is_served(stream: &mut TcpStream) -> bool {
    call(stream, &get(1, "/", false)) == 0
}

/// True when the other side has ended the connection, whether orderly or by a reset.
fn is_closed(stream: &mut TcpStream) -> bool {
    match stream.read(&mut [0; 16]) {
        Ok(0) => true,
        Ok(_) => false,
        Err(e) => e.kind() == ErrorKind::ConnectionReset,
    }
}

fn word(running: &Running, word: &[u8]) -> String {
    let mut stream = running.connect();
    stream.write_all(word).unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}

#[test]
fn requests_are_answered_in_order_however_they_are_cut() {
    for running in both(&[]) {
        let mut client = running.client();
        let bytes: Vec<u8> = (1..=5000).flat_map(|xid| get(xid, "/", false)).collect();
        let mut writer = client.try_clone().unwrap();
        std::thread::spawn(move || bytes.chunks(777).try_for_each(|piece| writer.write_all(piece)));
        for xid in 1..=5000i32 {
            assert_eq!(receive(&mut client)[..4], xid.to_be_bytes());
        }
    }
}

/// Method: the log is held, so the write stays pending and the reads after it pile up.
#[test]
fn a_write_is_answered_when_durable_and_its_paused_client_delays_no_other() {
    for running in both(&[]) {
        let mut paused = running.client();
        let mut other = running.client();
        running.visit(|server| server.registry_and_disk().1.defer_writes(true));
        let reads = (2..=6000).flat_map(|xid| get(xid, "/", false));
        let bytes: Vec<u8> = create("/a", b"").into_iter().chain(reads).collect();
        let mut writer = paused.try_clone().unwrap();
        std::thread::spawn(move || writer.write_all(&bytes));
        running.wait_until("the pause", |server| !server.view().clients.is_served(0));
        assert!(is_served(&mut other));
        let conn =
            running.visit(|server| server.view().clients.get(0).map(|conn| conn.frames_received));
        assert!(conn.is_some_and(|received| received < 6000), "{conn:?}");
        let sent = running.visit(|server| server.view().core.status().stats.sent);
        assert_eq!(sent, 3, "two handshakes and the read of the other client");
        running.visit(|server| server.registry_and_disk().1.defer_writes(false));
        for xid in 1..=6000i32 {
            assert_eq!(receive(&mut paused)[..4], xid.to_be_bytes());
        }
    }
}

#[test]
fn the_core_learns_of_each_end_and_slots_are_used_again() {
    for running in both(&[]) {
        drop(running.client());
        running.wait_until("the first end", |server| server.view().core.status().connections == 0);
        let mut client = running.client();
        assert!(running.visit(|server| server.view().clients.get(0).is_some()));
        assert_eq!(call(&mut client, &request(1, Op::CLOSE_SESSION, |_| ())), 0);
        assert!(is_closed(&mut client));
        running.wait_until("the second end", |server| server.view().core.status().connections == 0);
    }
}

#[test]
fn an_oversized_request_is_answered_and_the_session_goes_on() {
    for running in both(&[("jute.maxbuffer", "1000")]) {
        let mut client = running.client();
        assert_ne!(call(&mut client, &create("/a", &[7; 300_000])), 0);
        assert!(is_served(&mut client));
        client.write_all(&i32::MAX.to_be_bytes()).unwrap();
        assert!(is_closed(&mut client));
    }
}

/// Goal: a large request arrives in pieces. A client that does not read costs bounded memory, and
/// is not served meanwhile.
/// Method: it requests 80 replies of 1 MB; then it reads, and gets all of them.
#[test]
fn a_slow_reader_is_not_read_until_it_reads() {
    for running in both(&[]) {
        let mut slow = running.client();
        let mut other = running.client();
        let data: Vec<u8> = (0..1_000_000u32).map(|at| (at % 251) as u8).collect();
        assert_eq!(call(&mut slow, &create("/a", &data)), 0);
        slow.write_all(&get(2, "/a", false).repeat(80)).unwrap();
        running.wait_until("a full queue", |server| !server.view().clients.is_served(0));
        assert!(is_served(&mut other));
        let sent = running.visit(|server| server.view().core.status().stats.sent);
        assert!(sent < 40, "{sent} replies of 1 MB were made for a client that does not read");
        for _ in 0..80 {
            assert!(receive(&mut slow)[20..].starts_with(&data));
        }
    }
}

/// Goal: a burst of watch events beyond the hard limit closes only a client that stops reading.
/// Method: two clients have a persistent watch on a path of 500 kB, which a third one writes to.
/// One of them falls 30 MB behind and then catches up.
#[test]
fn a_flood_of_events_closes_only_the_client_that_does_not_read() {
    for running in both(&[]) {
        let mut victim = running.client();
        let mut reader = running.client();
        let mut writer = running.client();
        let path = format!("/{}", "a".repeat(500_000));
        assert_eq!(call(&mut writer, &create(&path, b"")), 0);
        let watch = request(1, Op::ADD_WATCH, |out| encode_path_int(out, &path, 0));
        assert_eq!(call(&mut victim, &watch), 0);
        assert_eq!(call(&mut reader, &watch), 0);

        let set = request(2, Op::SET_DATA, |out| encode_set_data(out, &path, None, -1));
        for written in 0..70 {
            assert_eq!(call(&mut writer, &set), 0);
            if written >= 50 && written % 2 == 0 {
                assert!(receive(&mut reader).ends_with(path.as_bytes()));
            }
        }
        for _ in 10..70 {
            assert!(receive(&mut reader).ends_with(path.as_bytes()));
        }
        running.wait_until("the end", |server| server.view().core.status().connections == 2);
        assert_eq!(running.visit(|server| server.view().clients.counters.output_overflows), 1);
        assert!(is_served(&mut reader) && is_served(&mut writer));
    }
}

#[test]
fn watches_and_digests_are_listed_as_by_zookeeper() {
    let running = run(&[("4lw.commands.whitelist", "*")]);
    let (mut client, id) = running.session();
    for number in 0..130 {
        assert_eq!(call(&mut client, &create(&format!("/{number}"), b"")), 0);
    }
    assert_eq!(call(&mut client, &get(2, "/1", true)) + call(&mut client, &get(3, "/2", true)), 0);
    assert_eq!(word(&running, b"wchs"), "1 connections watching 2 paths\nTotal watches:2\n");
    assert_eq!(word(&running, b"wchc"), format!("{id:#x}\n\t/1\n\t/2\n\n"));
    assert_eq!(word(&running, b"wchp"), format!("/1\n\t{id:#x}\n/2\n\t{id:#x}\n\n"));
    assert!(word(&running, b"mntr").contains("zk_watch_count\t2\n"));
    let (_, digest) = running.visit(|server| server.view().core.digests().last().unwrap());
    assert!(word(&running, b"hash").ends_with(&format!("80: {digest}\n")));
}

#[test]
fn words_are_answered_and_the_connection_ends() {
    let running = run(&[("4lw.commands.whitelist", "ruok, stmk, gtmk, mntr, stat, cons")]);
    assert_eq!(word(&running, b"ruok"), "imok");
    assert_eq!(word(&running, b"ruok\n"), "imok");
    let dump = word(&running, b"dump");
    assert_eq!(dump, "dump is not executed because it is not in the whitelist.\n");
    assert_eq!(word(&running, b"stmk\0\0\0\0\0\0\x01\x02"), "258");
    assert_eq!(word(&running, b"gtmk"), "258");
    let srvr = word(&running, b"srvr");
    assert!(srvr.contains("\nZxid: 0x0\nMode: standalone\nNode count: 5\n"), "{srvr}");
    let stat = word(&running, b"stat");
    assert!(stat.contains("[0](queued=0,recved=1,sent=0)\n\nLatency"), "{stat}");
    assert!(word(&running, b"mntr").contains("zk_num_alive_connections\t1\n"));
    let telnet = word(&running, &[0xff, 0xf4, 0xff, 0xfd]);
    assert!(telnet.ends_with("is not in the whitelist.\n"), "{telnet}");
}

#[test]
fn too_many_connections_are_reset() {
    for running in both(&[("maxClientCnxns", "2")]) {
        let clients = [running.client(), running.client()];
        let mut third = running.connect();
        assert!(is_closed(&mut third));
        drop(clients);
        running.wait_until("both ends", |server| server.view().clients.count() == 0);
        drop(running.client());
    }
}

#[test]
fn a_client_without_a_handshake_in_time_is_closed() {
    for running in both(&[("nio.sessionlessCnxnTimeout", "200")]) {
        let mut silent = running.connect();
        silent.write_all(&[0, 0]).unwrap();
        assert!(is_closed(&mut silent));
    }
    // The test moves the clock here, so that the handshake is never late.
    for running in both(&[]) {
        let mut greeted = running.client();
        let mut silent = running.connect();
        running.wait_until("both clients", |server| server.view().clients.count() == 2);
        running.visit(|server| server.view().clients.expire(i64::MAX / 2));
        assert!(is_closed(&mut silent));
        assert!(is_served(&mut greeted));
    }
}

#[test]
fn the_deadline_of_the_handshake_does_not_cut_off_the_last_reply() {
    // More than a socket takes at once.
    const BYTES: usize = 8 << 20;
    for running in both(&[]) {
        let mut client = running.client();
        running.visit(|server| {
            let view = server.view();
            let later_ms = i64::MAX / 2;
            view.clients.send(0, &vec![0; BYTES]);
            view.clients.close(0, later_ms);
            view.clients.expire(later_ms);
        });
        assert_eq!(std::io::copy(&mut client, &mut std::io::sink()).unwrap(), BYTES as u64);
    }
}

#[test]
fn the_throttle_drops_handshakes() {
    let running = run(&[
        ("zookeeper.connection_throttle_tokens", "1"),
        ("zookeeper.connection_throttle_fill_time", "1000000"),
    ]);
    let _first = running.client();
    let mut second = running.connect();
    second.write_all(&handshake()).unwrap();
    assert!(is_closed(&mut second));
}

#[test]
fn sockets_are_handed_off_after_the_first_frame_and_only_to_several_threads() {
    for (running, has_threads) in both(&[]).zip([false, true]) {
        let _greeted = running.client();
        let _silent = running.connect();
        running.wait_until("both clients", |server| server.view().clients.count() == 2);
        let handed_off = running.visit(|server| {
            [0, 1].map(|slot| {
                matches!(
                    server.view().clients.get(slot).unwrap().owner,
                    SocketOwner::NetworkThread(_)
                )
            })
        });
        assert_eq!(handed_off, [has_threads, false]);
    }
}

/// Method: the log is held, so the client is paused; it sends until the kernel takes no more.
#[test]
fn little_is_read_ahead_of_a_paused_client() {
    for running in both(&[]) {
        let mut paused = running.client();
        let mut other = running.client();
        running.visit(|server| server.registry_and_disk().1.defer_writes(true));
        paused.write_all(&create("/a", b"")).unwrap();
        paused.set_write_timeout(Some(Duration::from_millis(300))).unwrap();
        let reads = get(2, "/", false).repeat(10_000);
        assert!((0..1000).any(|_| paused.write_all(&reads).is_err()), "all was read");
        assert!(is_served(&mut other));
        let (input_bytes, _) = running.visit(|server| server.view().clients.buffered_bytes());
        assert!(input_bytes <= 128 << 10, "{input_bytes}");
        running.visit(|server| server.registry_and_disk().1.defer_writes(false));
    }
}

/// Goal: a backlog of writes stays in its socket, where it delays no other write, and is answered
/// in order later. A waiting client still makes progress if the window never opens.
/// Method: the log is held, so the write window fills up.
#[test]
fn a_quiet_write_overtakes_a_flood_of_writes() {
    for (count, value_bytes) in [(8000, 100), (60, 500_000)] {
        for running in both(&[("globalOutstandingLimit", "100000")]) {
            let mut flooder = running.client();
            let mut quiet = running.client();
            assert_eq!(call(&mut flooder, &create("/a", b"")), 0);
            running.visit(|server| server.registry_and_disk().1.defer_writes(true));
            let value = vec![0; value_bytes];
            let set = |xid| {
                request(xid, Op::SET_DATA, |out| encode_set_data(out, "/a", Some(&value), -1))
            };
            let flood: Vec<u8> = (1..=count).flat_map(set).collect();
            let mut writer = flooder.try_clone().unwrap();
            std::thread::spawn(move || writer.write_all(&flood));
            running
                .wait_until("a full window", |server| server.view().clients.has_waiting_writers());

            let received = |slot| {
                running
                    .visit(move |server| server.view().clients.get(slot).unwrap().frames_received)
            };
            quiet.write_all(&create("/quiet", b"")).unwrap();
            wait_until("the quiet write", || received(1) == 2);
            let admitted = received(0);
            assert!(admitted < count as u64 / 2, "{admitted} writes are ahead of the quiet one");
            wait_until("an overdue write", || received(0) > admitted);

            running.visit(|server| server.registry_and_disk().1.defer_writes(false));
            assert_eq!(receive(&mut quiet)[12..16], [0; 4]);
            for xid in 1..=count {
                assert_eq!(receive(&mut flooder)[..4], xid.to_be_bytes());
            }
        }
    }
}

/// Goal: a client that sends a burst and hangs up does not lose its last requests to the window.
#[test]
fn a_waiting_writer_that_hangs_up_is_read_to_the_end() {
    for running in both(&[]) {
        let mut client = running.client();
        running.visit(|server| server.registry_and_disk().1.defer_writes(true));
        // Use up what an idle window accepts at once.
        for number in 0..5 {
            client.write_all(&create(&format!("/large{number}"), &vec![0; 500_000])).unwrap();
        }
        let burst: Vec<u8> =
            (0..900).flat_map(|number| create(&format!("/{number}"), b"")).collect();
        client.write_all(&burst).unwrap();
        running.wait_until("a full window", |server| server.view().clients.has_waiting_writers());
        drop(client);
        running.wait_until("the close", |server| server.view().clients.count() == 0);
        running.visit(|server| server.registry_and_disk().1.defer_writes(false));
        assert_eq!(call(&mut running.client(), &get(1, "/899", false)), 0);
    }
}

/// Goal: a large read does not delay its connection's later writes, unless the queued replies of all
/// connections have reached their limit.
/// Method: the log is held, and one client after another sends a write, a read and a write.
#[test]
fn large_reads_are_queued_behind_writes_only_up_to_a_total_size() {
    const ADMITTED: u32 = 9;
    for running in both(&[]) {
        let mut clients: Vec<_> = (0..=ADMITTED).map(|_| running.client()).collect();
        assert_eq!(call(&mut clients[0], &create("/large", &vec![0; 1_000_000])), 0);
        running.visit(|server| server.view().clients.reset_received());
        let received = |slot| {
            running.visit(move |server| server.view().clients.get(slot).unwrap().frames_received)
        };
        let set = |xid| request(xid, Op::SET_DATA, |out| encode_set_data(out, "/", None, -1));
        let requests = [set(1), get(2, "/large", false), set(3)].concat();

        // The second pass shows that answered reads no longer count.
        for pass in 0..2 {
            running.visit(|server| server.registry_and_disk().1.defer_writes(true));
            for slot in 0..ADMITTED {
                clients[slot as usize].write_all(&requests).unwrap();
                wait_until("the later write", || received(slot) == 3 * (pass + 1));
                assert!(running.visit(move |server| server.view().clients.is_served(slot)));
            }
            clients[ADMITTED as usize].write_all(&requests).unwrap();
            running.wait_until("the pause", |server| !server.view().clients.is_served(ADMITTED));

            running.visit(|server| server.registry_and_disk().1.defer_writes(false));
            for client in &mut clients {
                for xid in 1..=3i32 {
                    assert_eq!(receive(client)[..4], xid.to_be_bytes());
                }
            }
            let waits =
                running.visit(|server| server.view().meters.backpressure_us.distribution().count);
            assert_eq!(waits, pass + 1, "only the last client has waited");
        }
    }
}

/// Goal: the pause at 4 MiB of queued reads is counted, but only if a request had to wait.
/// Method: the log is held, and a client sends a write and enough reads to reach the limit. It sends
/// another read during the pause in the first pass, and after the pause in the second.
#[test]
fn a_request_that_waits_behind_queued_reads_is_counted() {
    const READS: i32 = 35;
    for running in both(&[]) {
        let mut client = running.client();
        assert_eq!(call(&mut client, &create("/large", &vec![0; 120_000])), 0);
        let mut requests = request(1, Op::SET_DATA, |out| encode_set_data(out, "/", None, -1));
        requests.extend(get(2, "/large", false).repeat(READS as usize));
        let last = get(3, "/", false);

        for waits in [true, false] {
            running.visit(|server| server.registry_and_disk().1.defer_writes(true));
            let sent = if waits { [&requests[..], &last].concat() } else { requests.clone() };
            client.write_all(&sent).unwrap();
            running.wait_until("the pause", |server| !server.view().clients.is_served(0));
            running.visit(|server| server.registry_and_disk().1.defer_writes(false));
            for _ in 0..=READS {
                receive(&mut client);
            }
            if !waits {
                client.write_all(&last).unwrap();
            }
            assert_eq!(receive(&mut client)[..4], 3i32.to_be_bytes());
            let counted =
                running.visit(|server| server.view().meters.backpressure_us.distribution().count);
            assert_eq!(counted, 1, "only the first pass has a wait");
        }
    }
}

/// Goal: a cheap request is answered in the next turn, however many expensive requests came first.
/// Method: the loop is paused while the requests are sent, and then runs a single turn.
#[test]
fn a_quiet_read_overtakes_a_flood_of_large_reads() {
    const FLOODERS: u32 = 20;
    let running = run(&[("ioThreads", "1")]);
    let mut flooders: Vec<_> = (0..FLOODERS).map(|_| running.client()).collect();
    let mut quiet = running.client();
    assert_eq!(call(&mut flooders[0], &create("/large", &vec![0; 600_000])), 0);
    for flooder in &mut flooders {
        assert_eq!(call(flooder, &get(1, "/large", false)), 0);
    }
    let (total, quiet_frames) = running.visit(move |server| {
        for flooder in &mut flooders {
            flooder.write_all(&get(2, "/large", false).repeat(4)).unwrap();
        }
        quiet.write_all(&get(1, "/", false)).unwrap();
        server.view().clients.reset_received();
        server.turn(&mut Events::with_capacity(64)).unwrap();
        let clients = server.view().clients;
        let total: u64 = clients.iter().map(|(_, conn)| conn.frames_received).sum();
        (total, clients.get(FLOODERS).unwrap().frames_received)
    });
    assert_eq!(quiet_frames, 1);
    assert!((2..=5).contains(&total), "one turn handled {total} requests");
}

/// Goal: more clients than one turn accepts, serves or flushes all get their replies and events.
#[test]
fn many_clients_are_served_over_several_turns() {
    const COUNT: usize = 400;
    for running in both(&[]) {
        let mut writer = running.client();
        assert_eq!(call(&mut writer, &create("/a", b"")), 0);
        let mut many: Vec<_> = (0..COUNT).map(|_| running.client()).collect();
        // The loop is paused meanwhile, so that all requests wait for the same turn.
        many = running.visit(move |_| {
            many.iter_mut().for_each(|client| client.write_all(&get(7, "/a", true)).unwrap());
            many
        });
        assert!(many.iter_mut().all(|client| receive(client)[..4] == 7i32.to_be_bytes()));
        let set = request(2, Op::SET_DATA, |out| encode_set_data(out, "/a", None, -1));
        assert_eq!(call(&mut writer, &set), 0);
        assert!(many.iter_mut().all(|client| receive(client)[..4] == (-1i32).to_be_bytes()));
        let left = running.visit(|server| {
            (1..=COUNT as u32).for_each(|slot| server.view().clients.close(slot, i64::MAX / 2));
            server.view().clients.flush_dirty();
            server.view().clients.dirty_count()
        });
        assert_eq!(left, COUNT - 128, "one turn closes a part of them");
        assert!(many.iter_mut().all(is_closed));
        running.wait_until("their ends", |server| server.view().core.status().connections == 1);
        running
            .wait_until("empty buffers", |server| server.view().clients.buffered_bytes() == (0, 0));
    }
}

/// Goal: a thread resumes after it has stopped reading because the loop did not take its reports.
/// Method: while the loop is paused, 60 clients send 60 kB each, which is more than two threads can
/// buffer.
#[test]
fn threads_go_on_after_the_loop_has_stood_still() {
    let running = run(&[("ioThreads", "2")]);
    let mut clients: Vec<_> = (0..60).map(|_| running.client()).collect();
    let path = format!("/{}", "a".repeat(60_000));
    clients = running.visit(move |_| {
        clients.iter_mut().for_each(|client| client.write_all(&get(7, &path, false)).unwrap());
        std::thread::sleep(Duration::from_millis(100));
        clients
    });
    assert!(clients.iter_mut().all(|client| receive(client)[..4] == 7i32.to_be_bytes()));
    running.wait_until("empty buffers", |server| server.view().clients.buffered_bytes() == (0, 0));
}

/// Answers a word while the output of all clients is limited to `output_bytes`. Both happen within
/// one visit, because a server in a limited cgroup recalculates its bounds periodically.
fn answer_within(running: &Running, word: Word, output_bytes: usize) -> String {
    running.visit(move |server| {
        let view = server.view();
        view.clients.set_buffer_limits(output_bytes, 32 << 20);
        let (whitelist, _) = CommandWhitelist::parse("*");
        let asked = FourLetterRequest {
            caller: WordCaller { may_list_root: true, may_list_clients: true },
            word,
            mask: None,
            member_status: None,
            whitelist: &whitelist,
            now: view.now,
            last_step_ms: view.last_step_ms,
            directory_sizes: &|| (0, 0),
            space_warning: None,
            log_fault: None,
        };
        answer(asked, view.core, view.clients, view.info)
    })
}

/// Goal: a list is either complete or refused, and short answers are available at any limit.
/// Method: one client owns and watches ephemerals whose paths have 2 MB in total.
#[test]
fn words_that_need_too_much_memory_are_refused() {
    let running = run(&[]);
    let mut client = running.client();
    for number in 0..20 {
        let path = format!("/{number}{}", "p".repeat(100_000));
        let ephemeral =
            request(1, Op::CREATE, |out| encode_create(out, &path, None, &Acl::open(), 1, None));
        assert_eq!(call(&mut client, &ephemeral), 0);
        assert_eq!(call(&mut client, &get(2, &path, true)), 0);
    }
    for word in [Word::Wchc, Word::Wchp, Word::Dump] {
        assert!(answer_within(&running, word, 32 << 20).len() > 2_000_000, "{word}");
        assert!(is_refusal(&answer_within(&running, word, 4 << 20)), "{word}");
    }
    for word in [Word::Wchs, Word::Cons, Word::Stat, Word::Srvr] {
        assert!(!is_refusal(&answer_within(&running, word, 0)), "{word}");
    }
}
