//! A client of the testbed, beside the one that every server has.

use zk_wire::connect::ConnectResponse;
use zk_wire::frame;
use zk_wire::header::ReplyHeader;
use zk_wire::jute::Reader;

#[derive(Debug, Default)]
pub(super) struct Guest {
    /// The answer to its handshake.
    pub greeted: Option<ConnectResponse>,
    /// The answers to its requests.
    pub replies: Vec<ReplyHeader>,
    /// The server has closed its connection.
    pub closed: bool,
}

impl Guest {
    pub fn hear(&mut self, mut frames: &[u8]) {
        while let frame::Cut::Frame { length } = frame::cut(frames, usize::MAX) {
            let mut reader = Reader::new(&frames[4..4 + length]);
            match self.greeted {
                None => self.greeted = Some(ConnectResponse::decode(&mut reader).unwrap()),
                Some(_) => self.replies.push(ReplyHeader::decode(&mut reader).unwrap()),
            }
            frames = &frames[4 + length..];
        }
    }
}
