//! Decodes key presses from terminal input.

/// The maximum length of an escape sequence. Longer sequences are discarded.
const SEQUENCE_BYTES_MAX: usize = 32;

const ESCAPE: u8 = 0x1b;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyPress {
    /// A printable character.
    Char(char),
    /// Ctrl with a lower-case letter.
    Control(char),
    Up,
    Down,
    Left,
    Right,
    PageUp,
    PageDown,
    Home,
    End,
    Enter,
    Tab,
    BackTab,
    Backspace,
    Escape,
}

impl KeyPress {
    /// Returns the new position after this key is pressed in a list of `count` entries, of which
    /// `page` are visible.
    pub fn navigate(self, position: usize, count: usize, page: usize) -> usize {
        let target = match self {
            KeyPress::Up | KeyPress::Char('k') => position.saturating_sub(1),
            KeyPress::Down | KeyPress::Char('j') => position + 1,
            KeyPress::PageUp => position.saturating_sub(page),
            KeyPress::PageDown => position + page,
            KeyPress::Home | KeyPress::Char('g') => 0,
            KeyPress::End | KeyPress::Char('G') => count,
            _ => position,
        };
        target.min(count.saturating_sub(1))
    }
}

/// Removes all complete key presses from `bytes` and returns them.
///
/// `is_idle` means that no more input arrived in time. This is the only way to tell the Escape key
/// from the start of an escape sequence.
pub fn take(bytes: &mut Vec<u8>, is_idle: bool) -> Vec<KeyPress> {
    let mut keys = Vec::new();
    let mut consumed = 0;
    while let Some((key, length)) = decode(&bytes[consumed..]) {
        keys.extend(key);
        consumed += length;
    }
    bytes.drain(..consumed);
    if is_idle || bytes.len() > SEQUENCE_BYTES_MAX {
        if bytes[..] == [ESCAPE] {
            keys.push(KeyPress::Escape);
        }
        bytes.clear();
    }
    keys
}

/// Decodes the first key press, and returns the key (if recognized) and its length in bytes.
/// Returns `None` if the input is incomplete.
fn decode(bytes: &[u8]) -> Option<(Option<KeyPress>, usize)> {
    let key = match *bytes {
        [] | [ESCAPE] => return None,
        [ESCAPE, b'[' | b'O', ref rest @ ..] => {
            let last = rest.iter().position(|byte| (0x40..=0x7e).contains(byte))?;
            return Some((decode_escape_sequence(&rest[..=last]), last + 3));
        }
        [ESCAPE, ..] => KeyPress::Escape,
        [b'\r' | b'\n', ..] => KeyPress::Enter,
        [b'\t', ..] => KeyPress::Tab,
        [0x7f | 0x08, ..] => KeyPress::Backspace,
        [byte @ 0..0x20, ..] => KeyPress::Control(char::from(byte + 0x60)),
        [first, ..] => {
            let length = (first.leading_ones() as usize).clamp(1, 4);
            let Ok(text) = std::str::from_utf8(bytes.get(..length)?) else {
                return Some((None, 1));
            };
            return Some((text.chars().next().map(KeyPress::Char), length));
        }
    };
    Some((Some(key), 1))
}

fn decode_escape_sequence(sequence: &[u8]) -> Option<KeyPress> {
    Some(match sequence {
        [.., b'A'] => KeyPress::Up,
        [.., b'B'] => KeyPress::Down,
        [.., b'C'] => KeyPress::Right,
        [.., b'D'] => KeyPress::Left,
        [.., b'H'] | b"1~" | b"7~" => KeyPress::Home,
        [.., b'F'] | b"4~" | b"8~" => KeyPress::End,
        b"5~" => KeyPress::PageUp,
        b"6~" => KeyPress::PageDown,
        b"Z" => KeyPress::BackTab,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_the_same_however_the_bytes_arrive() {
        let typed = "q\x1b[A\x1bOB\x1b[6~\x1b[15~日\r\x03".as_bytes();
        let expected = [
            KeyPress::Char('q'),
            KeyPress::Up,
            KeyPress::Down,
            KeyPress::PageDown,
            KeyPress::Char('日'),
            KeyPress::Enter,
            KeyPress::Control('c'),
        ];
        for size in 1..=typed.len() {
            let mut bytes = Vec::new();
            let mut keys = Vec::new();
            for chunk in typed.chunks(size) {
                bytes.extend(chunk);
                keys.extend(take(&mut bytes, false));
            }
            assert_eq!(keys, expected, "{size}");
        }
    }

    #[test]
    fn escape_is_a_key_when_nothing_follows() {
        let mut bytes = vec![ESCAPE];
        assert_eq!(take(&mut bytes, false), []);
        assert_eq!(take(&mut bytes, true), [KeyPress::Escape]);
        assert_eq!(take(&mut b"\x80\xffabc".to_vec(), true).len(), 3);
    }
}
