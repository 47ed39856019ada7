//! debug bundle: one archive with what a report of a problem needs, and an index of it.
//!
//! The archive is readable only by its owner, and never replaces a file. No name in it comes from a
//! server unchanged.

mod tar;
mod collect;

use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::debug::collect::{Source, collect};
use crate::base::durable::{FileAccess, IfExists, write_file};
use crate::base::failure::{Failure, Result, exit};
use crate::ensemble::admin::client::Client;
use crate::ensemble::member_tls::{TlsRoute, with_route};
use crate::output::printer::table;
use crate::session::context::Context;

/// Most characters of an address in a folder's name, which keeps names within the limit of tar.
const ADDRESS_CHARS_MAX: usize = 36;

/// Help with finding a cause.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum DebugCommand {
    /// Collect the configuration, metrics, health, log and status in one archive for a bug report
    Bundle(Bundle),
}

/// Where the bundle goes.
#[derive(Clone, Debug, clap::Args)]
pub struct Bundle {
    /// The archive to create, or - for standard output. It is compressed unless the name ends in
    /// .tar (default: zk-debug-TIME.tar.gz)
    pub file: Option<PathBuf>,
}

/// The content of the archive.
struct Archive {
    time: Timestamp,
    sources: Vec<Source>,
}

pub fn debug(ctx: &mut Context<'_>, DebugCommand::Bundle(args): &DebugCommand) -> Result<()> {
    let time = Timestamp::now();
    let path = args.file.clone().unwrap_or_else(|| format!("{}.tar.gz", name(time)).into());
    let is_piped = path == Path::new("-");
    if is_piped && io::stdout().is_terminal() {
        return Err(Failure::usage("debug bundle -: redirect standard output to a file"));
    }
    let clients = Client::each(ctx, false)?;
    let route = TlsRoute::to_own_server(ctx);
    let archive = Archive { time, sources: with_route(ctx, route, |ctx| collect(ctx, &clients))? };
    let is_plain = path.extension().is_some_and(|ending| ending == "tar");
    let bytes = archive.encode(is_plain).expect("writing to memory does not fail");
    let missing = archive.missing();
    if is_piped {
        ctx.printer.bytes(&bytes)?;
    } else {
        save(&path, &bytes)?;
        let file = path.display().to_string();
        let files: Vec<String> = archive.files().map(|(name, _)| name).collect();
        match ctx.printer.json() {
            true => {
                let entry = |[server, what, why]: &[&str; 3]| json!({ "server": server, "what": what, "why": why });
                let missing: Vec<Value> = missing.iter().map(entry).collect();
                ctx.printer.value(&json!({ "file": file, "files": files, "missing": missing }))?;
            }
            false => ctx.printer.line(&file)?,
        }
    }
    if is_piped || !ctx.printer.json() {
        for [server, what, why] in &missing {
            eprintln!("zkctl: not collected from {server}: {what}: {why}");
        }
    }
    match archive.sources.iter().any(|source| !source.files.is_empty() || source.mode.is_some()) {
        true => Ok(()),
        false => Err(Failure::new(
            exit::NOT_REACHED,
            "debug bundle: no server answered; name them with -s and --admin",
        )),
    }
}

/// The name of the archive, and of the folder in it.
fn name(time: Timestamp) -> String {
    format!("zk-debug-{}", time.strftime("%Y%m%dT%H%M%SZ"))
}

fn save(path: &Path, bytes: &[u8]) -> Result<()> {
    write_file(path, bytes, FileAccess::PRIVATE, IfExists::Fail).map_err(|error| {
        let remedy = match error.kind() {
            ErrorKind::AlreadyExists => "remove it, or name another file",
            _ => "name another file, or - for standard output",
        };
        Failure::new(exit::FAILED, format!("debug bundle {}: {error}; {remedy}", path.display()))
    })
}

impl Archive {
    fn folder(&self, at: usize) -> String {
        let Source { kind, address, .. } = &self.sources[at];
        let plain = |c: char| if c.is_ascii_alphanumeric() || ".-".contains(c) { c } else { '_' };
        let address: String = address.chars().take(ADDRESS_CHARS_MAX).map(plain).collect();
        format!("{}-{kind}-{}", at + 1, address.trim_matches('_'))
    }

    /// Name and content of each collected file.
    fn files(&self) -> impl Iterator<Item = (String, &str)> {
        self.sources.iter().enumerate().flat_map(move |(at, source)| {
            let files = source.files.iter();
            files.map(move |(name, text)| (format!("{}/{name}", self.folder(at)), text.as_str()))
        })
    }

    /// Server, what and why.
    fn missing(&self) -> Vec<[&str; 3]> {
        let each = self.sources.iter().flat_map(|source| {
            source.missing.iter().map(|(what, why)| [source.address.as_str(), what, why])
        });
        each.collect()
    }

    fn index(&self) -> String {
        let ports = self.sources.iter().enumerate().filter(|(_, source)| source.kind != "ensemble");
        let rows = ports.map(|(at, source)| {
            let folder = (!source.files.is_empty()).then(|| self.folder(at));
            vec![json!(source.address), json!(source.mode), json!(folder), json!(source.version)]
        });
        let mut text = format!(
            "Made by zkctl {} at {}.\n\n\
             The files hold no passwords and no data of znodes. They do hold names of hosts and\n\
             users, addresses of clients, and paths of znodes. Settings, log and slow requests are\n\
             only those of the admin ports below.\n\n{}\nNot collected:\n",
            env!("CARGO_PKG_VERSION"),
            self.time.strftime("%Y-%m-%d %H:%M:%S UTC"),
            table(&["address", "mode", "folder", "version"], &rows.collect::<Vec<_>>()),
        );
        let missing = self.missing();
        for [server, what, why] in &missing {
            text.push_str(&format!("  {server}: {what}: {why}\n"));
        }
        text + if missing.is_empty() { "  nothing\n" } else { "" }
    }

    fn encode(&self, is_plain: bool) -> io::Result<Vec<u8>> {
        let (top, mtime_s) = (name(self.time), self.time.as_second().max(0) as u64);
        let (index, mut bytes) = (self.index(), Vec::new());
        for (name, text) in [("index.txt".to_owned(), &*index)].into_iter().chain(self.files()) {
            tar::append(&mut bytes, &format!("{top}/{name}"), text.as_bytes(), mtime_s)?;
        }
        tar::finish(&mut bytes)?;
        if is_plain {
            return Ok(bytes);
        }
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        packed.write_all(&bytes)?;
        packed.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_address_gives_a_plain_name_that_fits() {
        let files = vec![("configuration.json", String::new())];
        let source =
            Source { kind: "server", address: "/../ä".repeat(99), files, ..Source::default() };
        let archive = Archive { time: Timestamp::now(), sources: vec![source; 1000] };
        assert!(archive.files().all(|(name, _)| name.is_ascii() && name.split('/').count() == 2));
        assert_eq!(archive.encode(true).unwrap().len() % 512, 0);
    }
}
