//! Reads the `ioThreads` setting, which sets how many threads handle client sockets.

use crate::settings::values::{SettingError, SettingValues};

const KEY: &str = "ioThreads";
/// The largest thread count that can be configured.
const COUNT_MAX: i64 = 64;
/// The largest thread count that `auto` selects. The event loop cannot keep more threads busy.
const AUTO_MAX: usize = 16;

/// The number of I/O threads. With a count of 1, the event loop handles all sockets itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IoThreadCount {
    count: usize,
    is_auto: bool,
}

impl IoThreadCount {
    /// Reads the `ioThreads` setting.
    ///
    /// # Errors
    /// Fails if the value is neither `auto` nor a number in the allowed range.
    pub fn read(values: &SettingValues) -> Result<IoThreadCount, SettingError> {
        if values.text_or_default(KEY).eq_ignore_ascii_case("auto") {
            // This respects the process's CPU affinity and its cgroup's CPU quota.
            let cpus = std::thread::available_parallelism().map_or(1, usize::from);
            return Ok(IoThreadCount::auto(cpus));
        }
        let Some(count @ 1..=COUNT_MAX) = values.number(KEY) else {
            let remedy = format!("use `auto` or a number from 1 to {COUNT_MAX}");
            return Err(values.refuse(KEY, "invalid number of threads", &remedy));
        };
        Ok(IoThreadCount { count: count as usize, is_auto: false })
    }

    /// Chooses a count that leaves one CPU for the event loop, and one for the log writer and other
    /// background threads.
    fn auto(cpus: usize) -> IoThreadCount {
        IoThreadCount { count: cpus.saturating_sub(2).clamp(1, AUTO_MAX), is_auto: true }
    }

    pub fn count(self) -> usize {
        self.count
    }

    /// Returns whether the count was derived from the number of CPUs.
    pub fn is_auto(self) -> bool {
        self.is_auto
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_hosts_get_no_threads() {
        let counts = [1, 2, 3, 4, 8, 16, 128].map(|cpus| IoThreadCount::auto(cpus).count());
        assert_eq!(counts, [1, 1, 1, 2, 6, 14, 16]);
    }
}
