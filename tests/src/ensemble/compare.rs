//! Checks that all members of an ensemble have the same znodes, last zxid and digests.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use zk_wire::{Code, Op, Reader, Stat};

use crate::fixture::{RawSession, sorted_strings};
use crate::wait::DEADLINE;
use crate::{four_letter, record};

/// The minimum number of attempts, regardless of the deadline. A slow comparison can fail merely
/// because a session expired or a container was removed while it ran.
const ATTEMPTS_MIN: usize = 8;

/// The data, stat and encoded ACL of every znode on a server, indexed by path.
pub type TreeContents = BTreeMap<String, (Option<Vec<u8>>, Stat, Vec<u8>)>;

/// The znode that is excluded from the comparison. Each server fills it from its own configuration,
/// and digests do not cover it.
const CONFIG: &str = "/zookeeper/config";

/// Syncs with the leader and reads a server's entire tree. Fails if a znode, such as an ephemeral
/// or a container, disappears during the traversal.
///
/// # Panics
/// Panics if the server stops serving clients. No faults are injected at this point, so that would
/// indicate an unnecessary election.
pub fn read_tree(address: SocketAddr) -> Result<TreeContents, String> {
    let mut conn = RawSession::open(address);
    conn.ok(Op::SYNC, &record::path("/"));

    let mut tree = TreeContents::new();
    let mut unvisited = vec!["/".to_owned()];
    while let Some(path) = unvisited.pop() {
        let requests = [
            (Op::GET_DATA, record::path_watch(&path, false)),
            (Op::GET_ACL, record::path(&path)),
            (Op::GET_CHILDREN, record::path_watch(&path, false)),
        ];
        let replies = requests.map(|(op, record)| conn.call(op, &record));
        let [data, acl, children] = &replies;
        if replies.iter().any(|reply| reply.header.code == Code::NO_NODE) {
            return Err(format!("{path} is listed by its parent but does not exist"));
        }
        for name in sorted_strings(&children.record) {
            unvisited.push(if path == "/" { format!("/{name}") } else { format!("{path}/{name}") });
        }

        let mut reader = Reader::new(&data.record);
        let data = reader.buffer("data").expect("cannot decode the data").map(<[u8]>::to_vec);
        let stat = Stat::decode(&mut reader).expect("cannot decode the stat");
        tree.insert(path, (data, stat, acl.record.clone()));
    }

    conn.ok(Op::CLOSE_SESSION, &[]);
    tree.remove(CONFIG);
    Ok(tree)
}

/// Returns the tree digests that the four-letter word `hash` reports, indexed by zxid.
fn digests(address: SocketAddr) -> BTreeMap<String, String> {
    let text = four_letter::try_ask(address, "hash").unwrap_or_default();
    let pairs = text.lines().filter_map(|line| line.split_once(": "));
    pairs.map(|(zxid, digest)| (zxid.to_owned(), digest.to_owned())).collect()
}

fn zxid(address: SocketAddr) -> Option<String> {
    let text = four_letter::try_ask(address, "srvr")?;
    four_letter::field(&text, "Zxid").map(str::to_owned)
}

/// Waits until all servers have the same tree and zxid. Clients must not be writing.
///
/// # Panics
/// Panics if the servers do not converge in time.
pub fn assert_equal_trees(addresses: &[SocketAddr]) {
    assert_equal_trees_after(addresses, |_| {});
}

/// Like [`assert_equal_trees`], but first calls `normalize` to remove known differences.
pub fn assert_equal_trees_after(
    addresses: &[SocketAddr],
    mut normalize: impl FnMut(&mut [&mut TreeContents]),
) {
    let deadline = Instant::now() + DEADLINE;
    for attempt in 1.. {
        let mut trees: Vec<_> = addresses.iter().map(|address| read_tree(*address)).collect();
        if let Ok(mut all) = trees.iter_mut().map(Result::as_mut).collect::<Result<Vec<_>, _>>() {
            normalize(&mut all);
        }
        let zxids: Vec<Option<String>> = addresses.iter().map(|address| zxid(*address)).collect();
        let same_tree = trees.iter().all(|tree| tree.is_ok() && *tree == trees[0]);
        if same_tree && zxids.iter().all(|zxid| zxid.is_some() && *zxid == zxids[0]) {
            return;
        }

        if Instant::now() > deadline {
            let report = format!("attempt {attempt}, {zxids:?}: {}", difference(&trees));
            assert!(attempt < ATTEMPTS_MIN, "{report}");
            println!("the servers have not converged yet: {report}");
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Like [`assert_equal_trees`], but also compares the digests.
///
/// Returns the number of zxids for which every server reported a digest. This can be zero if a
/// server has only just caught up.
///
/// # Panics
/// Panics if the servers do not converge in time, or if their digests differ.
pub fn assert_equal(addresses: &[SocketAddr]) -> usize {
    assert_equal_trees(addresses);
    let reported: Vec<BTreeMap<String, String>> =
        addresses.iter().map(|address| digests(*address)).collect();
    let mut common = 0;
    for (zxid, digest) in &reported[0] {
        let others: Vec<&String> = reported.iter().filter_map(|other| other.get(zxid)).collect();
        assert!(
            others.iter().all(|other| *other == digest),
            "digests differ at {zxid}: {reported:?}"
        );
        if others.len() == reported.len() {
            common += 1;
        }
    }
    common
}

/// Describes the first few znodes that differ between the servers.
fn difference(trees: &[Result<TreeContents, String>]) -> String {
    let Ok(trees) = trees.iter().map(Result::as_ref).collect::<Result<Vec<&TreeContents>, _>>()
    else {
        let znodes: Vec<_> =
            trees.iter().map(|tree| tree.as_ref().map(TreeContents::len)).collect();
        return format!("cannot read the tree of every server: {znodes:?}");
    };
    let mut lines = Vec::new();
    let paths: std::collections::BTreeSet<&String> =
        trees.iter().flat_map(|tree| tree.keys()).collect();
    for path in paths {
        let nodes: Vec<_> = trees.iter().map(|tree| tree.get(path)).collect();
        if nodes.iter().any(|node| *node != nodes[0]) {
            lines.push(format!("{path}: {nodes:?}"));
        }
    }
    lines.truncate(8);
    lines.join("\n")
}
