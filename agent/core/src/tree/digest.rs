//! The digest of a znode, from which that of the tree is summed up (version 2 of Apache's servers).
//!
//! CRC-32 (IEEE) over path, data and stat. It runs in two steps, so that a change of the stat alone
//! needs neither path nor data again.

use std::sync::LazyLock;

use crc32fast::Hasher;
use zk_wire::StatPersisted;

/// A copy of this saves asking for the CPU's features again.
static FRESH: LazyLock<Hasher> = LazyLock::new(Hasher::new);

/// Whether the digest covers this path.
#[inline]
pub fn digested(path: impl AsRef<[u8]>) -> bool {
    !path.as_ref().starts_with(b"/zookeeper/")
}

/// CRC-32 of path and data, where every digest of a znode begins. The root is the empty path.
#[inline]
pub fn crc_of(path: &str, data: Option<&[u8]>) -> u32 {
    let mut hasher = FRESH.clone();
    hasher.update(if path == "/" { b"" } else { path.as_bytes() });
    hasher.update(data.unwrap_or(&[]));
    hasher.finalize()
}

/// The digest of a znode: CRC-32 of path, data and stat. The order of the stat is the digest's own.
#[inline]
pub fn node_digest(crc: u32, stat: &StatPersisted) -> u64 {
    // A fresh CRC register holds all ones, and the first four bytes clear it. A register is combined
    // with the next four bytes by exclusive or, so `crc` can enter there. That leaves whole blocks of
    // 16 bytes, which are the fastest.
    let mut bytes = [0xff; 64];
    let register = i64::from((!crc).swap_bytes()) << 32;
    bytes[4..12].copy_from_slice(&(stat.czxid ^ register).to_be_bytes());
    bytes[12..20].copy_from_slice(&stat.mzxid.to_be_bytes());
    bytes[20..28].copy_from_slice(&stat.pzxid.to_be_bytes());
    bytes[28..36].copy_from_slice(&stat.ctime_ms.to_be_bytes());
    bytes[36..44].copy_from_slice(&stat.mtime_ms.to_be_bytes());
    bytes[44..48].copy_from_slice(&stat.version.to_be_bytes());
    bytes[48..52].copy_from_slice(&stat.cversion.to_be_bytes());
    bytes[52..56].copy_from_slice(&stat.aversion.to_be_bytes());
    bytes[56..64].copy_from_slice(&stat.ephemeral_owner.to_be_bytes());
    let mut hasher = FRESH.clone();
    hasher.update(&bytes);
    u64::from(hasher.finalize())
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_wire::Writer;

    #[test]
    fn two_steps_give_the_crc_of_path_data_and_stat() {
        for czxid in [0, -1, 0x0102_0304_0506_0708] {
            let mzxid = 2;
            let pzxid = 3;
            let ctime_ms = 4;
            let mtime_ms = 5;
            let ephemeral_owner = -9;
            let version = 6;
            let cversion = 7;
            let aversion = -8;
            let stat = StatPersisted {
                czxid,
                mzxid,
                ctime_ms,
                mtime_ms,
                version,
                cversion,
                aversion,
                ephemeral_owner,
                pzxid,
            };
            let mut all = b"/a/bdata".to_vec();
            for field in [czxid, mzxid, pzxid, ctime_ms, mtime_ms] {
                all.put_long(field);
            }
            for field in [version, cversion, aversion] {
                all.put_int(field);
            }
            all.put_long(ephemeral_owner);
            let digest = node_digest(crc_of("/a/b", Some(b"data")), &stat);
            assert_eq!(digest, u64::from(crc32fast::hash(&all)));
        }
    }
}
