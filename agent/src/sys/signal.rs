//! Receives stop and reload signals through a pollable descriptor instead of a signal handler.

use std::io;
use std::os::fd::{AsRawFd, RawFd};

use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

/// The action that a signal requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignalRequest {
    /// Shut down cleanly (SIGTERM or SIGINT). A second signal stops the server immediately.
    Stop,
    /// Reload the settings (SIGHUP).
    Reload,
}

/// A signalfd that receives SIGTERM, SIGINT and SIGHUP.
pub struct SignalReceiver {
    fd: SignalFd,
    set: SigSet,
    failed: bool,
}

impl SignalReceiver {
    /// Blocks the signals and opens the descriptor. Call this before spawning any threads, so that
    /// they inherit the signal mask.
    pub fn open() -> io::Result<SignalReceiver> {
        let mut set = SigSet::empty();
        for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP] {
            set.add(signal);
        }
        set.thread_block()?;
        let fd = SignalFd::with_flags(&set, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?;
        Ok(SignalReceiver { fd, set, failed: false })
    }

    /// Unblocks the signals in this thread, which restores their default behavior.
    pub fn release(&self) {
        let _ = self.set.thread_unblock();
    }

    /// Returns the request for the next pending signal, if any.
    pub fn next_request(&mut self) -> Option<SignalRequest> {
        let read = self.fd.read_signal();
        self.failed = read.is_err();
        let info = read.ok().flatten()?;
        Some(match Signal::try_from(info.ssi_signo as i32) {
            Ok(Signal::SIGHUP) => SignalRequest::Reload,
            _ => SignalRequest::Stop,
        })
    }

    /// Returns whether the last read failed. If so, a signal may still be pending, and the poll
    /// will not report it again.
    pub fn failed(&self) -> bool {
        self.failed
    }
}

impl AsRawFd for SignalReceiver {
    fn as_raw_fd(&self) -> RawFd {
        self.fd.as_raw_fd()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::signal::raise;

    /// Method: replace the signalfd with a write-only descriptor.
    #[test]
    fn a_look_that_fails_is_noticed() {
        let mut signals = SignalReceiver::open().unwrap();
        assert_eq!((signals.next_request(), signals.failed()), (None, false));
        let unreadable = std::fs::File::options().write(true).open("/dev/null").unwrap();
        // SAFETY: both descriptors are open, and no pointers are passed.
        let duplicate = unsafe { libc::dup2(unreadable.as_raw_fd(), signals.fd.as_raw_fd()) };
        assert_eq!(duplicate, signals.fd.as_raw_fd());
        assert_eq!((signals.next_request(), signals.failed()), (None, true));
    }

    #[test]
    fn signals_arrive_as_words() {
        let mut signals = SignalReceiver::open().unwrap();
        assert_eq!(signals.next_request(), None);
        raise(Signal::SIGHUP).unwrap();
        assert_eq!(signals.next_request(), Some(SignalRequest::Reload));
        raise(Signal::SIGTERM).unwrap();
        assert_eq!(signals.next_request(), Some(SignalRequest::Stop));
        assert_eq!(signals.next_request(), None);
    }
}
