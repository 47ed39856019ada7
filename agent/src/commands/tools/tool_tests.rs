//! Goal: an operator can inspect the data files, find damage, and truncate a damaged log.
//! Method: create directories with the real log writer, and run the tools before and after damaging
//! them.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use tempfile::TempDir;
use zk_core::tree::ZnodeKind;
use zk_wire::{Op, StatPersisted, Writer, Zxid};

use super::backup_writer::{BackupOptions, write_backup};
use super::dump_log::{DumpOptions, dump};
use super::truncate_log::truncate_segment;
use super::verify::{FileVerdict, VerifyFinding, verify};
use crate::commands::args::{AgentCommand, parse};
use crate::disk::apache::export::ZooKeeperSnapshotWriter;
use crate::disk::directory::identity::save_epochs;
use crate::disk::directory::layout::{list_segments, segment_path, snapshot_path};
use crate::disk::directory::past_files::keep_as_past;
use crate::disk::directory::paths::DataPaths;
use crate::disk::log::allowance::LogSpaceAllowance;
use crate::disk::log::segment::SegmentHeader;
use crate::disk::log::segment_set::ListedSegment;
use crate::disk::recover;
use crate::disk::recovery::salvage::salvage;
use crate::disk::snapshots::snapshot::SnapshotFile;
use crate::disk::testing::{RecordingReplayTarget, TestLog, no_wake, recover_all};
use crate::disk::{DataDir, DiskError, LogWriter, RecoveredLogState, apache};

const TXN_TIME_MS: i64 = 1_700_000_000_000;

fn txn_header(zxid: i64, time_ms: i64, op: Op) -> Vec<u8> {
    let mut out = Vec::new();
    out.put_long(0x0100_0000_0000_0001);
    out.put_int(0);
    out.put_long(zxid);
    out.put_long(time_ms);
    out.put_int(op.0);
    out
}

fn session_txn(zxid: i64) -> Vec<u8> {
    let mut out = txn_header(zxid, TXN_TIME_MS, Op::CREATE_SESSION);
    out.put_int(30_000);
    out
}

fn create_txn(zxid: i64, time_ms: i64) -> Vec<u8> {
    let mut open_acl = Vec::new();
    open_acl.put_int(1);
    open_acl.put_int(31);
    open_acl.put_string("world");
    open_acl.put_string("anyone");
    let mut out = txn_header(zxid, time_ms, Op::CREATE);
    zk_core::txn::encode_create(&mut out, Op::CREATE, "/app", None, &open_acl, false, 1, 0);
    out
}

/// Creates a data directory with transactions 1 to 30 in three equal segments, and a snapshot at
/// transaction 10.
fn populated_dir() -> TempDir {
    let test = tempfile::tempdir().unwrap();
    for ten in 0..3 {
        let (_dir, recovery, _) = recover_all(test.path()).unwrap();
        let mut log = TestLog::start_at(RecoveredLogState { current: None, ..recovery.log });
        for zxid in ten * 10 + 1..=ten * 10 + 10 {
            log.writer.append(Zxid(zxid), &session_txn(zxid));
        }
        log.writer.close().unwrap();
    }
    let (dir, ..) = recover_all(test.path()).unwrap();
    let cluster = dir.identity().directory_id;
    let mut file = SnapshotFile::create(dir.data(), Zxid(10), cluster).unwrap();
    file.write_piece(b"state").unwrap();
    file.finish().unwrap();
    test
}

fn segment(test: &TempDir, serial: u64) -> PathBuf {
    segment_path(&test.path().join("zk-agent"), serial)
}

fn damage(test: &TempDir, serial: u64, record: u64) -> u64 {
    let file = fs::File::options().write(true).open(segment(test, serial)).unwrap();
    let offset = crate::disk::log::segment::RECORDS_START + record * 80;
    file.write_all_at(b"damage", offset + 40).unwrap();
    offset
}

fn truncate_in_fifth_record(test: &TempDir, serial: u64) {
    let file = fs::File::options().write(true).open(segment(test, serial)).unwrap();
    file.set_len(crate::disk::log::segment::RECORDS_START + 4 * 80 + 40).unwrap();
}

fn findings(test: &TempDir) -> (bool, Vec<String>) {
    let mut lines = Vec::new();
    let mut last = (0, 0);
    let good = verify(
        test.path(),
        None,
        &mut |finding| {
            if finding.verdict == FileVerdict::Bad {
                lines.push(finding.line);
            }
        },
        &mut |done, total| last = (done, total),
    );
    assert_eq!(last.0, last.1, "progress must reach the total");
    (good.unwrap(), lines)
}

#[test]
fn a_log_is_shown_from_a_directory_or_a_file_in_both_formats() {
    let test = populated_dir();
    let show = |path: &std::path::Path, options: &DumpOptions| {
        let mut out = Vec::new();
        let count = dump(path, options, &mut out, &mut |done, total| assert!(done <= total));
        (count.unwrap().shown, String::from_utf8(out).unwrap())
    };
    let (count, text) = show(test.path(), &DumpOptions::default());
    assert_eq!((count, text.lines().count()), (30, 30));
    assert!(text.lines().nth(4).unwrap().ends_with("zxid=0x5 createSession timeout_ms=30000"));
    let options =
        DumpOptions { json: true, from: Zxid(12), to: Zxid(13), ..DumpOptions::default() };
    let (count, text) = show(&segment(&test, 2), &options);
    assert_eq!(count, 2);
    assert!(text.starts_with("{\"zxid\":\"0xc\",\"session\":\"0x0100000000000001\""), "{text}");
    let mut log = Vec::new();
    apache::log::put_header(&mut log);
    apache::log::put_record(&mut log, &session_txn(7));
    let version2 = test.path().join("elsewhere/version-2");
    fs::create_dir_all(&version2).unwrap();
    fs::write(version2.join("log.7"), log).unwrap();
    let (count, text) = show(&test.path().join("elsewhere"), &DumpOptions::default());
    assert_eq!((count, text.contains("zxid=0x7 createSession")), (1, true));
    let nothing = dump(&version2.join(".."), &options, &mut Vec::new(), &mut |_, _| ());
    assert_eq!(nothing.unwrap().shown, 0);
    fs::remove_file(version2.join("log.7")).unwrap();
    let error = dump(&version2, &options, &mut Vec::new(), &mut |_, _| ()).unwrap_err();
    assert!(error.to_string().contains("no transaction log"), "{error}");
}

/// Dumps the log, and purges its first two segments while the first transaction is being read.
fn dump_during_purge(options: &DumpOptions) -> Result<u64, DiskError> {
    let test = populated_dir();
    let mut purged = vec![segment(&test, 1), segment(&test, 2)];
    let mut purge = |_, _| {
        for path in purged.drain(..) {
            fs::remove_file(path).unwrap();
        }
    };
    dump(test.path(), options, &mut Vec::new(), &mut purge).map(|summary| summary.shown)
}

#[test]
fn a_purge_fails_a_dump_only_if_it_leaves_a_gap_in_the_output() {
    let error = dump_during_purge(&DumpOptions::default()).unwrap_err();
    assert!(error.to_string().contains("the server has purged this file"), "{error}");

    let mut options = DumpOptions::default();
    options.filter.path = Some("/unchanged".to_owned());
    assert_eq!(dump_during_purge(&options).unwrap(), 0);
}

/// Gives a segment a new salt, as a server does when it recycles the file under the same name.
fn recycle(test: &TempDir, serial: u64) {
    let path = segment(test, serial);
    let header = ListedSegment::read(&path, None).unwrap().header.unwrap();
    let recycled = SegmentHeader { salt: 1, ..header };
    fs::File::options()
        .write(true)
        .open(path)
        .unwrap()
        .write_all_at(&recycled.encode(), 0)
        .unwrap();
}

/// Returns a populated directory whose fourth segment is unused.
fn dir_with_unused_segment() -> TempDir {
    let test = populated_dir();
    let third = ListedSegment::read(&segment(&test, 3), None).unwrap().header.unwrap();
    fs::write(segment(&test, 4), SegmentHeader { serial: 4, ..third }.encode()).unwrap();
    fs::File::options().write(true).open(segment(&test, 4)).unwrap().set_len(third.size).unwrap();
    test
}

#[test]
fn verify_skips_a_segment_that_is_recycled_under_the_same_name() {
    for serial in [3, 4] {
        let test = dir_with_unused_segment();
        let mut on_finding = |finding: VerifyFinding| {
            assert_eq!(finding.verdict, FileVerdict::Good, "{finding:?}");
            if finding.line.contains("log-0000000000000001") {
                recycle(&test, serial);
            }
        };
        assert!(verify(test.path(), None, &mut on_finding, &mut |_, _| ()).unwrap());
    }
}

#[test]
fn a_recycled_segment_fails_a_dump_only_if_it_had_transactions() {
    let dump_while_recycling = |serial| {
        let test = dir_with_unused_segment();
        let mut progress = |_, _| recycle(&test, serial);
        dump(test.path(), &DumpOptions::default(), &mut Vec::new(), &mut progress)
    };
    assert_eq!(dump_while_recycling(4).unwrap().shown, 30);
    let error = dump_while_recycling(3).unwrap_err();
    assert!(error.to_string().contains("the server has purged this file"), "{error}");
}

#[test]
fn verify_finds_damage_in_every_kind_of_file() {
    let test = populated_dir();
    assert_eq!(findings(&test), (true, vec![]));
    let agent_dir = test.path().join("zk-agent");
    let snapshot = crate::disk::directory::layout::snapshot_path(&agent_dir, Zxid(10));
    let good = fs::read(&snapshot).unwrap();
    fs::write(&snapshot, &good[..good.len() - 1]).unwrap();
    assert_eq!(findings(&test), (true, vec![]), "the log can replace the snapshot");
    let aside = test.path().join("aside");
    fs::rename(segment(&test, 1), &aside).unwrap();
    let (_, lines) = findings(&test);
    assert!(
        lines[0].contains("snapshot-") && lines[1].contains("holds no readable snapshot"),
        "{lines:?}"
    );
    fs::rename(&aside, segment(&test, 1)).unwrap();
    fs::write(&snapshot, good).unwrap();
    fs::write(agent_dir.join("identity"), b"x").unwrap();
    let (_, lines) = findings(&test);
    assert!(lines.len() == 1 && lines[0].contains("crc"), "{lines:?}");
    fs::remove_file(agent_dir.join("identity")).unwrap();
    damage(&test, 2, 3);
    let (_, lines) = findings(&test);
    assert!(lines.len() == 1 && lines[0].contains("--cut 4336"), "{lines:?}");
    fs::remove_file(segment(&test, 2)).unwrap();
    let (good, lines) = findings(&test);
    assert!(!good && lines.iter().any(|line| line.contains("missing")), "{lines:?}");
}

/// Goal: a damaged file fails verification only if the server needs it at startup. Otherwise it is
/// reported as skipped.
/// Method: apply the same damage to required files and to redundant files.
#[test]
fn verify_tells_what_is_needed_from_what_a_start_passes_over() {
    let test = populated_dir();
    let show = || run("verify", &test.path().display().to_string());
    let skipped = |file: &str| {
        let lines = show().unwrap();
        let line = lines.lines().find(|line| line.contains(file)).unwrap().to_owned();
        assert!(line.starts_with("skip ") && line.contains("skips it"), "{line}");
    };
    damage(&test, 1, 3);
    skipped("log-0000000000000001");
    assert!(
        run("verify", &format!("--strict {}", test.path().display()))
            .unwrap_err()
            .starts_with("1 ")
    );
    let version2 = test.path().join("version-2");
    fs::create_dir_all(&version2).unwrap();
    let golden = apache::snapshot::tests::golden(true);
    fs::write(version2.join("snapshot.200000001"), &golden[..golden.len() - 30]).unwrap();
    fs::write(version2.join("log.1"), b"ZKLG0000000000001234567890123").unwrap();
    skipped("snapshot.200000001");
    // Without a zk-agent directory, the server needs the ZooKeeper files at startup.
    fs::remove_dir_all(test.path().join("zk-agent")).unwrap();
    assert!(show().unwrap_err().starts_with("1 "));
    fs::write(version2.join("snapshot.100000002"), &golden).unwrap();
    skipped("snapshot.200000001");
}

#[test]
fn a_cut_makes_a_damaged_log_start_again() {
    let test = populated_dir();
    let offset = damage(&test, 2, 3);
    let Err(DiskError::Corrupt { offset: reported_offset, last_good, .. }) =
        recover_all(test.path())
    else {
        panic!("the damage must be refused");
    };
    assert_eq!((reported_offset, last_good), (offset, Zxid(13)));
    assert!(matches!(
        truncate_segment(&segment(&test, 2), offset + 4),
        Err(DiskError::Refused { .. })
    ));
    assert!(matches!(
        truncate_segment(&test.path().join("zk-agent/identity"), 0),
        Err(DiskError::Refused { .. })
    ));
    let uncut = fs::read(segment(&test, 2)).unwrap();
    let aside = truncate_segment(&segment(&test, 2), offset).unwrap();
    assert!(fs::read(&aside[0]).unwrap() == uncut, "a copy is kept");
    let (dir, recovery, state) = recover_all(test.path()).unwrap();
    assert_eq!((recovery.last, state.txns.len()), (Zxid(13), 3));
    assert!(matches!(truncate_segment(&segment(&test, 2), offset), Err(DiskError::Locked { .. })));
    drop((dir, recovery));
    let first = list_segments(&test.path().join("zk-agent")).unwrap()[0].1.clone();
    truncate_segment(&first, 0).unwrap();
    assert_eq!(list_segments(&test.path().join("zk-agent")).unwrap(), []);
    assert_eq!(recover_all(test.path()).unwrap().1.last, Zxid(10));
}

/// Runs a tool and returns its output, or its exit code and error message.
fn run(tool: &str, line: &str) -> Result<String, String> {
    run_with_notices(tool, line, None, &mut Vec::new())
}

fn run_with_notices(
    tool: &str,
    line: &str,
    default_dir: Option<PathBuf>,
    notices: &mut Vec<String>,
) -> Result<String, String> {
    let mut out = Vec::new();
    let mut print_notice = |line: &str| notices.push(line.to_owned());
    let words = [tool].into_iter().chain(line.split_whitespace()).map(Into::into);
    let parsed = parse(words).map_err(|error| format!("78 {error}"))?;
    let AgentCommand::Tool(tool, arguments) = parsed else { panic!("{parsed:?}") };
    match super::run::run(tool, arguments, default_dir, &mut out, &mut print_notice) {
        Ok(()) => Ok(String::from_utf8(out).unwrap()),
        Err(failure) => Err(format!("{} {failure}", failure.exit_code())),
    }
}

/// Goal: importing ZooKeeper's data and exporting it again preserves the state.
/// Method: start from the golden ZooKeeper snapshot, export the data, and compare the two
/// snapshots.
#[test]
fn a_state_is_shown_and_exported_as_it_was_read() {
    let test = tempfile::tempdir().unwrap();
    let version2 = test.path().join("version-2");
    fs::create_dir_all(&version2).unwrap();
    let golden = apache::snapshot::tests::golden(true);
    fs::write(version2.join("snapshot.100000002"), &golden).unwrap();
    let dir = test.path().display();
    let summary = run("snapshot", &dir.to_string()).unwrap();
    assert!(summary.starts_with("zxid=0x100000002\nznodes=5\nephemerals=1\n"), "{summary}");
    assert!(summary.ends_with("digest=0x19c98d1c4\n"), "{summary}");
    let tree = run("snapshot", &format!("--tree {dir}/version-2/snapshot.100000002")).unwrap();
    assert_eq!(tree, "/ 0\n  a 1\n  zookeeper 0\n    config 0\n    quota 0\n");
    let json = run("snapshot", &format!("--json --data {dir}")).unwrap();
    let a = json.lines().nth(1).unwrap();
    assert!(a.starts_with("{\"path\":\"/a\",\"data\":\"78\",\"acl\":[{\"perms\":31,"), "{a}");
    assert!(a.ends_with("\"ephemeral_owner\":\"0x0100000000000001\"}"), "{a}");
    assert!(run("export", &format!("--data-dir {dir} {dir}/out")).unwrap_err().starts_with("78 "));
    drop(recover_all(test.path()).unwrap());
    let output = run("export", &format!("--data-dir {dir} {dir}/out")).unwrap();
    assert!(output.starts_with("exported zxid=0x100000002 znodes=5 sessions=1 to"), "{output}");
    let again = run("export", &format!("--data-dir {dir} {dir}/out")).unwrap_err();
    assert!(again.contains("not empty"), "{again}");
    let read = |bytes: &[u8]| {
        let mut state = RecordingReplayTarget::default();
        let summary = apache::snapshot::read_stream(bytes, &mut state).unwrap();
        state.znodes.sort_by(|a, b| a.0.cmp(&b.0));
        state.acls.sort();
        (summary, state)
    };
    let exported = fs::read(test.path().join("out/version-2/snapshot.100000002")).unwrap();
    // zk-agent always writes the open ACL with ID -1, whereas ZooKeeper gave /a a separate ID.
    let (mut summary, mut state) = read(&golden);
    // The export omits the trailing sections, which only servers with digests enabled can read.
    summary.digest = None;
    summary.last_zxid = None;
    summary.acls = 1;
    state.acls.retain(|(id, _)| *id == 1);
    state.znodes[1].2 = -1;
    assert_eq!(read(&exported), (summary, state));
    assert_eq!(fs::read(test.path().join("out/version-2/currentEpoch")).unwrap(), b"1");
    assert_eq!(fs::read_to_string(test.path().join("out/myid")).unwrap(), "1\n");
}

/// Goal: an export never silently includes znodes that ZooKeeper would delete.
#[test]
fn znodes_with_a_ttl_are_exported_only_for_a_server_that_knows_them() {
    let test = tempfile::tempdir().unwrap();
    let version2 = test.path().join("version-2");
    fs::create_dir_all(&version2).unwrap();
    let mut writer = ZooKeeperSnapshotWriter::new(Vec::new(), [].into_iter()).unwrap();
    writer.write_acls([].into_iter()).unwrap();
    writer.write_znode("", Some(b""), -1, &StatPersisted::default()).unwrap();
    for number in 0..12 {
        let owner = ZnodeKind::ttl_owner(1_000_000);
        let stat = StatPersisted { ephemeral_owner: owner, ..StatPersisted::default() };
        writer.write_znode(&format!("/t{number:02}"), None, -1, &stat).unwrap();
    }
    fs::write(version2.join("snapshot.5"), writer.finish(Zxid(5), None).unwrap()).unwrap();
    drop(recover_all(test.path()).unwrap());
    let dir = test.path().display();
    let export = |line: &str, notices: &mut _| {
        run_with_notices("export", line, Some(test.path().to_owned()), notices)
    };
    let refused = export(&format!("{dir}/out"), &mut Vec::new()).unwrap_err();
    assert!(refused.starts_with("78 nothing was exported: 12 znodes have a TTL"), "{refused}");
    assert!(refused.contains("/t00, /t01") && refused.contains("/t09, ...;"), "{refused}");
    assert!(refused.contains("-Dzookeeper.extendedTypesEnabled=true"), "{refused}");
    assert!(!test.path().join("out").exists(), "nothing is written");
    let named = export(&format!("--data-dir {dir} {dir}/out"), &mut Vec::new());
    assert_eq!(named.unwrap_err(), refused);
    let done = export(&format!("--extended-types {dir}/out"), &mut Vec::new()).unwrap();
    assert!(done.starts_with("exported zxid=0x5 znodes=16 "), "{done}");
}

/// Goal: quotas that would crash ZooKeeper prevent the export, and the error lists their znodes.
#[test]
fn quotas_that_crash_zookeeper_are_not_exported() {
    let test = tempfile::tempdir().unwrap();
    let version2 = test.path().join("version-2");
    fs::create_dir_all(&version2).unwrap();
    let mut writer = ZooKeeperSnapshotWriter::new(Vec::new(), [].into_iter()).unwrap();
    writer.write_acls([].into_iter()).unwrap();
    let mut znode = |path: &str, data: &str| {
        writer.write_znode(path, Some(data.as_bytes()), -1, &StatPersisted::default()).unwrap();
    };
    znode("", "");
    znode("/zookeeper", "");
    znode("/zookeeper/quota", "");
    znode("/zookeeper/quota/zookeeper_limits", "count=1,bytes=-1");
    for (name, text) in [("good", "count=1,bytes=-1"), ("bad", "many")] {
        znode(&format!("/zookeeper/quota/{name}"), "");
        znode(&format!("/zookeeper/quota/{name}/zookeeper_limits"), text);
    }
    fs::write(version2.join("snapshot.5"), writer.finish(Zxid(5), None).unwrap()).unwrap();
    drop(recover_all(test.path()).unwrap());
    let dir = test.path().display();
    let refused = run("export", &format!("--data-dir {dir} {dir}/out")).unwrap_err();
    let named =
        "quota limits: /zookeeper/quota/zookeeper_limits, /zookeeper/quota/bad/zookeeper_limits;";
    assert!(refused.contains(named), "{refused}");
    assert!(!test.path().join("out").exists(), "nothing is written");
}

/// Goal: exporting a member warns that its latest transactions may not be committed, and explains
/// what to do. Exporting a standalone server prints no warning.
#[test]
fn a_member_is_exported_with_a_warning() {
    for (server_id, lines) in [(0, 0), (3, 1)] {
        let test = tempfile::tempdir().unwrap();
        let mut dir = DataDir::open(test.path(), None, server_id, 0).unwrap();
        let found = recover(&mut dir, &mut RecordingReplayTarget::default()).unwrap();
        LogWriter::start(found.log, true, no_wake()).unwrap().close().unwrap();
        drop(dir);
        let dir = test.path().display();
        let mut notices = Vec::new();
        run_with_notices("export", &format!("--data-dir {dir} {dir}/out"), None, &mut notices)
            .unwrap();
        assert_eq!(notices.len(), lines, "{notices:?}");
        let is_member_warning =
            |line: &String| line.contains("server 3") && line.contains("the newest zxid");
        assert!(notices.iter().all(is_member_warning), "{notices:?}");
    }
}

#[test]
fn arguments_are_verified_and_verify_tells_by_its_exit_code() {
    let test = populated_dir();
    let dir = test.path().display();
    assert!(run("verify", &dir.to_string()).unwrap().lines().all(|line| line.starts_with("good")));
    damage(&test, 2, 3);
    assert!(run("verify", &dir.to_string()).unwrap_err().starts_with("1 "));
    let cut = format!("--cut 4336 {}", segment(&test, 2).display());
    assert!(run("log", &cut).unwrap().contains("ends at offset 4336"));
    assert_eq!(run("log", &format!("--from 0xb {dir}")).unwrap().lines().count(), 3);
    for (tool, line) in [
        ("log", "--from x dir"),
        ("log", "--cut 12"),
        ("log", "--cut x file"),
        ("log", ""),
        ("verify", "/nowhere"),
        ("export", ""),
        ("snapshot", "a b"),
        ("snapshot", "--colour"),
    ] {
        let refused = run(tool, line).unwrap_err();
        assert!(refused.starts_with("78 "), "{tool} {line}: {refused}");
    }
    assert!(run("log", "--help").unwrap().contains("--cut"));
}

/// Goal: if a backup with the same timestamp and zxid already exists, it is verified, and old
/// backups are still pruned.
#[test]
fn a_repeated_backup_is_checked_and_removes_old_ones() {
    let test = tempfile::tempdir().unwrap();
    let (_dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start_at(RecoveredLogState { current: None, ..recovery.log });
    log.writer.append(Zxid(1), &create_txn(1, TXN_TIME_MS));
    log.writer.close().unwrap();
    let dir = test.path();
    let to = &test.path().join("backups");
    let make = |now_ms, keep| {
        let wanted = BackupOptions {
            data_dir: dir,
            log_dir: dir,
            through: None,
            to,
            keep,
            now_ms,
            is_confirmed: true,
        };
        write_backup(&wanted, None, &zk_core::Config::default())
    };
    let [oldest, older, newest] = [1000, 2000, 3000].map(|ms| make(ms, None).unwrap().path);
    let again = make(3500, Some(2)).unwrap();
    assert_eq!((&again.path, again.removed), (&newest, vec![oldest]));
    fs::write(newest.join("version-2/snapshot.1"), b"damaged").unwrap();
    assert!(make(3500, Some(1)).is_err());
    assert!(older.is_dir(), "the last good backup stays");
}

/// Goal: the backups of a stopped member neither remove a newer backup nor outrank it.
#[test]
fn a_member_that_may_be_outdated_displaces_no_backup() {
    let test = tempfile::tempdir().unwrap();
    let (_dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start_at(RecoveredLogState { current: None, ..recovery.log });
    log.writer.append(Zxid(1), &create_txn(1, TXN_TIME_MS));
    log.writer.close().unwrap();
    let dir = test.path();
    let to = &test.path().join("backups");
    let newer = to.join("zk-29990101T000000Z-9");
    fs::create_dir_all(&newer).unwrap();
    let later_ms = 40_000_000_000_000;
    let paths = [later_ms, later_ms + 5000].map(|now_ms| {
        let keep = Some(1);
        let options = BackupOptions {
            data_dir: dir,
            log_dir: dir,
            through: None,
            to,
            keep,
            now_ms,
            is_confirmed: false,
        };
        write_backup(&options, None, &zk_core::Config::default()).unwrap().path
    });
    assert_eq!(paths[0], paths[1], "the same data is stored once");
    assert!(paths[0].metadata().unwrap().modified().unwrap().elapsed().unwrap().as_secs() > 86_400);
    assert_eq!(super::stored_state::newest_backup(to), newer);
}

/// Goal: startup and `verify` reject a damaged segment if and only if the snapshot does not cover
/// it. No tool recommends an unnecessary cut.
#[test]
fn harm_that_is_older_than_the_snapshot_is_passed_over() {
    let faults: [fn(&TempDir); 3] = [
        |test| fs::remove_file(segment(test, 2)).unwrap(),
        |test| fs::write(segment(test, 2), [7; 5000]).unwrap(),
        |test| _ = damage(test, 2, 3),
    ];
    for (inject_fault, zxid) in
        faults.into_iter().flat_map(|fault| [13, 20, 25].map(|zxid| (fault, zxid)))
    {
        let test = populated_dir();
        let (dir, ..) = recover_all(test.path()).unwrap();
        let file = SnapshotFile::create(dir.data(), Zxid(zxid), dir.identity().directory_id);
        file.unwrap().finish().unwrap();
        drop(dir);
        inject_fault(&test);
        let shown = dump(test.path(), &DumpOptions::default(), &mut Vec::new(), &mut |_, _| ());
        let mut output = shown.unwrap_err().to_string();
        let good =
            verify(test.path(), None, &mut |finding| output += &finding.line, &mut |_, _| ())
                .unwrap();
        let started = recover_all(test.path());
        assert_eq!((good, started.is_ok()), (zxid >= 20, zxid >= 20), "{zxid}: {output}");
        let Ok((_dir, recovery, state)) = started else { continue };
        assert!(output.contains("not needed") && !output.contains("--cut"), "{output}");
        assert!(state.txns.iter().map(|txn| txn.0.0).eq(zxid + 1..=30));
        let log = TestLog::start(recovery);
        log.writer.purge(LogSpaceAllowance { through: Zxid(zxid), ..LogSpaceAllowance::default() });
        let began = std::time::Instant::now();
        while segment(&test, 1).exists() || segment(&test, 2).exists() {
            assert!(began.elapsed() < crate::testing::TEST_TIMEOUT, "the old files are not purged");
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
    }
}

/// Goal: `verify` fails if and only if startup fails, and salvaged data never has a gap.
/// Method: pick one or two random files, and remove, truncate or corrupt them, or replace them with
/// another server's files.
#[test]
fn verify_and_a_start_agree_on_damaged_directories() {
    let model = populated_dir();
    let foreign = populated_dir();
    let names = crate::disk::files::file_names(&model.path().join("zk-agent")).unwrap();
    let mut refusals = 0;
    let seeds = crate::search_size::search_size(12, 60);
    for seed in 0..seeds {
        let mut rng = zk_core::hash::SeededRng::new(seed);
        let test = tempfile::tempdir().unwrap();
        let path = |dir: &TempDir, name: &str| dir.path().join("zk-agent").join(name);
        fs::create_dir(path(&test, "")).unwrap();
        let damaged = [(); 2].map(|()| &names[rng.below(names.len() as u64) as usize]);
        for name in &names {
            let mut bytes = fs::read(path(&model, name)).unwrap();
            if damaged.contains(&name) && !bytes.is_empty() {
                let offset = (4096 + rng.below(850) as usize) % bytes.len();
                match rng.below(5) {
                    0 => continue,
                    1 => bytes.truncate(offset),
                    2 => bytes = fs::read(path(&foreign, name)).unwrap_or(bytes),
                    _ => bytes[offset] ^= 1,
                }
            }
            fs::write(path(&test, name), bytes).unwrap();
        }
        let (is_good, lines) = findings(&test);
        let mut salvaged = RecordingReplayTarget::default();
        let last = salvage(&DataPaths::new(test.path(), None), &mut salvaged).ok();
        let base = salvaged.snapshot.unwrap_or_default();
        assert!(
            salvaged.txns.iter().map(|txn| txn.0.0).eq(base.0 + 1..=last.unwrap_or(base).0),
            "seed {seed}"
        );
        let started = recover_all(test.path()).map(|(_, recovery, _)| recovery.last);
        assert_eq!(is_good, started.is_ok(), "seed {seed}: {lines:?} {started:?}");
        assert!(started.is_err() || started.ok() == last, "seed {seed}");
        refusals += u64::from(!is_good);
    }
    assert!((seeds / 6..seeds * 11 / 12).contains(&refusals), "{refusals}");
}

#[test]
fn salvage_keeps_the_records_before_the_end_of_a_truncated_segment() {
    for (serial, has_snapshot, last) in [(1, false, 4), (1, true, 30), (2, true, 14), (3, true, 24)]
    {
        let test = populated_dir();
        let paths = DataPaths::new(test.path(), None);
        if !has_snapshot {
            fs::remove_file(snapshot_path(&paths.data, Zxid(10))).unwrap();
        }
        truncate_in_fifth_record(&test, serial);

        let mut salvaged = RecordingReplayTarget::default();
        assert_eq!(salvage(&paths, &mut salvaged).unwrap(), Zxid(last), "segment {serial}");
        let base = salvaged.snapshot.unwrap_or_default();
        assert!(salvaged.txns.iter().map(|txn| txn.0.0).eq(base.0 + 1..=last), "segment {serial}");
    }
}

#[test]
fn the_tools_read_a_truncated_segment_and_do_not_advise_a_cut() {
    let test = populated_dir();
    let paths = DataPaths::new(test.path(), None);
    truncate_in_fifth_record(&test, 1);
    fs::remove_file(snapshot_path(&paths.data, Zxid(10))).unwrap();

    let mut out = Vec::new();
    let dumped = dump(&segment(&test, 1), &DumpOptions::default(), &mut out, &mut |_, _| {});
    assert_eq!(String::from_utf8(out).unwrap().lines().count(), 4);
    assert!(!findings(&test).0);
    for error in [dumped.unwrap_err(), recover_all(test.path()).map(|_| ()).unwrap_err()] {
        let message = error.to_string();
        assert!(message.ends_with("; restore the file from a copy"), "{message}");
    }

    // An interrupted copy may consist of nothing but this file.
    for (_, later) in &list_segments(&paths.logs).unwrap()[1..] {
        fs::remove_file(later).unwrap();
    }
    fs::remove_file(paths.identity_path()).unwrap();
    assert_eq!(salvage(&paths, &mut RecordingReplayTarget::default()).unwrap(), Zxid(4));
}

#[test]
fn a_member_is_backed_up_only_after_it_has_caught_up() {
    let first_of_epoch = (1 << 32) + 1;
    let session = |zxid| Some((zxid, session_txn(zxid)));
    for (accepted, current, txn, is_allowed) in [
        (0, 0, None, false),
        (1, 0, session(first_of_epoch), false),
        (1, 1, None, true),
        // The data comes from a standalone server.
        (1, 0, Some((1, create_txn(1, TXN_TIME_MS))), true),
        // A client connected to the standalone server, but wrote nothing.
        (0, 0, session(1), false),
        // The epochs were lost.
        (0, 0, session(first_of_epoch), true),
    ] {
        let test = tempfile::tempdir().unwrap();
        let (data, recovery, _) = recover_all(test.path()).unwrap();
        save_epochs(&data.epochs_path(), zk_core::StoredEpochs { accepted, current }).unwrap();
        let mut log = TestLog::start(recovery);
        if let Some((zxid, bytes)) = &txn {
            log.writer.append(Zxid(*zxid), bytes);
        }
        log.writer.close().unwrap();

        let dir = test.path();
        let to = &dir.join("backups");
        let older = to.join("zk-19700101T000000Z-5");
        fs::create_dir_all(&older).unwrap();
        let options = BackupOptions {
            data_dir: dir,
            log_dir: dir,
            through: None,
            to,
            keep: Some(1),
            now_ms: 5000,
            is_confirmed: true,
        };
        let result = write_backup(&options, None, &zk_core::Config::default());
        assert_eq!(result.is_ok(), is_allowed, "{accepted} {current} {txn:?}: {result:?}");
        assert_eq!(older.exists(), !is_allowed);
    }
}

/// Goal: `log` reads a range from the past files too, and fails if that range overlaps their gap.
/// Method: transactions up to 8 are committed in a past file, and the current log begins at 0x15.
#[test]
fn a_range_of_the_log_includes_past_files_and_reports_their_gap() {
    let test = populated_dir();
    keep_as_past(&segment(&test, 1), Zxid(8)).unwrap();
    fs::remove_file(segment(&test, 2)).unwrap();
    for (range, expected) in [
        ("", Some((10, 1))),
        ("--from 3 --to 8", Some((6, 0))),
        ("--before 0x9", Some((8, 0))),
        ("--from 0x15", Some((10, 0))),
        ("--since 2024-01-01T00:00:00Z", Some((0, 0))),
        ("--before 2023-01-01T00:00:00Z", Some((0, 0))),
        ("--to 9", None),
        ("--from 0x14", None),
        ("--since 2023-01-01T00:00:00Z", None),
    ] {
        let mut notices = Vec::new();
        match run_with_notices("log", range, Some(test.path().into()), &mut notices) {
            Ok(text) => {
                assert_eq!(Some((text.lines().count(), notices.len())), expected, "{range}")
            }
            Err(error) => assert!(expected.is_none() && error.contains("gap after 0x8"), "{error}"),
        }
    }

    let mut out = Vec::new();
    let options = DumpOptions { from: Zxid(1), ..DumpOptions::default() };
    dump(test.path(), &options, &mut out, &mut |done, total| assert!(done <= total)).unwrap_err();
    assert_eq!(String::from_utf8(out).unwrap().lines().count(), 18);
}

/// Runs `log`, which must succeed, and returns the number of transactions and the warnings.
fn count_log_range(test: &TempDir, range: &str) -> (usize, String) {
    let mut notices = Vec::new();
    let text = run_with_notices("log", range, Some(test.path().into()), &mut notices).unwrap();
    (text.lines().count(), notices.concat())
}

#[test]
fn a_gap_that_may_precede_the_requested_time_is_only_a_warning() {
    let test = populated_dir();
    let (_dir, recovery, _) = recover_all(test.path()).unwrap();
    let mut log = TestLog::start_at(RecoveredLogState { current: None, ..recovery.log });
    let a_year_later_ms = TXN_TIME_MS + 365 * 86_400_000;
    log.writer.append(Zxid(31), &create_txn(31, a_year_later_ms));
    log.writer.close().unwrap();
    keep_as_past(&segment(&test, 1), Zxid(8)).unwrap();
    for serial in [2, 3] {
        fs::remove_file(segment(&test, serial)).unwrap();
    }

    let (count, warnings) = count_log_range(&test, "--since 2024-01-01T00:00:00Z");
    assert_eq!(count, 1);
    assert!(warnings.contains("gap after 0x8"), "{warnings}");
}

#[test]
fn a_range_with_a_purged_start_gets_a_warning() {
    let test = populated_dir();
    let early_ranges = ["--from 0x0", "--from 0xa", "--since 2023-01-01T00:00:00Z"];
    for range in early_ranges {
        assert_eq!(count_log_range(&test, range).1, "", "{range}");
    }

    fs::remove_file(segment(&test, 1)).unwrap();
    for range in early_ranges {
        let (count, warnings) = count_log_range(&test, range);
        assert_eq!(count, 20, "{range}");
        assert!(warnings.contains("no transactions up to 0xa"), "{range}: {warnings}");
    }
    for range in ["", "--to 0xc", "--from 0xb", "--since 2024-01-01T00:00:00Z"] {
        assert_eq!(count_log_range(&test, range).1, "", "{range}");
    }
}
