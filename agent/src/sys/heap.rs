//! Measures the memory of the process, and releases unused heap memory.

use std::fs;

use super::process::page_bytes;

/// Returns the resident memory that no file backs, or `None` if `/proc` is unreadable.
pub fn resident_bytes() -> Option<u64> {
    let text = fs::read_to_string("/proc/self/statm").ok()?;
    let mut pages = text.split(' ').skip(1).map_while(|number| number.parse::<u64>().ok());
    let resident = pages.next()?;
    let shared = pages.next()?;
    Some(resident.saturating_sub(shared) * page_bytes())
}

/// Returns free heap pages to the kernel. On its own, glibc only trims the top of the heap.
pub fn trim() {
    // SAFETY: malloc_trim takes no pointer, locks each arena, and touches only free memory.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0);
    }
}
