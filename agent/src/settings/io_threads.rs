//! `ioThreads`: how many threads read and write the sockets of clients.

use crate::settings::values::{Refusal, Values};

const KEY: &str = "ioThreads";
/// The most threads that can be set.
const COUNT_MAX: i64 = 64;
/// The most threads that `auto` chooses. The loop cannot keep more of them busy.
const AUTO_MAX: usize = 16;

/// The number of threads. 1 means that the loop drives all sockets itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IoThreads {
    count: usize,
    is_auto: bool,
}

impl IoThreads {
    /// Reads the key.
    ///
    /// # Errors
    /// When it is neither `auto` nor a number in range.
    pub fn read(values: &Values) -> Result<IoThreads, Refusal> {
        if values.word(KEY).eq_ignore_ascii_case("auto") {
            // It follows the process's affinity and its control group's CPU quota.
            let cpus = std::thread::available_parallelism().map_or(1, usize::from);
            return Ok(IoThreads::auto(cpus));
        }
        let Some(count @ 1..=COUNT_MAX) = values.number(KEY) else {
            let remedy = format!("give auto, or a number from 1 to {COUNT_MAX}");
            return Err(values.refuse(KEY, "not a number of threads", remedy));
        };
        Ok(IoThreads { count: count as usize, is_auto: false })
    }

    /// Leaves one processor to the loop, and one to the log and the other helpers.
    fn auto(cpus: usize) -> IoThreads {
        IoThreads { count: cpus.saturating_sub(2).clamp(1, AUTO_MAX), is_auto: true }
    }

    /// The number.
    pub fn count(self) -> usize {
        self.count
    }

    /// Whether the number follows the processors.
    pub fn is_auto(self) -> bool {
        self.is_auto
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_hosts_get_no_threads() {
        let counts = [1, 2, 3, 4, 8, 16, 128].map(|cpus| IoThreads::auto(cpus).count());
        assert_eq!(counts, [1, 1, 1, 2, 6, 14, 16]);
    }
}
