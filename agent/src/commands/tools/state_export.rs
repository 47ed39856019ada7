//! Loads a server's state from its files in order to print it or export it in ZooKeeper's format.

use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::ops::ControlFlow;
use std::path::Path;

use zk_core::tree::znode::ROOT;
use zk_core::tree::{DataTree, ZnodeKind};
use zk_core::{Config, LoadedState};
use zk_wire::Zxid;

use super::txn_format::{DataDisplayFormat, acl_json, format_utc};
use crate::disk::apache::export::{ExportDirectory, ZooKeeperSnapshotWriter};
use crate::disk::apache::file_names::{SnapshotCompression, ZooKeeperFiles};
use crate::disk::apache::snapshot::{ZooKeeperSnapshotError, read_snapshot};
use crate::disk::directory::identity::DirectoryIdentity;
use crate::disk::directory::layout::{DataDir, list_snapshots};
use crate::disk::directory::session_keys;
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::log::segment_set::{LogItem, SegmentSet};
use crate::disk::recovery::loader_adapter::LoaderReplayTarget;
use crate::disk::recovery::recover::recover;
use crate::disk::replay::ReplayTarget;
use crate::disk::snapshots::read_ahead::replay_pieces;
use crate::disk::snapshots::snapshot::SnapshotReader;
use crate::disk::source::MappedFile;
use crate::json::object;

/// The maximum number of TTL znodes to list in an error or warning.
const TTL_PATHS_MAX: usize = 10;

/// Loads a zk-agent or ZooKeeper snapshot. If `path` is a directory, loads its newest snapshot,
/// preferring zk-agent's format.
pub fn load_snapshot(path: &Path, config: &Config) -> Result<LoadedState> {
    if path.is_dir() {
        return load_snapshot(&newest_snapshot(path)?, config);
    }
    let mut load = LoaderReplayTarget::new(config, None);
    let loaded = match detect_compression(path)? {
        None => load_native(path, &mut load),
        Some(compression) => {
            let name = path.file_name().map(|name| name.to_string_lossy().into_owned());
            let digits = name.as_deref().and_then(|name| name.split('.').nth(1));
            let zxid_from_name = digits.and_then(|digits| i64::from_str_radix(digits, 16).ok());
            let loaded = read_snapshot(path, compression, &mut load).and_then(|summary| {
                let zxid = zxid_from_name.map(Zxid).or(summary.last_zxid).unwrap_or(Zxid::ZERO);
                load.snapshot_end(zxid).map_err(ZooKeeperSnapshotError::Rejected)
            });
            loaded.map_err(|error| error.to_string())
        }
    };
    loaded.map_err(|detail| DiskError::Replay { path: path.to_owned(), detail })?;
    Ok(load.loader.finish())
}

/// Detects the compression of a ZooKeeper snapshot. Returns `None` for a zk-agent snapshot.
pub(super) fn detect_compression(path: &Path) -> Result<Option<SnapshotCompression>> {
    // A pipe can be read only once, so its magic bytes cannot be inspected in advance.
    if !path.metadata().context("open", path)?.is_file() {
        return Ok(Some(SnapshotCompression::Plain));
    }
    let mut magic = [0u8; 8];
    let count = File::open(path).context("open", path)?.read(&mut magic).context("read", path)?;
    Ok(match &magic[..count] {
        b"zkag.snp" => None,
        [0x1f, 0x8b, ..] => Some(SnapshotCompression::Gzip),
        [0x82, b'S', ..] => Some(SnapshotCompression::Snappy),
        _ => Some(SnapshotCompression::Plain),
    })
}

fn load_native(path: &Path, load: &mut LoaderReplayTarget<'_>) -> std::result::Result<(), String> {
    let file = MappedFile::open(path).map_err(|error| error.to_string())?;
    let reader = SnapshotReader::new(file).map_err(|error| error.to_string())?;
    let zxid = reader.zxid();
    replay_pieces(reader, load).map_err(|error| error.to_string())?;
    load.snapshot_end(zxid).map_err(|error| error.to_string())
}

/// Returns the newest snapshot in a data directory or a backup.
pub(crate) fn newest_snapshot(dir: &Path) -> Result<std::path::PathBuf> {
    for native_dir in [dir.join("zk-agent"), dir.to_owned()] {
        if let Some((_, path)) = list_snapshots(&native_dir)?.pop() {
            return Ok(path);
        }
    }
    for zookeeper_dir in [dir.join("version-2"), dir.to_owned()] {
        let mut files = ZooKeeperFiles::list(&zookeeper_dir).context("list", &zookeeper_dir)?;
        if let Some((_, path, _)) = files.snapshots.pop() {
            return Ok(path);
        }
    }
    let remedy = "specify a snapshot file, a dataDir, or a version-2 directory; if the server has \
                  no snapshot yet, create one with zk-agent backup";
    Err(DiskError::refused(format!("{} holds no snapshot", dir.display()), remedy))
}

/// The output format of `zk-agent snapshot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotOutputFormat {
    Summary,
    /// An indented tree of znode names and data sizes.
    Tree,
    /// One JSON object per line for each znode.
    Json,
}

/// Prints `state` to `out`, with sibling znodes sorted by name.
pub fn print_state(
    state: &LoadedState,
    view: SnapshotOutputFormat,
    data: DataDisplayFormat,
    out: &mut dyn Write,
) -> io::Result<()> {
    let tree = &state.tree;
    if view == SnapshotOutputFormat::Summary {
        writeln!(out, "zxid={}", tree.last_zxid())?;
        writeln!(out, "znodes={}", tree.len())?;
        writeln!(out, "ephemerals={}", tree.ephemeral_count())?;
        writeln!(out, "sessions={}", state.sessions.len())?;
        writeln!(out, "acls={}", tree.acls.len())?;
        writeln!(out, "content_bytes={}", tree.content_bytes())?;
        writeln!(out, "digest={:#x}", tree.digest())?;
        return out.flush();
    }
    // The znodes are printed depth first, with the children of each in the order of their names.
    let mut stack = vec![(ROOT, 0)];
    while let Some((number, depth)) = stack.pop() {
        let line = if view == SnapshotOutputFormat::Json {
            znode_json(tree, number, data)
        } else {
            let name = if number == ROOT { "/" } else { tree.name(number) };
            let bytes = tree.data(number).map_or(0, <[u8]>::len);
            format!("{:width$}{} {bytes}", "", name.escape_debug(), width = depth * 2)
        };
        writeln!(out, "{line}")?;
        let start = stack.len();
        stack.extend(tree.children(number).map(|child| (child, depth + 1)));
        stack[start..].sort_by(|a, b| tree.name(b.0).cmp(tree.name(a.0)));
    }
    out.flush()
}

fn znode_json(tree: &DataTree, number: u32, data: DataDisplayFormat) -> String {
    let stat = tree.node(number).persisted();
    let bytes = tree.data(number);
    let path = object! { "path": tree.path(number) };
    let contents = match (bytes, data) {
        (Some(bytes), DataDisplayFormat::Hex) => {
            object! { "data": base16ct::lower::encode_string(bytes) }
        }
        _ => object! { "data_bytes": bytes.map(<[u8]>::len) },
    };
    let metadata = object! {
        "acl": acl_json(tree.acls.list(tree.node(number).acl)),
        "czxid": Zxid(stat.czxid).to_string(),
        "mzxid": Zxid(stat.mzxid).to_string(),
        "pzxid": Zxid(stat.pzxid).to_string(),
        "ctime": format_utc(stat.ctime_ms),
        "mtime": format_utc(stat.mtime_ms),
        "version": stat.version,
        "cversion": stat.cversion,
        "aversion": stat.aversion,
        "children": tree.children(number).count(),
    };
    let kind = match tree.kind(number) {
        ZnodeKind::Persistent => object! {},
        ZnodeKind::Ephemeral(session) => object! { "ephemeral_owner": format!("{session:#018x}") },
        ZnodeKind::Container => object! { "container": true },
        ZnodeKind::Ttl(ttl_ms) => object! { "ttl_ms": ttl_ms },
    };
    path.and(contents).and(metadata).and(kind).compact()
}

/// A summary of a completed export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportSummary {
    /// The last transaction in the export.
    pub zxid: Zxid,
    pub znodes: usize,
    pub sessions: usize,
    /// Whether the sessions have passwords that ZooKeeper does not accept.
    pub has_secret_passwords: bool,
    /// The server ID, if the server was an ensemble member. A member's latest transactions may not
    /// be committed.
    pub member_id: Option<i64>,
}

/// The source directories of an export, and what ZooKeeper will accept.
#[derive(Clone, Copy, Debug)]
pub struct ExportSource<'a> {
    pub data_dir: &'a Path,
    /// The `dataLogDir`, if it differs from the data directory.
    pub log_dir: Option<&'a Path>,
    /// Whether ZooKeeper will run with `zookeeper.extendedTypesEnabled=true`.
    pub keeps_ttls: bool,
}

/// Exports a stopped server's data to `out/version-2`, from which ZooKeeper can start. That
/// directory must be empty or missing.
///
/// An unfinished batch at the end of the source log is wiped, as it would be at startup.
///
/// # Errors
/// Returns [`DiskError::Locked`] if a server is running, and [`DiskError::Refused`] if ZooKeeper
/// would delete some of the data or could not run with it. Recovery and write errors are passed on.
pub fn export(source: ExportSource<'_>, config: &Config, out: &Path) -> Result<ExportSummary> {
    let ExportSource { data_dir, log_dir, keeps_ttls } = source;
    let identity = data_dir.join("zk-agent/identity");
    let Some(identity) = DirectoryIdentity::load(&identity)? else {
        let remedy = "specify the dataDir of a server that has been started before";
        let detail = format!("{} contains no zk-agent data", data_dir.display());
        return Err(DiskError::refused(detail, remedy));
    };

    let mut dir = DataDir::open(data_dir, log_dir, identity.server_id, identity.created_ms)?;
    let mut load = LoaderReplayTarget::new(config, None);
    let recovery = recover(&mut dir, &mut load)?;
    let state = load.loader.finish();

    if !keeps_ttls && let Some(detail) = describe_ttl_znodes(&state.tree) {
        let remedy = "run ZooKeeper with -Dzookeeper.extendedTypesEnabled=true and confirm this \
                      with --extended-types, or delete these znodes first";
        return Err(DiskError::refused(format!("nothing was exported: {detail}"), remedy));
    }
    let limits = state.tree.limits_that_crash_zookeeper();
    if !limits.is_empty() {
        return Err(DiskError::Refused {
            detail: format!(
                "nothing was exported: ZooKeeper would crash because of these quota limits: {}",
                limits.join(", ")
            ),
            remedy: "delete them first, or rewrite them as count=N,bytes=N (-1 for no limit); \
                     limits directly under /zookeeper/quota have no effect"
                .into(),
        });
    }

    let zxid = recovery.last;
    let txn = find_txn(dir.logs(), zxid)?;
    let target = ExportDirectory::create(out, zxid).context("export to", out)?;
    let file = target.snapshot_file().context("create a snapshot in", out)?;
    write_state(&state, false, &file).context("write a snapshot in", out)?;
    let server_id = (identity.server_id > 0).then_some(identity.server_id);
    let finished = target.finish(&file, txn.as_deref(), recovery.epochs, server_id);
    finished.context("export to", out)?;
    let znodes = state.tree.len();
    let sessions = state.sessions.len();
    let has_secret_passwords =
        session_keys::load(dir.data()).is_ok_and(|keys| keys.current.is_secret());
    Ok(ExportSummary { zxid, znodes, sessions, has_secret_passwords, member_id: server_id })
}

/// Returns a message that lists the TTL znodes, if there are any.
///
/// By default, ZooKeeper interprets the owner field of a TTL znode as a session ID. It finds no
/// such session, and deletes the znode.
fn describe_ttl_znodes(tree: &DataTree) -> Option<String> {
    let has_ttl = |number: &u32| matches!(tree.kind(*number), ZnodeKind::Ttl(_));
    let mut paths: Vec<String> =
        tree.reapable().filter(has_ttl).map(|number| tree.path(number)).collect();
    if paths.is_empty() {
        return None;
    }
    paths.sort();
    let count = paths.len();
    paths.truncate(TTL_PATHS_MAX);
    let more = if count > paths.len() { ", ..." } else { "" };
    Some(format!(
        "{count} znodes have a TTL, and ZooKeeper deletes them at startup unless extended types \
         are enabled: {}{more}",
        paths.join(", ")
    ))
}

/// Returns the encoded transaction `zxid`, if it is still in the log.
fn find_txn(logs: &Path, zxid: Zxid) -> Result<Option<Vec<u8>>> {
    let mut found = None;
    SegmentSet::list(logs)?.read(Zxid(zxid.0 - 1), &mut |item| match item {
        LogItem::Txn(head, bytes) if head.zxid == zxid => {
            found = Some(bytes.to_vec());
            Ok(ControlFlow::Break(()))
        }
        _ => Ok(ControlFlow::Continue(())),
    })?;
    Ok(found)
}

/// Writes `state` as a ZooKeeper snapshot.
///
/// `with_digest` adds the digest and last-zxid sections. A server with
/// `zookeeper.digest.enabled=false` cannot read these sections, whereas any server can start
/// without them.
pub(super) fn write_state(
    state: &LoadedState,
    with_digest: bool,
    file: impl Write,
) -> io::Result<()> {
    let tree = &state.tree;
    let sessions: Vec<_> =
        state.sessions.iter().map(|(id, timeout_ms)| (*id, *timeout_ms)).collect();
    let mut writer = ZooKeeperSnapshotWriter::begin(BufWriter::new(file));
    tree.export(&sessions, |bytes| writer.write_encoded(bytes))?;
    writer.finish(tree.last_zxid(), with_digest.then_some(tree.digest() as i64))?;
    Ok(())
}
