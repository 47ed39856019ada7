//! Fuzz targets that corrupt a valid data file and read it back.
//!
//! A reader must either fail or return a prefix of the data that was written. The input is a
//! sequence of three-byte patches, each consisting of a two-byte offset and an XOR mask.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use zk_agent::disk::apache::log::{NextRecord, ZooKeeperLogReader, put_header, put_record};
use zk_agent::disk::apache::snapshot::read_stream;
use zk_agent::disk::directory::layout;
use zk_agent::disk::log::cursor::SegmentView;
use zk_agent::disk::log::record::{RecordKind, draft, drafted_bytes, seal};
use zk_agent::disk::log::scan::scan_log;
use zk_agent::disk::log::segment::{RECORDS_START, SegmentHeader};
use zk_agent::disk::snapshots::snapshot::{SnapshotFile, SnapshotReader};
use zk_agent::disk::{ReplayTarget, SnapshotBatch};
use zk_core::LoadError;
use zk_wire::{StatPersisted, Zxid};

use crate::scratch::ScratchDir;

/// Applies the patches in `input` to `file`, and returns whether its contents changed.
fn damage(file: &mut [u8], input: &[u8]) -> bool {
    let before = file.to_vec();
    for &[high, low, mask] in input.as_chunks().0 {
        let offset = usize::from(u16::from_be_bytes([high, low])) % file.len();
        file[offset] ^= mask;
    }
    before != file
}

fn txn(number: i64) -> Vec<u8> {
    let mut bytes = vec![number as u8; 40 + (number as usize * 37) % 200];
    bytes[12..20].copy_from_slice(&number.to_be_bytes());
    bytes
}

const TXNS: i64 = 30;

fn segment() -> Vec<u8> {
    let mut bytes = vec![0u8; 1 << 16];
    let header =
        SegmentHeader { serial: 1, salt: 0x1234_5678_9abc, size: 1 << 16, directory_id: 5 };
    bytes[..header.encode().len()].copy_from_slice(&header.encode());
    let mut offset = RECORDS_START as usize;
    for number in 1..=TXNS {
        let mut record = Vec::new();
        draft(&mut record, RecordKind::Txn, Zxid(number), &txn(number));
        assert_eq!(drafted_bytes(&record), record.len());
        seal(&mut record, header.salt, offset as u64, Zxid((number - 4).max(0)));
        bytes[offset..offset + record.len()].copy_from_slice(&record);
        offset += record.len();
    }
    bytes
}

/// Checks that scanning a corrupted segment yields a prefix of its transactions, and that scanning
/// an intact segment yields all of them.
pub fn log_scan(input: &[u8]) {
    let mut bytes = segment();
    let damaged = damage(&mut bytes, input);
    let Ok(Ok(header)) = SegmentHeader::read(&bytes) else {
        assert!(damaged, "an intact header was rejected");
        return;
    };

    let mut txns_read = 0;
    let parts = [SegmentView { path: Path::new("segment"), header, source: &bytes }];
    let outcome = scan_log(&parts, Some(Zxid::ZERO), None, &mut |_, _, zxid, bytes: &[u8]| {
        txns_read += 1;
        assert_eq!(
            (zxid, bytes),
            (Zxid(txns_read), txn(txns_read).as_slice()),
            "read data that was never written"
        );
        Ok(())
    });
    match outcome {
        // Only the last batch may be dropped silently, because no later record marks it as durable.
        // Several patches could also destroy those later records, so this check is limited to a
        // single patch.
        Ok(_) if input.len() < 6 => {
            assert!(txns_read >= TXNS - 4, "durable transactions were silently dropped");
        }
        Ok(_) => {}
        Err(_) => assert!(damaged),
    }
    assert!(damaged || txns_read == TXNS);
}

fn pieces() -> Vec<Vec<u8>> {
    (0..6usize).map(|number| vec![number as u8; 100 + number * 500]).collect()
}

fn snapshot() -> &'static Vec<u8> {
    static BYTES: OnceLock<Vec<u8>> = OnceLock::new();
    BYTES.get_or_init(|| {
        let home = ScratchDir::new("snapshot");
        let mut file =
            SnapshotFile::create(home.path(), Zxid(77), 5).expect("cannot create the file");
        for piece in pieces() {
            file.write_piece(&piece).expect("cannot write the snapshot piece");
        }
        file.finish().expect("cannot finish the snapshot");
        let path: PathBuf = layout::snapshot_path(home.path(), Zxid(77));
        std::fs::read(path).expect("cannot read the snapshot")
    })
}

/// Checks that a corrupted snapshot is rejected and that an intact one yields the original pieces.
pub fn snapshot_load(input: &[u8]) {
    let mut bytes = snapshot().clone();
    let damaged = damage(&mut bytes, input);
    let Ok(mut reader) = SnapshotReader::new(&bytes) else {
        assert!(damaged);
        return;
    };
    let mut expected = pieces().into_iter();
    let is_complete = loop {
        match reader.next_piece() {
            Ok(Some(piece)) => {
                assert_eq!(
                    Some(piece),
                    expected.next().as_deref(),
                    "read data that was never written"
                );
            }
            Ok(None) => break true,
            Err(_) => break false,
        }
    };
    assert_eq!(is_complete, !damaged, "the snapshot must be rejected if and only if it is damaged");
}

/// Checks that reading a corrupted ZooKeeper log yields a prefix of its transactions. The format
/// does not protect the header's version field or the bytes after the last record.
pub fn apache_log(input: &[u8]) {
    let mut bytes = Vec::new();
    put_header(&mut bytes);
    for number in 1..=TXNS {
        put_record(&mut bytes, &txn(number));
    }
    bytes.resize(bytes.len() + 200, 0);
    let damaged = damage(&mut bytes, input);

    let Ok(Ok(mut reader)) = ZooKeeperLogReader::new(&bytes) else {
        assert!(damaged);
        return;
    };
    let mut txns_read = 0;
    loop {
        match reader.next_record().expect("reading from memory cannot fail") {
            NextRecord::Record(record) => {
                txns_read += 1;
                assert!(
                    txns_read > TXNS || record.txn == txn(txns_read),
                    "read data that was never written"
                );
            }
            NextRecord::End => break,
            NextRecord::Invalid(_) => {
                assert!(damaged);
                let _ = reader.find_next_valid();
                break;
            }
        }
    }
    assert!(damaged || txns_read == TXNS);
}

/// Records the znodes that are read from a ZooKeeper snapshot.
#[derive(Default)]
struct ZnodeRecorder {
    znodes: Vec<(String, Option<Vec<u8>>)>,
    ended: bool,
}

impl ReplayTarget for ZnodeRecorder {
    fn pieces(&mut self, _: &mut SnapshotBatch) -> Result<(), LoadError> {
        panic!("unexpected zk-agent data in a ZooKeeper snapshot")
    }

    fn znode(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        _: i64,
        _: &StatPersisted,
    ) -> Result<(), LoadError> {
        self.znodes.push((path.to_owned(), data.map(<[u8]>::to_vec)));
        Ok(())
    }

    fn snapshot_end(&mut self, _: Zxid) -> Result<(), LoadError> {
        self.ended = true;
        Ok(())
    }

    fn reset(&mut self) {
        *self = ZnodeRecorder::default();
    }

    fn txn(&mut self, _: Zxid, _: &[u8]) -> Result<(), LoadError> {
        panic!("unexpected transaction in a snapshot")
    }
}

fn znodes() -> Vec<(String, Option<Vec<u8>>)> {
    let list = [("", Some(b"".to_vec())), ("/a", None), ("/a/b", Some(vec![7; 300]))];
    list.into_iter().map(|(path, data)| (path.to_owned(), data)).collect()
}

/// Checks that a ZooKeeper snapshot with one or two corrupted bytes is rejected, and that an intact
/// one yields the original znodes.
///
/// Three changes can cancel out in an Adler-32 checksum, so heavier damage may go undetected. It
/// must still not cause a panic.
pub fn apache_snapshot(input: &[u8]) {
    let sessions = [(5i64, 4000i32), (6, 9000)];
    let written = znodes();
    let entries = written
        .iter()
        .map(|(path, data)| (path.as_str(), data.as_deref(), StatPersisted::default()));
    let mut bytes = crate::zookeeper_snapshot::encode(&sessions, entries, Zxid(9), Some(1234));

    let original = bytes.clone();
    damage(&mut bytes, input);
    let changed_bytes = original.iter().zip(&bytes).filter(|(old, new)| old != new).count();
    let mut recorder = ZnodeRecorder::default();
    let read = read_stream(bytes.as_slice(), &mut recorder);
    if changed_bytes == 0 {
        assert!(read.is_ok(), "{read:?}");
        assert_eq!(recorder.znodes, znodes());
    } else if changed_bytes <= 2 {
        assert!(read.is_err(), "a snapshot with {changed_bytes} corrupted bytes was accepted");
    }
}
