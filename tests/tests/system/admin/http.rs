//! A small HTTP client, and servers with an admin port.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;

use serde_json::Value;
use zk_tests::ensemble::TestEnsemble;
use zk_tests::fixture::RawSession;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::wait::DEADLINE;
use zk_tests::{record, wait};
use zk_wire::{Acl, Op};

/// The digest id of `alice:secret`.
pub const ALICE: &str = "alice:aYXlLOpEooaV1cRAvUL1fp9Qt7E=";
pub const AS_ALICE: &str = "Authorization: digest alice:secret";
pub const BY_ADDRESS: &str = "Authorization: ip";
/// The kernel chooses the port, and the server logs it.
pub const PORT_ON: [&str; 2] = ["admin.enableServer=true", "admin.serverPort=0"];

#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    head: String,
    pub body: Vec<u8>,
}

impl Answer {
    /// Reads one response; `has_body` is false after HEAD.
    pub fn read(from: &mut impl BufRead, has_body: bool) -> Answer {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(from.read_line(&mut head).unwrap() > 0, "the connection ended after {head:?}");
        }
        let mut answer = Answer { status: head[9..12].parse().unwrap(), head, body: Vec::new() };
        let length = if has_body { answer.header("content-length") } else { None };
        answer.body = vec![0; length.map_or(0, |text| text.parse().unwrap())];
        from.read_exact(&mut answer.body).unwrap();
        answer
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let mut fields = self.head.lines().filter_map(|line| line.split_once(": "));
        fields.find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("no JSON: {}", self.text()))
    }
}

/// An admin port.
#[derive(Clone, Copy)]
pub struct Admin(pub SocketAddr);

impl Admin {
    /// The port that a server has logged last with this page.
    pub fn logged(server: &TestServer, page: &str) -> Admin {
        wait::value("the server to log its port", || {
            let output = server.output();
            let line = output
                .lines()
                .rfind(|line| line.contains("listening url=") && line.ends_with(page))?;
            line.split('/').nth(2)?.parse().ok().map(Admin)
        })
    }

    pub fn of(server: &TestServer) -> Admin {
        Admin::logged(server, "/console/")
    }

    pub fn connect(self) -> BufReader<TcpStream> {
        let socket = TcpStream::connect(self.0).unwrap();
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        BufReader::new(socket)
    }

    pub fn raw(self, bytes: &[u8]) -> Answer {
        let mut link = self.connect();
        link.get_mut().write_all(bytes).unwrap();
        Answer::read(&mut link, !bytes.starts_with(b"HEAD"))
    }

    /// `line` is the method and the target.
    pub fn call(self, line: &str, headers: &[&str], body: &[u8]) -> Answer {
        self.raw(&request(line, headers, body))
    }

    pub fn get(self, target: &str) -> Answer {
        self.call(&format!("GET {target}"), &[], b"")
    }

    /// The JSON of a GET that must succeed.
    pub fn json(self, target: &str) -> Value {
        let answer = self.get(target);
        assert_eq!(answer.status, 200, "{target}: {}", answer.text());
        answer.json()
    }

    pub fn command(self, name: &str) -> Value {
        self.json(&format!("/commands/{name}"))
    }

    /// The value of a sample with exactly this name and these labels.
    pub fn metric(self, sample: &str) -> Option<f64> {
        let text = self.get("/metrics").text();
        text.lines().find_map(|line| line.strip_prefix(sample)?.strip_prefix(' ')?.parse().ok())
    }
}

pub fn request(line: &str, headers: &[&str], body: &[u8]) -> Vec<u8> {
    let mut head = format!("{line} HTTP/1.1\r\nContent-Length: {}\r\n", body.len());
    let host =
        (!headers.iter().any(|header| header.starts_with("Host:"))).then_some("Host: localhost");
    headers.iter().copied().chain(host).for_each(|header| head.extend([header, "\r\n"]));
    [head.as_bytes(), b"\r\n", body].concat()
}

/// Calls a unix socket of the admin port, which accepts any host name.
pub fn call_socket(path: &Path, line: &str, body: &[u8]) -> Answer {
    let mut link = BufReader::new(UnixStream::connect(path).unwrap());
    // Only a change needs the second header.
    let headers =
        &["Host: any", "X-Requested-With: a"][..if line.starts_with("GET") { 1 } else { 2 }];
    link.get_mut().write_all(&request(line, headers, body)).unwrap();
    Answer::read(&mut link, true)
}

/// Whether the other side has closed the connection, and has sent nothing more.
pub fn is_closed(link: &mut impl Read) -> bool {
    matches!(link.read(&mut [0]), Ok(0))
}

pub fn options(lines: &[&str]) -> TestServerOptions {
    TestServerOptions::new(ServerKind::Ours).lines(&PORT_ON).lines(lines)
}

/// A standalone server with further lines of zoo.cfg, and a session on it.
pub fn standalone(lines: &[&str]) -> (TestServer, Admin, RawSession) {
    let server = TestServer::start(options(lines));
    let admin = Admin::of(&server);
    let conn = RawSession::open(server.address());
    (server, admin, conn)
}

/// An ensemble of these roles that serves, its admin ports, and the index of its leader.
pub fn ensemble(roles: &[&'static str]) -> (TestEnsemble, Vec<Admin>, usize) {
    let kinds: Vec<_> = roles.iter().map(|role| (ServerKind::Ours, *role)).collect();
    let mut ensemble = TestEnsemble::start(&kinds, &PORT_ON);
    let leader = ensemble.wait_serving(roles.len());
    let admins = ensemble.servers.iter().map(Admin::of).collect();
    (ensemble, admins, leader)
}

/// Gives a znode an ACL with one entry for alice.
pub fn give_to_alice(conn: &mut RawSession, path: &str, perms: i32) {
    conn.ok(Op::SET_ACL, &record::set_acl(path, &[Acl::new(perms, "digest", ALICE)], -1));
}

/// Creates many znodes without waiting for each.
pub fn create_many(conn: &mut RawSession, paths: impl Iterator<Item = String>, data: &[u8]) {
    let paths: Vec<String> = paths.collect();
    for batch in paths.chunks(500) {
        batch.iter().for_each(|path| _ = conn.send(Op::CREATE, &record::create(path, data, 0)));
        batch.iter().for_each(|_| _ = conn.receive());
    }
}
