//! Emulates systemd's file descriptor store, which preserves a server's connections and state
//! across a restart.
//!
//! The tests in `tests/hosts` cover the same feature with a real systemd.

use std::ffi::OsStr;
use std::fs::File;
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex};

use zk_agent::sys::pass_fds;

use crate::process;

/// The connections and state that a stopped server has stored with the service manager.
#[derive(Debug, Default)]
pub struct StoredHandover {
    pub connection: Option<OwnedFd>,
    pub state: Option<Vec<u8>>,
}

/// A fake service manager that listens on the `notify` socket in a server's directory.
#[derive(Debug)]
pub struct FakeServiceManager {
    home: PathBuf,
    stored: Arc<Mutex<StoredHandover>>,
    /// Receives a message each time the listener thread has processed `SYNC`.
    synced: Mutex<Receiver<()>>,
}

fn listen(socket: &OwnedFd, stored: &Mutex<StoredHandover>, synced: &mpsc::Sender<()>) {
    let mut bytes = [0; 4096];
    loop {
        let (count, mut fds) = match pass_fds::receive(socket, &mut bytes) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            received => received.expect("cannot receive a notification"),
        };

        let text = String::from_utf8_lossy(&bytes[..count]);
        let mut stored = stored.lock().expect("mutex poisoned");
        match Vec::from_iter(text.lines())[..] {
            ["FDSTORE=1", "FDNAME=connection", ..] => stored.connection = fds.pop(),
            ["FDSTORE=1", "FDNAME=state", ..] => {
                let file = File::from(fds.pop().expect("FDSTORE=1 was sent without a descriptor"));
                let mut state =
                    vec![0; file.metadata().expect("cannot stat the state file").len() as usize];
                file.read_exact_at(&mut state, 0).expect("cannot read the state file");
                stored.state = Some(state);
            }
            ["FDSTOREREMOVE=1", "FDNAME=connection"] => stored.connection = None,
            ["FDSTOREREMOVE=1", "FDNAME=state"] => stored.state = None,
            ["SYNC"] => synced.send(()).expect("the service manager was dropped"),
            ["END"] => return,
            _ => {}
        }
    }
}

impl FakeServiceManager {
    pub fn new(home: &Path) -> FakeServiceManager {
        let socket = UnixDatagram::bind(home.join("notify"))
            .expect("cannot bind the notification socket")
            .into();
        let (sender, synced) = mpsc::channel();
        let stored = Arc::<Mutex<StoredHandover>>::default();
        let shared = stored.clone();
        std::thread::spawn(move || listen(&socket, &shared, &sender));
        FakeServiceManager { home: home.to_owned(), stored, synced: Mutex::new(synced) }
    }

    fn send(&self, text: &str) -> std::io::Result<usize> {
        UnixDatagram::unbound()?.send_to(text.as_bytes(), self.home.join("notify"))
    }

    /// Waits until all notifications sent so far have been processed, and takes the stored data.
    pub fn take(&self) -> StoredHandover {
        self.send("SYNC").expect("cannot send to the notification socket");
        self.synced.lock().expect("mutex poisoned").recv().expect("the listener thread has exited");
        std::mem::take(&mut self.stored.lock().expect("mutex poisoned"))
    }

    /// Returns a command that runs `program` and passes `stored` to it.
    ///
    /// As with systemd, the data remains in the store until the server removes it. The command uses
    /// a shell because `LISTEN_PID` must be set to the ID of the new process.
    pub fn command(&self, program: impl AsRef<OsStr>, stored: StoredHandover) -> Command {
        let mut command = process::command("sh");
        let mut names = Vec::new();
        let mut script = String::new();
        if let Some(fd) = &stored.connection {
            command.stdin(Stdio::from(fd.try_clone().expect("cannot duplicate the descriptor")));
            names.push("connection");
            script += "exec 3<&0 0</dev/null; ";
        }
        if let Some(bytes) = &stored.state {
            std::fs::write(self.home.join("state"), bytes)
                .expect("cannot write to the test directory");
            script += &format!("exec {}<state; ", 3 + names.len());
            names.push("state");
        }
        if !names.is_empty() {
            let count = names.len();
            let names = names.join(":");
            script += &format!("LISTEN_PID=$$ LISTEN_FDS={count} LISTEN_FDNAMES={names} ");
        }

        *self.stored.lock().expect("mutex poisoned") = stored;
        command.args(["-c", &(script + "exec \"$0\" \"$@\"")]).arg(program);
        command.current_dir(&self.home).env("NOTIFY_SOCKET", self.home.join("notify"));
        command
    }
}

impl Drop for FakeServiceManager {
    fn drop(&mut self) {
        // The directory may already have been removed after a panic.
        let _ = self.send("END");
    }
}
