//! A proxy with which a test cuts a client's connection, and decides when it may reconnect.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};

use zk_wire::connect::ConnectResponse;
use zk_wire::{Op, Reader};

use crate::fixture::RawSession;

/// A running proxy for one client. While it is closed, it accepts connections but stays silent.
pub struct Gate {
    /// A client that knows both addresses reconnects without a pause.
    pub addresses: [SocketAddr; 2],
    shared: Arc<GateShared>,
}

struct GateShared {
    server: SocketAddr,
    state: Mutex<GateState>,
    opened: Condvar,
}

#[derive(Default)]
struct GateState {
    is_closed: bool,
    is_stopped: bool,
    sockets: Vec<TcpStream>,
    session: Option<ConnectResponse>,
}

impl Gate {
    pub fn start(server: SocketAddr) -> Gate {
        let shared =
            Arc::new(GateShared { server, state: Mutex::default(), opened: Condvar::new() });
        let addresses = [(); 2].map(|()| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap();
            let shared = shared.clone();
            std::thread::spawn(move || while shared.accept(&listener) {});
            address
        });
        Gate { addresses, shared }
    }

    /// Cuts the current connection, and keeps later ones waiting.
    pub fn close(&self) {
        let mut state = self.shared.state.lock().unwrap();
        state.is_closed = true;
        for socket in state.sockets.drain(..) {
            let _ = socket.shutdown(Shutdown::Both);
        }
    }

    pub fn open(&self) {
        self.shared.state.lock().unwrap().is_closed = false;
        self.shared.opened.notify_all();
    }

    /// Ends the client's latest session on the server. Close the gate first.
    pub fn expire(&self) {
        let session = self.shared.state.lock().unwrap().session.take().expect("there is a session");
        let mut conn =
            RawSession::reattach(self.shared.server, &session, session.timeout_ms).unwrap();
        let id = session.session_id;
        assert_eq!(conn.session.session_id, id, "the server did not resume session {id:#x}");
        conn.send(Op::CLOSE_SESSION, &[]);
        assert!(conn.receive_or_end().is_some(), "the server did not close session {id:#x}");
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        self.shared.state.lock().unwrap().is_stopped = true;
        self.open();
        // Wake up the threads that are blocked in `accept`.
        for address in self.addresses {
            drop(TcpStream::connect(address));
        }
    }
}

impl GateShared {
    /// Forwards the next connection. Returns false once the gate is dropped.
    fn accept(self: &Arc<GateShared>, listener: &TcpListener) -> bool {
        let (near, _) = listener.accept().unwrap();
        let state = self.state.lock().unwrap();
        let mut state = self.opened.wait_while(state, |state| state.is_closed).unwrap();
        if state.is_stopped {
            return false;
        }
        let far = TcpStream::connect(self.server).unwrap();
        let [near_copy, far_copy] = [&near, &far].map(|socket| {
            socket.set_nodelay(true).unwrap();
            state.sockets.push(socket.try_clone().unwrap());
            socket.try_clone().unwrap()
        });
        std::thread::spawn(move || forward(near_copy, far_copy));
        let shared = self.clone();
        std::thread::spawn(move || {
            // An error means that the connection has ended, which `forward` passes on.
            let _ = shared.forward_session(&far, &near);
            forward(far, near);
        });
        true
    }

    fn forward_session(&self, mut from: &TcpStream, mut to: &TcpStream) -> std::io::Result<()> {
        let mut length = [0; 4];
        from.read_exact(&mut length)?;
        let mut body = vec![0; u32::from_be_bytes(length) as usize];
        from.read_exact(&mut body)?;
        let session = ConnectResponse::decode(&mut Reader::new(&body)).unwrap();
        self.state.lock().unwrap().session = Some(session);
        to.write_all(&[&length[..], &body].concat())
    }
}

fn forward(mut from: TcpStream, mut to: TcpStream) {
    let _ = std::io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Both);
}
