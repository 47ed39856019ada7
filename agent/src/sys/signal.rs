//! The operator's signals, as a descriptor that the loop polls: they have no handler.

use std::io;
use std::os::fd::{AsRawFd, RawFd};

use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

/// What a signal requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// SIGTERM or SIGINT: stop cleanly; the second time: stop at once.
    Stop,
    /// SIGHUP: read the settings again.
    Reload,
}

/// The descriptor that signals arrive on.
pub struct Signals {
    fd: SignalFd,
    set: SigSet,
    failed: bool,
}

impl Signals {
    /// Blocks the signals for this thread and all that it starts later, so call it first.
    pub fn open() -> io::Result<Signals> {
        let mut set = SigSet::empty();
        for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP] {
            set.add(signal);
        }
        set.thread_block()?;
        let fd = SignalFd::with_flags(&set, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?;
        Ok(Signals { fd, set, failed: false })
    }

    /// Gives the signals their usual effect back, for this thread.
    pub fn release(&self) {
        let _ = self.set.thread_unblock();
    }

    /// The next signal that has come, if any.
    pub fn next_request(&mut self) -> Option<Request> {
        let read = self.fd.read_signal();
        self.failed = read.is_err();
        let info = read.ok().flatten()?;
        Some(match Signal::try_from(info.ssi_signo as i32) {
            Ok(Signal::SIGHUP) => Request::Reload,
            _ => Request::Stop,
        })
    }

    /// Whether the last read failed. A signal may be waiting then, which the poll does not report
    /// again.
    pub fn failed(&self) -> bool {
        self.failed
    }
}

impl AsRawFd for Signals {
    fn as_raw_fd(&self) -> RawFd {
        self.fd.as_raw_fd()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::signal::raise;

    /// Method: the descriptor is one of a file that cannot be read.
    #[test]
    fn a_look_that_fails_is_noticed() {
        let mut signals = Signals::open().unwrap();
        assert_eq!((signals.next_request(), signals.failed()), (None, false));
        let unreadable = std::fs::File::options().write(true).open("/dev/null").unwrap();
        // SAFETY: both descriptors are open, and no memory is passed.
        let duplicate = unsafe { libc::dup2(unreadable.as_raw_fd(), signals.fd.as_raw_fd()) };
        assert_eq!(duplicate, signals.fd.as_raw_fd());
        assert_eq!((signals.next_request(), signals.failed()), (None, true));
    }

    #[test]
    fn signals_arrive_as_words() {
        let mut signals = Signals::open().unwrap();
        assert_eq!(signals.next_request(), None);
        raise(Signal::SIGHUP).unwrap();
        assert_eq!(signals.next_request(), Some(Request::Reload));
        raise(Signal::SIGTERM).unwrap();
        assert_eq!(signals.next_request(), Some(Request::Stop));
        assert_eq!(signals.next_request(), None);
    }
}
