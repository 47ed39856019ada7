//! A follower reports every kind of transaction that does not fit its tree.

use zk_wire::request::flags;
use zk_wire::{Op, Writer};

use super::inspection::encode_txn;
use super::testbed::TestEnsemble;
use crate::ids::ConnId;
use crate::log_events::DIGEST_MISMATCH;
use crate::txn::encode_digest;
use crate::zab::packet::kind;

fn encode(write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(&mut bytes);
    bytes
}

/// Goal: the follower skips what it cannot apply, counts the mismatch and logs it.
/// Method: only one of the injected transactions has a digest, as if `digest.enabled` were off on
/// the leader for the others.
#[test]
fn a_transaction_that_does_not_fit_the_tree_is_reported() {
    let delete_missing = encode(|out| out.put_string("/missing"));
    let multi = encode(|out| {
        out.put_int(1);
        out.put_int(Op::DELETE.0);
        out.put_buffer(Some(&delete_missing));
    });
    let wrong_digest = encode(|out| {
        out.put_string("/ephemeral");
        encode_digest(out, 1);
    });
    for (op, body) in [
        (Op::DELETE, delete_missing),
        (Op::DELETE, wrong_digest),
        (Op::MULTI, multi),
        (Op::CLOSE_SESSION, encode(|out| out.put_strings(&["/ephemeral", "/missing"]))),
        (Op::CLOSE_SESSION, encode(|out| out.put_strings::<&str>(&[]))),
    ] {
        let mut bed = TestEnsemble::of(&[1, 2, 3]);
        let session = bed.open_session(2, ConnId(1), 20_000);
        bed.send_create(2, ConnId(1), "/ephemeral", flags::EPHEMERAL);
        let zxid = bed.replica(1).status().logged.next().unwrap();
        bed.inject_packet(1, kind::PROPOSAL, zxid, Some(&encode_txn(session, zxid, op, &body)));
        bed.inject_packet(1, kind::COMMIT, zxid, None);

        assert_eq!(bed.replica(1).status().zxid, zxid, "{op:?} {body:?}");
        assert_eq!(bed.replica(1).metrics().counts.mismatches, 1, "{op:?} {body:?}");
        assert_eq!(bed.count_lines(1, DIGEST_MISMATCH), 1, "{}", bed.logs());
    }
}
