//! Splits a byte stream into frames, each consisting of a four-byte length followed by the body.

/// The result of looking for a frame at the start of a buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameStatus {
    /// The frame is incomplete; at least `missing` more bytes are needed.
    Wait { missing: usize },
    /// The frame is complete, and its body is `bytes[4..4 + length]`.
    Frame { length: usize },
    /// The frame's length is negative or exceeds the limit.
    TooLong { length: i32 },
}

/// Checks whether `bytes` starts with a complete frame whose body is at most `length_max` bytes.
#[inline]
pub fn peek(bytes: &[u8], length_max: usize) -> FrameStatus {
    let Some(prefix) = bytes.first_chunk::<4>() else {
        return FrameStatus::Wait { missing: 4 - bytes.len() };
    };
    let length = i32::from_be_bytes(*prefix);
    match usize::try_from(length) {
        Ok(count) if count <= length_max => {
            let available = bytes.len() - 4;
            if available < count {
                FrameStatus::Wait { missing: count - available }
            } else {
                FrameStatus::Frame { length: count }
            }
        }
        _ => FrameStatus::TooLong { length },
    }
}

/// Starts a frame by appending a placeholder for its length. Returns the offset to pass to [`end`].
#[inline]
pub fn begin(out: &mut Vec<u8>) -> usize {
    let offset = out.len();
    out.extend_from_slice(&[0; 4]);
    offset
}

/// Finishes the frame that starts at `offset` by filling in its length.
#[inline]
pub fn end(out: &mut [u8], offset: usize) {
    let length = i32::try_from(out.len() - offset - 4).expect("a frame is smaller than 2 GiB");
    out[offset..offset + 4].copy_from_slice(&length.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_are_verified_before_the_body_is_there() {
        assert_eq!(peek(&[0, 0], 10), FrameStatus::Wait { missing: 2 });
        assert_eq!(peek(&[0, 0, 0, 2, 7], 10), FrameStatus::Wait { missing: 1 });
        assert_eq!(peek(&[0, 0, 0, 0], 10), FrameStatus::Frame { length: 0 });
        assert_eq!(peek(&[0, 0, 0, 11], 10), FrameStatus::TooLong { length: 11 });
        assert_eq!(peek(&[0xff, 0xff, 0xff, 0xff], 10), FrameStatus::TooLong { length: -1 });
    }

    #[test]
    fn a_frame_is_closed_with_its_length() {
        let mut out = vec![9];
        let offset = begin(&mut out);
        out.extend_from_slice(b"abc");
        end(&mut out, offset);
        assert_eq!(out, [9, 0, 0, 0, 3, b'a', b'b', b'c']);
    }
}
