//! Formats requests and byte strings for transcripts.

use zk_wire::{Op, Reader};

/// Formats bytes as a quoted and escaped string, truncating long values.
pub fn bytes(bytes: &[u8]) -> String {
    const SHOWN_BYTES_MAX: usize = 120;
    let mut text = format!("\"{}\"", bytes[..bytes.len().min(SHOWN_BYTES_MAX)].escape_ascii());
    if bytes.len() > SHOWN_BYTES_MAX {
        // The checksum distinguishes long values that have the same prefix.
        let sum = bytes
            .iter()
            .fold(7u64, |sum, byte| sum.wrapping_mul(131).wrapping_add(u64::from(*byte)));
        text.push_str(&format!("..{} bytes, sum {sum:x}", bytes.len()));
    }
    text
}

/// Formats a buffer or string that may be null.
pub fn nullable(value: Option<&[u8]>) -> String {
    value.map_or_else(|| "null".to_owned(), bytes)
}

/// Formats a request with its xid, operation, path (if any) and record.
pub fn request(xid: i32, op: Op, record: &[u8]) -> String {
    let name = op.name().unwrap_or("unknown");
    let path = match op {
        Op::MULTI | Op::MULTI_READ | Op::AUTH | Op::SET_WATCHES | Op::SET_WATCHES2 => None,
        _ => Reader::new(record).buffer("path").ok(),
    };
    let path = path.map_or_else(String::new, |path| format!(" {}", nullable(path)));
    format!("xid={xid} {name}({}){path} record={}", op.0, bytes(record))
}
