//! Goal: the state that the history returns before each zxid equals the ensemble's tree at that
//! point.
//! Method: simulate an ensemble with faults. The server's own code then writes one member's disk
//! operations to real files, including truncations and received snapshots. Each state from these
//! files is compared with a replay of the served transactions, and with the digest of the servers
//! that served it.
//!
//! `HISTORY_SEEDS` sets the number of seeds.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use zk_agent::disk::directory::layout::snapshot_path;
use zk_agent::disk::recovery::loader_adapter::LoaderReplayTarget;
use zk_agent::disk::recovery::rewrite::{RewriteIntent, received_path, replace_data};
use zk_agent::disk::snapshots::snapshot::SnapshotFile;
use zk_agent::disk::{DataDir, LogWriter, recover};
use zk_agent::history::list::{ChangeList, HistoryQuery};
use zk_agent::history::segments::HistoryGap;
use zk_agent::history::{HistoryError, HistoryMoment, HistorySearch, state};
use zk_core::tree::DataTree;
use zk_core::{Config, StateLoader};
use zk_tests::rng::Rng;
use zk_tests::scratch::ScratchDir;
use zk_tests::search_size::search_size;
use zk_tests::sim::disk::{SavedSnapshot, SimDisk, SimLogRecord};
use zk_tests::sim::{SimPlan, SimWorld};
use zk_wire::{StatPersisted, Zxid};

type Znodes = BTreeMap<String, (Option<Vec<u8>>, Vec<u8>, StatPersisted)>;

fn znodes(tree: &DataTree) -> Znodes {
    let mut all = Znodes::new();
    tree.walk(|path, number| {
        let node = tree.node(number);
        let data = tree.data(number).map(<[u8]>::to_vec);
        all.insert(path.to_owned(), (data, tree.acls.bytes(node.acl).to_vec(), node.persisted()));
    });
    // Servers write it without a transaction.
    all.remove("/zookeeper/config");
    all
}

/// Starts on the files, appends transactions in the same segment or a new one, and stops.
fn append(dir: &mut DataDir, txns: &[SimLogRecord], rng: &mut Rng) {
    let mut position =
        recover(dir, &mut LoaderReplayTarget::new(&Config::default(), None)).unwrap().log;
    position.current.take_if(|_| rng.one_in(2));
    let mut log = LogWriter::start(position, true, Arc::new(|| ())).unwrap();
    txns.iter().for_each(|logged| log.append(logged.zxid, &logged.txn));
    log.close().unwrap();
}

fn save(dir: &DataDir, path: PathBuf, saved: &SavedSnapshot) {
    let mut file = SnapshotFile::create_as(path, saved.zxid, dir.identity().directory_id).unwrap();
    saved.pieces.iter().for_each(|piece| file.write_piece(piece).unwrap());
    file.finish().unwrap();
}

fn tail_after<'d>(disk: &'d SimDisk, logged: &SimLogRecord) -> Option<&'d [SimLogRecord]> {
    let mut tails = disk.truncated_tails.iter().filter(|(_, tail)| !tail.is_empty());
    tails.find(|(after, _)| *after == Some(logged.zxid)).map(|(_, tail)| &tail[..])
}

fn cuts(disk: &SimDisk) -> usize {
    disk.log().iter().filter_map(|logged| tail_after(disk, logged)).count()
}

/// Writes the log that a database at `base` replaces. Returns a committed transaction in its
/// middle.
fn write_replaced_log(dir: &mut DataDir, world: &SimWorld, base: Zxid) -> Zxid {
    let older =
        Vec::from_iter(world.monitor.served_zxids.iter().copied().filter(|zxid| *zxid < base));
    let position =
        recover(dir, &mut LoaderReplayTarget::new(&Config::default(), None)).unwrap().log;
    let mut log = LogWriter::start(position, true, Arc::new(|| ())).unwrap();
    older.iter().for_each(|zxid| log.append(*zxid, &world.monitor.proposed[zxid].txn));
    log.close().unwrap();
    older.get(older.len() / 2).copied().unwrap_or_default()
}

fn write_files(dir: &mut DataDir, disk: &SimDisk, committed: Zxid, rng: &mut Rng) {
    let (received, later) = disk.snapshots();
    if let Some(saved) = received {
        save(dir, received_path(dir.data()), saved);
        replace_data(dir, saved.zxid, Some(committed)).unwrap();
    }
    let ends = |it: &SimLogRecord| tail_after(disk, it).is_some() || it.zxid.0 % 97 == 0;
    append(dir, &[], rng);
    for txns in disk.log().split_inclusive(ends) {
        append(dir, txns, rng);
        let last = txns.last().unwrap();
        if let Some(tail) = tail_after(disk, last) {
            append(dir, tail, rng);
            RewriteIntent::Truncate(last.zxid).save(dir).unwrap();
            append(dir, &[], rng);
        }
    }
    for saved in later.iter().filter(|_| rng.one_in(2)) {
        save(dir, snapshot_path(dir.data(), saved.zxid), saved);
    }
}

/// The changes of the whole tree by zxid, from many short lists.
fn listed(search: HistorySearch<'_>, gap: HistoryGap) -> BTreeMap<Zxid, Vec<String>> {
    let mut query =
        HistoryQuery { path: "/".into(), is_recursive: true, limit: 23, ..HistoryQuery::default() };
    let mut all = BTreeMap::new();
    loop {
        let list = ChangeList::search(search, &query).unwrap();
        let is_known_gap = |error: &_| matches!(error, HistoryError::InGap(found) if *found == gap);
        assert_eq!(list.error.as_ref().is_some_and(is_known_gap), !list.warnings.is_empty());
        assert!(list.error.as_ref().is_none_or(is_known_gap), "{list:?}");
        for entry in list.entries {
            let paths = entry.changes.into_iter().map(|(path, _)| path).collect();
            assert_eq!(all.insert(entry.header.zxid, paths), None);
        }
        let Some(zxid) = list.more_before else { return all };
        query.before = Some(HistoryMoment::Zxid(zxid));
    }
}

/// Returns the number of states that were compared.
fn compare(world: &SimWorld, search: HistorySearch<'_>, gap: HistoryGap, seed: u64) -> usize {
    let config = Config::default();
    let listed = listed(search, gap);
    let mut count = 0;
    let mut model = StateLoader::new(&config);
    let mut expected = znodes(&StateLoader::new(&config).finish().tree);
    for &zxid in world.monitor.served_zxids.iter().filter(|zxid| Some(**zxid) <= search.through) {
        model.replay_txn(zxid, &world.monitor.proposed[&zxid].txn).unwrap();
        let before = std::mem::replace(&mut expected, znodes(model.tree()));
        let found =
            search.run(|it| state::load_before(it, it.find(HistoryMoment::Zxid(zxid))?, &config));
        let is_in_gap = gap.after < zxid && zxid <= gap.through;
        let tree = match found {
            Err(HistoryError::TooEarly { .. }) if is_in_gap && gap.after == Zxid::ZERO => continue,
            Err(HistoryError::InGap(found)) if is_in_gap && found == gap => continue,
            found => found.unwrap_or_else(|error| panic!("seed {seed}, {zxid}: {error}")).0.tree,
        };
        assert_eq!(znodes(&tree), before, "seed {seed}, {zxid}");
        let served = world.monitor.digests.get(&tree.last_zxid());
        assert!(served.is_none_or(|digest| *digest == tree.digest()), "seed {seed}, {zxid}");
        for path in before.keys().chain(expected.keys()).filter(|it| !it.starts_with("/zookeeper"))
        {
            let own = |all: &Znodes| all.get(path).map(|(.., stat)| (stat.mzxid, stat.aversion));
            let is_listed = listed.get(&zxid).is_some_and(|paths| paths.contains(path));
            assert_eq!(
                is_listed,
                !is_in_gap && own(&before) != own(&expected),
                "seed {seed}, {zxid}, {path}"
            );
        }
        count += 1;
    }
    count
}

#[test]
fn the_state_before_each_zxid_is_the_one_that_was_served() {
    let seeds =
        std::env::var("HISTORY_SEEDS").map_or(search_size(1, 100), |count| count.parse().unwrap());
    let mut states = 0;
    let mut cut = 0;
    let mut received = 0;
    // A short search ends as soon as it has seen every kind of disk.
    for seed in 1..=seeds.max(100) {
        let mut world =
            SimWorld::new(SimPlan { logs_authors: true, ..SimPlan::without_operator(seed) }, seed);
        world.run();
        let troubles = |(disk, _): &(&SimDisk, _)| (cuts(disk), disk.snapshots().0.is_some());
        let (disk, applied) = world.serving_disks().max_by_key(troubles).unwrap();
        // Cuts and received databases are rare, so most seeds only look for one.
        let adds_database = received < 3 && disk.snapshots().0.is_some();
        if cuts(disk) == 0 && !adds_database && seed % 20 != 0 {
            continue;
        }
        let home = ScratchDir::new("past");
        let base = disk.snapshots().0.map(|saved| saved.zxid);
        let mut dir = DataDir::open(home.path(), None, 1, 0).unwrap();
        let after = base.map_or(Zxid::ZERO, |base| write_replaced_log(&mut dir, &world, base));
        write_files(&mut dir, disk, after, &mut Rng::new(seed));
        let through = Some(applied);
        let search = HistorySearch { paths: dir.paths(), through, should_continue: &|_| true };
        states +=
            compare(&world, search, HistoryGap { after, through: base.unwrap_or_default() }, seed);
        cut += cuts(disk);
        received += usize::from(base.is_some());
        if seed >= seeds && states > 500 && cut > 0 && received > 0 {
            break;
        }
    }
    println!("{states} states, {cut} cuts, {received} received databases");
    assert!(states > 500 && cut > 0 && received > 0, "{states}, {cut}, {received}");
}
