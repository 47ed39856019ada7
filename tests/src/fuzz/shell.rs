//! Fuzz targets for the shell's parsers, which read the client, peer and admin ports and the
//! configuration file.

use std::sync::Arc;

use zk_agent::admin::http::Request;
use zk_agent::admin::http::body::Body;
use zk_agent::history::Moment;
use zk_agent::net::clients::framing::{Framing, Item};
use zk_agent::net::peers::exchange::{self, Action, Packet, Party};
use zk_agent::net::peers::hosts::Hosts;
use zk_agent::settings::properties::parse_properties;
use zk_agent::settings::quorum_sasl::{Logins, Others, Own};
use zk_agent::settings::{Source, load};
use zk_core::Port;
use zk_secure::sasl::digest::Users;

use crate::scratch::Scratch;

/// Checks that client framing yields the same items however the stream is split, and never consumes
/// more bytes than are available.
pub fn client_stream(bytes: &[u8]) {
    let expected = items(bytes, bytes.len().max(1));
    assert_eq!(items(bytes, 7), expected);
}

/// Checks that the body of an HTTP request never exceeds the size limit or the input length.
pub fn http_request(bytes: &[u8]) {
    const BODY_BYTES_MAX: usize = 64;
    let end = bytes
        .windows(4)
        .position(|window| window == b"\r\n\r\n")
        .map_or(bytes.len(), |offset| offset + 4);
    let Ok(request) = Request::parse(&bytes[..end]) else { return };
    let mut stream = std::io::Cursor::new(bytes[end..].to_vec());
    let mut body = Vec::new();
    let copied = Body::of(&request, &mut stream).copy_to(&mut body, BODY_BYTES_MAX as u64);
    assert!(body.len() <= BODY_BYTES_MAX.min(bytes.len() - end));
    if let Ok(length) = copied {
        assert_eq!(length, body.len() as u64);
    }
}

/// Returns the items that framing produces when the input arrives `chunk_size` bytes at a time.
fn items(bytes: &[u8], chunk_size: usize) -> Vec<Vec<u8>> {
    const MAX: usize = 1 << 16;
    let mut framing = Framing::default();
    let mut out = Vec::new();
    let mut buffer = Vec::new();
    let mut delivered = 0;
    loop {
        let (item, consumed) = framing.next(&buffer, MAX);
        assert!(consumed <= buffer.len(), "framing consumed more bytes than were available");
        match item {
            Item::Frame(body) => out.push(body.to_vec()),
            Item::Oversized(head, _) => out.push(head[..8].to_vec()),
            // Ignore the bytes after a four-letter word, since their number depends on the chunk
            // size.
            Item::Word(word, _) => {
                out.push(word.text().as_bytes().to_vec());
                return out;
            }
            Item::Refused(bad) => {
                out.push(bad.length.to_be_bytes().to_vec());
                return out;
            }
            Item::Wait(missing) => {
                assert!(missing > 0);
                buffer.drain(..consumed);
                if delivered == bytes.len() {
                    return out;
                }
                let end = (delivered + chunk_size).min(bytes.len());
                buffer.extend_from_slice(&bytes[delivered..end]);
                delivered = end;
                continue;
            }
        }
        buffer.drain(..consumed);
    }
}

/// Checks that a peer cannot authenticate without the password, whatever bytes it sends.
pub fn peer_sasl(bytes: &[u8]) {
    let mut users = Users::default();
    users.add_lines("zk:quorumsecret").expect("invalid user entry");
    let own = Own::DigestMd5("zk".to_owned(), "quorumsecret".to_owned());
    let logins = Logins { own, others: Others::DigestMd5(Arc::new(users)) };
    for port in [Port::Election, Port::Quorum] {
        let Ok(Some(length)) = exchange::opening_length(bytes, port) else { continue };

        let mut input = bytes[length..].to_vec();
        let mut party =
            Party::accepting(&logins).expect("the system's random number generator failed");
        while let Ok(Some(packet)) = Packet::take(&mut input) {
            match party.take(&packet, &Hosts::default()) {
                Action::Sends(_) => {}
                Action::Refuses(last, _) => {
                    assert_eq!(last, exchange::refusal());
                    break;
                }
                Action::Agrees(_) => panic!("the peer authenticated without the password"),
            }
        }
    }
}

/// Checks that configuration entries have valid line numbers and that errors fit on one line.
pub fn zoo_cfg(bytes: &[u8]) {
    let lines = bytes.split(|byte| matches!(byte, b'\n' | b'\r')).count();
    if let Ok(entries) = parse_properties(bytes) {
        assert!(entries.iter().all(|entry| (1..=lines).contains(&entry.line)));
    }

    let home = Scratch::new("cfg");
    let file = home.path().join("zoo.cfg");
    std::fs::write(&file, bytes).expect("cannot create the file");
    let source = Source { file: Some(file), ..Source::default() };
    if let Err(refusal) = load(&source) {
        assert!(!refusal.to_string().contains('\n'), "the error message must be a single line");
    }
}

/// Checks that any parsed point in time can be printed, and that zxids survive a round trip.
pub fn moment(bytes: &[u8]) {
    let Ok(moment) = Moment::parse(&String::from_utf8_lossy(bytes), 1 << 40) else { return };
    let reparsed = Moment::parse(&moment.to_string(), 0);
    assert!(reparsed == Ok(moment) || matches!(moment, Moment::Time(_)), "{moment:?}");
}
