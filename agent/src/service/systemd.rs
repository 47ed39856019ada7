//! Sends state changes, status lines and watchdog pings to systemd.
//!
//! Nothing is sent unless `NOTIFY_SOCKET` is set. Failures to send a notification are ignored.

use std::os::fd::BorrowedFd;
use std::path::PathBuf;

use sd_notify::NotifyState;

use crate::log_events::WATCHDOG_WITHHELD;
use crate::sys::clock;

/// A handle for sending notifications to the service manager.
#[derive(Debug, Default)]
pub struct SystemdNotifier {
    is_enabled: bool,
    /// The interval between watchdog pings, or `None` if the watchdog is disabled.
    watchdog_ms: Option<i64>,
    next_ping_ms: i64,
    next_status_ms: i64,
    /// Whether the server has already logged that it is withholding pings.
    withheld: bool,
}

/// The normal interval between updates of the status line.
const STATUS_INTERVAL_MS: i64 = 10_000;
const UNHEALTHY_STATUS_INTERVAL_MS: i64 = 2000;
/// The timeout extension that a long-running step requests from the service manager.
const TIMEOUT_EXTENSION_US: u32 = 30_000_000;

impl SystemdNotifier {
    pub fn from_environment() -> SystemdNotifier {
        // Ping at half the timeout, as sd_watchdog_enabled(3) recommends.
        let watchdog_ms = sd_notify::watchdog_enabled()
            .map(|timeout| i64::try_from(timeout.as_millis() / 2).unwrap_or(i64::MAX).max(1));
        let is_enabled = std::env::var_os("NOTIFY_SOCKET").is_some();
        SystemdNotifier { is_enabled, watchdog_ms, ..SystemdNotifier::default() }
    }

    /// Returns whether a service manager is available to store file descriptors. Container runtimes
    /// do not pass descriptors to the next process.
    pub fn can_store_fds(&self) -> bool {
        self.is_enabled && std::process::id() != 1
    }

    /// Reports that the server is ready.
    pub fn ready(&self) {
        self.notify(&[NotifyState::Ready]);
    }

    /// Reports that a reload has finished, and shows `line` for one full status interval.
    pub fn reloaded(&mut self, line: &str, now_ms: i64) {
        self.next_status_ms = now_ms + STATUS_INTERVAL_MS;
        self.notify(&[NotifyState::Ready, NotifyState::Status(line)]);
    }

    /// Sets the line that `systemctl status` shows.
    pub fn status(&self, line: &str) {
        self.notify(&[NotifyState::Status(line)]);
    }

    /// Returns whether a status update is due, and schedules the next one if so. Always returns
    /// false without a service manager.
    pub fn wants_status(&mut self, now_ms: i64) -> bool {
        let due = self.is_enabled && now_ms >= self.next_status_ms;
        if due {
            self.next_status_ms = now_ms + STATUS_INTERVAL_MS;
        }
        due
    }

    /// Makes the next status update due immediately.
    pub fn invalidate_status(&mut self) {
        self.next_status_ms = 0;
    }

    /// Schedules an early status update, because the current status reports a problem.
    pub fn refresh_status_soon(&mut self, now_ms: i64) {
        self.next_status_ms = now_ms + UNHEALTHY_STATUS_INTERVAL_MS;
    }

    /// Extends the service manager's timeout by 30 seconds and pings the watchdog. Call this only
    /// while the work is making progress.
    pub fn extend_timeout(&self, line: &str) {
        let states =
            [NotifyState::Status(line), NotifyState::ExtendTimeoutUsec(TIMEOUT_EXTENSION_US)];
        self.notify(&states);
        if self.watchdog_ms.is_some() {
            self.notify(&[NotifyState::Watchdog]);
        }
    }

    /// Stores file descriptors with the service manager, which passes them to the next process.
    ///
    /// # Errors
    /// Fails if the message cannot be sent.
    pub fn store_fds(&self, name: &str, fds: &[BorrowedFd<'_>]) -> std::io::Result<()> {
        if self.is_enabled && !fds.is_empty() {
            // Without `FDPOLL=0`, systemd would discard a descriptor that hangs up.
            let states =
                [NotifyState::FdStore, NotifyState::FdName(name), NotifyState::Custom("FDPOLL=0")];
            sd_notify::notify_with_fds(&states, fds)?;
        }
        Ok(())
    }

    /// Makes the service manager close all descriptors stored under `name`.
    pub fn remove_fds(&self, name: &str) {
        self.notify(&[NotifyState::FdStoreRemove, NotifyState::FdName(name)]);
    }

    /// Reports that a reload has begun. Call [`Self::ready`] when it finishes.
    pub fn reloading(&self) {
        let now_us = clock::monotonic_us();
        self.notify(&[NotifyState::Reloading, NotifyState::MonotonicUsec(now_us)]);
    }

    /// Reports that the server is handing over leadership and sending its last replies.
    pub fn stopping(&self) {
        let line = NotifyState::Status("Stopping: handing over, and sending pending replies");
        let extend = NotifyState::ExtendTimeoutUsec(TIMEOUT_EXTENSION_US);
        self.notify(&[NotifyState::Stopping, line, extend]);
    }

    /// Reports that the event loop has exited and the last transactions are being written.
    pub fn closing(&self) {
        self.extend_timeout("Stopping: writing the last transactions");
    }

    /// Reports why the server failed or could not start.
    pub fn failed(&self, reason: &str, errno: Option<i32>) {
        let line = format!("Failed: {}", zk_wire::wording::without_errno(reason));
        self.notify(&[NotifyState::Status(&line)]);
        if let Some(errno) = errno.and_then(|errno| u32::try_from(errno).ok()) {
            self.notify(&[NotifyState::Errno(errno)]);
        }
    }

    /// Pings the watchdog if a ping is due, unless the log thread is stuck. In that case, `stuck`
    /// returns how long the thread has been stuck, in milliseconds.
    pub fn after_turn(&mut self, now_ms: i64, stuck: impl FnOnce() -> Option<i64>) {
        let Some(interval_ms) = self.watchdog_ms else { return };
        if now_ms < self.next_ping_ms {
            return;
        }

        self.next_ping_ms = now_ms + interval_ms;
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

    /// Returns the monotonic time when the next watchdog ping is due.
    pub fn deadline_ms(&self) -> i64 {
        if self.watchdog_ms.is_some() { self.next_ping_ms } else { i64::MAX }
    }

    /// Reports that data loading has begun, and returns a tracker for its progress.
    pub fn progress(&self, now_ms: i64) -> LoadProgress<'_> {
        self.extend_timeout("Loading the data directory");
        LoadProgress {
            systemd: self,
            bytes: 0,
            next_check_bytes: CLOCK_CHECK_INTERVAL_BYTES,
            notified_ms: now_ms,
        }
    }

    fn notify(&self, states: &[NotifyState<'_>]) {
        if self.is_enabled {
            let _ = sd_notify::notify(states);
        }
    }
}

/// The amount of data loaded between checks of the clock.
const CLOCK_CHECK_INTERVAL_BYTES: u64 = 16 << 20;
/// The minimum interval between progress reports.
const PROGRESS_INTERVAL_MS: i64 = 5000;

/// Tracks the progress of data loading, and keeps extending the service manager's timeout.
#[derive(Debug)]
pub struct LoadProgress<'a> {
    systemd: &'a SystemdNotifier,
    bytes: u64,
    next_check_bytes: u64,
    notified_ms: i64,
}

impl LoadProgress<'_> {
    /// Records that `bytes` more bytes have been loaded.
    #[inline]
    pub fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        if self.bytes >= self.next_check_bytes {
            self.next_check_bytes = self.bytes + CLOCK_CHECK_INTERVAL_BYTES;
            self.report_if_due(clock::now().mono_ms);
        }
    }

    fn report_if_due(&mut self, now_ms: i64) {
        if now_ms - self.notified_ms >= PROGRESS_INTERVAL_MS {
            self.notified_ms = now_ms;
            let line = format!("Loading the data directory: {} MiB so far", self.bytes >> 20);
            log::info!("systemd: loading bytes={}", self.bytes);
            self.systemd.extend_timeout(&line);
        }
    }
}

/// Returns the first directory in `$RUNTIME_DIRECTORY`, if the variable is set.
pub fn runtime_directory() -> Option<PathBuf> {
    let list = std::env::var_os("RUNTIME_DIRECTORY").filter(|list| !list.is_empty())?;
    std::env::split_paths(&list).next()
}

/// Triggers the watchdog immediately. This is called when any thread panics.
pub fn trigger_watchdog() {
    let _ = sd_notify::notify(&[NotifyState::WatchdogTrigger]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_hangs_holds_signs_of_life_back() {
        let mut systemd = SystemdNotifier { watchdog_ms: Some(10), ..SystemdNotifier::default() };
        systemd.after_turn(100, || Some(7));
        assert!(systemd.withheld);
        assert_eq!(systemd.deadline_ms(), 110, "another check should be scheduled");
        systemd.after_turn(109, || unreachable!("no ping is due yet"));
        systemd.after_turn(110, || None);
        assert!(!systemd.withheld);
    }

    #[test]
    fn a_long_load_is_told_from_time_to_time() {
        let systemd = SystemdNotifier::default();
        let mut progress = systemd.progress(0);
        progress.add(1 << 20);
        assert_eq!((progress.bytes, progress.notified_ms), (1 << 20, 0));
        progress.report_if_due(PROGRESS_INTERVAL_MS - 1);
        assert_eq!(progress.notified_ms, 0);
        progress.report_if_due(PROGRESS_INTERVAL_MS);
        assert_eq!(progress.notified_ms, PROGRESS_INTERVAL_MS);
    }
}
