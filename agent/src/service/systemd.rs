//! Notifications to the service manager: ready, status, reloading, stopping, and watchdog pings.
//!
//! Without a service manager (no `NOTIFY_SOCKET`) nothing is sent. A message that can't be sent is
//! no reason to fail.

use std::os::fd::BorrowedFd;
use std::path::PathBuf;

use sd_notify::NotifyState;

use crate::log_events::WATCHDOG_WITHHELD;
use crate::sys::clock;

/// The service manager.
#[derive(Debug)]
pub struct Systemd {
    listens: bool,
    /// Time between two watchdog pings in ms; `None` without a watchdog.
    watchdog_ms: Option<i64>,
    next_ms: i64,
    status_ms: i64,
    /// Pings are withheld, and that has been logged.
    withheld: bool,
}

/// Time between two lines for `systemctl status`, in ms; and while something is wrong.
const STATUS_INTERVAL_MS: i64 = 10_000;
const UNHEALTHY_STATUS_INTERVAL_MS: i64 = 2000;
/// By how much a long step extends the time that the service manager gives, in µs.
const TIMEOUT_EXTENSION_US: u32 = 30_000_000;

impl Systemd {
    pub fn from_environment() -> Systemd {
        // Half of what is asked for, as sd_watchdog_enabled(3) advises.
        let watchdog_ms = sd_notify::watchdog_enabled()
            .map(|timeout| i64::try_from(timeout.as_millis() / 2).unwrap_or(i64::MAX).max(1));
        let listens = std::env::var_os("NOTIFY_SOCKET").is_some();
        Systemd { listens, watchdog_ms, next_ms: 0, status_ms: 0, withheld: false }
    }

    /// One that sends nothing.
    #[cfg(test)]
    fn absent() -> Systemd {
        Systemd { listens: false, watchdog_ms: None, next_ms: 0, status_ms: 0, withheld: false }
    }

    /// Whether there is a service manager that may keep descriptors. A container's runtime passes none on.
    pub fn may_keep(&self) -> bool {
        self.listens && std::process::id() != 1
    }

    /// The server serves.
    pub fn ready(&self) {
        self.notify(&[NotifyState::Ready]);
    }

    /// Ends a reload; the status line with its result stays for a while.
    pub fn reloaded(&mut self, line: &str, now_ms: i64) {
        self.status_ms = now_ms + STATUS_INTERVAL_MS;
        self.notify(&[NotifyState::Ready, NotifyState::Status(line)]);
    }

    /// A line for `systemctl status`.
    pub fn status(&self, line: &str) {
        self.notify(&[NotifyState::Status(line)]);
    }

    /// Whether a new status line is due; never without a service manager.
    pub fn wants_status(&mut self, now_ms: i64) -> bool {
        let due = self.listens && now_ms >= self.status_ms;
        if due {
            self.status_ms = now_ms + STATUS_INTERVAL_MS;
        }
        due
    }

    /// The next line for `systemctl status` is due at once.
    pub fn status_is_due(&mut self) {
        self.status_ms = 0;
    }

    /// The status line reports a problem, so the next one is due soon.
    pub fn status_is_bad(&mut self, now_ms: i64) {
        self.status_ms = now_ms + UNHEALTHY_STATUS_INTERVAL_MS;
    }

    /// Extends the service manager's timeout by 30 seconds and pings the watchdog. Only work that
    /// makes progress may call this.
    pub fn long_step(&self, line: &str) {
        let states =
            [NotifyState::Status(line), NotifyState::ExtendTimeoutUsec(TIMEOUT_EXTENSION_US)];
        self.notify(&states);
        if self.watchdog_ms.is_some() {
            self.notify(&[NotifyState::Watchdog]);
        }
    }

    /// Has the service manager keep descriptors under a name, so that the next start gets them.
    ///
    /// # Errors
    /// When the message cannot be sent.
    pub fn keep(&self, name: &str, fds: &[BorrowedFd<'_>]) -> std::io::Result<()> {
        if self.listens && !fds.is_empty() {
            // The manager would drop a descriptor that hangs up.
            let states =
                [NotifyState::FdStore, NotifyState::FdName(name), NotifyState::Custom("FDPOLL=0")];
            sd_notify::notify_with_fds(&states, fds)?;
        }
        Ok(())
    }

    /// Makes the service manager close all sockets that it keeps under a name.
    pub fn forget(&self, name: &str) {
        self.notify(&[NotifyState::FdStoreRemove, NotifyState::FdName(name)]);
    }

    /// The settings are being read again; [`Systemd::ready`] ends it.
    pub fn reloading(&self) {
        let now_us = clock::monotonic_us();
        self.notify(&[NotifyState::Reloading, NotifyState::MonotonicUsec(now_us)]);
    }

    /// The server stops: it hands over leadership and sends pending replies.
    pub fn stopping(&self) {
        let line = NotifyState::Status("Stopping: handing over, and sending pending replies");
        let extend = NotifyState::ExtendTimeoutUsec(TIMEOUT_EXTENSION_US);
        self.notify(&[NotifyState::Stopping, line, extend]);
    }

    /// The loop has ended, and the last txns go to the disk.
    pub fn closing(&self) {
        self.long_step("Stopping: writing the last txns");
    }

    /// The server did not start or has failed: why, and the errno, if any.
    pub fn failed(&self, reason: &str, errno: Option<i32>) {
        let line = format!("Failed: {}", zk_wire::wording::without_errno(reason));
        self.notify(&[NotifyState::Status(&line)]);
        if let Some(errno) = errno.and_then(|errno| u32::try_from(errno).ok()) {
            self.notify(&[NotifyState::Errno(errno)]);
        }
    }

    /// Pings the watchdog after a complete turn, when that is due, unless the log's thread hangs.
    /// `stuck` returns for how many ms it has hung, if it does.
    pub fn after_turn(&mut self, now_ms: i64, stuck: impl FnOnce() -> Option<i64>) {
        let Some(interval_ms) = self.watchdog_ms else { return };
        if now_ms < self.next_ms {
            return;
        }

        self.next_ms = now_ms + interval_ms;
        match stuck() {
            None => {
                self.withheld = false;
                self.notify(&[NotifyState::Watchdog]);
            }
            Some(busy_ms) => {
                if !std::mem::replace(&mut self.withheld, true) {
                    log::error!("{WATCHDOG_WITHHELD} busy_ms={busy_ms}");
                }
            }
        }
    }

    /// When the next watchdog ping is due, `Now::mono_ms`.
    pub fn deadline_ms(&self) -> i64 {
        if self.watchdog_ms.is_some() { self.next_ms } else { i64::MAX }
    }

    /// For a load that begins now.
    pub fn progress(&self, now_ms: i64) -> Progress<'_> {
        self.long_step("Loading the data directory");
        Progress {
            systemd: self,
            bytes: 0,
            look_at: CLOCK_CHECK_INTERVAL_BYTES,
            notified_ms: now_ms,
        }
    }

    fn notify(&self, states: &[NotifyState<'_>]) {
        if self.listens {
            let _ = sd_notify::notify(states);
        }
    }
}

/// Bytes loaded between two readings of the clock.
const CLOCK_CHECK_INTERVAL_BYTES: u64 = 16 << 20;
/// Time between two messages about a load, in ms.
const PROGRESS_INTERVAL_MS: i64 = 5000;

/// The progress of a load, which keeps extending the service manager's timeout.
#[derive(Debug)]
pub struct Progress<'a> {
    systemd: &'a Systemd,
    bytes: u64,
    look_at: u64,
    notified_ms: i64,
}

impl Progress<'_> {
    /// Counts loaded bytes.
    #[inline]
    pub fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        if self.bytes >= self.look_at {
            self.look_at = self.bytes + CLOCK_CHECK_INTERVAL_BYTES;
            self.look(clock::now().mono_ms);
        }
    }

    fn look(&mut self, now_ms: i64) {
        if now_ms - self.notified_ms >= PROGRESS_INTERVAL_MS {
            self.notified_ms = now_ms;
            let line = format!("Loading the data directory: {} MiB so far", self.bytes >> 20);
            log::info!("systemd: loading bytes={}", self.bytes);
            self.systemd.long_step(&line);
        }
    }
}

/// Returns the first directory in `$RUNTIME_DIRECTORY`, if the variable is set.
pub fn runtime_directory() -> Option<PathBuf> {
    let list = std::env::var_os("RUNTIME_DIRECTORY").filter(|list| !list.is_empty())?;
    std::env::split_paths(&list).next()
}

/// Triggers the watchdog at once, after a panic in any thread.
pub fn trigger() {
    let _ = sd_notify::notify(&[NotifyState::WatchdogTrigger]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_hangs_holds_signs_of_life_back() {
        let mut systemd = Systemd { watchdog_ms: Some(10), ..Systemd::absent() };
        systemd.after_turn(100, || Some(7));
        assert!(systemd.withheld);
        assert_eq!(systemd.deadline_ms(), 110, "it is looked at again");
        systemd.after_turn(109, || unreachable!("it is asked only when a sign is due"));
        systemd.after_turn(110, || None);
        assert!(!systemd.withheld);
    }

    #[test]
    fn a_long_load_is_told_from_time_to_time() {
        let systemd = Systemd::absent();
        let mut progress = systemd.progress(0);
        progress.add(1 << 20);
        assert_eq!((progress.bytes, progress.notified_ms), (1 << 20, 0));
        progress.look(PROGRESS_INTERVAL_MS - 1);
        assert_eq!(progress.notified_ms, 0);
        progress.look(PROGRESS_INTERVAL_MS);
        assert_eq!(progress.notified_ms, PROGRESS_INTERVAL_MS);
    }
}
