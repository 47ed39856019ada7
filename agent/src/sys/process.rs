//! Reads this process's resource usage and modifies its environment.

use std::fs;

use nix::unistd::{SysconfVar, sysconf};

/// The resource usage reported by `/proc`. Values that cannot be read are zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProcessUsage {
    /// The CPU time of all threads, in seconds.
    pub cpu_s: f64,
    pub resident_bytes: u64,
    pub virtual_bytes: u64,
    /// The process start time in Unix seconds, or `None` if a hardened unit hides the boot time.
    pub started_s: Option<i64>,
}

/// Returns the memory page size.
pub fn page_bytes() -> u64 {
    sysconf_value(SysconfVar::PAGE_SIZE).unwrap_or(4096)
}

fn sysconf_value(name: SysconfVar) -> Option<u64> {
    u64::try_from(sysconf(name).ok()??).ok().filter(|value| *value > 0)
}

/// Sets an environment variable. Does nothing and returns false if the process has other threads.
pub fn set_variable(name: &str, value: &str) -> bool {
    let is_single_threaded =
        fs::read_dir("/proc/self/task").is_ok_and(|threads| threads.count() == 1);
    if is_single_threaded {
        // SAFETY: no other thread can read the environment concurrently. The kernel lists only this
        // thread, and only this thread could spawn another.
        unsafe { std::env::set_var(name, value) };
    }
    is_single_threaded
}

/// Returns the current resource usage of this process.
pub fn usage() -> ProcessUsage {
    let text = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // Skip past field 2, the program name, which may contain spaces. Field numbers follow proc(5).
    let fields: Vec<&str> = text.rsplit(") ").next().unwrap_or("").split(' ').collect();
    let field =
        |number: usize| fields.get(number - 3).and_then(|value| value.parse().ok()).unwrap_or(0u64);
    let ticks = sysconf_value(SysconfVar::CLK_TCK).unwrap_or(100);
    let system = fs::read_to_string("/proc/stat").unwrap_or_default();
    let boot_s = system.lines().find_map(|line| line.strip_prefix("btime ")?.parse::<i64>().ok());
    ProcessUsage {
        cpu_s: (field(14) + field(15)) as f64 / ticks as f64,
        resident_bytes: field(24) * page_bytes(),
        virtual_bytes: field(23),
        started_s: boot_s.map(|boot_s| boot_s + (field(22) / ticks) as i64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_are_the_right_ones() {
        let usage = usage();
        assert!(usage.resident_bytes > 1 << 20 && usage.virtual_bytes > usage.resident_bytes);
        let age_s = crate::sys::clock::now().wall_ms / 1000 - usage.started_s.unwrap();
        assert!((-2..7200).contains(&age_s), "{age_s}");
    }
}
