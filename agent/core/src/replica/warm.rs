//! Prefetches the znodes that the next requests will look up, so that their cache misses overlap.

use zk_wire::header::RequestHeader;
use zk_wire::jute::Reader;
use zk_wire::multi::SubRequests;
use zk_wire::{Op, frame};

use super::Replica;
use crate::tree::Warmer;

/// Adds the paths of a request. A malformed one is refused later.
fn warm_request(body: &[u8], warmer: &mut Warmer<'_>) {
    let mut reader = Reader::new(body);
    let Ok(header) = RequestHeader::decode(&mut reader) else { return };
    match header.op {
        Op::GET_DATA | Op::SET_DATA | Op::EXISTS => {
            if let Ok(Some(path)) = reader.buffer("path") {
                warmer.add(path);
            }
        }
        Op::MULTI => {
            let mut requests = SubRequests::new(reader);
            while let Ok(Some(request)) = requests.read_next() {
                if let Some(path) = request.path() {
                    warmer.add(path.as_bytes());
                }
            }
        }
        _ => {}
    }
}

impl Replica {
    /// Prefetches for requests that are about to be stepped, and changes nothing. Each item holds the
    /// frames of one client, with their lengths; the last frame may be incomplete.
    pub fn warm<'a>(&self, clients: impl Iterator<Item = &'a [u8]>) {
        let mut warmer = Warmer::new(self.tree());
        for frames in clients {
            let mut rest = frames;
            while let frame::Cut::Frame { length } = frame::cut(rest, frames.len()) {
                let (body, after) = rest[4..].split_at(length);
                rest = after;
                warm_request(body, &mut warmer);
            }
        }
        warmer.finish();
    }
}
