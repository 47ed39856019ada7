//! SASL: the mechanisms, the JAAS file that configures them, and the names that their users get.
//!
//! A mechanism is a state machine: the token of the other side goes in, the token to send comes
//! out. How tokens are framed (ZooKeeper's `sasl` request, or the packets between servers) and what
//! follows a refusal is up to the caller. No message in here contains a password.

pub mod jaas;
mod fields;
pub mod digest;
pub mod principal;
pub mod gssapi;

/// What a server does after a token of the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The server sends this token and waits for the next one.
    Continue(Vec<u8>),
    /// The client has proved that it is `id`; the server sends `token`, or a null token for `None`.
    Done { token: Option<Vec<u8>>, id: String },
    /// The client is refused. The text is the reason for the log and holds no secret.
    Refused(String),
}

/// What a client does after a token of the server.
///
/// Every mechanism is driven in the same way: the first call has an empty token, and a null token
/// of the server counts as an empty one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientStep {
    /// The client sends this token, which may be empty, and waits for the server's.
    Continue(Vec<u8>),
    /// Authentication has succeeded, and there is nothing more to send.
    Done,
    /// The exchange failed. The text is the reason for the log and holds no secret.
    Refused(String),
}

/// Prepares the other side's text for a message: shortened, and with control characters escaped.
fn shown(text: &str) -> String {
    const CHARS_MAX: usize = 80;
    let mut shown = String::new();
    for char in text.chars().take(CHARS_MAX) {
        match char {
            '"' | '\'' | '\\' => shown.push(char),
            other => shown.extend(other.escape_debug()),
        }
    }
    if text.chars().nth(CHARS_MAX).is_some() {
        shown.push('…');
    }
    shown
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_of_others_cannot_break_or_fill_a_line_of_the_log() {
        assert_eq!(super::shown("o'neil\\é\n\u{202e}"), "o'neil\\é\\n\\u{202e}");
        assert_eq!(super::shown(&"a".repeat(1000)).chars().count(), 81);
    }
}
