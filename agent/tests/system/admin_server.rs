//! Runs a standalone server with an admin port, an admin socket and a superuser.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use sha1::{Digest, Sha1};
use zk_wire::request::encode_auth;
use zk_wire::{Code, Op};

use crate::event_loop::{handshake, receive, request};
use crate::support::{ConfigDir, PATIENCE, wait_until};

/// Returns the `digest` identity of a user whose password is `secret`.
pub fn digest(user: &str) -> String {
    format!("{user}:{}", BASE64_STANDARD.encode(Sha1::digest(format!("{user}:secret"))))
}

pub struct AdminServer {
    process: Child,
    dir: ConfigDir,
}

impl Drop for AdminServer {
    fn drop(&mut self) {
        let _ = (self.process.kill(), self.process.wait());
    }
}

impl AdminServer {
    /// Starts a server that trusts the loopback address as a proxy, and waits until it serves.
    pub fn start(settings: &[&str]) -> AdminServer {
        let dir = ConfigDir::new();
        let text = format!(
            "dataDir=@/data\nforceSync=no\nclientPortAddress=127.0.0.1\nclientPort=0\n\
             admin.serverPort=0\nagent.adminSocket=@/admin.sock\nadmin.trustedProxies=127.0.0.1\n\
             IPAuthenticationProvider.usexforwardedfor=true\n\
             DigestAuthenticationProvider.superDigest={}\n{}\n",
            digest("super"),
            settings.join("\n")
        );
        let log = File::create(dir.path().join("log")).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_zk-agent"));
        command.arg("--config").arg(dir.file(text.as_bytes())).env_remove("RUST_LOG");
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        let server = AdminServer { process: command.spawn().unwrap(), dir };
        server.write(Op::PING, |_| {});
        server
    }

    /// Sends a request to the client port as the superuser, and checks that it succeeds.
    pub fn write(&self, op: Op, body: impl FnOnce(&mut Vec<u8>)) {
        let mut stream = self.connect("start: serving address=127.0.0.1:");
        stream.write_all(&handshake()).unwrap();
        receive(&mut stream);
        let login = request(-4, Op::AUTH, |out| encode_auth(out, "digest", b"super:secret"));
        for frame in [login, request(1, op, body), request(2, Op::CLOSE_SESSION, |_| {})] {
            stream.write_all(&frame).unwrap();
            assert_eq!(receive(&mut stream)[12..16], Code::OK.0.to_be_bytes());
        }
    }

    /// Sends an HTTP/1.0 request, and returns the status code and the body of the response. `head`
    /// has the request line and the headers.
    pub fn request(&self, uses_socket: bool, head: &str) -> (u16, String) {
        if uses_socket {
            let socket = UnixStream::connect(self.dir.path().join("admin.sock")).unwrap();
            socket.set_read_timeout(Some(PATIENCE)).unwrap();
            exchange(socket, head)
        } else {
            exchange(self.connect("admin: listening url=http://127.0.0.1:"), head)
        }
    }

    /// Connects to the port that follows `prefix` in the log.
    fn connect(&self, prefix: &str) -> TcpStream {
        let mut port = None;
        wait_until(prefix, || {
            let log = fs::read_to_string(self.dir.path().join("log")).unwrap();
            let rest = log.split_once(prefix).and_then(|(_, rest)| rest.split_once([' ', '/']));
            port = rest.map(|(digits, _)| digits.parse().unwrap());
            port.is_some()
        });
        let stream = TcpStream::connect(("127.0.0.1", port.unwrap())).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    }
}

fn exchange(mut stream: impl Read + Write, head: &str) -> (u16, String) {
    stream.write_all(format!("{head}\r\n").as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}
