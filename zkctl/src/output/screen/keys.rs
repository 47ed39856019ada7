//! Decodes key presses from terminal input.

/// The maximum length of an escape sequence. Longer sequences are discarded.
const SEQUENCE_BYTES_MAX: usize = 32;

const ESCAPE: u8 = 0x1b;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key {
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

impl Key {
    /// Returns the new position after this key is pressed in a list of `count` entries, of which
    /// `page` are visible.
    pub fn moved(self, position: usize, count: usize, page: usize) -> usize {
        let target = match self {
            Key::Up | Key::Char('k') => position.saturating_sub(1),
            Key::Down | Key::Char('j') => position + 1,
            Key::PageUp => position.saturating_sub(page),
            Key::PageDown => position + page,
            Key::Home | Key::Char('g') => 0,
            Key::End | Key::Char('G') => count,
            _ => position,
        };
        target.min(count.saturating_sub(1))
    }
}

/// Removes all complete key presses from `bytes` and returns them.
///
/// `is_idle` means that no more input arrived in time. This is the only way to tell the Escape key
/// from the start of an escape sequence.
pub fn take(bytes: &mut Vec<u8>, is_idle: bool) -> Vec<Key> {
    let mut keys = Vec::new();
    let mut consumed = 0;
    while let Some((key, length)) = decode(&bytes[consumed..]) {
        keys.extend(key);
        consumed += length;
    }
    bytes.drain(..consumed);
    if is_idle || bytes.len() > SEQUENCE_BYTES_MAX {
        if bytes[..] == [ESCAPE] {
            keys.push(Key::Escape);
        }
        bytes.clear();
    }
    keys
}

/// Decodes the first key press, and returns the key (if recognized) and its length in bytes.
/// Returns `None` if the input is incomplete.
fn decode(bytes: &[u8]) -> Option<(Option<Key>, usize)> {
    let key = match *bytes {
        [] | [ESCAPE] => return None,
        [ESCAPE, b'[' | b'O', ref rest @ ..] => {
            let last = rest.iter().position(|byte| (0x40..=0x7e).contains(byte))?;
            return Some((decode_escape_sequence(&rest[..=last]), last + 3));
        }
        [ESCAPE, ..] => Key::Escape,
        [b'\r' | b'\n', ..] => Key::Enter,
        [b'\t', ..] => Key::Tab,
        [0x7f | 0x08, ..] => Key::Backspace,
        [byte @ 0..0x20, ..] => Key::Control(char::from(byte + 0x60)),
        [first, ..] => {
            let length = (first.leading_ones() as usize).clamp(1, 4);
            let Ok(text) = std::str::from_utf8(bytes.get(..length)?) else {
                return Some((None, 1));
            };
            return Some((text.chars().next().map(Key::Char), length));
        }
    };
    Some((Some(key), 1))
}

fn decode_escape_sequence(sequence: &[u8]) -> Option<Key> {
    Some(match sequence {
        [.., b'A'] => Key::Up,
        [.., b'B'] => Key::Down,
        [.., b'C'] => Key::Right,
        [.., b'D'] => Key::Left,
        [.., b'H'] | b"1~" | b"7~" => Key::Home,
        [.., b'F'] | b"4~" | b"8~" => Key::End,
        b"5~" => Key::PageUp,
        b"6~" => Key::PageDown,
        b"Z" => Key::BackTab,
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
            Key::Char('q'),
            Key::Up,
            Key::Down,
            Key::PageDown,
            Key::Char('日'),
            Key::Enter,
            Key::Control('c'),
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
        assert_eq!(take(&mut bytes, true), [Key::Escape]);
        assert_eq!(take(&mut b"\x80\xffabc".to_vec(), true).len(), 3);
    }
}
