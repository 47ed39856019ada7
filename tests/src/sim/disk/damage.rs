//! Simulates lost sectors and flipped bits, and checks how the server's real log scan handles them.

use std::path::Path;

use zk_agent::disk::log::cursor::SegmentView;
use zk_agent::disk::log::record::{self, RecordKind};
use zk_agent::disk::log::scan::scan_log;
use zk_agent::disk::log::segment::{RECORDS_START, SegmentHeader};

use zk_wire::Zxid;

use super::{DiskJob, SimDisk};
use crate::rng::Rng;

/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;

/// The number of records before a truncation point that are included in the scan.
const BEFORE_CUT: usize = 8;

/// The position of a flipped bit relative to a truncation point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DamagePosition {
    /// A retained transaction is damaged. Truncation and startup fail until the log is repaired.
    Below,
    /// Only discarded or unread bytes are damaged, so the truncation succeeds.
    Above,
}

impl SimDisk {
    /// Encodes the records starting at index `from` as a segment. Returns its bytes and the record
    /// offsets.
    fn segment(&self, from: usize) -> (Vec<u8>, Vec<usize>) {
        let mut bytes = vec![0u8; RECORDS_START as usize];
        let mut starts = Vec::new();
        for logged in &self.log[from..] {
            let start = bytes.len();
            record::draft(&mut bytes, RecordKind::Txn, logged.zxid, &logged.txn);
            record::seal(&mut bytes[start..], self.salt, start as u64, logged.watermark);
            starts.push(start);
        }
        starts.push(bytes.len());
        bytes.resize(bytes.len().next_multiple_of(SECTOR_BYTES) + SECTOR_BYTES, 0);
        (bytes, starts)
    }

    /// Runs the server's recovery scan on a segment and returns the number of records found.
    fn scan(&self, from: usize, bytes: Vec<u8>, cut: Option<Zxid>) -> Result<usize, String> {
        let size = bytes.len() as u64;
        let header = SegmentHeader { serial: 1, salt: self.salt, size, directory_id: 1 };
        let part = SegmentView { path: Path::new("log"), header, source: &bytes };
        let mut count = 0;
        // The segment is the tail of a longer log, so the scan needs the preceding zxid.
        let base = from.checked_sub(1).map(|index| self.log[index].zxid);
        let outcome = scan_log(&[part], base, cut, &mut |_, _, zxid, txn| {
            let expected = self.log.get(from + count);
            count += 1;
            match expected {
                Some(logged) if logged.zxid == zxid && *logged.txn == *txn => Ok(()),
                _ => Err(format!("recovered {zxid} at a position where it was never written")),
            }
        });
        outcome.map(|_| count).map_err(|error| error.to_string())
    }

    pub(super) fn lose_power(&mut self, rng: &mut Rng) -> Result<(), String> {
        if self.log.len() == self.durable {
            return Ok(());
        }

        let from = self.durable.saturating_sub(3);
        let (mut bytes, starts) = self.segment(from);
        let synced = starts[self.durable - from];
        let mode = rng.below(4);
        let cut = synced + rng.below(bytes.len() - synced);
        for start in (synced - synced % SECTOR_BYTES..bytes.len()).step_by(SECTOR_BYTES) {
            let lost = match mode {
                0 => true,
                1 => start > cut,
                2 => rng.one_in(2),
                _ => rng.one_in(8),
            };
            if lost {
                // Revert the sector to its contents at the last sync.
                bytes[start.max(synced)..start + SECTOR_BYTES].fill(0);
            }
        }
        if mode == 1 {
            bytes[cut..].fill(0);
        }

        let durable = self.durable - from;
        let recovered = self
            .scan(from, bytes, None)
            .map_err(|error| format!("recovery failed after a power loss: {error}"))?;
        if recovered < durable {
            return Err(format!("recovered only {recovered} of {durable} durable records"));
        }
        self.log.truncate(from + recovered);
        Ok(())
    }

    /// Flips a bit of a record that a later one marks as durable, and checks how recovery handles
    /// it. The disk itself is not changed.
    pub fn check_bit_flip(&self, rng: &mut Rng) -> Option<Result<(), String>> {
        let watermark = self.log.last()?.watermark;
        let from = self.log.len().saturating_sub(12);
        let below = self.log[from..].iter().filter(|logged| logged.zxid <= watermark).count();
        if below == 0 {
            return None;
        }

        let (mut bytes, starts) = self.segment(from);
        let first = starts[0];
        let end = starts[below];
        let bit = rng.below((end - first) * 8);
        bytes[first + bit / 8] ^= 1 << (bit % 8);
        let total = self.log.len() - from;
        Some(match self.scan(from, bytes, None) {
            Err(_) => Ok(()),
            Ok(recovered) if recovered == total => Ok(()),
            Ok(recovered) => Err(format!(
                "undetected flip of bit {bit}: recovered {recovered} of {total} records"
            )),
        })
    }

    /// Sets whether the next log truncation encounters a flipped bit.
    pub fn damage_next_cut(&mut self, damages: bool) {
        self.damages_cut = damages;
    }

    /// Flips a bit if the next operation is a truncation, and checks how the truncation handles it.
    /// Returns `None` if no bit was flipped.
    ///
    /// A real server records the truncation before it reads the log, and completes it once the
    /// operator has repaired the log. The simulation assumes that this repair happens immediately.
    pub fn damaged_cut(&mut self, rng: &mut Rng) -> Option<Result<DamagePosition, String>> {
        let Some((_, DiskJob::Reload(Some(cut)))) = self.work.front() else { return None };
        let cut = *cut;
        if !self.damages_cut || !self.reaches(cut) {
            return None;
        }

        let verified = self.flip_at_cut(cut, rng)?;
        self.damages_cut = false;
        if verified == Ok(DamagePosition::Below)
            && let Some((_, work)) = self.work.pop_front()
        {
            self.take_effect(work);
        }
        Some(verified)
    }

    /// Flips a bit on either side of the truncation point and runs the server's log scan. The disk
    /// itself is not changed.
    fn flip_at_cut(&self, cut: Zxid, rng: &mut Rng) -> Option<Result<DamagePosition, String>> {
        let cut_index = self.log.binary_search_by_key(&cut, |logged| logged.zxid).ok()?;
        let from = cut_index.saturating_sub(BEFORE_CUT);
        let retained = cut_index + 1 - from;
        // Damage can be distinguished from a torn write only if a later record marks the
        // transaction as durable.
        let watermark = self.log.last()?.watermark;
        let durable_count =
            self.log[from..=cut_index].iter().filter(|logged| logged.zxid <= watermark).count();

        let (mut bytes, starts) = self.segment(from);
        let below = durable_count > 0 && rng.one_in(2);
        let (first, end) = if below {
            (starts[0], starts[durable_count])
        } else {
            (starts[retained], starts[self.log.len() - from])
        };
        if first == end {
            return None;
        }

        let bit = rng.below((end - first) * 8);
        bytes[first + bit / 8] ^= 1 << (bit % 8);
        Some(match self.scan(from, bytes, Some(cut)) {
            Err(_) if below => Ok(DamagePosition::Below),
            Ok(recovered) if recovered == retained => Ok(DamagePosition::Above),
            other => {
                let side = if below { "below" } else { "above" };
                Err(format!(
                    "flipped bit {bit} {side} {cut}: got {other:?}, expected {retained} records"
                ))
            }
        })
    }
}
