//! Formatting helpers shared by the four-letter words and the admin commands.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use zk_core::replica::ConnStatus;
use zk_core::{ConnId, Now, Replica};
use zk_secure::certificate;

use crate::net::ClientTable;
use crate::net::clients::conn::ClientConnection;
use crate::sys::date;

/// The memory needed per byte of response text. The text is copied once and then written to a
/// buffer that grows by doubling.
const TEXT_MEMORY_FACTOR: usize = 3;
/// The memory that each value in a response needs in addition to its text.
const VALUE_OVERHEAD_BYTES: usize = 96;

/// Estimates the memory needed to build a response with the given number of values and total text
/// size.
pub fn estimate_memory_bytes(values: usize, text_bytes: usize) -> usize {
    values * VALUE_OVERHEAD_BYTES + text_bytes * TEXT_MEMORY_FACTOR
}

/// Formats a mean as ZooKeeper does, with one to four decimal places, rounded half up.
pub fn average(total_ms: i64, count: u64) -> String {
    if count == 0 {
        return "0.0".to_owned();
    }

    let total = total_ms as u128;
    let count = u128::from(count);
    let ten_thousandths = (total * 20_000 + count) / (count * 2);
    let fraction = format!("{:04}", ten_thousandths % 10_000);
    let fraction = fraction.trim_end_matches('0');
    let fraction = if fraction.is_empty() { "0" } else { fraction };
    format!("{}.{fraction}", ten_thousandths / 10_000)
}

/// Returns the connection's Java NIO interest set, in which 1 means read and 4 means write.
pub fn interest_ops(conn: &ClientConnection) -> u8 {
    u8::from(conn.is_served()) | if conn.has_unsent() { 4 } else { 0 }
}

/// Returns the minimum latency, or 0 if there have been no requests.
pub fn minimum(min_ms: i64, count: u64) -> i64 {
    if count == 0 { 0 } else { min_ms }
}

/// Formats a peer address as Java does, such as `/127.0.0.1:2181` or `/[0:0:0:0:0:0:0:1]:2181`.
pub fn peer(address: SocketAddr) -> String {
    match address.ip() {
        IpAddr::V4(ip) => format!("/{ip}:{}", address.port()),
        IpAddr::V6(ip) => {
            let groups: Vec<String> =
                ip.segments().iter().map(|group| format!("{group:x}")).collect();
            format!("/[{}]:{}", groups.join(":"), address.port())
        }
    }
}

/// Formats one line per connection. If `full` is set, the lines include session and TLS details.
pub fn connections(core: &Replica, clients: &ClientTable, full: bool) -> String {
    let mut out = String::new();
    for (slot, conn) in clients.iter() {
        connection(&mut out, conn, core.conn_status(ConnId(slot)), full);
    }
    out + "\n"
}

fn connection(
    out: &mut String,
    conn: &ClientConnection,
    status: Option<ConnStatus<'_>>,
    full: bool,
) {
    let _ = write!(
        out,
        " {}[{:x}](queued={},recved={},sent={}",
        peer(conn.peer),
        interest_ops(conn),
        status.as_ref().map_or(0, |status| status.outstanding),
        conn.frames_received,
        status.as_ref().map_or(0, |status| status.stats.sent)
    );

    if full
        && let Some(ConnStatus { session, timeout_ms, stats, .. }) = status
        && session != 0
    {
        let last_op = stats.last_op.unwrap_or("null");
        let established_ms = conn.accepted_wall_ms;
        let _ =
            write!(out, ",sid=0x{session:x},lop={last_op},est={established_ms},to={timeout_ms}");
        if stats.last_cxid >= 0 {
            let _ = write!(out, ",lcxid=0x{:x}", stats.last_cxid);
        }
        let average_ms = (stats.total_latency_ms as u64).checked_div(stats.count).unwrap_or(0);
        let _ = write!(
            out,
            ",lzxid=0x{:x},lresp={},llat={},minlat={},avglat={average_ms},maxlat={}",
            stats.last_zxid,
            stats.last_response_ms,
            stats.last_latency_ms,
            minimum(stats.min_latency_ms, stats.count),
            stats.max_latency_ms
        );
    }
    out.push(')');

    // The TLS details follow the closing parenthesis so that patterns written for ZooKeeper's
    // output still match.
    if full
        && let Some(protocol) = conn.owner.tls_version()
        && !protocol.is_empty()
    {
        let _ = write!(out, " tls={protocol}");
        if let Some(client) = &conn.certificate {
            let _ = write!(out, " subject={}", certificate::printable(&client.subject));
        }
    }
    out.push('\n');
}

/// Writes the heading `N expire at DATE:` for each expiry bucket, followed by its indented entries.
///
/// The expiry times in `sets` are on the monotonic clock.
pub fn expiry_sets(out: &mut String, name: &str, now: Now, sets: &[(i64, Vec<String>)]) {
    let members: usize = sets.iter().map(|(_, members)| members.len()).sum();
    let _ = writeln!(out, "{name} ({})/({members}):", sets.len());
    for (expiry_ms, members) in sets {
        let wall_ms = now.wall_ms + (expiry_ms - now.mono_ms);
        let time = date::format(wall_ms, date::JAVA);
        group(out, &format!("{} expire at {time}:", members.len()), members);
    }
}

/// Formats each group as a heading followed by its indented entries, and ends with an empty line.
pub fn groups(groups: impl Iterator<Item = (String, Vec<String>)>) -> String {
    let mut out = String::new();
    for (heading, members) in groups {
        group(&mut out, &heading, &members);
    }
    out + "\n"
}

/// Writes a heading, and then each member on an indented line.
pub fn group(out: &mut String, heading: &str, members: &[String]) {
    let _ = writeln!(out, "{heading}");
    for member in members {
        let _ = writeln!(out, "\t{member}");
    }
}

/// Formats a session ID for the output of a four-letter word.
pub fn session(id: i64) -> String {
    format!("0x{id:x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn means_are_javas() {
        for (total_ms, count, text) in [
            (0, 0, "0.0"),
            (21, 10, "2.1"),
            (2, 3, "0.6667"),
            (1, 3, "0.3333"),
            (6, 2, "3.0"),
            (1, 20_000, "0.0001"),
            (1, 20_001, "0.0"),
        ] {
            assert_eq!(average(total_ms, count), text, "{total_ms}/{count}");
        }
    }

    #[test]
    fn addresses_are_javas() {
        assert_eq!(peer("127.0.0.1:52816".parse().unwrap()), "/127.0.0.1:52816");
        assert_eq!(peer("[::1]:7".parse().unwrap()), "/[0:0:0:0:0:0:0:1]:7");
    }

    #[test]
    fn buckets_show_when_they_expire() {
        let now = Now { mono_ms: 500, wall_ms: 1_783_332_000_000 };
        let mut out = String::new();
        expiry_sets(&mut out, "Session Sets", now, &[(2500, vec!["0x1".into(), "0x2".into()])]);
        let date = "Mon Jul 06 10:00:02 UTC 2026";
        assert_eq!(out, format!("Session Sets (1)/(2):\n2 expire at {date}:\n\t0x1\n\t0x2\n"));
    }
}
