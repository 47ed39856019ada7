//! Starts a server on a stored handover state, with new sockets in place of the recorded ones.

use std::fs;
use std::io::IoSlice;
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsRawFd, OwnedFd};

use nix::sys::socket::{
    AddressFamily, ControlMessage, MsgFlags, SockFlag, SockType, sendmsg, socketpair,
};
use serde_json::Value;
use zk_tests::process::TestProcess;
use zk_tests::program::agent_binary;
use zk_tests::raw::{RawConnection, RawReply};
use zk_tests::service_manager::{FakeServiceManager, StoredHandover};
use zk_wire::Op;

use super::checks::as_of_now;
use super::unpacked::Unpacked;
use super::znodes::unhex;

/// An xid that the recorded clients had not reached.
const XID: i32 = 1000;

/// Starts the server of the archive `handover`. Returns it with its service manager, and the
/// clients' ends of its `N` connections.
pub fn adopt_connections<const N: usize>(
    files: &Unpacked,
    recorded: &Value,
) -> ((TestProcess, FakeServiceManager), [TcpStream; N]) {
    files.relocate("handover/zoo.cfg", "handover");
    let mut accepted = Vec::new();
    let clients = std::array::from_fn(|_| {
        let (client, server) = connected_sockets();
        accepted.push(server);
        client
    });
    let message = unhex(recorded["message"].as_str().unwrap());
    let stored = StoredHandover {
        connection: Some(park_with_message(&accepted, &message)),
        state: Some(as_of_now(&fs::read(files.path("handover/state")).unwrap())),
    };
    let manager = FakeServiceManager::new(&files.path("handover"));
    let mut command = manager.command(agent_binary(), stored);
    let server = TestProcess::spawn(command.args(["--config", "zoo.cfg"]), &files.path("output"));
    ((server, manager), clients)
}

/// Returns the connecting end and the nonblocking accepted end of a new connection on loopback.
pub fn connected_sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let connecting = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (accepted, _) = listener.accept().unwrap();
    accepted.set_nonblocking(true).unwrap();
    (connecting, accepted)
}

/// Queues sockets in a socket pair, and returns the receiving end.
///
/// This sends the release's own message, because `pass_fds::park` would use the current format.
fn park_with_message(sockets: &[TcpStream], message: &[u8]) -> OwnedFd {
    let (sender, receiver) =
        socketpair(AddressFamily::Unix, SockType::SeqPacket, None, SockFlag::SOCK_CLOEXEC).unwrap();
    let fds = Vec::from_iter(sockets.iter().map(AsRawFd::as_raw_fd));
    let rights = [ControlMessage::ScmRights(&fds)];
    let bytes = [IoSlice::new(message)];
    sendmsg::<()>(sender.as_raw_fd(), &bytes, &rights, MsgFlags::empty(), None).unwrap();
    receiver
}

#[track_caller]
pub fn receive(client: &mut RawConnection) -> RawReply {
    RawReply::parse(&client.frame().expect("the connection was closed"))
}

#[track_caller]
pub fn call(client: &mut RawConnection, op: Op, body: &[u8]) -> RawReply {
    client.send_request(XID, op, body);
    receive(client)
}
