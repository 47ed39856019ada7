//! Detects requests that create an ephemeral znode, which requires a global session.

use zk_wire::Op;
use zk_wire::jute::Reader;
use zk_wire::keeper::KeeperWrite;
use zk_wire::multi::{SubRequest, SubRequests};
use zk_wire::request::{CreateRequest, flags};

/// Returns whether a create, create2 or multi creates an ephemeral znode. Returns false if the
/// request is malformed.
pub fn creates_ephemeral(op: Op, mut reader: Reader<'_>, is_keeper: bool) -> bool {
    match op {
        Op::CREATE | Op::CREATE2 => {
            CreateRequest::decode(&mut reader).is_ok_and(|create| is_ephemeral(create.flags))
        }
        Op::MULTI => multi_creates_ephemeral(SubRequests::new(reader).with_keeper(is_keeper)),
        _ => false,
    }
}

fn is_ephemeral(flags: i32) -> bool {
    matches!(flags, flags::EPHEMERAL | flags::EPHEMERAL_SEQUENTIAL)
}

fn multi_creates_ephemeral(mut requests: SubRequests<'_>) -> bool {
    let mut has_ephemeral = false;
    loop {
        match requests.read_next() {
            Ok(None) => return has_ephemeral,
            Err(_) => return false,
            Ok(Some(
                SubRequest::Create(Op::CREATE | Op::CREATE2, create)
                | SubRequest::KeeperWrite(KeeperWrite::CreateIfNotExists(create)),
            )) => {
                has_ephemeral |= is_ephemeral(create.flags);
            }
            Ok(Some(_)) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_wire::Acl;
    use zk_wire::multi::{encode_end, encode_header};
    use zk_wire::request::{encode_create, encode_path_int};

    fn multi(creates: &[i32]) -> Vec<u8> {
        let mut out = Vec::new();
        for flags in creates {
            encode_header(&mut out, Op::CREATE.0, false, -1);
            encode_create(&mut out, "/a", None, &Acl::open(), *flags, None);
        }
        encode_header(&mut out, Op::CHECK.0, false, -1);
        encode_path_int(&mut out, "/a", -1);
        encode_end(&mut out);
        out
    }

    #[test]
    fn only_creates_of_ephemerals_count() {
        for (flags, expected) in [(0, false), (1, true), (2, false), (3, true), (4, false)] {
            let mut body = Vec::new();
            encode_create(&mut body, "/a", None, &Acl::open(), flags, None);
            for (op, counts) in
                [(Op::CREATE, true), (Op::CREATE2, true), (Op::CREATE_CONTAINER, false)]
            {
                let has_ephemeral = creates_ephemeral(op, Reader::new(&body), false);
                assert_eq!(has_ephemeral, expected && counts, "{op:?} {flags}");
            }
            assert!(!creates_ephemeral(Op::CREATE, Reader::new(&body[..body.len() - 1]), false));
        }
    }

    #[test]
    fn a_multi_is_looked_through_to_its_end() {
        for (creates, expected) in [
            (&[][..], false),
            (&[0, 2], false),
            (&[0, 3], true),
            (&[1, 0], true),
            (&[7, 1], false),
            (&[1, 7], false),
        ] {
            let body = multi(creates);
            assert_eq!(
                creates_ephemeral(Op::MULTI, Reader::new(&body), false),
                expected,
                "{creates:?}"
            );
            let cut = &body[..body.len() - 10];
            assert!(!creates_ephemeral(Op::MULTI, Reader::new(cut), false), "{creates:?}");
        }
    }
}
