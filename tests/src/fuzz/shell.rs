//! Fuzz targets for the shell's parsers, which read the client, peer and admin ports and the
//! configuration file.

use std::sync::Arc;

use zk_agent::admin::http::HttpRequest;
use zk_agent::admin::http::body::RequestBody;
use zk_agent::history::HistoryMoment;
use zk_agent::net::clients::framing::{ClientInput, FrameDecoder, XidWidth};
use zk_agent::net::clients::wide_xids::WideConnections;
use zk_agent::net::peers::hosts::MemberHosts;
use zk_agent::net::peers::sasl_exchange::{self, PeerSaslExchange, SaslExchangeAction, SaslPacket};
use zk_agent::settings::quorum_sasl::{OutgoingCredentials, QuorumCredentials, QuorumSaslVerifier};
use zk_agent::settings::{SettingsSource, load};
use zk_config::keys::split_arguments;
use zk_config::shell::ShellVariables;
use zk_config::unit_syntax;
use zk_core::PeerPort;
use zk_secure::sasl::digest::DigestUsers;
use zk_wire::properties::parse_bytes as parse_properties;

use crate::scratch::ScratchDir;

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
    let Ok(request) = HttpRequest::parse(&bytes[..end]) else { return };
    let mut stream = std::io::Cursor::new(bytes[end..].to_vec());
    let mut body = Vec::new();
    let copied = RequestBody::new(&request, &mut stream).copy_to(&mut body, BODY_BYTES_MAX as u64);
    assert!(body.len() <= BODY_BYTES_MAX.min(bytes.len() - end));
    if let Ok(length) = copied {
        assert_eq!(length, body.len() as u64);
    }
}

/// Returns the items that framing produces when the input arrives `chunk_size` bytes at a time.
fn items(bytes: &[u8], chunk_size: usize) -> Vec<Vec<u8>> {
    const MAX: usize = 1 << 16;
    let mut framing = FrameDecoder::default();
    framing.offer_wide_xids();
    let mut wide = WideConnections::default();
    let mut narrowed = Vec::new();
    let mut out = Vec::new();
    let mut buffer = Vec::new();
    let mut delivered = 0;
    loop {
        let is_first = !framing.has_connected();
        let (mut item, consumed) = framing.next(&buffer, MAX);
        if framing.xid_width() == XidWidth::Wide {
            let Ok(converted) = wide.narrow(0, item, is_first, &mut narrowed) else { return out };
            item = converted;
        }
        assert!(consumed <= buffer.len(), "framing consumed more bytes than were available");
        match item {
            ClientInput::Frame(body) => out.push(body.to_vec()),
            ClientInput::Oversized(head, _) => out.push(head[..8].to_vec()),
            // Ignore the bytes after a four-letter word, since their number depends on the chunk
            // size.
            ClientInput::Word(word, _) => {
                out.push(word.text().as_bytes().to_vec());
                return out;
            }
            ClientInput::Refused(bad) => {
                out.push(bad.length.to_be_bytes().to_vec());
                return out;
            }
            ClientInput::Incomplete(missing) => {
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
    let mut users = DigestUsers::default();
    users.add_lines("zk:quorumsecret").expect("invalid user entry");
    let outgoing = OutgoingCredentials::DigestMd5("zk".to_owned(), "quorumsecret".to_owned());
    let logins =
        QuorumCredentials { outgoing, incoming: QuorumSaslVerifier::DigestMd5(Arc::new(users)) };
    for port in [PeerPort::Election, PeerPort::Quorum] {
        let Ok(Some(length)) = sasl_exchange::initial_message_length(bytes, port) else { continue };

        let mut input = bytes[length..].to_vec();
        let mut party = PeerSaslExchange::accepting(&logins);
        while let Ok(Some(packet)) = SaslPacket::take(&mut input) {
            match party.on_packet(&packet, &MemberHosts::default()) {
                SaslExchangeAction::Send(_) => {}
                SaslExchangeAction::Refuse(last, _) => {
                    assert_eq!(last, sasl_exchange::refusal_packet());
                    break;
                }
                SaslExchangeAction::Accept(_) => {
                    panic!("the peer authenticated without the password")
                }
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

    let home = ScratchDir::new("cfg");
    let file = home.path().join("zoo.cfg");
    std::fs::write(&file, bytes).expect("cannot create the file");
    let source = SettingsSource { file: Some(file), ..SettingsSource::default() };
    if let Err(refusal) = load(&source) {
        assert!(!refusal.to_string().contains('\n'), "the error message must be a single line");
    }
}

/// Checks that any text can be split as Java options, and that an argument survives being quoted
/// again.
pub fn java_options(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    for is_file in [false, true] {
        for argument in split_arguments(&text, is_file) {
            let quoted = format!("'{}'", argument.replace('\'', "'\"'\"'"));
            assert_eq!(split_arguments(&quoted, false), [argument]);
        }
    }
}

/// Checks that any text can be read as a start script, a unit or an environment file, and that it
/// survives being assigned in double quotes.
pub fn start_files(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes).replace('\r', "\n");
    let mut variables = ShellVariables::default();
    let script = variables.read("file", &text).and(variables.check_java_options(&["JVMFLAGS"]));
    for error in script.err().into_iter().chain(unit_syntax::environment_file("file", &text).err())
    {
        let line = error.location.strip_prefix("file:").and_then(|line| line.parse().ok());
        assert!(line.is_some_and(|line| (1..=text.lines().count()).contains(&line)), "{error}");
    }
    for setting in unit_syntax::service_settings("file", &text) {
        let words = unit_syntax::split_words(&setting.value).unwrap_or_default();
        assert!(words.concat().len() <= setting.value.len());
    }

    let escaped =
        "\\\"$`".chars().fold(text.clone(), |text, sign| text.replace(sign, &format!("\\{sign}")));
    let assignment = format!("A=\"{escaped}\"");
    variables.read("file", &assignment).expect("a quoted value was refused");
    assert_eq!(variables.get("A"), text);
    let read = unit_syntax::environment_file("file", &assignment).expect("the quote is closed");
    assert_eq!(read[0].value, text);
}

/// Checks that any parsed point in time can be printed, and that zxids survive a round trip.
pub fn moment(bytes: &[u8]) {
    let Ok(moment) = HistoryMoment::parse(&String::from_utf8_lossy(bytes), 1 << 40) else { return };
    let reparsed = HistoryMoment::parse(&moment.to_string(), 0);
    assert!(reparsed == Ok(moment) || matches!(moment, HistoryMoment::Time(_)), "{moment:?}");
}
