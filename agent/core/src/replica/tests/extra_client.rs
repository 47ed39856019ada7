//! Records the responses to an additional client in a test ensemble.

use zk_wire::connect::ConnectResponse;
use zk_wire::frame;
use zk_wire::header::ReplyHeader;
use zk_wire::jute::Reader;

#[derive(Debug, Default)]
pub(super) struct ExtraClient {
    /// The response to the client's handshake.
    pub connect_response: Option<ConnectResponse>,
    /// The headers of all replies received so far.
    pub replies: Vec<ReplyHeader>,
    /// The body of the latest reply.
    pub last_body: Vec<u8>,
    /// Whether the server has closed the connection.
    pub closed: bool,
}

impl ExtraClient {
    pub fn receive(&mut self, mut frames: &[u8]) {
        while let frame::FrameStatus::Frame { length } = frame::peek(frames, usize::MAX) {
            let mut reader = Reader::new(&frames[4..4 + length]);
            match self.connect_response {
                None => self.connect_response = Some(ConnectResponse::decode(&mut reader).unwrap()),
                Some(_) => self.replies.push(ReplyHeader::decode(&mut reader).unwrap()),
            }
            reader.rest().clone_into(&mut self.last_body);
            frames = &frames[4 + length..];
        }
    }
}
