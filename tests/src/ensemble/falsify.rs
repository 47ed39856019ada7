//! Corrupts a transaction in the log of a stopped member.

use std::fs;
use std::os::unix::fs::FileExt;

use zk_agent::disk::directory::layout::list_segments;
use zk_agent::disk::log::record;
use zk_agent::disk::log::segment::RECORDS_START;
use zk_wire::Zxid;

use super::TestEnsemble;

fn find(bytes: &[u8], text: &str) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text.as_bytes())
}

impl TestEnsemble {
    /// Changes the first letter of `path` in a server's log, and returns the modified segment.
    ///
    /// With `fix_checksum`, the file remains valid, so replaying it silently produces a wrong tree.
    pub fn falsify(&self, index: usize, path: &str, fix_checksum: bool) -> Vec<u8> {
        let segments = list_segments(&self.data_dir(index).join("zk-agent"))
            .expect("cannot list the directory");
        let found = segments.into_iter().rev().find_map(|(_, segment)| {
            let bytes = fs::read(&segment).expect("cannot access the log segment");
            Some((find(&bytes, path)?, segment, bytes))
        });
        let (path_offset, segment, mut bytes) = found.expect("the path does not occur in the log");

        let mut record = 0..RECORDS_START as usize;
        while record.end < path_offset {
            let length =
                find(&bytes[record.end..], "zkag.end").expect("the record has no end marker") + 8;
            record = record.end..record.end + length;
        }
        bytes[path_offset + 1] ^= 1;
        if fix_checksum {
            let read_u64 = |offset: usize| {
                u64::from_le_bytes(*bytes[offset..].first_chunk().expect("truncated header"))
            };
            let salt = read_u64(24);
            let watermark = Zxid(read_u64(record.start + 24) as i64);
            record::seal(&mut bytes[record.clone()], salt, record.start as u64, watermark);
        }

        let file =
            fs::File::options().write(true).open(segment).expect("cannot access the log segment");
        file.write_all_at(&bytes, 0).expect("cannot write the log segment");
        bytes
    }
}
