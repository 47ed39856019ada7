//! A tree at its limit.

use zk_wire::request::encode_create;
use zk_wire::{Acl, Code, Op, Writer, multi};

use super::testbed::TestEnsemble;
use crate::event::Event;

const BYTES_MAX: u64 = 20_000;
/// Where large writes end.
const LARGE_BYTES_MAX: u64 = 19_000;

fn create(bed: &mut TestEnsemble, number: usize) -> Option<Code> {
    create_with(bed, number, &[0; 1000])
}

fn create_with(bed: &mut TestEnsemble, number: usize, data: &[u8]) -> Option<Code> {
    let xid = bed.request(1, Op::CREATE, |out| {
        encode_create(out, &format!("/{number}"), Some(data), &Acl::open(), 0, None);
    });
    bed.answer(1, xid)
}

/// Changes `/0` through server 2, whose session is opened by the first call.
fn change(bed: &mut TestEnsemble, op: Op, middle: impl FnOnce(&mut Vec<u8>)) -> Option<Code> {
    let xid = bed.request(2, op, |out| {
        out.put_string("/0");
        middle(out);
        out.put_int(-1);
    });
    bed.answer(2, xid)
}

/// Goal: no kind of write grows the tree beyond its limit, and writes that free memory still
/// succeed.
/// Method: the leader's disk is slow, so it has to count transactions that it has not applied.
#[test]
fn only_growth_is_refused() {
    let bed = &mut TestEnsemble::with(&[1, 2, 3], |config| config.tree_bytes_max = BYTES_MAX);
    assert_eq!((bed.leader(), create(bed, 0)), (Some(3), Some(Code::OK)));
    bed.slow.insert(3);
    (1..30).for_each(|number| assert!(create(bed, number).is_some()));
    bed.resume_disk(3);
    let last = (30..40).map(|number| create(bed, number)).fold(None, |_, code| code);
    assert_eq!(last, Some(Code::SYSTEM_ERROR));
    assert!((LARGE_BYTES_MAX - 1300..=LARGE_BYTES_MAX).contains(&bed.replica(1).tree().weight()));
    for (bytes, code) in [(3000, Code::SYSTEM_ERROR), (1000, Code::OK)] {
        let data = vec![1; bytes];
        assert_eq!(change(bed, Op::SET_DATA, |out| out.put_buffer(Some(&data))), Some(code));
    }
    let list: Vec<Acl> = (1..32).map(|perms| Acl { perms, ..Acl::open()[0].clone() }).collect();
    let set = change(bed, Op::SET_ACL, |out| Acl::encode_list(&list, out));
    assert_eq!(set, Some(Code::SYSTEM_ERROR));
    assert_eq!(change(bed, Op::DELETE, |_| ()), Some(Code::OK));
    assert_eq!([create(bed, 0), create(bed, 50)], [Some(Code::OK), Some(Code::SYSTEM_ERROR)]);
    bed.step(3, Event::TreeLimitChanged { bytes_max: 2 * BYTES_MAX });
    assert_eq!(create(bed, 50), Some(Code::OK));
}

/// Goal: after large values have filled the tree, small znodes can still be created up to the
/// limit.
/// Method: values of decreasing size use all the memory that is available to large writes.
#[test]
fn small_writes_go_on_after_large_ones() {
    let bed = &mut TestEnsemble::with(&[1, 2, 3], |config| config.tree_bytes_max = BYTES_MAX);
    let mut numbers = 0..;
    let mut fill = |bed: &mut TestEnsemble, bytes: usize| {
        let codes = numbers.by_ref().take(100).map(|it| create_with(bed, it, &vec![0; bytes]));
        codes.take_while(|code| *code == Some(Code::OK)).count()
    };
    for bytes in (800..=5000).rev().step_by(100) {
        fill(bed, bytes);
    }
    assert!(bed.replica(1).tree().weight() <= LARGE_BYTES_MAX);
    assert!(fill(bed, 0) >= 7);
    assert!((BYTES_MAX - 150..=BYTES_MAX).contains(&bed.replica(1).tree().weight()));
}

/// Goal: children of a long path fill the budget by their names, and the limit still applies.
/// Method: counted with their full paths, fewer than 30 of these znodes would fit.
#[test]
fn a_long_parent_path_counts_once() {
    let bed = &mut TestEnsemble::with(&[1, 2, 3], |config| config.tree_bytes_max = BYTES_MAX);
    let parent = format!("/{}", "p".repeat(500));
    let mut create_at = |path: &str| {
        let xid = bed.request(1, Op::CREATE, |out| {
            encode_create(out, path, None, &Acl::open(), 0, None);
        });
        bed.answer(1, xid)
    };
    assert_eq!(create_at(&parent), Some(Code::OK));
    let codes: Vec<_> = (0..150).map(|number| create_at(&format!("{parent}/{number}"))).collect();
    assert_eq!(codes[..100], [Some(Code::OK); 100]);
    assert_eq!(codes[149], Some(Code::SYSTEM_ERROR));
    assert!((BYTES_MAX - 150..=BYTES_MAX).contains(&bed.replica(1).tree().weight()));
}

const LARGE_VALUES: usize = 12;

/// Returns an ensemble whose budget holds 6 MiB of znodes, and 2 MiB of their previous states.
fn with_large_values() -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.tree_bytes_max = 8 << 20;
        config.pending_bytes_max = 1 << 19;
    });
    for number in 0..LARGE_VALUES {
        assert_eq!(create_with(&mut bed, number, &vec![0; 1 << 19]), Some(Code::OK));
    }
    bed
}

fn overwrite(bed: &mut TestEnsemble, numbers: std::ops::Range<usize>) {
    for number in numbers {
        let xid = bed.request(2, Op::SET_DATA, |out| {
            out.put_string(&format!("/{number}"));
            out.put_buffer(Some(&vec![1; 1 << 19]));
            out.put_int(-1);
        });
        assert_eq!(bed.answer(2, xid), Some(Code::OK));
    }
}

#[test]
fn writes_wait_for_a_snapshot_that_has_saved_too_much() {
    let bed = &mut with_large_values();
    bed.slow_snapshots.insert(3);
    bed.step(3, Event::SnapshotRequested);
    overwrite(bed, 0..4);
    assert!(!bed.replica(3).is_snapshot_behind());
    overwrite(bed, 4..8);
    assert!(bed.replica(3).is_snapshot_behind());
    bed.step(3, Event::SnapshotSlice { bytes_max: 1 });
    assert!(!bed.replica(3).is_snapshot_behind());
}

#[test]
fn a_transfer_or_export_that_has_saved_too_much_is_canceled() {
    let bed = &mut with_large_values();
    bed.replica(2).begin_export(&mut Vec::new()).unwrap();
    bed.crash(1);
    bed.stuck.insert(3);
    bed.start(1);
    bed.peers(1).attempts.needs_snapshot = true;
    bed.advance_time(700);
    let receiver = bed.replica(3).pipeline.snapshot_receiver();
    overwrite(bed, 0..4);
    assert!(bed.replica(2).is_exporting() && receiver.is_some());
    assert_eq!(bed.replica(3).pipeline.snapshot_receiver(), receiver);
    overwrite(bed, 4..LARGE_VALUES);
    assert!(!bed.replica(2).is_exporting());
    assert_eq!(bed.count_lines(3, "writes have filled the memory"), 1, "{}", bed.logs());
}

#[test]
fn the_memory_limit_bounds_the_reply_to_a_multi() {
    let bed = &mut with_large_values();
    for (count, code) in [(8, Code::OK), (LARGE_VALUES, Code::BAD_ARGUMENTS)] {
        let xid = bed.request(1, Op::MULTI_READ, |out| {
            for number in 0..count {
                multi::encode_header(out, Op::GET_DATA.0, false, -1);
                out.put_string(&format!("/{number}"));
                out.put_boolean(false);
            }
            multi::encode_end(out);
        });
        assert_eq!(bed.answer(1, xid), Some(code));
    }
}
