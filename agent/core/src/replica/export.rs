//! Exports the database in ZooKeeper's snapshot format, in slices, while writes continue.
//!
//! An export uses the tree's snapshot cursor, so it captures the state at a single zxid. It has the
//! lowest priority, and is canceled if a learner needs the cursor or the server's role changes.
//! It is also canceled if it falls so far behind the writes that memory would run out.

use zk_wire::Zxid;

use super::Replica;

impl Replica {
    /// Starts an export by writing the sessions and ACLs to `out`.
    ///
    /// Returns the zxid and digest of the exported state, or `None` if the snapshot cursor is in
    /// use or the server is not serving.
    pub fn begin_export(&mut self, out: &mut Vec<u8>) -> Option<(Zxid, u64)> {
        let is_served = self.clients.are_served() || self.clients.are_read_only();
        if !is_served || self.tree().is_snapshot_running() {
            return None;
        }
        self.pipeline.begin_export(out);
        Some((self.pipeline.applied(), self.tree().digest()))
    }

    /// Writes the next slice. Returns whether the export is complete, or `None` if it was canceled.
    ///
    /// The slice has about `slice_bytes` bytes, or more if the log is growing faster than that. The
    /// log cannot be shortened until the export ends.
    pub fn export_slice(&mut self, slice_bytes: usize, out: &mut Vec<u8>) -> Option<bool> {
        self.pipeline.export_slice(slice_bytes, out)
    }

    /// Returns whether an export is in progress, which postpones snapshots.
    pub fn is_exporting(&self) -> bool {
        self.pipeline.is_exporting()
    }

    /// Cancels the export, if one is in progress.
    pub fn end_export(&mut self) {
        self.pipeline.end_export();
    }
}
