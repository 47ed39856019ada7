//! Computes znode digests, whose sum is the tree digest (ZooKeeper's digest version 2).
//!
//! A znode's digest is the CRC-32 (IEEE) of its path, data and stat. It is computed in two steps,
//! so that a change to the stat does not require hashing the path and data again.

use std::sync::LazyLock;

use crc32fast::Hasher;
use zk_wire::StatPersisted;

/// Cloning this hasher avoids repeating the CPU feature detection.
static FRESH: LazyLock<Hasher> = LazyLock::new(Hasher::new);

/// Returns whether the znode at `path` is included in the tree digest.
#[inline]
pub fn is_digested(path: impl AsRef<[u8]>) -> bool {
    !path.as_ref().starts_with(b"/zookeeper/")
}

/// Computes the first step of a digest: the CRC-32 of the path and data. The root is hashed as the
/// empty path.
#[inline]
pub fn crc_of(path: &str, data: Option<&[u8]>) -> u32 {
    let mut hasher = FRESH.clone();
    hasher.update(if path == "/" { b"" } else { path.as_bytes() });
    hasher.update(data.unwrap_or(&[]));
    hasher.finalize()
}

/// Completes a digest by extending `crc` with the stat. Note that the field order differs from the
/// stat's wire format.
#[inline]
pub fn node_digest(crc: u32, stat: &StatPersisted) -> u64 {
    // A new CRC register contains all ones, so four leading 0xff bytes reset it to zero. The
    // register is XORed with the next four input bytes, which lets us inject `crc` there. The input
    // is then a multiple of 16 bytes, which is the fastest case.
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
