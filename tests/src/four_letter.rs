//! Four-letter words as an operator sends them.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::raw::Raw;
use crate::wait::DEADLINE;

/// Sends the word and returns everything until the server closes.
pub fn ask(address: SocketAddr, word: &str) -> String {
    try_ask(address, word).unwrap_or_else(|| panic!("{address} does not answer {word}"))
}

/// As [`ask`]; `None` when the server does not listen, or never answers.
pub fn try_ask(address: SocketAddr, word: &str) -> Option<String> {
    ask_within(address, word, DEADLINE)
}

/// The mode of a server; `None` when it doesn't serve. For polls: a server that starts or is stopped
/// may take a connection and never answer on it.
pub fn mode(address: SocketAddr) -> Option<String> {
    let text = ask_within(address, "srvr", Duration::from_secs(2))?;
    field(&text, "Mode").map(str::to_owned)
}

/// As [`try_ask`], for a server that may hang.
pub fn ask_within(address: SocketAddr, word: &str, limit: Duration) -> Option<String> {
    let mut raw = Raw::over(TcpStream::connect_timeout(&address, limit).ok()?);
    raw.send(word.as_bytes());
    Some(String::from_utf8(raw.rest_within(limit).ok()?).expect("text"))
}

/// The value after a label of `srvr`, `mntr` or `conf`, with any separator.
pub fn field<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    text.lines().find_map(|line| {
        let rest = line.strip_prefix(label)?;
        rest.strip_prefix([':', '=', '\t']).map(str::trim)
    })
}
