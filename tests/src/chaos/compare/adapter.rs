//! Drives Curator and kazoo, each in one process, so that all libraries share one workload and one
//! clock.
//!
//! Each session is a loopback connection to the adapter. Its first line is `SERVERS TIMEOUT_MS`.
//! Every later line is a call of [`ClientSession`], with the arguments separated by spaces. The
//! response is a line with `ok` and the resulting numbers, or with `bad-version`, `no-node`,
//! `node-exists` or `unknown`.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;

use super::programs;
use super::session::{CallError, ClientSession, LOCK_WAIT, NativeSession};
use crate::process::{self, TestProcess};
use crate::wait;

// Fixed ports are safe, because every trial has its own network namespace.
const CURATOR_PORT: u16 = 7001;
const KAZOO_PORT: u16 = 7002;

/// The library that a client uses.
#[derive(Clone, Copy, Debug)]
pub enum ClientLibrary {
    Curator,
    Kazoo,
    Libzkclient,
}

impl ClientLibrary {
    pub const ALL: [ClientLibrary; 3] = [Self::Curator, Self::Kazoo, Self::Libzkclient];

    /// Opens a session. The adapters must have been started.
    pub fn open(self, servers: &str, timeout_ms: i32) -> Box<dyn ClientSession> {
        let port = match self {
            Self::Curator => CURATOR_PORT,
            Self::Kazoo => KAZOO_PORT,
            Self::Libzkclient => return Box::new(NativeSession::open(servers, timeout_ms)),
        };
        let stream = wait::value("the adapter listens", || {
            TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok()
        });
        let mut session = AdapterSession(BufReader::new(stream));
        session.send(&format!("{servers} {timeout_ms}"));
        Box::new(session)
    }
}

/// Starts both adapters, with their logs in `logs`.
pub fn start(logs: &Path) -> [TestProcess; 2] {
    let java = programs::java("CuratorAdapter");
    let mut curator = process::command(&java[0]);
    curator.args(&java[1..]).arg(CURATOR_PORT.to_string());
    let mut kazoo = process::command(programs::python());
    kazoo.arg(programs::scripts().join("kazoo_adapter.py")).arg(KAZOO_PORT.to_string());
    [
        TestProcess::spawn(&mut curator, &logs.join("curator.log")),
        TestProcess::spawn(&mut kazoo, &logs.join("kazoo.log")),
    ]
}

struct AdapterSession(BufReader<TcpStream>);

impl AdapterSession {
    fn send(&mut self, line: &str) {
        self.0.get_mut().write_all(format!("{line}\n").as_bytes()).expect("the adapter is running");
    }

    fn call(&mut self, request: &str) -> Result<Vec<i64>, CallError> {
        self.send(request);
        let mut response = String::new();
        self.0.read_line(&mut response).expect("the adapter is running");
        let mut words = response.split_whitespace();
        match words.next() {
            Some("ok") => {
                Ok(words.map(|word| word.parse().expect("the value is a number")).collect())
            }
            Some("bad-version") => Err(CallError::BadVersion),
            Some("no-node") => Err(CallError::NoNode),
            Some("node-exists") => Err(CallError::NodeExists),
            Some("unknown") => Err(CallError::Unknown),
            _ => panic!("the adapter answered {request:?} with {response:?}"),
        }
    }
}

impl ClientSession for AdapterSession {
    fn id(&mut self) -> Result<i64, CallError> {
        Ok(self.call("id")?[0])
    }

    fn create(&mut self, path: &str) -> Result<(), CallError> {
        self.call(&format!("create {path}")).map(drop)
    }

    fn delete(&mut self, path: &str) -> Result<(), CallError> {
        self.call(&format!("delete {path}")).map(drop)
    }

    fn set(&mut self, path: &str, value: i64, expected: i32) -> Result<i32, CallError> {
        Ok(self.call(&format!("set {path} {value} {expected}"))?[0] as i32)
    }

    fn get(&mut self, path: &str) -> Result<(i64, i32), CallError> {
        let numbers = self.call(&format!("get {path}"))?;
        Ok((numbers[0], numbers[1] as i32))
    }

    fn sync(&mut self) -> Result<(), CallError> {
        self.call("sync").map(drop)
    }

    fn lock(&mut self, path: &str) -> Result<bool, CallError> {
        Ok(self.call(&format!("lock {path} {}", LOCK_WAIT.as_millis()))? == [1])
    }

    fn holds(&mut self) -> bool {
        self.call("holds").is_ok_and(|numbers| numbers == [1])
    }

    fn unlock(&mut self) -> Result<(), CallError> {
        self.call("unlock").map(drop)
    }
}
