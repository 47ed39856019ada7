//! Builds small snapshots in ZooKeeper's format.

use zk_agent::disk::apache::export::ZooKeeperSnapshotWriter;
use zk_wire::{StatPersisted, Writer, Zxid};

/// Returns a snapshot at `zxid` whose znodes all have the open ACL. A session is an ID and a
/// timeout. A znode is a path, its data and its stat, and must follow its parent.
pub fn encode<'a>(
    sessions: &[(i64, i32)],
    znodes: impl Iterator<Item = (&'a str, Option<&'a [u8]>, StatPersisted)>,
    zxid: Zxid,
    digest: Option<i64>,
) -> Vec<u8> {
    let mut state = Vec::new();
    state.put_int(sessions.len() as i32);
    for (id, timeout_ms) in sessions {
        state.put_long(*id);
        state.put_int(*timeout_ms);
    }
    // The ACL table is empty, because the open ACL has the fixed ID -1.
    state.put_int(0);
    for (path, data, stat) in znodes {
        state.put_string(path);
        state.put_buffer(data);
        state.put_long(-1);
        stat.encode(&mut state);
    }
    let mut writer = ZooKeeperSnapshotWriter::begin(Vec::new());
    writer.write_encoded(&state).expect("writing to memory cannot fail");
    writer.finish(zxid, digest).expect("writing to memory cannot fail")
}
