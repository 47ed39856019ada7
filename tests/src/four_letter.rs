//! Sends four-letter words to a server.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::raw::RawConnection;
use crate::wait::DEADLINE;

/// Sends `word` and returns the complete response.
pub fn ask(address: SocketAddr, word: &str) -> String {
    try_ask(address, word).unwrap_or_else(|| panic!("{address} did not respond to {word}"))
}

/// Sends `word` and returns the response, or `None` if the server is unreachable or times out.
pub fn try_ask(address: SocketAddr, word: &str) -> Option<String> {
    ask_within(address, word, DEADLINE)
}

/// Returns the mode of a server, or `None` if it is not serving clients.
///
/// This is meant for polling and uses a short timeout, because a server that is starting or
/// suspended may accept the connection and never respond.
pub fn mode(address: SocketAddr) -> Option<String> {
    let text = ask_within(address, "srvr", Duration::from_secs(2))?;
    field(&text, "Mode").map(str::to_owned)
}

/// Like [`try_ask`], but with a custom timeout.
pub fn ask_within(address: SocketAddr, word: &str, limit: Duration) -> Option<String> {
    let mut raw = RawConnection::from_stream(TcpStream::connect_timeout(&address, limit).ok()?);
    raw.send(word.as_bytes());
    Some(String::from_utf8(raw.rest_within(limit).ok()?).expect("the response is not valid UTF-8"))
}

/// Returns the value of `label` in the output of `srvr`, `mntr` or `conf`.
pub fn field<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    text.lines().find_map(|line| {
        let rest = line.strip_prefix(label)?;
        rest.strip_prefix([':', '=', '\t']).map(str::trim)
    })
}
