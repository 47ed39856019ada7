//! The part of a service manager that keeps a server's connections and state between two processes.
//! `tests/hosts` has the same under a real systemd.

use std::fs::File;
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::{self, Receiver};

use zk_agent::sys::pass_fds;

use crate::process;

/// What a stopped server has left.
#[derive(Debug, Default)]
pub struct Kept {
    pub connection: Option<OwnedFd>,
    pub state: Option<Vec<u8>>,
}

/// Listens on `notify` in a server's folder.
#[derive(Debug)]
pub struct Manager {
    home: PathBuf,
    kept: Mutex<Receiver<Kept>>,
}

fn listen(socket: &OwnedFd, taken: &mpsc::Sender<Kept>) {
    let (mut kept, mut bytes) = (Kept::default(), [0; 4096]);
    loop {
        let (count, mut fds) = match pass_fds::receive(socket, &mut bytes) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            received => received.expect("a message"),
        };
        let text = String::from_utf8_lossy(&bytes[..count]);
        if text.starts_with("FDSTORE=1\nFDNAME=connection\n") {
            kept.connection = fds.pop();
        } else if text.starts_with("FDSTORE=1\nFDNAME=state\n") {
            let file = File::from(fds.pop().expect("a file"));
            let mut state = vec![0; file.metadata().expect("a size").len() as usize];
            file.read_exact_at(&mut state, 0).expect("its bytes");
            kept.state = Some(state);
        } else if text == "TAKE" {
            taken.send(std::mem::take(&mut kept)).expect("the test waits");
        } else if text == "END" {
            return;
        }
    }
}

impl Manager {
    pub fn new(home: &Path) -> Manager {
        let socket = UnixDatagram::bind(home.join("notify")).expect("a socket").into();
        let (taken, kept) = mpsc::channel();
        std::thread::spawn(move || listen(&socket, &taken));
        Manager { home: home.to_owned(), kept: Mutex::new(kept) }
    }

    fn send(&self, text: &str) -> std::io::Result<usize> {
        UnixDatagram::unbound()?.send_to(text.as_bytes(), self.home.join("notify"))
    }

    /// Takes what the server has sent until now.
    pub fn take(&self) -> Kept {
        self.send("TAKE").expect("the thread listens");
        self.kept.lock().expect("no panic").recv().expect("the thread answers")
    }

    /// The command that runs `program` with what was kept. Only a shell knows the id that it will have.
    pub fn command(&self, program: &Path, Kept { connection, state }: Kept) -> Command {
        let (mut command, mut names) = (process::command("sh"), Vec::new());
        let mut script = String::new();
        if let Some(fd) = connection {
            command.stdin(Stdio::from(fd));
            names.push("connection");
            script += "exec 3<&0 0</dev/null; ";
        }
        if let Some(bytes) = state {
            std::fs::write(self.home.join("state"), bytes).expect("a test can write its files");
            script += &format!("exec {}<state; ", 3 + names.len());
            names.push("state");
        }
        if !names.is_empty() {
            let (count, names) = (names.len(), names.join(":"));
            script += &format!("LISTEN_PID=$$ LISTEN_FDS={count} LISTEN_FDNAMES={names} ");
        }
        command.args(["-c", &(script + "exec \"$0\" \"$@\"")]).arg(program);
        command.env("NOTIFY_SOCKET", self.home.join("notify"));
        command
    }
}

impl Drop for Manager {
    fn drop(&mut self) {
        // The folder may be gone after a panic.
        let _ = self.send("END");
    }
}
