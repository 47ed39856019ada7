//! A fuzz target for the state that a stopping server hands over to the next process.

use std::sync::Arc;

use zk_agent::handover::state::{self, HandoverState, SavedConnection, TlsHandover, add_header};
use zk_agent::net::clients::client_certificates::ClientCertificate;
use zk_agent::net::clients::readmission::SavedClientTls;
use zk_core::{Config, ConnId, Effects, Event, Replica};
use zk_secure::store;
use zk_wire::header::RequestHeader;
use zk_wire::{Op, Writer};

use super::secure::{ChunkedSocket, KEY_STORE};
use super::tls_records;
use crate::drive::{DriverEvent, ReplicaDriver, chaos, load};
use crate::raw::new_session;

/// The combined size of the format version and the checksum.
const SEAL_BYTES: usize = 12;
/// The sessions in the recorded states of the corpus.
const RECORDED_SESSIONS: [i64; 2] = [0x018b_cfe5_6800_0000, 0x018b_cfe5_6800_0001];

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
    let mut loaded = load(&driver.config, None, &driver.log).expect("cannot load the log");
    loaded.sessions.extend(RECORDED_SESSIONS.map(|id| (id, 30_000)));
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
/// adopt any decoded state, and must not leak watches after the connections close. Using a decoded
/// TLS state must not panic either.
pub fn handover_state(bytes: &[u8]) {
    let _ = HandoverState::decode(bytes);
    let format = if bytes.starts_with(state::FORMAT_2) { state::FORMAT_2 } else { state::FORMAT_1 };
    let body = bytes.get(SEAL_BYTES..).unwrap_or_default();
    let Ok(state) = HandoverState::decode(&add_header(format, body)) else { return };
    assert_eq!(HandoverState::decode(&state.encode()).as_ref(), Ok(&state));

    let mut replica = adopt(&state, Config::default(), &mut Effects::new());
    for conn in (0..state.conns.len() as u32).map(ConnId) {
        replica.step(chaos::start_time(), Event::ClientClosed { conn }, &mut Effects::new());
    }
    assert!(replica.watches().is_empty());

    let saved_streams = state.conns.into_iter().filter_map(|conn| conn.tls);
    for mut stream in saved_streams.filter_map(|tls| tls_records::adopt(tls.stream)) {
        let mut socket = ChunkedSocket { bytes: &[], chunk_size: 1 };
        let _ = stream.write_frames(&mut socket, &[0, 0, 0, 1, 7]);
        while let Ok(1..) = stream.read(&mut socket, &mut [0; 100]) {}
        stream.end();
    }
}

/// Returns a valid handover state of each format, which includes a ping received during the hold.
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
            tls: None,
            logins: Default::default(),
            xid_aliases: None,
        }
    };
    let head = replica.hand_over(now.mono_ms).expect("no write should be pending");
    let mut state =
        HandoverState { head, conns: (0..2).map(keep).collect(), ..HandoverState::default() };
    assert_eq!(adopted_watch_count(&state), 2, "the seed input should restore both watches");
    let without_tls = state.encode();

    let chain = store::load_identity(KEY_STORE, "").expect("invalid key store").value.chain;
    let certificate = ClientCertificate::read(chain.into(), Some("CN=a".to_owned()));
    let certificate = Arc::new(certificate.expect("invalid certificate"));
    state.tls = Some(TlsHandover { label: 1, admission: Default::default() });
    state.conns[0].tls = Some(SavedClientTls {
        stream: tls_records::saved_stream(tls_records::TLS13_AES_256),
        certificate: Some(certificate),
    });
    state.conns[1].xid_aliases = Some(Default::default());
    vec![without_tls, state.encode()]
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
    fn a_state_of_format_2_is_adopted() {
        let bytes = include_bytes!("../../fuzz/corpus/handover_state/format-2");
        let mut state = HandoverState::decode(bytes).unwrap();
        assert_eq!((adopted_watch_count(&state), state.socket_label()), (2, 1));
        assert_eq!(state.conns[1].tls, None);
        let tls = state.conns.remove(0).tls.unwrap();
        assert_eq!(tls.stream, tls_records::saved_stream(tls_records::TLS13_AES_256));
        assert_eq!(tls.certificate.unwrap().id.as_deref(), Some("CN=a"));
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
