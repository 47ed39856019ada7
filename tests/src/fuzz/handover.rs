//! A fuzz target for the state that a stopping server hands over to the next process.

use zk_agent::handover::state::{HandoverState, SavedConnection, add_header};
use zk_core::{Config, ConnId, Effects, Event, Replica};
use zk_wire::header::RequestHeader;
use zk_wire::{Op, Writer};

use crate::drive::{DriverEvent, ReplicaDriver, chaos, load};
use crate::raw::new_session;

/// The combined size of the format version and the checksum.
const SEAL_BYTES: usize = 12;

/// Returns a server with two sessions, each of which has one watch.
fn server_with_watches() -> ReplicaDriver {
    let mut driver = ReplicaDriver::new(Config::default(), chaos::start_time());
    for conn in 0..2 {
        let mut handshake = Vec::new();
        let mut exists = Vec::new();
        new_session(30_000).encode(&mut handshake);
        RequestHeader { xid: 1, op: Op::EXISTS }.encode(&mut exists);
        exists.put_string("/watched");
        exists.put_boolean(true);
        driver.step(&DriverEvent::Opened(conn));
        driver.step(&DriverEvent::Frame(conn, handshake));
        driver.step(&DriverEvent::Frame(conn, exists));
        driver.settle();
    }
    driver
}

/// Starts a new replica and makes it adopt `state`.
fn adopt(state: &HandoverState, config: Config, effects: &mut Effects) -> Replica {
    let driver = server_with_watches();
    let loaded = load(&driver.config, None, &driver.log).expect("cannot load the log");
    let mut replica = Replica::new(config, loaded, driver.now);
    let conns =
        Vec::from_iter((0..).map(ConnId).zip(state.conns.iter().map(|conn| &conn.core[..])));
    replica.step(
        driver.now,
        Event::ConnectionsAdopted { head: &state.head, conns: &conns },
        effects,
    );
    replica.step(driver.now, Event::Tick, effects);
    replica
}

fn adopted_watch_count(state: &HandoverState) -> u64 {
    adopt(state, Config::default(), &mut Effects::new()).status().data_watches as u64
}

/// Checks that decoding never panics, even if the checksum is valid. A replica must be able to
/// adopt any decoded state, and must not leak watches after the connections close.
pub fn handover_state(bytes: &[u8]) {
    let _ = HandoverState::decode(bytes);
    let Ok(state) = HandoverState::decode(&add_header(bytes.get(SEAL_BYTES..).unwrap_or_default()))
    else {
        return;
    };
    assert_eq!(HandoverState::decode(&state.encode()).as_ref(), Ok(&state));

    let mut replica = adopt(&state, Config::default(), &mut Effects::new());
    for conn in (0..state.conns.len() as u32).map(ConnId) {
        replica.step(chaos::start_time(), Event::ClientClosed { conn }, &mut Effects::new());
    }
    assert!(replica.watches().is_empty());
}

/// Returns a valid handover state that includes a ping received during the hold.
pub fn corpus() -> Vec<Vec<u8>> {
    let ReplicaDriver { mut replica, now, .. } = server_with_watches();
    let effects = &mut Effects::new();
    let mut ping = Vec::new();
    RequestHeader { xid: -2, op: Op::PING }.encode(&mut ping);
    replica.step(now, Event::HandingOver, effects);
    replica.step(now, Event::ClientRequest { conn: ConnId(0), frame: &ping }, effects);

    let keep = |conn| {
        let mut core = Vec::new();
        let due_ms = replica
            .hand_over_conn(now, ConnId(conn), &mut core)
            .expect("the connection should be held");
        SavedConnection {
            due_ms,
            peer: ([127, 0, 0, 1], 1).into(),
            accepted_wall_ms: 1,
            received: 2,
            input: vec![0, 0],
            output: vec![1],
            core,
        }
    };
    let head = replica.hand_over(now.mono_ms).expect("no write should be pending");
    let state =
        HandoverState { head, conns: (0..2).map(keep).collect(), ..HandoverState::default() };
    assert_eq!(adopted_watch_count(&state), 2, "the seed input should restore both watches");
    vec![state.encode()]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output of [`corpus`] as encoded by the first implementation of format 1.
    const FORMAT_1: &[u8] = include_bytes!("../../fuzz/corpus/handover_state/format-1");

    #[test]
    fn a_state_of_format_1_is_adopted() {
        assert_eq!(adopted_watch_count(&HandoverState::decode(FORMAT_1).unwrap()), 2);
    }

    #[test]
    fn adopted_requests_count_towards_the_bound() {
        let config = Config { pending_bytes_max: 4, ..Config::default() };
        let mut effects = Effects::new();
        adopt(&HandoverState::decode(FORMAT_1).unwrap(), config, &mut effects);
        let is_closed =
            |conn| effects.list.contains(&zk_core::Effect::Close { conn: ConnId(conn) });
        assert_eq!([0, 1].map(is_closed), [true, false]);
    }
}
