//! Purges the data directory and looks for removed files, on the snapshot thread.

use std::collections::BTreeSet;
use std::path::PathBuf;

use zk_core::Now;

use crate::disk::directory::log_extent::{EXTENT, GENERATION};
use crate::disk::directory::paths::{DataPaths, EPOCHS, IDENTITY, LOCK};
use crate::disk::directory::provenance::{MEMBERS, PROVENANCE};
use crate::disk::directory::session_keys::SESSION_KEYS;
use crate::disk::snapshots::purge::{FreeSpaceAssumption, PurgeOutcome, RetentionPolicy};
use crate::log_events::{FILES_REMOVED, HISTORY_SHORTENED};
use crate::sys::clock;

/// The largest change to the wall clock that is not treated as a jump.
const STEP_MS_MAX: i64 = 60_000;
/// The minimum time between two warnings of the same kind.
const WARNING_PAUSE_MS: i64 = 3_600_000;

/// A wall clock that ignores a forward jump until it has persisted for a while, so that a wrong
/// clock does not expire the history.
#[derive(Clone, Debug)]
struct SteadyClock {
    /// The wall-clock time minus the monotonic time.
    offset_ms: i64,
    /// The monotonic time at which the wall clock last matched `offset_ms`.
    agreed_ms: i64,
}

impl SteadyClock {
    fn new(now: Now) -> SteadyClock {
        SteadyClock { offset_ms: now.wall_ms - now.mono_ms, agreed_ms: now.mono_ms }
    }

    fn wall_ms(&mut self, now: Now, accept_after_ms: i64) -> i64 {
        let step_ms = now.wall_ms - now.mono_ms - self.offset_ms;
        if step_ms.abs() <= STEP_MS_MAX || now.mono_ms - self.agreed_ms >= accept_after_ms {
            *self = SteadyClock::new(now);
        }
        now.wall_ms.min(now.mono_ms + self.offset_ms)
    }
}

/// Purges the data directory, and remembers earlier results to avoid repeating warnings.
#[derive(Clone, Debug)]
pub struct DirectoryHousekeeper {
    pub retention: RetentionPolicy,
    clock: SteadyClock,
    metadata_files: BTreeSet<PathBuf>,
    /// The metadata files that have existed at some point since startup.
    seen: BTreeSet<PathBuf>,
    last_purge: PurgeOutcome,
    has_failed: bool,
    lacked_files: bool,
    history_warning_at_ms: i64,
    space_warning_at_ms: i64,
}

impl DirectoryHousekeeper {
    pub fn new(paths: &DataPaths, retention: RetentionPolicy) -> DirectoryHousekeeper {
        let data_files = [IDENTITY, EPOCHS, LOCK, EXTENT, PROVENANCE, MEMBERS, SESSION_KEYS]
            .map(|name| paths.data.join(name));
        let log_files = [IDENTITY, LOCK, GENERATION].map(|name| paths.logs.join(name));
        DirectoryHousekeeper {
            retention,
            clock: SteadyClock::new(clock::now()),
            metadata_files: data_files.into_iter().chain(log_files).collect(),
            seen: BTreeSet::new(),
            last_purge: PurgeOutcome::default(),
            has_failed: false,
            lacked_files: false,
            history_warning_at_ms: i64::MIN,
            space_warning_at_ms: i64::MIN,
        }
    }

    /// Purges old files, and logs any problems that are new since the previous purge.
    pub fn purge(&mut self, free_space: FreeSpaceAssumption) -> PurgeOutcome {
        let now = clock::now();
        let wall_ms = self.clock.wall_ms(now, self.retention.history.age_ms);
        let purged = self.retention.purge(free_space, wall_ms);
        if let Err(error) = &purged
            && !self.has_failed
        {
            log::warn!("disk: {error}");
        }
        self.has_failed = purged.is_err();

        let outcome = purged.unwrap_or_default();
        if outcome.is_shortened && now.mono_ms >= self.history_warning_at_ms {
            self.history_warning_at_ms = now.mono_ms + WARNING_PAUSE_MS;
            log::warn!("{HISTORY_SHORTENED} (the disk is nearly full, or a quota is used up)");
        }
        if let Some(obstacles) = &outcome.obstacles
            && now.mono_ms >= self.space_warning_at_ms
        {
            self.space_warning_at_ms = now.mono_ms + WARNING_PAUSE_MS;
            log::warn!("disk: space_low ({obstacles})");
        }
        if outcome.is_incomplete && !self.last_purge.is_incomplete {
            log::error!(
                "{FILES_REMOVED} (a snapshot or log segment needed for recovery is missing, so \
                 the server writes a new snapshot; exclude the data directory from cleanup jobs)"
            );
        }
        self.last_purge = outcome.clone();
        outcome
    }

    /// Returns whether another program has removed any metadata file.
    pub fn lacks_metadata_files(&mut self) -> bool {
        let mut missing = Vec::new();
        for path in &self.metadata_files {
            match path.try_exists() {
                Ok(true) => {
                    self.seen.insert(path.clone());
                }
                Ok(false) if self.seen.contains(path) => missing.push(path),
                _ => {}
            }
        }

        if !missing.is_empty() && !self.lacked_files {
            log::error!(
                "{FILES_REMOVED} files={missing:?} (the server will recreate them; exclude the \
                 data directory from cleanup jobs)"
            );
        }
        self.lacked_files = !missing.is_empty();
        self.lacked_files
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_of_the_clock_counts_only_after_it_has_lasted() {
        const DAY_MS: i64 = 86_400_000;
        let mut clock = SteadyClock::new(Now { mono_ms: 0, wall_ms: 0 });
        for (mono_ms, shift_ms, counted_ms) in [
            (1_000, 2 * DAY_MS, 0),
            (2_000, -DAY_MS, -DAY_MS),
            (3_000, 0, 0),
            (4_000, 2 * DAY_MS, 0),
            (3_000 + DAY_MS, 2 * DAY_MS, 2 * DAY_MS),
        ] {
            let now = Now { mono_ms, wall_ms: mono_ms + shift_ms };
            assert_eq!(clock.wall_ms(now, DAY_MS), mono_ms + counted_ms);
        }
    }
}
