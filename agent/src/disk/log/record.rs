//! Encodes and decodes the records of the transaction log.
//!
//! Integers are little-endian, and every record is 8-byte aligned within its segment:
//! ```text
//!  0  u32  crc32c of salt, offset of the record in the segment, and all that follows
//!  4  u32  n: length of the txn in bytes
//!  8  u32  tag: low half of the segment's salt
//! 12  u32  kind: 1 txn, 2 mark (no txn; written at a clean stop, and when the log is idle)
//! 16  u64  zxid (in a mark, the zxid of the preceding transaction)
//! 24  u64  watermark: the zxid that was known to be durable when this record was written
//! 32  n bytes of txn, then zeros up to a multiple of 8
//!  .  u64  end mark
//! ```
//! The CRC covers the salt and the offset, so misplaced records and stale records in a recycled
//! segment are rejected.

use zk_wire::Zxid;

/// The size of the record header, which precedes the transaction.
pub const HEAD_BYTES: usize = 32;
/// The size of a record, excluding the transaction and its padding.
pub const OVERHEAD_BYTES: usize = HEAD_BYTES + 8;
/// The maximum transaction size, which is the largest Jute length minus an allowance for overhead.
pub const TXN_BYTES_MAX: usize = 0x7fff_ff00;

const END_MARK: u64 = 0x646e_652e_6761_6b7a;

/// The type of a record. The numbers are part of the file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    Txn = 1,
    /// A record without a transaction, which proves that all earlier records were durable.
    Mark = 2,
}

/// A decoded record whose CRC has been verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentRecord<'a> {
    pub kind: RecordKind,
    /// The transaction's zxid. A mark repeats the zxid of the preceding transaction.
    pub zxid: Zxid,
    /// The last zxid that was known to be durable when the record was written.
    pub watermark: Zxid,
    /// The encoded transaction, which is empty in a mark.
    pub txn: &'a [u8],
}

impl SegmentRecord<'_> {
    /// Returns the record's size in the segment.
    pub fn bytes(&self) -> usize {
        bytes_for(self.txn.len())
    }
}

/// Returns the size of the record for a transaction of `txn_bytes` bytes.
pub fn bytes_for(txn_bytes: usize) -> usize {
    OVERHEAD_BYTES + txn_bytes.next_multiple_of(8)
}

/// Appends a draft record to `out`. [`seal`] fills in the CRC, tag and watermark once the record's
/// position in a segment is known.
///
/// # Panics
/// Panics if the transaction is larger than [`TXN_BYTES_MAX`].
pub fn draft(out: &mut Vec<u8>, kind: RecordKind, zxid: Zxid, txn: &[u8]) {
    assert!(txn.len() <= TXN_BYTES_MAX, "a transaction of {} bytes is too large", txn.len());
    let mut head = [0u8; HEAD_BYTES];
    head[4..8].copy_from_slice(&(txn.len() as u32).to_le_bytes());
    head[12..16].copy_from_slice(&(kind as u32).to_le_bytes());
    head[16..24].copy_from_slice(&zxid.0.to_le_bytes());
    out.extend_from_slice(&head);
    out.extend_from_slice(txn);
    let padding = txn.len().next_multiple_of(8) - txn.len();
    out.extend_from_slice(&[0u8; 8][..padding]);
    out.extend_from_slice(&END_MARK.to_le_bytes());
}

/// Returns the size of the first record in `draft`.
pub fn drafted_bytes(draft: &[u8]) -> usize {
    bytes_for(u32_at(draft, 4) as usize)
}

/// Returns the zxid of the first record in `draft`.
pub fn drafted_zxid(draft: &[u8]) -> Zxid {
    Zxid(u64_at(draft, 16) as i64)
}

/// Fills in the tag, watermark and CRC of a draft record that will be written at `offset`.
pub fn seal(record: &mut [u8], salt: u64, offset: u64, watermark: Zxid) {
    record[8..12].copy_from_slice(&(salt as u32).to_le_bytes());
    record[24..32].copy_from_slice(&watermark.0.to_le_bytes());
    let crc = crc_of(record, salt, offset);
    record[..4].copy_from_slice(&crc.to_le_bytes());
}

/// Returns the record size according to the header `head`, or `None` if it is not a valid header
/// for this salt.
pub fn claimed_bytes(head: &[u8], salt: u64) -> Option<usize> {
    let txn_bytes = u32_at(head, 4) as usize;
    let kind = u32_at(head, 12);
    let tag_matches = u32_at(head, 8) == salt as u32;
    (tag_matches && (kind == 1 || kind == 2) && txn_bytes <= TXN_BYTES_MAX)
        .then(|| bytes_for(txn_bytes))
}

/// Decodes a record, or returns `None` if it is damaged. `record` must have exactly the size that
/// [`claimed_bytes`] returned.
pub fn parse(record: &[u8], salt: u64, offset: u64) -> Option<SegmentRecord<'_>> {
    if u32_at(record, 0) != crc_of(record, salt, offset) {
        return None;
    }
    let txn_bytes = u32_at(record, 4) as usize;
    if u64_at(record, record.len() - 8) != END_MARK {
        return None;
    }
    Some(SegmentRecord {
        kind: if u32_at(record, 12) == 1 { RecordKind::Txn } else { RecordKind::Mark },
        zxid: Zxid(u64_at(record, 16) as i64),
        watermark: Zxid(u64_at(record, 24) as i64),
        txn: &record[HEAD_BYTES..HEAD_BYTES + txn_bytes],
    })
}

fn crc_of(record: &[u8], salt: u64, offset: u64) -> u32 {
    let mut prefix = [0u8; 16];
    prefix[..8].copy_from_slice(&salt.to_le_bytes());
    prefix[8..].copy_from_slice(&offset.to_le_bytes());
    crc32c::crc32c_append(crc32c::crc32c(&prefix), &record[4..])
}

pub(crate) fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(bytes[offset..offset + 4].try_into().expect("the slice has four bytes"))
}

pub(crate) fn u64_at(bytes: &[u8], offset: usize) -> u64 {
    u64::from_le_bytes(bytes[offset..offset + 8].try_into().expect("the slice has eight bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SALT: u64 = 0x0123_4567_89ab_cdef;

    fn sealed() -> Vec<u8> {
        let mut out = Vec::new();
        draft(&mut out, RecordKind::Txn, Zxid::new(1, 2), b"a txn");
        seal(&mut out, SALT, 4096, Zxid::new(1, 1));
        out
    }

    #[test]
    fn golden_bytes() {
        let expected = concat!(
            "35dd5c7a",
            "05000000",
            "efcdab89",
            "01000000",
            "0200000001000000",
            "0100000001000000",
            "612074786e000000",
            "7a6b61672e656e64",
        );
        let hex: String = sealed().iter().map(|b| format!("{b:02x}")).collect();
        assert_eq!(hex, expected);
    }

    #[test]
    fn a_record_is_read_only_where_and_when_it_was_written() {
        let bytes = sealed();
        assert_eq!(bytes.len(), bytes_for(5));
        assert_eq!(drafted_bytes(&bytes), bytes.len());
        assert_eq!(claimed_bytes(&bytes, SALT), Some(bytes.len()));
        let record = parse(&bytes, SALT, 4096).unwrap();
        assert_eq!((record.kind, record.txn), (RecordKind::Txn, &b"a txn"[..]));
        assert_eq!((record.zxid, record.watermark), (Zxid::new(1, 2), Zxid::new(1, 1)));
        assert_eq!(parse(&bytes, SALT, 4104), None);
        assert_eq!(parse(&bytes, SALT ^ (1 << 63), 4096), None);
        assert_eq!(claimed_bytes(&bytes, SALT ^ 1), None);
    }

    #[test]
    fn every_flipped_bit_is_seen() {
        let good = sealed();
        for bit in 0..good.len() * 8 {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            let same_length = claimed_bytes(&bad, SALT) == Some(bad.len());
            assert!(!same_length || parse(&bad, SALT, 4096).is_none(), "bit {bit}");
        }
    }
}
