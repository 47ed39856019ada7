//! Sends structured log entries to the systemd journal using its native protocol.
//!
//! This is used only if stderr is connected to the journal (`JOURNAL_STREAM`), so terminals and
//! `docker logs` still get plain text. Sending never blocks, and the caller counts dropped entries.
//! Every entry fits in one datagram, so the protocol's memfd fallback is not needed.
//!
//! An entry's fields are parsed from the log line, which has the form `module: event key=value`.

pub mod events;

use std::fmt::Write;
use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use log::{Level, Record};
use nix::sys::stat::fstat;

use crate::sys::socket_memory::has_unread_datagrams;

const SOCKET_PATH: &str = "/run/systemd/journal/socket";
/// The maximum line length, which is well below a datagram socket's buffer of 200 KiB or more.
pub const LINE_BYTES_MAX: usize = 32 << 10;
/// The maximum number of `key=value` pairs that are parsed from a line.
const PAIRS_MAX: usize = 32;
const VALUE_BYTES_MAX: usize = 4096;
/// The value of `SERVER_ID` on a standalone server.
const NO_ID: i64 = i64::MIN;

static SERVER_ID: AtomicI64 = AtomicI64::new(NO_ID);

/// Sets the server ID to include in all later entries.
pub fn set_server_id(id: i64) {
    SERVER_ID.store(id, Ordering::Relaxed);
}

#[derive(Debug)]
pub struct JournalSocket {
    socket: UnixDatagram,
    path: PathBuf,
}

impl JournalSocket {
    /// Connects to the journal if stderr is connected to it.
    pub fn from_stderr() -> Option<JournalSocket> {
        let stream = std::env::var("JOURNAL_STREAM").ok()?;
        if !is_stderr(&stream) {
            return None;
        }
        JournalSocket::connect(Path::new(SOCKET_PATH)).ok()
    }

    /// Connects to the journal socket at `path`.
    ///
    /// # Errors
    /// Fails if a socket cannot be created or nothing is listening at `path`.
    pub fn connect(path: &Path) -> io::Result<JournalSocket> {
        let socket = UnixDatagram::unbound()?;
        socket.set_nonblocking(true)?;
        let journal = JournalSocket { socket, path: path.to_owned() };
        // Probe the socket with an empty entry, which the journal ignores.
        journal.socket.send_to(b"", path)?;
        Ok(journal)
    }

    /// Sends an entry and returns whether the journal accepted it.
    pub fn try_send(&self, entry: &[u8]) -> bool {
        // Use the path for every send, because the journal may have been restarted.
        self.socket.send_to(entry, &self.path).is_ok()
    }

    /// Waits until the journal has processed this process's earlier entries, or for `timeout`.
    ///
    /// The journal looks up the sender's unit when it reads an entry. If the sender has exited by
    /// then, `systemctl status` and `journalctl -u` never show that entry.
    pub fn flush(&self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        // The journal reads this empty entry only after it has processed the ones before it.
        self.try_send(b"");
        while has_unread_datagrams(&self.socket).unwrap_or(false) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

/// Returns whether `stream`, in the form `device:inode`, identifies stderr.
fn is_stderr(stream: &str) -> bool {
    let Some((device, inode)) = stream.split_once(':') else { return false };
    fstat(io::stderr())
        .is_ok_and(|stat| device.parse() == Ok(stat.st_dev) && inode.parse() == Ok(stat.st_ino))
}

/// Encodes a log record as a journal entry. `line` is the record's text, which must not contain
/// control characters other than tabs.
pub fn encode_entry(record: &Record<'_>, line: &str, priority: u8) -> Vec<u8> {
    let line = truncate(line, LINE_BYTES_MAX);
    let mut out = String::with_capacity(line.len() + 256);
    let mut field = |name: &str, value: &str| {
        let _ = writeln!(out, "{name}={value}");
    };

    field("MESSAGE", line);
    field("PRIORITY", &priority.to_string());
    field("SYSLOG_IDENTIFIER", "zk-agent");
    let from_core = record.target() == "core";
    // The core's messages are all logged from one place, so their source location is useless.
    if !from_core
        && let Some(file) = record.file()
        && let Some(line_number) = record.line()
    {
        field("CODE_FILE", file);
        field("CODE_LINE", &line_number.to_string());
    }
    let server = SERVER_ID.load(Ordering::Relaxed);
    if server != NO_ID {
        field("ZK_SERVER_ID", &server.to_string());
    }

    let line = if from_core { line.strip_prefix("core: ").unwrap_or(line) } else { line };
    // Debug messages can contain client data, so they must not get a message ID.
    if record.level() <= Level::Info
        && let Some(id) = events::id_of(line)
    {
        field("MESSAGE_ID", &format!("{id:032x}"));
    }
    if let Some(audited) = line.strip_prefix("audit: ") {
        field("ZK_AUDIT", "1");
        audit_fields(audited, &mut field);
    } else {
        line_fields(line, &mut field);
    }
    out.into_bytes()
}

fn truncate(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Extracts fields from a `module: event key=value` line, keeping the first value of each.
///
/// Parsing stops at the first quote, because client text is logged in quotes and may itself contain
/// quotes.
fn line_fields(line: &str, field: &mut dyn FnMut(&str, &str)) {
    let line = line.split('"').next().unwrap_or(line);
    let mut seen = [false; 5];
    let pairs = line.split(' ').filter_map(|word| word.split_once('=')).take(PAIRS_MAX);
    for (key, value) in pairs {
        let value = value.trim_end_matches([':', ',']);
        let is_number = value.parse::<i64>().is_ok();
        let (index, name) = match key {
            "zxid" | "first_zxid" => (0, "ZK_ZXID"),
            "session" => (1, "ZK_SESSION"),
            "epoch" => (2, "ZK_EPOCH"),
            "server" | "leader" if is_number => (3, "ZK_PEER"),
            "peer" if line.starts_with("net: ") => (4, "ZK_CLIENT"),
            _ => continue,
        };
        if !std::mem::replace(&mut seen[index], true) {
            field(name, truncate(value, VALUE_BYTES_MAX));
        }
    }
}

/// Extracts fields from a tab-separated audit log line.
fn audit_fields(line: &str, field: &mut dyn FnMut(&str, &str)) {
    for (key, value) in line.split('\t').filter_map(|pair| pair.split_once('=')).take(PAIRS_MAX) {
        let name = match key {
            "session" => "ZK_SESSION",
            "operation" => "ZK_OP",
            "znode" => "ZK_PATH",
            "ip" => "ZK_CLIENT",
            "result" => "ZK_RESULT",
            _ => continue,
        };
        field(name, truncate(value, VALUE_BYTES_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(target: &str, text: &str) -> Vec<String> {
        let mut builder = Record::builder();
        builder.target(target).level(Level::Info).file(Some("agent/src/x.rs")).line(Some(7));
        let entry = encode_entry(&builder.build(), text, 6);
        String::from_utf8(entry).unwrap().lines().map(str::to_owned).collect()
    }

    #[test]
    fn nothing_in_or_after_quotes_becomes_a_field() {
        let entry_fields =
            fields("a", r#"net: refused peer=b reason="user " session=0x1 zxid=0x2 "x""#);
        let zk_fields: Vec<&String> =
            entry_fields.iter().filter(|field| field.starts_with("ZK_")).collect();
        assert!(zk_fields.iter().any(|field| *field == "ZK_CLIENT=b"), "{zk_fields:?}");
        assert!(!zk_fields.iter().any(|field| field.contains("=0x")), "{zk_fields:?}");
    }

    #[test]
    fn a_line_becomes_fields() {
        let entry_fields =
            fields("zk_agent::disk", "disk: digest_mismatch first_zxid=0x700000003 txns=4");
        assert_eq!(entry_fields[0], "MESSAGE=disk: digest_mismatch first_zxid=0x700000003 txns=4");
        for expected in ["PRIORITY=6", "CODE_LINE=7", "ZK_ZXID=0x700000003"] {
            assert!(
                entry_fields.iter().any(|line| line == expected),
                "{expected}: {entry_fields:?}"
            );
        }
        assert!(
            entry_fields.iter().any(|line| line.starts_with("MESSAGE_ID=") && line.len() == 43)
        );
    }

    #[test]
    fn the_core_and_the_audit_have_fields_of_their_own() {
        let entry_fields =
            fields("core", "core: ensemble: following leader=3 epoch=7 zxid=0x700000000");
        for expected in ["ZK_PEER=3", "ZK_EPOCH=7", "ZK_ZXID=0x700000000"] {
            assert!(
                entry_fields.iter().any(|line| line == expected),
                "{expected}: {entry_fields:?}"
            );
        }
        assert!(!entry_fields.iter().any(|line| line.starts_with("CODE_")), "{entry_fields:?}");
        let entry_fields =
            fields("audit", "audit: session=0x1\tip=::1\toperation=create\tznode=/a b");
        for expected in ["ZK_AUDIT=1", "ZK_SESSION=0x1", "ZK_OP=create", "ZK_PATH=/a b"] {
            assert!(
                entry_fields.iter().any(|line| line == expected),
                "{expected}: {entry_fields:?}"
            );
        }
    }

    #[test]
    fn a_full_journal_keeps_nobody_waiting() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        assert!(JournalSocket::connect(&path).is_err(), "nothing is listening yet");
        let listener = UnixDatagram::bind(&path).unwrap();
        let journal = JournalSocket::connect(&path).unwrap();
        let entry = [b'x'; LINE_BYTES_MAX + 1024];
        let accepted = (0..10_000).take_while(|_| journal.try_send(&entry)).count();
        assert!((1..10_000).contains(&accepted), "{accepted} entries fit");
        let mut buffer = [0; 64];
        assert_eq!(listener.recv(&mut buffer).unwrap(), 0, "the empty probe comes first");
        assert_eq!(listener.recv(&mut buffer).unwrap(), buffer.len(), "the entry is truncated");
        assert!(journal.try_send(b"MESSAGE=x\n"), "the socket has space again");
    }

    #[test]
    fn a_flush_ends_when_the_journal_has_read_everything_or_at_its_timeout() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let listener = UnixDatagram::bind(&path).unwrap();
        let journal = JournalSocket::connect(&path).unwrap();
        journal.flush(Duration::from_millis(10));
        assert!(has_unread_datagrams(&journal.socket).unwrap());

        thread::scope(|scope| {
            // The probe and both flushes each send an empty entry.
            scope.spawn(|| {
                for _ in 0..3 {
                    thread::sleep(Duration::from_millis(20));
                    listener.recv(&mut []).unwrap();
                }
            });
            journal.flush(Duration::from_secs(60));
            assert!(!has_unread_datagrams(&journal.socket).unwrap());
        });
    }

    #[test]
    fn another_stream_is_not_the_journal() {
        assert!(!is_stderr("0:0"));
        assert!(!is_stderr("journal"));
        let stat = fstat(io::stderr()).unwrap();
        assert!(is_stderr(&format!("{}:{}", stat.st_dev, stat.st_ino)));
    }
}
