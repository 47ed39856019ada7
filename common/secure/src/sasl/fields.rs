//! Parses DIGEST-MD5 tokens, which consist of `key=value` or `key="value"` fields separated by
//! commas or whitespace.
//!
//! Unknown keys are skipped, and a known key may appear only once. Values are borrowed from the
//! token unless they contain a backslash.

use std::borrow::Cow;

/// The keys that are recognized in any token of the exchange.
const KEYS: [&str; 12] = [
    "username",
    "realm",
    "nonce",
    "cnonce",
    "nc",
    "qop",
    "digest-uri",
    "response",
    "charset",
    "authzid",
    "algorithm",
    "rspauth",
];

/// An invalid field in a token. The error names the field, but never contains the received value.
#[derive(Debug, thiserror::Error)]
pub enum FieldError {
    #[error("{0} has no value")]
    NoValue(&'static str),
    #[error("the value of {0} has no closing quote")]
    UnclosedQuote(&'static str),
    #[error("no comma after {0}")]
    NoComma(&'static str),
    #[error("{0} appears twice")]
    Duplicate(&'static str),
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("{key} is not {expected}")]
    WrongValue { key: &'static str, expected: String },
}

/// The recognized fields of one token.
pub struct TokenFields<'a> {
    values: [Option<Cow<'a, [u8]>>; KEYS.len()],
}

impl<'a> TokenFields<'a> {
    pub fn parse(token: &'a [u8]) -> Result<TokenFields<'a>, FieldError> {
        let mut fields = TokenFields { values: Default::default() };
        let mut rest = token;
        loop {
            rest = skip_while(rest, |byte| is_whitespace(byte) || byte == b',');
            if rest.is_empty() {
                return Ok(fields);
            }

            let key =
                take_until(&mut rest, |byte| is_whitespace(byte) || byte == b'=' || byte == b',');
            let known = KEYS.iter().position(|known| key.eq_ignore_ascii_case(known.as_bytes()));
            let name = known.map_or("an unknown field", |index| KEYS[index]);
            rest = skip_while(rest, is_whitespace);
            rest = rest.strip_prefix(b"=").ok_or(FieldError::NoValue(name))?;
            rest = skip_while(rest, is_whitespace);

            let value = match rest.strip_prefix(b"\"") {
                Some(quoted) => {
                    rest = quoted;
                    unquote(&mut rest).ok_or(FieldError::UnclosedQuote(name))?
                }
                None => {
                    Cow::Borrowed(take_until(&mut rest, |byte| is_whitespace(byte) || byte == b','))
                }
            };
            if rest.first().is_some_and(|byte| !is_whitespace(*byte) && *byte != b',') {
                return Err(FieldError::NoComma(name));
            }

            if let Some(index) = known
                && fields.values[index].replace(value).is_some()
            {
                return Err(FieldError::Duplicate(name));
            }
        }
    }

    /// Returns the value of a key, which must be one of [`KEYS`].
    pub fn get(&self, key: &str) -> Option<&[u8]> {
        let index = KEYS
            .iter()
            .position(|known| *known == key)
            .expect("callers only request keys from KEYS");
        self.values[index].as_deref()
    }

    /// Returns the value of a required key.
    pub fn require(&self, key: &'static str) -> Result<&[u8], FieldError> {
        self.get(key).ok_or(FieldError::Missing(key))
    }

    /// Checks that a key is present and has the given value.
    pub fn check_value(&self, key: &'static str, value: &str) -> Result<(), FieldError> {
        if self.require(key)? == value.as_bytes() {
            return Ok(());
        }
        Err(FieldError::WrongValue { key, expected: value.to_owned() })
    }
}

fn is_whitespace(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\r' | b'\n')
}

fn skip_while(bytes: &[u8], predicate: impl Fn(u8) -> bool) -> &[u8] {
    let end = bytes.iter().position(|byte| !predicate(*byte)).unwrap_or(bytes.len());
    &bytes[end..]
}

/// Consumes and returns the bytes before the first one that satisfies `is_end`.
fn take_until<'a>(rest: &mut &'a [u8], is_end: impl Fn(u8) -> bool) -> &'a [u8] {
    let end = rest.iter().position(|byte| is_end(*byte)).unwrap_or(rest.len());
    let (taken, after) = rest.split_at(end);
    *rest = after;
    taken
}

/// Consumes a quoted value up to and including the closing quote. Returns `None` if it is
/// unterminated.
fn unquote<'a>(rest: &mut &'a [u8]) -> Option<Cow<'a, [u8]>> {
    let start = take_until(rest, |byte| byte == b'"' || byte == b'\\');
    if let Some(after) = rest.strip_prefix(b"\"") {
        *rest = after;
        return Some(Cow::Borrowed(start));
    }

    let mut value = start.to_vec();
    loop {
        let (byte, after) = match *rest {
            [b'"', after @ ..] => {
                *rest = after;
                return Some(Cow::Owned(value));
            }
            [] | [b'\\'] => return None,
            // A backslash escapes the next byte.
            [b'\\', byte, after @ ..] | [byte, after @ ..] => (byte, after),
        };
        value.push(*byte);
        *rest = after;
    }
}
