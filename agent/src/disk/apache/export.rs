//! Writes a data directory for ZooKeeper 3.4 or later, for use in a rollback.
//!
//! ```text
//! DIR/version-2/snapshot.<c>    the state at the last committed zxid c
//! DIR/version-2/log.<c>         only transaction c, so that a later truncation can find it
//! DIR/version-2/acceptedEpoch, currentEpoch
//! ```

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use simd_adler32::Adler32;
use zk_core::StoredEpochs;
use zk_wire::{Writer, Zxid};

use super::log::{put_header, put_record};
use crate::disk::files::{self, create_dirs, io_error, publish, temporary_path};

const MAGIC: &[u8; 4] = b"ZKSN";
const VERSION: i32 = 2;
const DBID: i64 = -1;
const DIGEST_VERSION: i32 = 2;
/// The number of bytes to buffer before writing.
const BUFFER_BYTES: usize = 256 << 10;

/// A writer for ZooKeeper's snapshot format. Call its methods in the order in which they are
/// declared.
pub struct ZooKeeperSnapshotWriter<W> {
    out: W,
    buffer: Vec<u8>,
    checksummed_bytes: usize,
    adler: Adler32,
}

impl<W: Write> ZooKeeperSnapshotWriter<W> {
    /// Writes the header. Use [`Self::write_encoded`] to add the sessions, ACLs and znodes.
    pub fn begin(out: W) -> ZooKeeperSnapshotWriter<W> {
        let mut buffer = MAGIC.to_vec();
        buffer.put_int(VERSION);
        buffer.put_long(DBID);
        ZooKeeperSnapshotWriter { out, buffer, checksummed_bytes: 0, adler: Adler32::new() }
    }

    /// Writes bytes that are already encoded in the snapshot format.
    pub fn write_encoded(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.buffer.extend_from_slice(bytes);
        self.flush_if_full()
    }

    /// Writes the end marker, followed by the digest and last-zxid sections.
    ///
    /// `zxid` is the last transaction in the snapshot, and `digest` is the tree digest after that
    /// transaction. If `digest` is `None`, both sections are omitted, because ZooKeeper would
    /// mistake the last-zxid section for the digest section.
    pub fn finish(mut self, zxid: Zxid, digest: Option<i64>) -> io::Result<W> {
        self.buffer.put_string("/");
        self.seal();
        if let Some(digest) = digest {
            self.buffer.put_long(zxid.0);
            self.buffer.put_int(DIGEST_VERSION);
            self.buffer.put_long(digest);
            self.seal();
            self.buffer.put_long(zxid.0);
            self.seal();
        }
        self.out.write_all(&self.buffer)?;
        self.out.flush()?;
        Ok(self.out)
    }

    fn seal(&mut self) {
        self.adler.write(&self.buffer[self.checksummed_bytes..]);
        let sum = self.adler.finish();
        self.checksummed_bytes = self.buffer.len();
        self.buffer.put_long(i64::from(sum));
        self.buffer.put_string("/");
    }

    fn flush_if_full(&mut self) -> io::Result<()> {
        if self.buffer.len() >= BUFFER_BYTES {
            self.adler.write(&self.buffer[self.checksummed_bytes..]);
            self.out.write_all(&self.buffer)?;
            self.buffer.clear();
            self.checksummed_bytes = 0;
        }
        Ok(())
    }
}

/// A directory being exported. If the export is dropped unfinished, its files are removed.
#[derive(Debug)]
pub struct ExportDirectory {
    dir: PathBuf,
    zxid: Zxid,
    is_finished: bool,
}

impl ExportDirectory {
    /// Creates the directory `dir/version-2`.
    ///
    /// # Errors
    /// Returns `AlreadyExists` if the directory exists and is not empty.
    pub fn create(dir: &Path, zxid: Zxid) -> io::Result<ExportDirectory> {
        let dir = dir.join("version-2");
        create_dirs(&dir)?;
        if fs::read_dir(&dir)?.next().is_some() {
            let error = format!("{} is not empty; choose another directory", dir.display());
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, error));
        }
        Ok(ExportDirectory { dir, zxid, is_finished: false })
    }

    /// Creates the temporary file to which the caller writes the snapshot.
    pub fn snapshot_file(&self) -> io::Result<File> {
        // The file must not have a snapshot's name until it is complete.
        File::create(temporary_path(&self.snapshot_path()))
    }

    fn snapshot_path(&self) -> PathBuf {
        self.dir.join(format!("snapshot.{:x}", self.zxid.0))
    }

    /// Writes the log, the epoch files and `myid`, then syncs the snapshot and gives it its final
    /// name.
    ///
    /// `txn` is the snapshot's last transaction, if it is available. `epochs` are raised to at
    /// least the snapshot's epoch, because ZooKeeper would otherwise reject them. `server_id` is
    /// `None` for a standalone server, which needs no `myid`.
    pub fn finish(
        mut self,
        snapshot: &File,
        txn: Option<&[u8]>,
        epochs: StoredEpochs,
        server_id: Option<i64>,
    ) -> io::Result<()> {
        if let Some(txn) = txn {
            let mut log = Vec::new();
            put_header(&mut log);
            put_record(&mut log, txn);
            write_if_changed(&self.dir.join(format!("log.{:x}", self.zxid.0)), &log)?;
        }

        let current = epochs.current.max(self.zxid.epoch());
        let accepted = epochs.accepted.max(current);
        write_if_changed(&self.dir.join("currentEpoch"), current.to_string().as_bytes())?;
        write_if_changed(&self.dir.join("acceptedEpoch"), accepted.to_string().as_bytes())?;
        let parent = self.dir.parent().expect("version-2 has a parent directory");
        if let Some(id) = server_id {
            write_if_changed(&parent.join("myid"), format!("{id}\n").as_bytes())?;
        }

        publish(snapshot, &self.snapshot_path()).map_err(io_error)?;
        self.is_finished = true;
        Ok(())
    }
}

impl Drop for ExportDirectory {
    fn drop(&mut self) {
        if self.is_finished {
            return;
        }
        // The directory was empty when the export began.
        for name in files::file_names(&self.dir).unwrap_or_default() {
            // Ignore cleanup errors, so that the original error is reported.
            let _ = fs::remove_file(self.dir.join(name));
        }
    }
}

fn write_if_changed(path: &Path, bytes: &[u8]) -> io::Result<()> {
    // Leave a matching file alone, because an existing `myid` may be a link or a mount point.
    if fs::read(path).is_ok_and(|existing| existing.trim_ascii() == bytes.trim_ascii()) {
        return Ok(());
    }
    files::write(path, |file| file.write_all(bytes)).map_err(io_error)
}

/// Tests build their snapshots from parts, whereas the server gets the encoded state from the core.
#[cfg(test)]
impl<W: Write> ZooKeeperSnapshotWriter<W> {
    /// Writes the header and the session table, which consists of IDs and timeouts in milliseconds.
    /// The table must include every session that owns an ephemeral znode.
    pub fn new(
        out: W,
        sessions: impl ExactSizeIterator<Item = (i64, i32)>,
    ) -> io::Result<ZooKeeperSnapshotWriter<W>> {
        let mut writer = ZooKeeperSnapshotWriter::begin(out);
        writer.buffer.put_int(sessions.len() as i32);
        for (id, timeout_ms) in sessions {
            writer.buffer.put_long(id);
            writer.buffer.put_int(timeout_ms);
            writer.flush_if_full()?;
        }
        Ok(writer)
    }

    /// Writes the ACL table. Each entry is a positive ID and a jute `vector<ACL>`. The open ACL
    /// (`world:anyone` with all permissions) has ID -1 and is not part of the table.
    pub fn write_acls<'a>(
        &mut self,
        lists: impl ExactSizeIterator<Item = (i64, &'a [u8])>,
    ) -> io::Result<()> {
        self.buffer.put_int(lists.len() as i32);
        for (id, list) in lists {
            self.buffer.put_long(id);
            self.buffer.extend_from_slice(list);
            self.flush_if_full()?;
        }
        Ok(())
    }

    /// Writes a znode. Parents must precede their children, starting with the root, whose path is
    /// empty.
    pub fn write_znode(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acl_id: i64,
        stat: &zk_wire::StatPersisted,
    ) -> io::Result<()> {
        self.buffer.put_string(path);
        self.buffer.put_buffer(data);
        self.buffer.put_long(acl_id);
        stat.encode(&mut self.buffer);
        self.flush_if_full()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_export_leaves_no_files() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("myid")).unwrap();
        let export = ExportDirectory::create(dir.path(), Zxid(1)).unwrap();
        let snapshot = export.snapshot_file().unwrap();
        export.finish(&snapshot, None, StoredEpochs::default(), Some(1)).unwrap_err();
        assert!(files::file_names(&dir.path().join("version-2")).unwrap().is_empty());
    }
}
