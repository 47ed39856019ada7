//! This process: the resources that it uses, and its environment.

use std::fs;

use nix::unistd::{SysconfVar, sysconf};

/// What `/proc` reports; zeros where it is unreadable.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// Processor time of all threads, in seconds.
    pub cpu_s: f64,
    /// Resident memory.
    pub resident_bytes: u64,
    /// Virtual memory.
    pub virtual_bytes: u64,
    /// When the process began, in seconds since 1970. A hardened unit hides the time of the boot.
    pub started_s: Option<i64>,
}

/// The size of a page of memory.
pub fn page_bytes() -> u64 {
    sysconf_value(SysconfVar::PAGE_SIZE).unwrap_or(4096)
}

fn sysconf_value(name: SysconfVar) -> Option<u64> {
    u64::try_from(sysconf(name).ok()??).ok().filter(|value| *value > 0)
}

/// Sets a variable of the environment. Returns false, and does nothing, unless this is the only thread.
pub fn set_variable(name: &str, value: &str) -> bool {
    let is_single_threaded =
        fs::read_dir("/proc/self/task").is_ok_and(|threads| threads.count() == 1);
    if is_single_threaded {
        // SAFETY: No other thread can read the environment meanwhile: the kernel lists only this one,
        // and only this one could start another.
        unsafe { std::env::set_var(name, value) };
    }
    is_single_threaded
}

/// Reads it.
pub fn usage() -> Usage {
    let text = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The second field is the program's name, which may hold spaces. proc(5) counts from 1.
    let fields: Vec<&str> = text.rsplit(") ").next().unwrap_or("").split(' ').collect();
    let field =
        |number: usize| fields.get(number - 3).and_then(|value| value.parse().ok()).unwrap_or(0u64);
    let ticks = sysconf_value(SysconfVar::CLK_TCK).unwrap_or(100);
    let system = fs::read_to_string("/proc/stat").unwrap_or_default();
    let boot_s = system.lines().find_map(|line| line.strip_prefix("btime ")?.parse::<i64>().ok());
    Usage {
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
