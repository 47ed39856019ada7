//! Recreates metadata files that a cleanup job has removed from the data directory.
//!
//! These files are rarely written, so a job that deletes by age removes them before any snapshot or
//! segment.

use zk_core::Config;
use zk_wire::Zxid;

use crate::disk::directory::identity::DirectoryIdentity;
use crate::disk::directory::layout::list_snapshots;
use crate::disk::directory::log_extent::{EXTENT, LogExtentRecord, generation_of};
use crate::disk::directory::paths::DataPaths;
use crate::disk::directory::{completeness, provenance};
use crate::disk::error::Result;
use crate::disk::files::exists;
use crate::disk::log::segment_set::SegmentSet;
use crate::disk::snapshots::snapshot::SnapshotReader;
use crate::disk::source::MappedFile;
use crate::sys::clock;

/// Returns the stored identity, or infers one from the file headers if it is missing.
///
/// # Errors
/// Fails if a file cannot be read, or the stored identity is damaged.
pub fn identity(paths: &DataPaths) -> Result<DirectoryIdentity> {
    match DirectoryIdentity::load(&paths.identity_path())? {
        Some(identity) => Ok(identity),
        None => Ok(implied_identity(paths)?.unwrap_or_default()),
    }
}

/// Builds an identity from the directory ID in the newest snapshot or segment. Returns `None` if no
/// header is readable.
pub(super) fn implied_identity(paths: &DataPaths) -> Result<Option<DirectoryIdentity>> {
    let snapshot_id = list_snapshots(&paths.data)?.iter().rev().find_map(|(_, path)| {
        Some(SnapshotReader::new(MappedFile::open(path).ok()?).ok()?.directory_id())
    });
    let SegmentSet { segments, .. } = SegmentSet::list(&paths.logs)?;
    let log_id =
        segments.iter().rev().find_map(|segment| Some(segment.intact_header()?.directory_id));
    let created_ms = clock::now().wall_ms;
    Ok(snapshot_id.or(log_id).map(|directory_id| DirectoryIdentity {
        directory_id,
        created_ms,
        ..DirectoryIdentity::default()
    }))
}

/// Recreates missing metadata files where that is safe. The caller must have locked the
/// directories.
///
/// Without `epochs` or `extent`, a member does not know what it has promised or acknowledged, so it
/// does not vote until it has caught up. A standalone server without `extent` cannot tell whether
/// its log is complete, so the operator must decide how to proceed.
pub fn recreate(paths: &DataPaths, config: &Config) -> Result<()> {
    completeness::check_no_move(paths)?;
    let identity_path = paths.identity_path();
    let lacks_identity = !exists(&identity_path)?;
    let generation = generation_of(&paths.logs)?;
    // Older releases write neither `extent` nor `generation`.
    let lacks_extent =
        !exists(&paths.data.join(EXTENT))? && (lacks_identity || generation.is_some());
    let lacks_epochs = config.ensemble.is_some() && !exists(&paths.epochs_path())?;
    if !(lacks_identity || lacks_extent || lacks_epochs) {
        return Ok(());
    }

    let snapshot = list_snapshots(&paths.data)?.pop().map(|(zxid, _)| zxid);
    let SegmentSet { segments, .. } = SegmentSet::list(&paths.logs)?;
    let may_be_unmounted =
        lacks_identity && lacks_extent && paths.has_separate_log() && snapshot.is_none();
    if segments.is_empty() || may_be_unmounted {
        return Ok(());
    }

    let logged = segments.iter().rev().find_map(|segment| Some(segment.first?.zxid));
    let newest = snapshot.max(logged).unwrap_or(Zxid::ZERO).max(completeness::stored_zxid(paths)?);
    let abstains = (lacks_epochs || lacks_extent) && newest.epoch() > 0 && abstain(paths, config)?;
    if lacks_extent {
        if !abstains {
            return Ok(());
        }
        let generation = generation.unwrap_or_default();
        LogExtentRecord { generation, has_log: true, ..LogExtentRecord::default() }
            .save_in(paths)?;
    }
    if lacks_identity && let Some(identity) = implied_identity(paths)? {
        identity.save(&identity_path)?;
        log::warn!(
            "disk: identity_recreated file={} (it was missing; exclude this directory from \
             cleanup jobs)",
            identity_path.display()
        );
    }
    Ok(())
}

/// Durably stops this member from voting until it has caught up. Returns `false` if that does not
/// apply to this server.
fn abstain(paths: &DataPaths, config: &Config) -> Result<bool> {
    let mut stored = provenance::load(&paths.data)?;
    let Some(abstaining) = stored.on_records_lost(config) else { return Ok(false) };
    provenance::save(&paths.data, abstaining)?;
    log::warn!(
        "disk: abstaining dir={} (the `epochs` or `extent` file is missing, so this member does \
         not vote until it has caught up with a leader; if the file is missing on all members, \
         see `zkctl cluster recover`)",
        paths.data.display()
    );
    Ok(true)
}
