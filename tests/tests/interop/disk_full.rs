//! Tests a full disk on a copy-on-write filesystem.
//!
//! Goal: reads and writes to existing segments continue, and the server serves after a restart.
//! Method: mount btrfs from a file, which requires root and btrfs-progs. An unrelated file takes
//! all free space.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use zk_tests::fixture::RawSession;
use zk_tests::program::{agent_binary, run, zkctl_binary};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::{record, tools, wait};
use zk_wire::{Code, Op};

/// What btrfs wants at least, and space for a few segments.
const IMAGE_BYTES: u64 = 200 << 20;

/// A mounted filesystem; unmounted on drop.
struct Mounted(PathBuf);

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(&self.0).status();
    }
}

fn btrfs(scratch: &ScratchDir) -> Mounted {
    let mkfs = tools::tool("mkfs.btrfs");
    let image = scratch.path().join("image");
    let folder = scratch.path().join("mounted");
    File::create(&image).and_then(|file| file.set_len(IMAGE_BYTES)).expect("a sparse file");
    std::fs::create_dir(&folder).expect("a folder");
    let made = Command::new(mkfs).args(["--quiet", "--mixed"]).arg(&image).status();
    assert!(made.expect("mkfs.btrfs runs").success());
    let mounted =
        Command::new(tools::tool("mount")).args(["-o", "loop"]).args([&image, &folder]).status();
    assert!(mounted.expect("mount runs").success(), "mounting takes root and a loop device");
    Mounted(folder)
}

fn tmpfs(scratch: &ScratchDir, size_mib: u64) -> Mounted {
    let words = ["-t", "tmpfs", "-o", &format!("size={size_mib}m"), "tmpfs"];
    run(Command::new(tools::tool("mount")).args(words).arg(scratch.path()));
    Mounted(scratch.path().to_owned())
}

/// Takes all space that is left.
fn fill(folder: &Path) {
    let mut file = File::create(folder.join("fill")).expect("a file");
    for size in [1 << 20, 4096] {
        while file.write_all(&vec![1; size]).and_then(|()| file.sync_data()).is_ok() {}
    }
}

/// Goal: a log that waits for free space is not logged as a slow disk, and it continues when space
/// is freed.
/// Method: the segments are copies, which btrfs does not write in place, as those of older versions.
#[test]
fn a_wait_for_room_is_no_slow_sync() {
    let scratch = ScratchDir::new("btrfs-wait");
    let mounted = btrfs(&scratch);
    let data = mounted.0.join("data");
    let options = TestServerOptions::new(ServerKind::Ours)
        .line(&format!("dataDir={}", data.display()))
        .line("fsync.warningthresholdms=3000");
    let mut server = TestServer::start(options);
    RawSession::open(server.address()).create("/a", 0);
    server.kill();
    let log = data.join("zk-agent/log-0000000000000001");
    let copy = data.join("copy");
    std::fs::write(&copy, std::fs::read(&log).expect("a segment")).expect("a copy");
    std::fs::rename(&copy, &log).expect("the copy takes its place");
    server.restart();
    let mut conn = RawSession::open(server.address());
    fill(&mounted.0);
    let write = record::set_data("/a", Some(&[7; 100]), -1);
    conn.send(Op::SET_DATA, &write);
    server.wait_line("disk: no room to write the log");
    // Longer than a sync may take without a line about it.
    std::thread::sleep(Duration::from_secs(4));
    std::fs::remove_file(mounted.0.join("fill")).expect("the file of somebody else");
    let reply = conn.receive_or_end().expect("an answer");
    assert_eq!(reply.header.code, Code::OK, "{}", server.output());
    server.wait_line("disk: there is room for the log again");
    // What the log has done is looked at when the loop turns, which it does for each request.
    conn.ok(Op::SET_DATA, &write);
    assert!(!server.output().contains("slow_sync"), "{}", server.output());
}

#[test]
fn a_full_btrfs_is_written_in_place_and_read_after_a_start() {
    let scratch = ScratchDir::new("btrfs");
    let mounted = btrfs(&scratch);
    let data = mounted.0.join("data");
    let options =
        TestServerOptions::new(ServerKind::Ours).line(&format!("dataDir={}", data.display()));
    let mut server = TestServer::start(options);
    let mut conn = RawSession::open(server.address());
    conn.create("/a", 0);
    let next = data.join("zk-agent/log-0000000000000002");
    wait::until("the next segment is made ahead", || next.exists());
    fill(&mounted.0);
    for number in 0..500 {
        let data = format!("{number:0200}");
        conn.ok(Op::SET_DATA, &record::set_data("/a", Some(data.as_bytes()), -1));
    }
    for _ in 0..2 {
        server.kill();
        server.restart();
        let (data, stat) = RawSession::open(server.address()).data("/a");
        assert_eq!((data, stat.version), (Some(format!("{:0200}", 499).into_bytes()), 500));
    }
}

/// Goal: the history never causes a refused write, whether it fills the disk itself or another program does.
/// Method: default limits on a filesystem of half the history's size.
#[test]
fn the_history_is_given_up_before_a_write_is_refused() {
    let scratch = ScratchDir::new("history-room");
    let mounted = tmpfs(&scratch, 512);
    let data = format!("dataDir={}/data", mounted.0.display());
    let mut server =
        TestServer::start(TestServerOptions::new(ServerKind::Ours).lines(&[&data, "snapCount=10"]));
    let mut conn = RawSession::open(server.address());
    conn.create("/a", 0);
    let write = record::set_data("/a", Some(&vec![7; 500_000]), -1);
    // On a busy machine the snapshots fall behind, and the log that a recovery needs would fill the disk.
    let snapshots = || server.output().matches("snapshot: taken").count();
    let mut write_mb = |mb| {
        for _ in 0..mb / 25 {
            let before = snapshots();
            (0..50).for_each(|_| drop(conn.ok(Op::SET_DATA, &write)));
            wait::until("a snapshot in each 25 MB", || snapshots() > before);
        }
    };
    write_mb(300);
    let first = mounted.0.join("data/zk-agent/log-0000000000000001");
    assert!(first.exists(), "{}", server.output());
    // Otherwise this would also take the disk space that the server frees.
    server.signal("STOP");
    fill(&mounted.0);
    server.signal("CONT");
    wait::until("an idle server makes room", || !first.exists());
    write_mb(300);
    std::fs::remove_file(mounted.0.join("fill")).expect("the file of somebody else");
    write_mb(700);
    server.wait_line("disk: history_shortened");
    server.kill();
    server.restart();
    assert_eq!(RawSession::open(server.address()).stat("/a").version, 2600);
}

/// Goal: the server's optional files make way for a restore, and `recover` warns if the files that
/// it sets aside leave too little space.
/// Method: back up a large tree, delete it, and write until the backup exceeds the free space.
#[test]
fn a_restore_takes_the_space_of_the_history() {
    const ZNODES: u64 = 40;
    let scratch = ScratchDir::new("restore-space");
    let mounted = tmpfs(&scratch, 200);
    let socket = format!("{}/socket", mounted.0.display());
    let options = TestServerOptions::new(ServerKind::Ours)
        .line(&format!("dataDir={}/data", mounted.0.display()))
        .line(&format!("agent.adminSocket={socket}"));
    let server = TestServer::start(options);
    assert!(server.output().contains("below the minimum of 256 MiB"), "{}", server.output());
    let tool = |binary, line: &str| {
        run(Command::new(binary).args(line.split(' ')).current_dir(server.home()))
    };

    let mut conn = RawSession::open(server.address());
    let data = vec![7; 1_000_000];
    for number in 0..ZNODES {
        conn.ok(Op::CREATE, &record::create(&format!("/n{number}"), &data, 0));
    }
    tool(zkctl_binary(), &format!("backup saved --admin {socket}"));
    for number in 1..ZNODES {
        conn.ok(Op::DELETE, &record::path_int(&format!("/n{number}"), -1));
    }
    let snapshots = || server.output().matches("snapshot: taken").count();
    let earlier_snapshots = snapshots();
    wait::until("the history fills the volume", || {
        conn.ok(Op::SET_DATA, &record::set_data("/n0", Some(&data), -1));
        let (free_bytes, _) = zk_agent::sys::file::space(&mounted.0).unwrap();
        snapshots() > earlier_snapshots + 1 && free_bytes < (ZNODES + 4) * data.len() as u64
    });

    let plan = tool(agent_binary(), "recover --config zoo.cfg --from saved --dry-run --json");
    assert!(plan.contains("of disk space left"), "{plan}");
    tool(zkctl_binary(), &format!("restore saved --yes --admin {socket}"));
    assert_eq!(RawSession::open(server.address()).children("/").len() as u64, ZNODES + 1);
}
