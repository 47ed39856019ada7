//! SASL mechanisms, their JAAS configuration, and the mapping from principals to IDs.
//!
//! Each mechanism is a state machine that consumes the peer's token and produces the next token to
//! send. The caller frames the tokens, as `sasl` requests or as quorum packets, and decides what to
//! do after a failure. Error messages never contain passwords.

pub mod jaas;
mod fields;
pub mod digest;
pub mod principal;
pub mod gssapi;

/// The server's next action after it has processed a client token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SaslServerStep {
    /// The server sends this token and waits for the next one.
    Continue(Vec<u8>),
    /// The client has authenticated as `id`. The server sends `token`, or a null token for `None`.
    Done { token: Option<Vec<u8>>, id: String },
    /// Authentication failed for the given reason, which is safe to log.
    Refused(String),
}

/// The client's next action after it has processed a server token.
///
/// All mechanisms are driven in the same way. The first step receives an empty token, and a null
/// token from the server is treated as empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientStep {
    /// The client sends this token, which may be empty, and waits for the server's reply.
    Continue(Vec<u8>),
    /// Authentication has succeeded, and there is nothing more to send.
    Done,
    /// Authentication failed for the given reason, which is safe to log.
    Refused(String),
}

/// Makes untrusted text safe to log by truncating it and escaping control characters.
fn sanitize(text: &str) -> String {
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
        assert_eq!(super::sanitize("o'neil\\é\n\u{202e}"), "o'neil\\é\\n\\u{202e}");
        assert_eq!(super::sanitize(&"a".repeat(1000)).chars().count(), 81);
    }
}
