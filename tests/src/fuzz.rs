//! Fuzz targets, which take arbitrary bytes and panic if they detect a bug.
//!
//! `fuzz_smoke` runs the targets on the corpus and on seeded mutations of it. The crate in
//! `tests/fuzz/` runs them under libFuzzer.
//!
//! Each target documents the property that it checks. In general, a parser of untrusted input must
//! not panic or reserve memory for data that has not arrived, and a reader of data files must never
//! return data that was not written.

pub mod seeds;
pub mod wire;
pub mod core;
pub mod keeper;
pub mod peer;
pub mod disk;
pub mod shell;
pub mod secure;
pub mod tls_records;
pub mod handover;

use crate::rng::Rng;

/// The name and function of a fuzz target. The name also identifies its corpus directory.
pub type FuzzTarget = (&'static str, fn(&[u8]));

/// All fuzz targets.
pub const TARGETS: &[FuzzTarget] = &[
    ("frame_cut", wire::frame_cut),
    ("request", wire::request),
    ("connect", wire::connect),
    ("multi", wire::multi),
    ("acl_list", wire::acl_list),
    ("path", wire::path),
    ("reply", wire::reply),
    ("ensemble", wire::ensemble),
    ("status_text", wire::status_text),
    ("txn", core::txn),
    ("session_stream", core::session_stream),
    ("keeper_multi", keeper::keeper_multi),
    ("keeper_request", keeper::keeper_request),
    ("peer_stream", peer::peer_stream),
    ("client_stream", shell::client_stream),
    ("peer_sasl", shell::peer_sasl),
    ("http_request", shell::http_request),
    ("zoo_cfg", shell::zoo_cfg),
    ("java_options", shell::java_options),
    ("start_files", shell::start_files),
    ("moment", shell::moment),
    ("handover_state", handover::handover_state),
    ("log_scan", disk::log_scan),
    ("snapshot_load", disk::snapshot_load),
    ("apache_log", disk::apache_log),
    ("apache_snapshot", disk::apache_snapshot),
    ("key_store", secure::key_store),
    ("certificate", secure::certificate),
    ("tls_stream", secure::tls_stream),
    ("tls_records", tls_records::tls_records),
    ("sasl_digest", secure::sasl_digest),
    ("jaas", secure::jaas),
    ("kerberos_names", secure::kerberos_names),
];

/// Returns a copy of `input` in which random bytes are flipped, overwritten, removed, duplicated or
/// inserted.
pub fn mutate(rng: &mut Rng, input: &[u8]) -> Vec<u8> {
    let mut out = input.to_vec();
    for _ in 0..1 + rng.below(4) {
        let offset = rng.below(out.len() + 1);
        match rng.below(8) {
            0 if offset < out.len() => out[offset] ^= 1 << rng.below(8),
            1 if offset < out.len() => out[offset] = *rng.pick(&[0, 1, 0x7f, 0x80, 0xff]),
            2 if offset + 4 <= out.len() => {
                let boundaries = [-1, 0, 1, i32::MAX, i32::MIN, -2, 1 << 20];
                let value: i32 = *rng.pick(&boundaries);
                out[offset..offset + 4].copy_from_slice(&value.to_be_bytes());
            }
            // Use boundary values for zxids, epochs and session IDs.
            7 if offset + 8 <= out.len() => {
                let boundaries =
                    [i64::MAX, i64::MIN, -1, 0x7fff_ffff, 0x7fff_ffff_0000_0000, 0x7fff_fffe << 32];
                let value: i64 = *rng.pick(&boundaries);
                out[offset..offset + 8].copy_from_slice(&value.to_be_bytes());
            }
            3 => out.truncate(offset),
            4 => {
                let count = rng.below(9);
                let inserted = rng.bytes(count);
                out.splice(offset..offset, inserted);
            }
            5 if offset < out.len() => {
                let end = offset + rng.below((out.len() - offset).min(64) + 1);
                let piece = out[offset..end].to_vec();
                out.splice(offset..offset, piece);
            }
            _ if offset < out.len() => {
                let end = offset + rng.below((out.len() - offset).min(64) + 1);
                out.drain(offset..end);
            }
            _ => {}
        }
    }
    out
}

/// Generates the seed inputs for `target`.
pub fn corpus(target: &str) -> Vec<Vec<u8>> {
    match target {
        "peer_stream" => peer::corpus(),
        "handover_state" => handover::corpus(),
        "tls_records" => tls_records::corpus(),
        "keeper_multi" | "keeper_request" => keeper::corpus(target),
        "txn" => self::core::txns(),
        "key_store" | "certificate" | "tls_stream" | "sasl_digest" | "jaas" | "kerberos_names" => {
            secure::corpus(target)
        }
        _ => seeds::corpus(target),
    }
}
