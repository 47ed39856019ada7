//! Prefetches the znodes that the next requests will look up, so that their cache misses overlap.

use zk_wire::header::RequestHeader;
use zk_wire::jute::{self, Reader};
use zk_wire::request::AclList;
use zk_wire::{Op, frame};

use super::{Replica, is_write};
use crate::tree::ZnodePrefetcher;

/// Calls `add` with each path in a request. Validation is left to the request's handler.
fn visit_paths(body: &[u8], prepares_writes: bool, mut add: impl FnMut(&[u8])) -> jute::Result<()> {
    let reader = &mut Reader::new(body);
    match RequestHeader::decode(reader)?.op {
        op if !prepares_writes && is_write(op) => {}
        Op::GET_DATA | Op::SET_DATA | Op::EXISTS | Op::CREATE | Op::CREATE2 | Op::DELETE => {
            add(reader.buffer("path")?.unwrap_or_default());
        }
        Op::MULTI => loop {
            let op = Op(reader.int("type")?);
            reader.byte("done")?;
            reader.int("err")?;

            let is_create = matches!(op, Op::CREATE | Op::CREATE2);
            if !is_create && !matches!(op, Op::SET_DATA | Op::DELETE | Op::CHECK) {
                break;
            }
            add(reader.buffer("path")?.unwrap_or_default());
            if is_create || op == Op::SET_DATA {
                reader.buffer("data")?;
            }
            if is_create {
                AclList::scan(reader)?;
            }
            reader.int("version or flags")?;
        },
        _ => {}
    }
    Ok(())
}

impl Replica {
    /// Prefetches the znodes for requests that are about to be handled, without changing any state.
    ///
    /// Each item contains the length-prefixed frames of one client. The last frame may be
    /// incomplete.
    #[inline(never)] // `tests/bench/instructions` measures this symbol.
    pub fn warm<'a>(&self, clients: impl Iterator<Item = &'a [u8]>) {
        // A learner forwards writes without looking at their znodes.
        let prepares_writes = self.makes_txns();
        let mut warmer = ZnodePrefetcher::new(self.tree());
        for frames in clients {
            let mut rest = frames;
            while let frame::FrameStatus::Frame { length } = frame::peek(rest, frames.len()) {
                let (body, after) = rest[4..].split_at(length);
                rest = after;
                let _malformed = visit_paths(body, prepares_writes, |path| warmer.add(path));
            }
        }
        warmer.finish();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_wire::multi::{encode_end, encode_header};
    use zk_wire::request::{encode_create, encode_path_int, encode_set_data};

    #[test]
    fn the_paths_of_a_multi_are_found() {
        let mut body = Vec::new();
        RequestHeader { xid: 1, op: Op::MULTI }.encode(&mut body);
        encode_header(&mut body, Op::CREATE.0, false, -1);
        encode_create(&mut body, "/a", Some(b"x"), &zk_wire::Acl::open(), 0, None);
        encode_header(&mut body, Op::SET_DATA.0, false, -1);
        encode_set_data(&mut body, "/b", None, -1);
        for (op, path) in [(Op::CHECK, "/c"), (Op::DELETE, "/d")] {
            encode_header(&mut body, op.0, false, -1);
            encode_path_int(&mut body, path, -1);
        }
        encode_end(&mut body);
        let mut paths = Vec::new();
        visit_paths(&body, true, |path| paths.extend_from_slice(path)).unwrap();
        assert_eq!(paths, b"/a/b/c/d");
    }
}
