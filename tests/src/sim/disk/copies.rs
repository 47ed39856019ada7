//! Creates images, backups and recovered copies of a simulated disk.

use zk_core::start::Stored;
use zk_core::zab::epoch::first_zxid;
use zk_core::{Config, Epochs};

use super::{Disk, Saved};

impl Disk {
    /// Returns a copy of all durable data.
    pub fn image(&self) -> Disk {
        let (log, snapshots, stored) =
            (self.durable_log().to_vec(), self.snapshots.clone(), self.stored.clone());
        let Disk { durable, epochs, begins_later, .. } = *self;
        Disk { stored, log, durable, epochs, snapshots, begins_later, ..Disk::new(self.salt) }
    }

    /// Returns a copy without the provenance, membership and saved epochs, like a real backup.
    pub fn backup(&self) -> Disk {
        let epoch = self.durable_last().epoch();
        Disk {
            stored: Stored::default(),
            epochs: Epochs { accepted: epoch, current: epoch },
            ..self.image()
        }
    }

    /// Returns a disk with the same znodes in a new epoch, as `zk-agent recover` would write it.
    ///
    /// # Panics
    /// Panics if the disk cannot be loaded.
    pub fn recovered(&self, config: &Config, epoch: i64) -> Disk {
        let (mut tree, zxid) =
            (self.load(config).expect("it is not damaged").tree, first_zxid(epoch));
        tree.applied(zxid);
        let (mut pieces, mut is_last) = (Vec::new(), false);
        tree.snapshot_begin(std::iter::empty(), |piece| pieces.push(piece.to_vec()));
        while !is_last {
            let mut piece = Vec::new();
            is_last = tree.snapshot_slice(1 << 20, &mut piece);
            pieces.push(piece);
        }
        let mut end = Vec::new();
        tree.snapshot_end(&mut end);
        pieces.push(end);
        let (snapshots, epochs) =
            (vec![Saved { zxid, pieces, log_from: 0 }], Epochs { accepted: epoch, current: epoch });
        let mut disk = Disk { snapshots, epochs, begins_later: true, ..Disk::new(self.salt) };
        disk.stored.on_recovered(epoch, self.salt ^ (epoch as u64) << 20);
        disk
    }

    /// Deletes the log and keeps the newest snapshot.
    pub fn lose_log(&mut self) {
        (self.log, self.durable) = (Vec::new(), 0);
        self.snapshots = Vec::from_iter(self.snapshots.pop().map(|it| Saved { log_from: 0, ..it }));
        self.begins_later = !self.snapshots.is_empty();
    }
}
