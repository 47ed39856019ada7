//! The ensemble's id: which servers get it, and which are refused.

use zk_wire::{Code, Writer, Zxid};

use super::testbed::TestEnsemble;
use crate::event::Event;
use crate::ids::{EnsembleId, PeerId, PeerPort};
use crate::members::Sid;
use crate::zab::packet::{self, PROTOCOL, kind};

fn id(bed: &TestEnsemble, sid: Sid) -> u128 {
    let cluster = bed.nodes[&sid].config.ensemble.as_ref().unwrap().ensemble_id;
    if cluster.agreed { cluster.id } else { 0 }
}

fn set_id(bed: &mut TestEnsemble, sid: Sid, id: u128) {
    let ensemble = bed.nodes.get_mut(&sid).unwrap().config.ensemble.as_mut().unwrap();
    ensemble.ensemble_id = EnsembleId { id, agreed: id != 0 };
}

fn restart(bed: &mut TestEnsemble, sids: &[Sid]) {
    sids.iter().for_each(|sid| bed.crash(*sid));
    sids.iter().for_each(|sid| bed.start(*sid));
}

fn said(bed: &TestEnsemble, sid: Sid, text: &str) -> bool {
    bed.nodes[&sid].lines.iter().any(|line| line.contains(text))
}

/// Goal: an id is handed out only when every voter is connected. A later server adopts it, and a
/// new leader keeps it.
#[test]
fn an_id_is_given_out_when_everybody_is_there() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.advance_time(1_000);
    assert_eq!([1, 2, 3].map(|sid| id(&bed, sid)), [103; 3], "the leader's");
    (1..=3).for_each(|sid| set_id(&mut bed, sid, 0));
    bed.crash(1);
    restart(&mut bed, &[2, 3]);
    bed.advance_time(2_000);
    assert!(bed.nodes[&3].serves);
    assert_eq!([2, 3].map(|sid| id(&bed, sid)), [0; 2], "somebody is missing");
    bed.start(1);
    bed.advance_time(2_000);
    assert_eq!([1, 2, 3].map(|sid| id(&bed, sid)), [103; 3]);
    bed.crash(3);
    bed.advance_time(2_000);
    set_id(&mut bed, 3, 0);
    bed.start(3);
    bed.advance_time(2_000);
    assert_eq!([1, 2, 3].map(|sid| id(&bed, sid)), [103; 3]);
}

/// Goal: an id that one server has becomes that of all.
#[test]
fn an_id_that_is_there_is_taken() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    for (sid, id) in [(1, 7), (2, 0), (3, 0)] {
        set_id(&mut bed, sid, id);
    }
    restart(&mut bed, &[1, 2, 3]);
    bed.advance_time(2_000);
    assert_eq!([1, 2, 3].map(|sid| id(&bed, sid)), [7; 3]);
}

/// Goal: a server that a leader without an id has admitted is not refused at its next start.
/// Method: the leader takes the id of one follower, and the other has the same history under another id.
#[test]
fn a_server_that_follows_takes_the_id_of_its_leader() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.advance_time(1_000);
    for (sid, id) in [(1, 7), (2, 9), (3, 0)] {
        set_id(&mut bed, sid, id);
    }
    restart(&mut bed, &[1, 2, 3]);
    bed.advance_time(2_000);
    assert!((1..=3).all(|sid| bed.nodes[&sid].serves), "{}", bed.logs());
    assert_eq!([1, 2].map(|sid| id(&bed, sid)), [id(&bed, 3); 2]);
    restart(&mut bed, &[1, 2, 3]);
    bed.advance_time(2_000);
    assert!((1..=3).all(|sid| bed.nodes[&sid].serves), "{}", bed.logs());
}

/// Goal: a server with another ensemble's data follows no leader and wins no election, and both
/// sides log why. With an empty directory it is accepted.
#[test]
fn data_of_another_ensemble_is_refused() {
    for foreign in [1, 3] {
        let mut bed = TestEnsemble::of(&[1, 2, 3]);
        bed.advance_time(1_000);
        let others: Vec<Sid> = (1..=3).filter(|sid| *sid != foreign).collect();
        set_id(&mut bed, foreign, 0xdead);
        bed.nodes.get_mut(&foreign).unwrap().epochs.current += 4;
        bed.nodes.get_mut(&foreign).unwrap().epochs.accepted += 4;
        restart(&mut bed, &[1, 2, 3]);
        bed.advance_time(12_000);
        assert!(!bed.nodes[&foreign].serves, "{}", bed.logs());
        assert!(others.iter().all(|sid| bed.nodes[sid].serves), "{}", bed.logs());
        let xid = bed.create(others[0], "/a");
        assert_eq!(bed.answer(others[0], xid), Some(Code::OK));
        let text = format!("{:032x}", 0xdead);
        let both = [others[0], others[1]].iter().any(|sid| said(&bed, *sid, &text));
        assert!(both && said(&bed, foreign, &text), "{}", bed.logs());
        assert!(said(&bed, foreign, "dataDir"));
        bed.crash(foreign);
        set_id(&mut bed, foreign, 0);
        let node = bed.nodes.get_mut(&foreign).unwrap();
        (node.epochs, node.base) = (Default::default(), None);
        node.log.clear();
        bed.start(foreign);
        bed.advance_time(20_000);
        assert!(bed.nodes[&foreign].serves && bed.has(foreign, "/a"), "{}", bed.logs());
        assert_eq!(id(&bed, foreign), 103);
    }
}

/// Goal: an id that is not agreed yet refuses no server: the others may have another.
#[test]
fn an_id_that_was_not_agreed_on_gives_way() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.advance_time(1_000);
    let ensemble = bed.nodes.get_mut(&1).unwrap().config.ensemble.as_mut().unwrap();
    ensemble.ensemble_id = EnsembleId { id: 9, agreed: false };
    restart(&mut bed, &[1]);
    bed.advance_time(2_000);
    assert!(bed.nodes[&1].serves && id(&bed, 1) == 103, "{}", bed.logs());
}

/// Goal: a learner with the leader's own id is refused, with the reason.
#[test]
fn two_servers_with_one_id_are_told() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let peer = PeerId(PeerId::ACCEPTED + 1_000);
    bed.step(3, Event::PeerAccepted { peer, port: PeerPort::Quorum });
    let (mut info, mut bytes) = (Vec::new(), Vec::new());
    info.put_long(3);
    info.put_int(PROTOCOL);
    info.put_long(0);
    packet::put(kind::FOLLOWERINFO, Zxid::ZERO, Some(&info), &mut bytes);
    bed.step(3, Event::PeerBytes { peer, bytes: &bytes });
    assert!(said(&bed, 3, "two servers have the id 3: give the new server a unique ID"));
    bed.advance_time(1_000);
    assert!((1..=3).all(|sid| bed.nodes[&sid].serves), "nobody is disturbed");
}

/// Goal: a leader that has the ID can be replaced only by a server that has it too.
#[test]
fn an_id_is_agreed_only_after_every_voter_has_stored_it() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    (1..=3).for_each(|sid| bed.crash(sid));
    (1..=3).for_each(|sid| set_id(&mut bed, sid, 0));
    (1..=3).for_each(|sid| bed.start(sid));
    while !bed.nodes[&1].serves {
        bed.advance_time(5);
    }
    bed.delayed.insert(1);
    bed.advance_time(2_000);
    let stored =
        |bed: &mut TestEnsemble, sid| bed.nodes.get_mut(&sid).unwrap().stored().ensemble_id;
    let has_id = stored(&mut bed, 1).id != 0;
    assert!(has_id || !stored(&mut bed, 3).agreed, "{}", bed.logs());
    bed.release(1);
    bed.advance_time(2_000);
    assert_eq!([1, 2, 3].map(|sid| id(&bed, sid)), [103; 3]);
}
