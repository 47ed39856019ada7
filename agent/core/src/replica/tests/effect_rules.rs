//! The rules that every step of a replica must follow. Both test drivers check them, so they apply
//! to every scripted test.

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::frame;

use crate::effect::{Effect, Effects};
use crate::event::Event;
use crate::ids::ConnId;
use crate::trouble::Trouble;
use crate::{Now, Replica};

/// Passes an event to a replica, and checks its effects against the changes to its state.
pub(super) fn checked_step(replica: &mut Replica, now: Now, event: Event<'_>) -> Effects {
    let keys = replica.passwords().keys;
    let was_served = replica.clients.are_served();
    // An adoption begins with a hold that the shell is not told about.
    let is_adoption = matches!(event, Event::ConnectionsAdopted { .. });
    let sent = replica.clients.stats().sent;
    let replies = replica.clients.stats().count;
    let mut effects = Effects::new();
    replica.step(now, event, &mut effects);

    check_nothing_follows_a_close(&effects);
    check_pauses(replica, &effects);
    check_sent_frames(replica, &effects);

    let mut stored_keys = keys;
    let mut serves = was_served;
    for effect in &effects.list {
        match effect {
            Effect::SaveSessionKeys { keys } => {
                assert_ne!(**keys, stored_keys, "the keys were saved needlessly");
                stored_keys = **keys;
            }
            Effect::SetServing { on } => {
                assert!(*on != serves || is_adoption, "serving was set to {on} twice");
                serves = *on;
            }
            _ => {}
        }
    }
    assert_eq!(stored_keys, replica.passwords().keys, "the keys in use are not the stored ones");
    assert_eq!(serves, replica.clients.are_served(), "the shell was not told of the change");
    let stats = replica.clients.stats();
    assert!(stats.sent - sent >= stats.count - replies, "a reply was not counted as sent");
    effects
}

/// Checks that a closed connection is not used again, and that a refused client is disconnected.
fn check_nothing_follows_a_close(effects: &Effects) {
    let mut closed_conns = BTreeSet::new();
    let mut closed_peers = BTreeSet::new();
    let mut refused = BTreeSet::new();
    for effect in &effects.list {
        let is_open = match effect {
            Effect::Close { conn } => closed_conns.insert(*conn),
            Effect::ClosePeer { peer } => closed_peers.insert(*peer),
            // A request that is too large is refused with an error instead.
            Effect::ClientRefused { conn, cause, .. } if *cause != Trouble::TooLarge => {
                refused.insert(*conn)
            }
            Effect::Send { conn, .. } | Effect::Authenticate { conn, .. } => {
                !closed_conns.contains(conn)
            }
            Effect::SendPeer { peer, .. } => !closed_peers.contains(peer),
            _ => true,
        };
        assert!(is_open, "{effect:?} comes too late in {:?}", effects.list);
    }
    assert!(refused.is_subset(&closed_conns), "a refused client stays in {:?}", effects.list);
}

/// Checks that the shell and the replica agree on which connections are paused.
fn check_pauses(replica: &Replica, effects: &Effects) {
    let changes = effects.list.iter().filter_map(|effect| match effect {
        Effect::Pause { conn, .. } => Some((*conn, true)),
        Effect::Resume { conn } => Some((*conn, false)),
        _ => None,
    });
    for (conn, is_paused) in BTreeMap::from_iter(changes) {
        if let Some(status) = replica.conn_status(conn).filter(|status| status.is_open) {
            assert_eq!(status.paused, is_paused, "{conn:?} after {:?}", effects.list);
        }
    }
}

/// Checks that clients get only complete frames, and that each of them is counted.
fn check_sent_frames(replica: &Replica, effects: &Effects) {
    let mut counts: BTreeMap<ConnId, u64> = BTreeMap::new();
    for effect in &effects.list {
        let Effect::Send { conn, frames } = effect else { continue };
        let mut rest = &effects.bytes[frames.clone()];
        assert!(!rest.is_empty(), "{conn:?} is sent nothing");
        while let frame::FrameStatus::Frame { length } = frame::peek(rest, usize::MAX) {
            *counts.entry(*conn).or_default() += 1;
            rest = &rest[4 + length..];
        }
        assert!(rest.is_empty(), "{conn:?} is sent an incomplete frame");
    }
    for (conn, count) in counts {
        if let Some(status) = replica.conn_status(conn) {
            assert!(status.stats.sent >= count, "{conn:?} is sent {count} frames: {status:?}");
        }
    }
}
