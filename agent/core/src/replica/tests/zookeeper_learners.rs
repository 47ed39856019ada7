//! A leader answers the session revalidations of a ZooKeeper follower in order, and only once the
//! answer is committed.
//!
//! Method: the test plays server 1, which supports no extension. Server 3 leads.

use zk_wire::{Reader, Writer, Zxid};

use super::testbed::TestEnsemble;
use crate::event::Event;
use crate::ids::{ConnId, PeerId, PeerPort};
use crate::zab::epoch::first_zxid;
use crate::zab::packet::{self, PROTOCOL, QuorumPacket, kind};

const PEER: PeerId = PeerId(PeerId::ACCEPTED + 1_000);
const UNKNOWN_SESSION: i64 = 7;

fn send(bed: &mut TestEnsemble, kind: i32, zxid: Zxid, data: Option<&[u8]>) {
    let mut bytes = Vec::new();
    packet::put(kind, zxid, data, &mut bytes);
    bed.step(3, Event::PeerBytes { peer: PEER, bytes: &bytes });
    bed.deliver();
}

/// Returns an ensemble that the ZooKeeper follower has joined, and a session of server 2.
fn joined() -> (TestEnsemble, i64) {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let session = bed.open_session(2, ConnId(1), 20_000);
    bed.crash(1);
    bed.deliver();

    let mut info = Vec::new();
    info.put_long(1);
    info.put_int(PROTOCOL);
    bed.step(3, Event::PeerAccepted { peer: PEER, port: PeerPort::Quorum });
    send(&mut bed, kind::FOLLOWERINFO, first_zxid(1), Some(&info));
    send(&mut bed, kind::ACKEPOCH, Zxid::new(1, 1), Some(&(-1i32).to_be_bytes()));
    send(&mut bed, kind::ACK, first_zxid(1), None);
    assert_eq!(bed.count_lines(3, "serving server=1"), 2, "{}", bed.logs());
    (bed, session)
}

fn revalidate(bed: &mut TestEnsemble, session: i64) {
    let mut request = Vec::new();
    request.put_long(session);
    request.put_int(20_000);
    send(bed, kind::REVALIDATE, Zxid::NONE, Some(&request));
}

/// Returns each session that the leader has answered for, and whether it is alive.
fn answers(bed: &TestEnsemble) -> Vec<(i64, bool)> {
    let mut answers = Vec::new();
    let mut bytes = &bed.nodes[&3].unlinked_output[&PEER][..];
    while let Some((packet, length)) = QuorumPacket::decode_prefix(bytes).unwrap() {
        assert_ne!(packet.kind, kind::MESSAGE, "ZooKeeper does not know this packet");
        if packet.kind == kind::REVALIDATE {
            let mut answer = Reader::new(packet.data.unwrap());
            answers.push((answer.long("session").unwrap(), answer.boolean("valid").unwrap()));
        }
        bytes = &bytes[length..];
    }
    answers
}

#[test]
fn an_unknown_session_is_refused_at_once() {
    let (mut bed, _) = joined();
    revalidate(&mut bed, UNKNOWN_SESSION);
    assert_eq!(answers(&bed), [(UNKNOWN_SESSION, false)]);
}

#[test]
fn a_resume_or_a_close_delays_its_answer_and_the_later_ones() {
    for is_alive in [true, false] {
        let (mut bed, session) = joined();
        bed.slow.insert(2);
        if !is_alive {
            bed.step(3, Event::EndSession { session });
        }
        revalidate(&mut bed, session);
        revalidate(&mut bed, UNKNOWN_SESSION);
        assert!(answers(&bed).is_empty());
        bed.resume_disk(2);
        assert_eq!(answers(&bed), [(session, is_alive), (UNKNOWN_SESSION, false)]);
    }
}
