//! Creates images, backups and recovered copies of a simulated disk.

use zk_core::start::StoredMetadata;
use zk_core::zab::epoch::first_zxid;
use zk_core::{Config, StoredEpochs};

use super::{SavedSnapshot, SimDisk};

impl SimDisk {
    /// Returns a copy of all durable data.
    pub fn image(&self) -> SimDisk {
        let log = self.durable_log().to_vec();
        let snapshots = self.snapshots.clone();
        let stored = self.stored.clone();
        let SimDisk { durable, epochs, is_log_partial, .. } = *self;
        SimDisk {
            stored,
            log,
            durable,
            epochs,
            snapshots,
            is_log_partial,
            ..SimDisk::new(self.salt)
        }
    }

    /// Returns a copy without the provenance, membership and saved epochs, like a real backup.
    pub fn backup(&self) -> SimDisk {
        let epoch = self.durable_last().epoch();
        SimDisk {
            stored: StoredMetadata::default(),
            epochs: StoredEpochs { accepted: epoch, current: epoch },
            ..self.image()
        }
    }

    /// Returns a disk with the same znodes in a new epoch, as `zk-agent recover` would write it.
    ///
    /// # Panics
    /// Panics if the disk cannot be loaded.
    pub fn recovered(&self, config: &Config, epoch: i64) -> SimDisk {
        let mut tree = self.load(config).expect("the source disk is intact").tree;
        let zxid = first_zxid(epoch);
        tree.mark_applied(zxid);

        let mut pieces = Vec::new();
        let mut is_last = false;
        tree.snapshot_begin(std::iter::empty(), |piece| pieces.push(piece.to_vec()));
        while !is_last {
            let mut piece = Vec::new();
            is_last = tree.snapshot_slice(1 << 20, &mut piece);
            pieces.push(piece);
        }
        let mut end = Vec::new();
        tree.snapshot_end(&mut end);
        pieces.push(end);

        let snapshots = vec![SavedSnapshot { zxid, pieces, log_from: 0 }];
        let epochs = StoredEpochs { accepted: epoch, current: epoch };
        let mut disk =
            SimDisk { snapshots, epochs, is_log_partial: true, ..SimDisk::new(self.salt) };
        disk.stored.on_recovered(epoch, self.salt ^ (epoch as u64) << 20);
        disk
    }

    /// Deletes the log and keeps the newest snapshot.
    pub fn lose_log(&mut self) {
        self.log = Vec::new();
        self.durable = 0;
        self.snapshots = Vec::from_iter(
            self.snapshots.pop().map(|saved| SavedSnapshot { log_from: 0, ..saved }),
        );
        self.is_log_partial = !self.snapshots.is_empty();
    }
}
