//! Estimates what requests cost the server, so that clients can share it fairly.
//!
//! One unit is roughly a nanosecond of CPU time, or one byte of a reply. The estimates depend only
//! on the operation and its size, so a client is never charged for a pause of the server.

use zk_wire::Op;

const READ: usize = 1 << 10;
const WRITE: usize = 4 << 10;
const SCANNED_ZNODE: usize = 32;
/// A written byte is also replicated, checksummed and logged.
const WRITTEN_BYTE: usize = 4;
/// The cost of a byte in a request that consists of many small operations.
const BATCHED_BYTE: usize = 24;

/// Returns the cost of a write request or a transaction that has `bytes` bytes.
#[inline]
pub fn write_cost(op: Op, bytes: usize) -> usize {
    WRITE + bytes * if op == Op::MULTI { BATCHED_BYTE } else { WRITTEN_BYTE }
}

/// Returns the cost of any other request that has `bytes` bytes, excluding its result.
#[inline]
pub fn read_cost(op: Op, bytes: usize) -> usize {
    match op {
        Op::MULTI_READ | Op::SET_WATCHES | Op::SET_WATCHES2 => READ + bytes * BATCHED_BYTE,
        _ => READ + bytes,
    }
}

/// Returns the cost of producing a request's result.
#[inline]
pub fn result_cost(output_bytes: usize, scanned_znodes: usize) -> usize {
    output_bytes + scanned_znodes * SCANNED_ZNODE
}
