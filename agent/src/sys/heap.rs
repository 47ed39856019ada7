//! Releases unused heap memory.

/// Returns free heap pages to the kernel. On its own, glibc only trims the top of the heap.
pub fn trim() {
    // SAFETY: malloc_trim takes no pointer, locks each arena, and touches only free memory.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0);
    }
}
