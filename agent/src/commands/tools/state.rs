//! Loads a whole state from files, without a server, to print it or to export it for Apache's server.

use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::ops::ControlFlow;
use std::path::Path;

use zk_core::tree::znode::ROOT;
use zk_core::tree::{DataTree, Kind};
use zk_core::{Config, Recovered};
use zk_wire::Zxid;

use super::describe::{Data, acl_json, hex_digits, utc};
use crate::disk::apache::export::{ApacheSnapshotWriter, Export};
use crate::disk::apache::names::{ApacheFiles, Packing};
use crate::disk::apache::snapshot::read_snapshot;
use crate::disk::directory::identity::Identity;
use crate::disk::directory::layout::{DataDir, list_snapshots};
use crate::disk::error::{Context, DiskError, Result};
use crate::disk::log::segment_set::{LogItem, SegmentSet};
use crate::disk::recovery::loading::Loading;
use crate::disk::recovery::recover::recover;
use crate::disk::replay::Replay;
use crate::disk::snapshots::ahead::each_piece;
use crate::disk::snapshots::snapshot::SnapshotReader;
use crate::disk::source::MappedFile;
use crate::json::object;

/// Znodes with a TTL that a refused export names.
const TTL_PATHS_MAX: usize = 10;

/// Loads one snapshot file, ours or Apache's; of a directory the newest, ours first.
///
/// # Errors
/// When there is none, or it cannot be loaded.
pub fn load_snapshot(path: &Path, config: &Config) -> Result<Recovered> {
    if path.is_dir() {
        return load_snapshot(&newest_snapshot(path)?, config);
    }
    let mut load = Loading::new(config, None);
    let loaded = match packing_of(path)? {
        None => load_native(path, &mut load),
        Some(packing) => {
            let name = path.file_name().map(|name| name.to_string_lossy().into_owned());
            let digits = name.as_deref().and_then(|name| name.split('.').nth(1));
            let zxid_from_name = digits.and_then(|digits| i64::from_str_radix(digits, 16).ok());
            read_snapshot(path, packing, &mut load).and_then(|summary| {
                let zxid = zxid_from_name.map(Zxid).or(summary.last_zxid).unwrap_or(Zxid::ZERO);
                load.snapshot_end(zxid)
            })
        }
    };
    loaded.map_err(|detail| DiskError::Replay { path: path.to_owned(), detail })?;
    Ok(load.loader.finish())
}

/// How a snapshot of Apache's format is packed; `None` for one of our format.
pub(super) fn packing_of(path: &Path) -> Result<Option<Packing>> {
    // A pipe can be read only once.
    if !path.metadata().context("open", path)?.is_file() {
        return Ok(Some(Packing::Plain));
    }
    let mut magic = [0u8; 8];
    let count = File::open(path).context("open", path)?.read(&mut magic).context("read", path)?;
    Ok(match &magic[..count] {
        b"zkag.snp" => None,
        [0x1f, 0x8b, ..] => Some(Packing::Gzip),
        [0x82, b'S', ..] => Some(Packing::Snappy),
        _ => Some(Packing::Plain),
    })
}

fn load_native(path: &Path, load: &mut Loading<'_>) -> std::result::Result<(), String> {
    let file = MappedFile::open(path).map_err(|error| error.to_string())?;
    let reader = SnapshotReader::new(file).map_err(|error| error.to_string())?;
    let zxid = reader.zxid();
    each_piece(reader, load).map_err(|error| error.to_string())?;
    load.snapshot_end(zxid)
}

fn newest_snapshot(dir: &Path) -> Result<std::path::PathBuf> {
    for native_dir in [dir.join("zk-agent"), dir.to_owned()] {
        if let Some((_, path)) = list_snapshots(&native_dir)?.pop() {
            return Ok(path);
        }
    }
    for zookeeper_dir in [dir.join("version-2"), dir.to_owned()] {
        let mut files = ApacheFiles::list(&zookeeper_dir).context("list", &zookeeper_dir)?;
        if let Some((_, path, _)) = files.snapshots.pop() {
            return Ok(path);
        }
    }
    Err(DiskError::Refused {
        detail: format!("{} holds no snapshot", dir.display()),
        remedy:
            "name a snapshot file, a dataDir, or a version-2 directory; if the server has taken \
                 none yet, make one with zk-agent backup"
                .into(),
    })
}

/// How a state is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Show {
    Summary,
    /// The paths, indented.
    Tree,
    /// One object for each znode, a line each.
    Json,
}

/// Writes a state to `out`, siblings by name.
///
/// # Errors
/// An error while writing.
pub fn show(state: &Recovered, view: Show, data: Data, out: &mut dyn Write) -> io::Result<()> {
    let tree = &state.tree;
    if view == Show::Summary {
        writeln!(out, "zxid={}", tree.last_zxid())?;
        writeln!(out, "znodes={}", tree.len())?;
        writeln!(out, "ephemerals={}", tree.ephemeral_count())?;
        writeln!(out, "sessions={}", state.sessions.len())?;
        writeln!(out, "acls={}", tree.acls.len())?;
        writeln!(out, "content_bytes={}", tree.content_bytes())?;
        writeln!(out, "digest={:#x}", tree.digest())?;
        return out.flush();
    }
    walk(tree, &mut |number, depth| {
        let line = if view == Show::Json {
            znode_json(tree, number, data)
        } else {
            let name = if number == ROOT { "/" } else { tree.name(number) };
            let bytes = tree.data(number).map_or(0, <[u8]>::len);
            format!("{:width$}{} {bytes}", "", name.escape_debug(), width = depth * 2)
        };
        writeln!(out, "{line}")
    })?;
    out.flush()
}

/// Visits every znode, parents first, with its depth.
fn walk(tree: &DataTree, visit: &mut dyn FnMut(u32, usize) -> io::Result<()>) -> io::Result<()> {
    let mut stack = vec![(ROOT, 0)];
    while let Some((number, depth)) = stack.pop() {
        visit(number, depth)?;
        let start = stack.len();
        stack.extend(tree.children(number).map(|child| (child, depth + 1)));
        stack[start..].sort_by(|a, b| tree.name(b.0).cmp(tree.name(a.0)));
    }
    Ok(())
}

fn znode_json(tree: &DataTree, number: u32, data: Data) -> String {
    let stat = tree.node(number).persisted();
    let bytes = tree.data(number);
    let path = object! { "path": tree.path(number) };
    let contents = match (bytes, data) {
        (Some(bytes), Data::Hex) => object! { "data": hex_digits(bytes) },
        _ => object! { "data_bytes": bytes.map(<[u8]>::len) },
    };
    let metadata = object! {
        "acl": acl_json(tree.acls.list(tree.node(number).acl)),
        "czxid": Zxid(stat.czxid).to_string(),
        "mzxid": Zxid(stat.mzxid).to_string(),
        "pzxid": Zxid(stat.pzxid).to_string(),
        "ctime": utc(stat.ctime_ms),
        "mtime": utc(stat.mtime_ms),
        "version": stat.version,
        "cversion": stat.cversion,
        "aversion": stat.aversion,
        "children": tree.children(number).count(),
    };
    let kind = match tree.kind(number) {
        Kind::Persistent => object! {},
        Kind::Ephemeral(session) => object! { "ephemeral_owner": format!("{session:#018x}") },
        Kind::Container => object! { "container": true },
        Kind::Ttl(ttl_ms) => object! { "ttl_ms": ttl_ms },
    };
    path.and(contents).and(metadata).and(kind).compact()
}

/// What was exported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exported {
    /// The newest txn in it.
    pub zxid: Zxid,
    pub znodes: usize,
    pub sessions: usize,
    /// The server id, if it was a member of an ensemble: its newest txns may not be committed.
    pub member: Option<i64>,
    /// A warning that names the znodes which Apache's server would delete.
    pub ttls: Option<String>,
}

/// What an export does about znodes with a TTL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ttls {
    /// The target server supports them (`zookeeper.extendedTypesEnabled=true`).
    Known,
    /// They are exported, and named in [`Exported::ttls`].
    Named,
    /// They are refused.
    Refused,
}

/// What to export.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// As in zoo.cfg.
    pub data_dir: &'a Path,
    /// As in zoo.cfg, when it is another place.
    pub log_dir: Option<&'a Path>,
    /// What to do about znodes with a TTL.
    pub ttls: Ttls,
}

/// Writes the state of a stopped server's data directory as one that Apache's server starts from. An
/// unfinished batch at the end of the log is wiped, as a start does.
///
/// - `out`: gets a `version-2`, which must be empty.
///
/// # Errors
/// [`DiskError::Locked`] while a server runs; [`DiskError::Refused`] when Apache's server would
/// delete some of it; else the errors of a start, or of writing.
pub fn export(source: Source<'_>, config: &Config, out: &Path) -> Result<Exported> {
    let Source { data_dir, log_dir, ttls } = source;
    let identity = data_dir.join("zk-agent/identity");
    let Some(identity) = Identity::load(&identity)? else {
        return Err(DiskError::Refused {
            detail: format!("{} holds no data of zk-agent", data_dir.display()),
            remedy: "name the dataDir of a server that has run".into(),
        });
    };

    let mut dir = DataDir::open(data_dir, log_dir, identity.server_id, identity.created_ms)?;
    let mut load = Loading::new(config, None);
    let recovery = recover(&mut dir, &mut load)?;
    let state = load.loader.finish();

    let ttl_warning = if ttls == Ttls::Known { None } else { describe_ttl_znodes(&state.tree) };
    if let (Ttls::Refused, Some(detail)) = (ttls, ttl_warning.as_ref()) {
        return Err(DiskError::Refused {
            detail: format!("nothing is exported: {detail}"),
            remedy: "start Apache's server with -Dzookeeper.extendedTypesEnabled=true and confirm \
                     that with --extended-types, or delete these znodes before"
                .into(),
        });
    }
    let limits = state.tree.limits_that_break_apache();
    if !limits.is_empty() {
        return Err(DiskError::Refused {
            detail: format!(
                "nothing is exported: Apache's server ends with these limits: {}",
                limits.join(", ")
            ),
            remedy:
                "delete them before, or write them as count=N,bytes=N (-1 for no limit); those \
                     directly below /zookeeper/quota limit nothing"
                    .into(),
        });
    }

    let zxid = recovery.last;
    let txn = find_txn(dir.logs(), zxid)?;
    let target = Export::create(out, zxid).context("export to", out)?;
    let file = target.snapshot_file().context("create a snapshot in", out)?;
    write_state(&state, false, &file).context("write a snapshot in", out)?;
    let server_id = (identity.server_id > 0).then_some(identity.server_id);
    let finished = target.finish(&file, txn.as_deref(), recovery.epochs, server_id);
    finished.context("export to", out)?;
    let znodes = state.tree.len();
    let sessions = state.sessions.len();
    Ok(Exported { zxid, znodes, sessions, member: server_id, ttls: ttl_warning })
}

/// A line about the znodes with a TTL, if there are any. By default Apache's server takes the owner
/// of such a znode for a session id, finds no such session, and deletes the znode.
fn describe_ttl_znodes(tree: &DataTree) -> Option<String> {
    let has_ttl = |number: &u32| matches!(tree.kind(*number), Kind::Ttl(_));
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
        "{count} znodes have a TTL, and Apache's server deletes them when it starts without extended \
         types: {}{more}",
        paths.join(", ")
    ))
}

/// The bytes of a txn, if the newest segments still hold it.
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

/// Writes a state as a snapshot of Apache's. `sections`: with its digest and zxid. A server with
/// zookeeper.digest.enabled=false cannot read them; servers that expect them start without.
///
/// # Errors
/// An error while writing.
pub(super) fn write_state(
    state: &Recovered,
    with_digest: bool,
    file: impl Write,
) -> io::Result<()> {
    let tree = &state.tree;
    let sessions: Vec<_> =
        state.sessions.iter().map(|(id, timeout_ms)| (*id, *timeout_ms)).collect();
    let mut writer = ApacheSnapshotWriter::begin(BufWriter::new(file));
    tree.export(&sessions, |bytes| writer.encoded(bytes))?;
    writer.finish(tree.last_zxid(), with_digest.then_some(tree.digest() as i64))?;
    Ok(())
}
