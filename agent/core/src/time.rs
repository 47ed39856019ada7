//! Time as the core sees it: two readings that the shell takes once a turn.

/// The clocks at the start of this turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Now {
    /// `CLOCK_BOOTTIME` in ms, for sessions and timeouts. It never goes back.
    pub mono_ms: i64,
    /// Wall clock in ms since 1970, for ctime, mtime and TTL. May jump in both directions.
    pub wall_ms: i64,
}
