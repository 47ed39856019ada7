//! A proxy that acts on chosen messages of a client: it loses them, or ends the session there.
//!
//! Requests and their replies are counted together, those with positive xids only. Each new connection goes
//! to the next server.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};

use zk_wire::connect::ConnectResponse;
use zk_wire::{Op, Reader};

use crate::fixture::Conn;

/// Runs that go on side by side.
const AT_ONCE: usize = 16;

/// What happens at a chosen message.
#[derive(Clone)]
pub enum Mishap {
    /// The connection is cut in its place.
    Loss,
    /// The same, and the session has ended when the client returns.
    Expiry,
    /// This is called, and the message goes on.
    Call(Arc<dyn Fn() + Send + Sync>),
}

struct Shared {
    servers: Vec<SocketAddr>,
    chosen: Vec<usize>,
    mishap: Mishap,
    count: AtomicUsize,
    /// It is locked while the session is ended, so that its client does not return too early.
    session: Mutex<Option<ConnectResponse>>,
    is_stopped: AtomicBool,
}

/// The proxy. It takes no more connections once it is dropped.
pub struct Proxy {
    /// Where the client connects.
    pub address: SocketAddr,
    /// A path that no other run uses.
    pub path: String,
    shared: Arc<Shared>,
}

impl Shared {
    /// Whether the connection goes on with this message.
    fn passes(&self) -> bool {
        if !self.chosen.contains(&self.count.fetch_add(1, SeqCst)) {
            return true;
        }
        match &self.mishap {
            Mishap::Loss => {}
            Mishap::Expiry => {
                let locked = self.session.lock().unwrap();
                let session = locked.as_ref().expect("it has sent a request");
                let mut conn =
                    Conn::reattach(self.servers[0], session, session.timeout_ms).unwrap();
                conn.send(Op::CLOSE_SESSION, &[]);
                conn.receive_or_end();
            }
            Mishap::Call(call) => call(),
        }
        matches!(self.mishap, Mishap::Call(_))
    }

    fn pass(&self, mut from: TcpStream, mut to: TcpStream, is_from_server: bool) {
        let (mut length, mut is_first) = ([0; 4], true);
        while from.read_exact(&mut length).is_ok() {
            let mut body = vec![0; u32::from_be_bytes(length) as usize];
            if from.read_exact(&mut body).is_err() {
                break;
            }
            if is_first && is_from_server {
                let session = ConnectResponse::decode(&mut Reader::new(&body)).unwrap();
                self.session.lock().unwrap().get_or_insert(session);
            }
            let counts = !std::mem::take(&mut is_first) && body[0] < 0x80;
            if counts && !self.passes() || to.write_all(&[&length[..], &body].concat()).is_err() {
                break;
            }
        }
        [from, to].iter().for_each(|stream| _ = stream.shutdown(Shutdown::Both));
    }
}

impl Proxy {
    /// Starts a proxy that acts at the messages with these numbers.
    pub fn start(servers: &[SocketAddr], chosen: &[usize], mishap: Mishap) -> Proxy {
        static RUNS: AtomicUsize = AtomicUsize::new(0);
        let (listener, run) =
            (TcpListener::bind("127.0.0.1:0").unwrap(), RUNS.fetch_add(1, SeqCst));
        let (count, session, is_stopped) = Default::default();
        let (servers, chosen) = (servers.to_vec(), chosen.to_vec());
        let path = format!("/{run}-at-{chosen:?}");
        let shared = Arc::new(Shared { servers, chosen, mishap, count, session, is_stopped });
        let proxy = Proxy { address: listener.local_addr().unwrap(), path, shared: shared.clone() };
        std::thread::spawn(move || {
            let accepted =
                listener.incoming().flatten().take_while(|_| !shared.is_stopped.load(SeqCst));
            for (near, server) in accepted.zip(shared.servers.iter().cycle().skip(run % 3)) {
                drop(shared.session.lock());
                let Ok(far) = TcpStream::connect(server) else { return };
                let [near2, far2] = [&near, &far].map(|it| it.try_clone().unwrap());
                for (from, to, is_from_server) in [(near, far, false), (far2, near2, true)] {
                    let shared = shared.clone();
                    to.set_nodelay(true).unwrap();
                    std::thread::spawn(move || shared.pass(from, to, is_from_server));
                }
            }
        });
        proxy
    }

    /// The number of messages so far.
    pub fn count(&self) -> usize {
        self.shared.count.load(SeqCst)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, SeqCst);
        // This wakes the thread that accepts.
        drop(TcpStream::connect(self.address));
    }
}

/// Calls `run` without a chosen message, where it returns their number. Then with each one, and with
/// `pairs` also with each pair.
pub fn for_each_message(pairs: bool, run: impl Fn(&[usize]) -> usize + Sync) {
    let count = run(&[]);
    assert!(count >= 2, "{count} messages");
    let mut cases: Vec<_> = (0..count).map(|first| vec![first]).collect();
    for first in (0..count).filter(|_| pairs) {
        // A repetition adds messages.
        cases.extend((first + 1..count + 4).map(|second| vec![first, second]));
    }
    let cases = Mutex::new(cases.iter());
    let next = || cases.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| std::iter::from_fn(next).for_each(|chosen| _ = run(chosen)));
        }
    });
}
