//! Hands client connections over from a stopping server process to its successor.
//!
//! The service manager stores two things during the restart. `state` is a sealed in-memory file.
//! `connection` is a socket pair in which the client sockets are queued. They are not stored
//! individually, because systemd compares each new descriptor with all the ones that it already
//! has.
//!
//! This module never shuts a socket down. If anything fails, the connection's last descriptor is
//! closed and the client reconnects.
//!
//! The sockets can be taken out of the pair only once, and only together with their own state. No
//! two processes can therefore encrypt with the same TLS key and sequence number.

mod tls_state;
pub mod state;

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::log_events::NOT_ADOPTED;
use crate::net::socket_activation::{CONNECTION, STATE};
use crate::service::systemd::SystemdNotifier;
use crate::settings::admission::{AdmissionChange, AdmissionFingerprint};
use crate::sys::{clock, pass_fds};
use state::{HandoverDecodeError, HandoverState, SavedConnection};

/// The maximum size of the handover state. Connections that do not fit are closed.
pub const STATE_BYTES_MAX: usize = 256 << 20;
/// The reason for closing a connection whose hold has expired.
pub const TOO_LATE: &str = "startup took longer than the time limit for holding connections";

/// Stores the handover state and the client sockets with the service manager.
///
/// # Errors
/// Fails if the kernel cannot allocate a file descriptor or memory.
pub fn store(
    systemd: &SystemdNotifier,
    state: &HandoverState,
    sockets: &[OwnedFd],
) -> io::Result<()> {
    let sockets = Vec::from_iter(sockets.iter().map(AsRawFd::as_raw_fd));
    let pair_ends = pass_fds::park(&sockets, state.socket_label())?;
    let file = pass_fds::sealed_file("zk-agent-state", &state.encode())?;
    systemd.store_fds(CONNECTION, &Vec::from_iter(pair_ends.iter().map(AsFd::as_fd)))?;
    systemd.store_fds(STATE, &[file.as_fd()])
}

/// The connections inherited from the previous process, which wait while the server loads its data.
pub struct InheritedConnections {
    /// The handover state, without the connections. The expiry thread owns those.
    state: HandoverState,
    loaded: mpsc::Sender<()>,
    expiry_thread: JoinHandle<Vec<(SavedConnection, OwnedFd)>>,
    count: usize,
}

/// The connections that the new server may take over.
pub struct AdoptedConnections {
    /// The header of the core's state.
    pub head: Vec<u8>,
    /// The settings under which the TLS connections were admitted. They have not been checked yet.
    pub tls_admission: AdmissionFingerprint,
    /// The SASL users of the previous process. The connections' logins have not been checked yet.
    pub users: BTreeSet<u64>,
    pub conns: Vec<(SavedConnection, OwnedFd)>,
}

/// The reason why the inherited connections cannot be used.
#[derive(Debug, thiserror::Error)]
enum HandoverAdoptError {
    #[error("cannot receive the sockets: {0}")]
    ReceiveSockets(io::Error),
    #[error("the service manager passed no state file, or more than one")]
    NoUniqueState,
    #[error("cannot read the state file: {0}")]
    ReadState(io::Error),
    #[error("the state file is too large ({bytes} bytes)")]
    StateTooLarge { bytes: u64 },
    #[error(transparent)]
    Decode(HandoverDecodeError),
    /// The authentication or access control settings have changed.
    #[error(transparent)]
    SettingsChanged(AdmissionChange),
    #[error(
        "the handover file lists {expected} connections, but a different number of sockets arrived"
    )]
    SocketCountMismatch { expected: usize },
    #[error("the sockets were stored with another state file")]
    ForeignSockets,
    #[error("cannot start a thread for the inherited connections: {0}")]
    SpawnThread(io::Error),
}

/// Logs the reason for closing connections that were inherited from the previous process.
pub fn log_not_adopted(connections: usize, reason: &str) {
    log::warn!("{NOT_ADOPTED} connections={connections} reason={reason:?}");
}

impl InheritedConnections {
    /// Receives the connections from the descriptors named `connection` and `state`. If they cannot
    /// be used, this logs the reason and closes them.
    ///
    /// `descriptors` is the number of file descriptors available for clients.
    pub fn take(
        passed: Vec<(String, OwnedFd)>,
        admission: &AdmissionFingerprint,
        descriptors: u64,
    ) -> Option<InheritedConnections> {
        if passed.is_empty() {
            return None;
        }

        let (files, pair_ends): (Vec<_>, Vec<_>) =
            passed.into_iter().partition(|(name, _)| name == STATE);
        let state = read_state(files);
        let expected = state.as_ref().map_or(0, |state| state.conns.len());
        // If a message exceeded the open file limit, the kernel would install only some of its
        // descriptors, and there would be no way to close them.
        if expected as u64 > descriptors {
            log_not_adopted(
                expected,
                &format!("the open file limit allows only {descriptors} connections"),
            );
            return None;
        }

        let sockets = pass_fds::unpark(&Vec::from_iter(pair_ends.into_iter().map(|(_, fd)| fd)));
        let count = sockets.as_ref().map_or(0, Vec::len);
        let inherited = sockets.map_err(HandoverAdoptError::ReceiveSockets).and_then(|sockets| {
            let mut state = state?;
            state.admission.check(admission).map_err(HandoverAdoptError::SettingsChanged)?;
            if state.conns.len() != count {
                return Err(HandoverAdoptError::SocketCountMismatch {
                    expected: state.conns.len(),
                });
            }
            if sockets.iter().any(|(label, _)| *label != state.socket_label()) {
                return Err(HandoverAdoptError::ForeignSockets);
            }
            let sockets = sockets.into_iter().map(|(_, socket)| socket);
            let conns = std::mem::take(&mut state.conns).into_iter().zip(sockets).collect();
            InheritedConnections::start_expiry_thread(state, conns)
                .map_err(HandoverAdoptError::SpawnThread)
        });
        inherited.inspect_err(|error| log_not_adopted(count, &error.to_string())).ok()
    }

    /// Starts a thread that closes each connection whose hold expires while the data is being
    /// loaded.
    fn start_expiry_thread(
        state: HandoverState,
        mut conns: Vec<(SavedConnection, OwnedFd)>,
    ) -> io::Result<InheritedConnections> {
        conns.sort_by_key(|(conn, _)| std::cmp::Reverse(conn.due_ms));
        let count = conns.len();

        let (loaded, loaded_receiver) = mpsc::channel();
        let expiry_thread =
            std::thread::Builder::new().name("handover".to_owned()).spawn(move || {
                while let Some((conn, _)) = conns.last() {
                    let left_ms = conn.due_ms.saturating_sub(clock::now().mono_ms).max(0);
                    match loaded_receiver.recv_timeout(Duration::from_millis(left_ms as u64)) {
                        Err(RecvTimeoutError::Timeout) => {
                            conns.pop();
                        }
                        _ => break,
                    }
                }
                conns
            })?;
        Ok(InheritedConnections { state, loaded, expiry_thread, count })
    }

    /// Closes all connections and logs the reason.
    pub fn discard(self, reason: &str) {
        drop(self.loaded);
        drop(self.expiry_thread.join().expect("a panic aborts the process"));
        log_not_adopted(self.count, reason);
    }

    /// Returns the connections that can still be adopted once the data has been loaded. `directory`
    /// is the ID of the data directory.
    pub fn on_loaded(self, directory: u128) -> Option<AdoptedConnections> {
        drop(self.loaded);
        let mut conns = self.expiry_thread.join().expect("a panic aborts the process");
        let now_ms = clock::now().mono_ms;
        conns.retain(|(conn, _)| conn.due_ms > now_ms);

        if self.state.directory != directory {
            log_not_adopted(self.count, "the saved connections belong to another data directory");
            return None;
        }
        if conns.len() < self.count {
            log_not_adopted(self.count - conns.len(), TOO_LATE);
        }
        let tls_admission = self.state.tls.map(|tls| tls.admission).unwrap_or_default();
        let users = self.state.admission.users;
        let adopted = AdoptedConnections { head: self.state.head, tls_admission, users, conns };
        (!adopted.conns.is_empty()).then_some(adopted)
    }
}

fn read_state(mut files: Vec<(String, OwnedFd)>) -> Result<HandoverState, HandoverAdoptError> {
    if files.len() != 1 {
        return Err(HandoverAdoptError::NoUniqueState);
    }
    let (_, fd) = files.remove(0);
    let file = File::from(fd);

    let length = file.metadata().map_err(HandoverAdoptError::ReadState)?.len();
    if length > 2 * STATE_BYTES_MAX as u64 {
        return Err(HandoverAdoptError::StateTooLarge { bytes: length });
    }
    let mut bytes = vec![0; length as usize];
    file.read_exact_at(&mut bytes, 0).map_err(HandoverAdoptError::ReadState)?;
    HandoverState::decode(&bytes).map_err(HandoverAdoptError::Decode)
}
