//! The core's view of time, which the shell supplies once per turn.

/// The clock readings at the start of the current turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Now {
    /// The monotonic time (`CLOCK_BOOTTIME`), which is used for sessions and timeouts.
    pub mono_ms: i64,
    /// The Unix time, which is used for ctime, mtime and TTLs. It can jump in either direction.
    pub wall_ms: i64,
}
