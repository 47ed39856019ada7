//! Tests log recovery after power failures and bit flips.
//!
//! Goal: after a power failure, the log contains every acknowledged transaction in order, and
//! nothing that was never written. No bit flip can violate this undetected.
//!
//! Method: the real writer fills a small segment, which is copied after one sync and again after
//! the next batch. A power failure may lose any subset of the sectors that differ, so each subset
//! is reconstructed and scanned. Longer batches use subsets of pages and random subsets of sectors.
//! Finally, the bits of a segment are flipped one at a time.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use zk_wire::Zxid;

use crate::disk::DiskError;
use crate::disk::log::allocator::SegmentDir;
use crate::disk::log::cursor::SegmentView;
use crate::disk::log::record::{RecordKind, draft, seal};
use crate::disk::log::scan::{LogEnd, ScanOutcome, scan_log};
use crate::disk::log::segment::{RECORDS_START, SegmentHeader};
use crate::disk::log::writer::{LogWriter, RecoveredLogState};
use crate::disk::testing::{TestLog, txn};
use crate::search_size::search_size;

const PAGE: usize = 4096;
/// The unit that a disk writes atomically.
const SECTOR: usize = 512;

/// A batch's first and last zxid, and a function that returns each transaction's size.
type BatchSpec = (i64, i64, fn(i64) -> usize);

/// A list of transactions with their zxids.
type TxnList = Vec<(i64, Vec<u8>)>;

/// Writes the batches to a new segment of `size` bytes. Returns the file's contents at the
/// beginning, after each batch, and after closing the log.
fn write_new_segment(size: u64, batches: &[BatchSpec]) -> Vec<Vec<u8>> {
    let test = tempfile::tempdir().unwrap();
    let segment = segment_dir(&test).create(1, size, &Default::default()).unwrap();
    record_images(&test, (segment.path, segment.header), batches)
}

/// Works like `write_new_segment`, but uses a recycled segment that is full of old records.
fn write_recycled_segment(size: u64, batches: &[BatchSpec]) -> Vec<Vec<u8>> {
    let test = tempfile::tempdir().unwrap();
    let segment = segment_dir(&test).create(1, size, &Default::default()).unwrap();
    let count = ((size - RECORDS_START) / 160) as i64;
    record_images(&test, (segment.path.clone(), segment.header), &[(1, count, |_| 120)]);
    let header = SegmentHeader { salt: segment.header.salt ^ 0x5_0000_0006, ..segment.header };
    let file = fs::File::options().write(true).open(&segment.path).unwrap();
    file.write_all_at(&header.encode(), 0).unwrap();
    file.sync_all().unwrap();
    record_images(&test, (segment.path, header), batches)
}

fn segment_dir(test: &TempDir) -> SegmentDir {
    SegmentDir { dir: test.path().to_owned(), directory_id: 1, force_sync: true }
}

fn record_images(
    test: &TempDir,
    segment: (PathBuf, SegmentHeader),
    batches: &[BatchSpec],
) -> Vec<Vec<u8>> {
    let path = segment.0.clone();
    let current = Some((segment.0, segment.1, RECORDS_START));
    let position = RecoveredLogState {
        paths: None,
        segment_dir: segment_dir(test),
        base: Zxid::ZERO,
        last: Zxid::ZERO,
        current,
        segments: Vec::new(),
        spares: Vec::new(),
        rationed_bytes: 0,
    };
    let mut log = TestLog::start_at(position);

    let mut images = vec![fs::read(&path).unwrap()];
    for (first, last, bytes) in batches {
        for zxid in *first..=*last {
            log.writer.append(Zxid(zxid), &txn(zxid, bytes(zxid)));
        }
        log.writer.submit();
        log.wait_durable(*last);
        images.push(fs::read(&path).unwrap());
    }
    LogWriter::close(log.writer).unwrap();
    images.push(fs::read(&path).unwrap());
    images
}

/// Scans a segment image, and returns its transactions and the position where the log ends.
fn scan(image: &Vec<u8>) -> Result<(TxnList, ScanOutcome), String> {
    let header = SegmentHeader::read(image).unwrap().map_err(|error| error.to_string())?;
    let part = SegmentView { path: Path::new("log"), header, source: image };
    let mut recovered = Vec::new();
    let outcome = scan_log(&[part], Some(Zxid::ZERO), None, &mut |_, _, zxid, bytes| {
        recovered.push((zxid.0, bytes.to_vec()));
        Ok(())
    });
    match outcome {
        Ok(outcome) => Ok((recovered, outcome)),
        Err(error @ DiskError::Corrupt { .. }) => Err(error.to_string()),
        Err(error) => panic!("{error}"),
    }
}

/// Asserts that between `acked` and `written` transactions were recovered, all of them intact.
fn check(recovered: &[(i64, Vec<u8>)], acked: i64, written: i64, bytes: fn(i64) -> usize) {
    let count = recovered.len() as i64;
    assert!(count >= acked, "only {count} of {acked} acknowledged transactions survived");
    assert!(count <= written, "{count} txns, but only {written} were written");
    for (index, (zxid, txn_bytes)) in recovered.iter().enumerate() {
        assert_eq!(*zxid, index as i64 + 1);
        assert!(*txn_bytes == txn(*zxid, bytes(*zxid)), "txn {zxid} is not what was written");
    }
}

/// Wipes a torn tail as recovery does, appends a transaction, and checks that no old record
/// reappears after it.
fn check_append(mut image: Vec<u8>, outcome: &ScanOutcome, recovered: usize) {
    let fresh = LogEnd { index: 0, offset: RECORDS_START, dirty: false, dropped: 0 };
    let end = outcome.end.unwrap_or(fresh);
    let offset = end.offset as usize;
    if end.dirty {
        image[offset..].fill(0);
    }

    let header = SegmentHeader::read(&image).unwrap().unwrap();
    let last = outcome.last.unwrap_or(Zxid::ZERO);
    let mut record = Vec::new();
    draft(&mut record, RecordKind::Txn, last.next().unwrap(), b"after the cut");
    seal(&mut record, header.salt, end.offset, last);
    image[offset..offset + record.len()].copy_from_slice(&record);

    let (again, outcome) = scan(&image).unwrap();
    assert_eq!(again.len(), recovered + 1);
    assert_eq!(again[recovered].1, b"after the cut");
    assert_eq!(outcome.end.unwrap().offset as usize, offset + record.len());
}

fn mixed_bytes(zxid: i64) -> usize {
    [30, 700, 5, 2600, 64, 5000, 1, 333][zxid as usize % 8]
}

/// Returns the indexes of the `bytes`-sized blocks that differ between two images.
fn differing(synced: &[u8], written: &[u8], bytes: usize) -> Vec<usize> {
    let pairs = synced.chunks(bytes).zip(written.chunks(bytes));
    pairs.enumerate().filter(|(_, (a, b))| a != b).map(|(index, _)| index).collect()
}

/// Checks recovery when only the `kept` blocks of a batch reached the disk. Returns the number of
/// recovered transactions.
fn recover_with(
    images: (&[u8], &[u8]),
    kept: impl Iterator<Item = usize>,
    bytes: usize,
    (acked, batch): (i64, &BatchSpec),
) -> usize {
    let mut image = images.0.to_vec();
    for unit in kept {
        let range = unit * bytes..(unit + 1) * bytes;
        image[range.clone()].copy_from_slice(&images.1[range]);
    }
    let (recovered, outcome) = scan(&image).unwrap();
    check(&recovered, acked, batch.1, batch.2);
    check_append(image, &outcome, recovered.len());
    recovered.len()
}

/// Returns subsets of `count` items as bit masks. A long search has all of them. A short search has
/// every prefix and about 64 others.
fn subsets(count: usize) -> impl Iterator<Item = u32> {
    let prefixes = (0..=count).map(|length| (1 << length) - 1);
    let stride = search_size((1 << count) / 64 + 1, 1);
    prefixes.chain((0..1 << count).step_by(stride))
}

fn small_bytes(zxid: i64) -> usize {
    [300, 64, 1, 1500, 8, 470, 1100][zxid as usize % 7]
}

/// The last block of the previous batch is rewritten in place, so its acknowledged records must
/// survive no matter when the power fails.
#[test]
fn every_subset_of_unwritten_sectors_keeps_what_was_acknowledged() {
    let batches: [BatchSpec; 2] = [(1, 9, small_bytes), (10, 18, small_bytes)];
    for images in
        [write_new_segment(32 << 10, &batches), write_recycled_segment(32 << 10, &batches)]
    {
        let synced = &images[1][..];
        let written = &images[2][..];
        let sectors = differing(synced, written, SECTOR);
        let blocks = differing(synced, written, PAGE);
        assert!((9..=17).contains(&sectors.len()), "{} sectors", sectors.len());
        // The first block holds acknowledged records, and another block follows it.
        assert!(blocks.len() >= 2, "{blocks:?}");
        let first = &synced[blocks[0] * PAGE..sectors[0] * SECTOR];
        assert!(first.iter().any(|byte| *byte != 0), "the batch must begin within a block");

        let mut seen = [false; 19];
        for subset in subsets(sectors.len()) {
            let kept = sectors.iter().enumerate().filter(|(i, _)| subset >> i & 1 != 0);
            let kept = kept.map(|(_, sector)| *sector);
            seen[recover_with((synced, written), kept, SECTOR, (9, &batches[1]))] = true;
        }
        assert!(seen[9] && seen[18], "the test must reach both ends");
        assert!(seen[10..18].contains(&true), "a cut in the batch must be seen");
    }
}

#[test]
fn subsets_of_the_pages_and_sectors_of_a_long_batch_keep_what_was_acknowledged() {
    let batches: [BatchSpec; 2] = [(1, 12, mixed_bytes), (13, 42, mixed_bytes)];
    let images = write_new_segment(96 << 10, &batches);
    let synced = &images[1][..];
    let written = &images[2][..];
    let mut pages = differing(synced, written, PAGE);
    assert!(pages.len() > 8, "{} pages", pages.len());
    // The last pages of a longer batch are either all there or all missing.
    let rest = pages.split_off(pages.len().min(11));

    let mut seen = [false; 43];
    for subset in subsets(pages.len() + 1) {
        let rest: &[usize] = if subset >> pages.len() != 0 { &rest } else { &[] };
        let kept = pages.iter().enumerate().filter(|(i, _)| subset >> i & 1 != 0);
        let kept = kept.map(|(_, page)| *page).chain(rest.iter().copied());
        seen[recover_with((synced, written), kept, PAGE, (12, &batches[1]))] = true;
    }
    assert!(seen[12] && seen[42], "the test must reach both ends");

    let sectors = differing(synced, written, SECTOR);
    assert!(sectors.len() > 40, "{} sectors", sectors.len());
    let mut seen = [false; 43];
    let mut state = 0x2545_f491_4f6c_dd1du64;
    for round in 0..search_size(150, 4000u64) {
        // Drop sectors at random, with a probability between 1/64 and 1/2.
        let lost_of_64 = [1, 2, 4, 8, 16, 32][round as usize % 6];
        let mut kept = Vec::new();
        for &sector in &sectors {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            if state % 64 >= lost_of_64 {
                kept.push(sector);
            }
        }
        seen[recover_with((synced, written), kept.into_iter(), SECTOR, (12, &batches[1]))] = true;
    }
    assert!(seen.iter().filter(|seen| **seen).count() > search_size(10, 15), "{seen:?}");
}

#[test]
fn every_prefix_of_an_unsynced_batch_keeps_what_was_acknowledged() {
    let batches: [BatchSpec; 2] = [(1, 3, mixed_bytes), (4, 12, mixed_bytes)];
    let images = write_new_segment(32 << 10, &batches);
    let synced = &images[1];
    let written = &images[2];
    let changed = |i: &usize| synced[*i] != written[*i];
    let first = (0..synced.len()).find(changed).unwrap();
    let last = (0..synced.len()).rev().find(changed).unwrap();

    let mut counts = Vec::new();
    for length in (first..=last + 1).step_by(search_size(61, 7)).chain([last + 1]) {
        let mut image = synced.clone();
        image[first..length].copy_from_slice(&written[first..length]);
        let (recovered, outcome) = scan(&image).unwrap();
        check(&recovered, 3, 12, mixed_bytes);
        counts.push(recovered.len());
        check_append(image, &outcome, recovered.len());
    }
    assert!(counts.is_sorted());
    assert_eq!((counts[0], counts[counts.len() - 1]), (3, 12));
}

fn short(_: i64) -> usize {
    100
}

/// Returns the number of bits that are flipped in each 32-bit word, one at a time.
fn flips_per_word() -> u64 {
    search_size(1, 32)
}

/// Flips single bits, and checks that the transactions up to `watermark` survive. Returns how often
/// the log was unchanged, truncated and refused.
fn flip_all(image: &[u8], txns: i64, watermark: i64) -> [u64; 3] {
    let mut unchanged = 0;
    let mut truncated = 0;
    let mut refused = 0;
    let mut damaged = image.to_vec();
    let stride = 32 / flips_per_word() as usize;
    for flip in 0..image.len() * 8 / stride {
        let bit = flip * stride + flip % stride;
        damaged[bit / 8] ^= 1 << (bit % 8);
        match scan(&damaged) {
            Err(_) => refused += 1,
            Ok((recovered, _)) => {
                check(&recovered, watermark, txns, short);
                if recovered.len() as i64 == txns { unchanged += 1 } else { truncated += 1 }
            }
        }
        damaged[bit / 8] ^= 1 << (bit % 8);
    }
    [unchanged, truncated, refused]
}

#[test]
fn every_flipped_bit_of_a_log_is_harmless_or_a_cut_above_the_watermark_or_refused() {
    let batches: [BatchSpec; 3] = [(1, 4, short), (5, 9, short), (10, 14, short)];
    let images = write_new_segment(8 << 10, &batches);
    let record = crate::disk::log::record::bytes_for(100) as u64 / 4 * flips_per_word();
    let header = crate::disk::log::segment::HEADER_BYTES as u64 / 4 * flips_per_word();
    // If the process is killed, the last batch proves only that transaction 9 was durable.
    let [unchanged, truncated, refused] = flip_all(&images[3], 14, 9);
    assert_eq!((truncated, refused), (5 * record, header + 9 * record));
    assert_eq!(unchanged, (8 << 10) / 4 * flips_per_word() - truncated - refused);
    // A clean shutdown writes a mark, after which no transaction can be lost undetected.
    let [_, truncated, refused] = flip_all(&images[4], 14, 14);
    assert_eq!((truncated, refused), (0, header + 14 * record));
}
