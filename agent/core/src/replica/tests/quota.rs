//! Quotas in an ensemble: what a leader knows when it checks one.

use zk_wire::request::{encode_create, encode_set_data};
use zk_wire::{Acl, Code, Op};

use super::testbed::TestEnsemble;
use crate::log_events::SOFT_QUOTA;
use crate::members::Sid;

/// Creates three servers that enforce quotas and are led by server 3. The quota allows two znodes
/// below `/w`.
fn walled() -> TestEnsemble {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    for sid in 1..=3 {
        bed.crash(sid);
        bed.nodes.get_mut(&sid).unwrap().config.enforce_quota = true;
    }
    (1..=3).for_each(|sid| bed.start(sid));
    bed.advance_time(1_000);
    assert_eq!(bed.leader(), Some(3), "{}", bed.logs());
    for (path, data) in [
        ("/w", ""),
        ("/zookeeper/quota/w", ""),
        ("/zookeeper/quota/w/zookeeper_limits", "count=-1,bytes=-1;countHardLimit=3"),
        ("/zookeeper/quota/w/zookeeper_stats", "count=0,bytes=0"),
    ] {
        let data = Some(data.as_bytes());
        let xid = bed.request(1, Op::CREATE, |out| {
            encode_create(out, path, data, &Acl::open(), 0, None);
        });
        assert_eq!(bed.answer(1, xid), Some(Code::OK), "{path}");
    }
    bed
}

fn create(bed: &mut TestEnsemble, sid: Sid, path: &str) -> Option<Code> {
    let xid = bed.create(sid, path);
    bed.answer(sid, xid)
}

/// Goal: a hard limit holds for the clients of every server.
#[test]
fn a_hard_limit_holds_through_a_follower() {
    let mut bed = walled();
    assert_eq!(create(&mut bed, 1, "/w/a"), Some(Code::OK));
    assert_eq!(create(&mut bed, 2, "/w/b"), Some(Code::OK));
    assert_eq!(create(&mut bed, 1, "/w/c"), Some(Code::QUOTA_EXCEEDED));
}

/// Goal: `NODEEXISTS` takes precedence over a full quota, and still needs no transaction.
#[test]
fn an_existing_znode_is_reported_although_the_quota_is_full() {
    let mut bed = walled();
    assert_eq!(create(&mut bed, 1, "/w/a"), Some(Code::OK));
    assert_eq!(create(&mut bed, 3, "/w/b"), Some(Code::OK));
    for sid in [1, 3] {
        assert_eq!(create(&mut bed, sid, "/w/c"), Some(Code::QUOTA_EXCEEDED));
        let txns = bed.nodes[&3].log.len();
        assert_eq!(create(&mut bed, sid, "/w/a"), Some(Code::NODE_EXISTS));
        assert_eq!(bed.nodes[&3].log.len(), txns);
    }
}

/// Goal: usage is what the leader has applied, as in ZooKeeper. That includes what a quorum has
/// committed while the leader's own disk lags.
#[test]
fn a_leader_verifies_by_what_it_has_applied() {
    let mut bed = walled();
    bed.slow.insert(3);
    for path in ["/w/a", "/w/b"] {
        assert_eq!(create(&mut bed, 1, path), Some(Code::OK), "{path}");
    }
    assert_eq!(create(&mut bed, 1, "/w/c"), Some(Code::QUOTA_EXCEEDED));
}

#[test]
fn a_soft_limit_only_logs_a_warning() {
    let mut bed = walled();
    bed.request(1, Op::SET_DATA, |out| {
        encode_set_data(out, "/zookeeper/quota/w/zookeeper_limits", Some(b"count=2,bytes=-1"), -1);
    });
    for (path, warnings) in [("/w/a", 0), ("/w/b", 1)] {
        assert_eq!(create(&mut bed, 1, path), Some(Code::OK));
        assert_eq!(bed.count_lines(3, SOFT_QUOTA), warnings, "{path}");
    }
}
