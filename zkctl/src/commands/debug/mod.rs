//! The `debug bundle` command, which packs diagnostics and an index into an archive for bug
//! reports.
//!
//! The archive is readable only by its owner and never overwrites an existing file. Text that comes
//! from a server is sanitized before it is used in a file name.

mod tar;
mod collect;

use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::debug::collect::{DiagnosticsSource, PortDiagnostics, ReportedMode, collect};
use crate::base::durable_file::{FileAccess, IfExists, write_file};
use crate::base::failure::{CommandFailure, Result, exit, fail_with, misuse};
use crate::ensemble::admin::client::AdminClient;
use crate::ensemble::admin::local_report;
use crate::ensemble::member_tls::{TlsConnectTarget, with_route};
use crate::output::printer::table;
use crate::session::context::CommandContext;

/// The maximum length of an address in a directory name, which keeps paths within tar's limit.
const ADDRESS_CHARS_MAX: usize = 36;

/// Collects information for troubleshooting.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum DebugCommand {
    /// Collect the configuration, metrics, health, log and status in one archive for a bug report
    Bundle(BundleArgs),
    /// Print what this host's server reports about itself, as ensemble status reads it
    #[command(name = "self")]
    OwnStatus,
}

/// Creates a debug bundle.
#[derive(Clone, Debug, clap::Args)]
pub struct BundleArgs {
    /// The archive to create, or - for standard output. It is compressed unless the name ends in
    /// .tar (default: zk-debug-TIME.tar.gz)
    pub file: Option<PathBuf>,
}

/// The collected information and the time of its collection.
struct DebugBundle {
    time: Timestamp,
    sources: Vec<PortDiagnostics>,
}

pub fn debug(ctx: &mut CommandContext, command: &DebugCommand) -> Result<()> {
    match command {
        DebugCommand::Bundle(args) => bundle(ctx, args),
        DebugCommand::OwnStatus => print_own_status(ctx),
    }
}

/// Asks through the admin socket, which works even if the certificates have expired.
fn print_own_status(ctx: &mut CommandContext) -> Result<()> {
    let (client, report) = local_report(ctx)?.ok_or_else(|| {
        CommandFailure::usage("debug self: this needs the admin socket of a running server")
    })?;
    let mut status = report.own_status;
    if let Some(own) = status.diagnostics.as_mut().filter(|own| own.has_private_warnings) {
        own.warnings.extend(client.private_warnings());
    }
    ctx.printer.bytes(status.to_string().as_bytes())
}

fn bundle(ctx: &mut CommandContext, args: &BundleArgs) -> Result<()> {
    let time = Timestamp::now();
    let path = args.file.clone().unwrap_or_else(|| format!("{}.tar.gz", archive_name(time)).into());
    let is_piped = path == Path::new("-");
    if is_piped && io::stdout().is_terminal() {
        return misuse("debug bundle -: redirect standard output to a file");
    }

    let clients = AdminClient::for_command(ctx, false)?;
    let route = TlsConnectTarget::to_own_server(ctx);
    let archive =
        DebugBundle { time, sources: with_route(ctx, route, |ctx| collect(ctx, &clients))? };
    let is_uncompressed = path.extension().is_some_and(|extension| extension == "tar");
    let bytes = archive.encode(is_uncompressed).expect("writing to memory does not fail");

    let missing = archive.missing();
    if is_piped {
        ctx.printer.bytes(&bytes)?;
    } else {
        save(&path, &bytes)?;
        let file = path.display().to_string();
        let files: Vec<String> = archive.files().map(|(name, _)| name).collect();
        if ctx.printer.is_json() {
            let mut entries: Vec<Value> = Vec::new();
            for [server, item, reason] in &missing {
                entries.push(json!({ "server": server, "what": item, "why": reason }));
            }
            ctx.printer.value(&json!({ "file": file, "files": files, "missing": entries }))?;
        } else {
            ctx.printer.line(&file)?;
        }
    }
    if is_piped || !ctx.printer.is_json() {
        for [server, item, reason] in &missing {
            eprintln!("zkctl: not collected from {server}: {item}: {reason}");
        }
    }

    if archive.sources.iter().all(|source| source.files.is_empty() && source.mode.is_none()) {
        return fail_with(
            exit::UNREACHABLE,
            "debug bundle: no server answered; specify the servers with -s and --admin",
        );
    }
    Ok(())
}

/// Returns the archive's default base name, which is also the name of its top-level directory.
fn archive_name(time: Timestamp) -> String {
    format!("zk-debug-{}", time.strftime("%Y%m%dT%H%M%SZ"))
}

fn save(path: &Path, bytes: &[u8]) -> Result<()> {
    write_file(path, bytes, FileAccess::PRIVATE, IfExists::Fail).map_err(|error| {
        let remedy = match error.kind() {
            ErrorKind::AlreadyExists => "remove it, or choose another file",
            _ => "choose another file, or use - for standard output",
        };
        CommandFailure::failed(format!("debug bundle {}: {error}; {remedy}", path.display()))
    })
}

impl DebugBundle {
    fn dir_name(&self, index: usize) -> String {
        let PortDiagnostics { kind, address, .. } = &self.sources[index];
        let sanitize =
            |c: char| if c.is_ascii_alphanumeric() || ".-".contains(c) { c } else { '_' };
        let address: String = address.chars().take(ADDRESS_CHARS_MAX).map(sanitize).collect();
        format!("{}-{}-{}", index + 1, kind.name(), address.trim_matches('_'))
    }

    /// Returns the path and contents of each collected file.
    fn files(&self) -> impl Iterator<Item = (String, &str)> {
        self.sources.iter().enumerate().flat_map(move |(index, source)| {
            let files = source.files.iter();
            files.map(move |(name, text)| {
                (format!("{}/{name}", self.dir_name(index)), text.as_str())
            })
        })
    }

    /// Returns `[server, item, reason]` for each item that could not be collected.
    fn missing(&self) -> Vec<[&str; 3]> {
        let items = self.sources.iter().flat_map(|source| {
            source.missing.iter().map(|(item, reason)| [source.address.as_str(), item, reason])
        });
        items.collect()
    }

    fn index(&self) -> String {
        let sources = self.sources.iter().enumerate();
        let ports = sources.filter(|(_, source)| source.kind != DiagnosticsSource::Membership);
        let rows = ports.map(|(index, source)| {
            let dir_name = (!source.files.is_empty()).then(|| self.dir_name(index));
            let mode = source.mode.as_ref().map(ReportedMode::name);
            vec![json!(source.address), json!(mode), json!(dir_name), json!(source.version)]
        });

        let mut text = format!(
            "Made by zkctl {} at {}.\n\n\
             The files contain no passwords or znode data. They do contain host names, user\n\
             names, client addresses and znode paths. Settings, logs and slow requests were\n\
             collected only from the admin ports listed below.\n\n{}\nNot collected:\n",
            env!("CARGO_PKG_VERSION"),
            self.time.strftime("%Y-%m-%d %H:%M:%S UTC"),
            table(&["address", "mode", "directory", "version"], &rows.collect::<Vec<_>>()),
        );

        let missing = self.missing();
        for [server, item, reason] in &missing {
            text.push_str(&format!("  {server}: {item}: {reason}\n"));
        }
        if missing.is_empty() {
            text.push_str("  nothing\n");
        }
        text
    }

    fn encode(&self, is_uncompressed: bool) -> io::Result<Vec<u8>> {
        let root = archive_name(self.time);
        let mtime_s = self.time.as_second().max(0) as u64;
        let mut bytes = Vec::new();
        tar::append(&mut bytes, &format!("{root}/index.txt"), self.index().as_bytes(), mtime_s)?;
        for (name, text) in self.files() {
            tar::append(&mut bytes, &format!("{root}/{name}"), text.as_bytes(), mtime_s)?;
        }
        tar::finish(&mut bytes)?;
        if is_uncompressed {
            return Ok(bytes);
        }

        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&bytes)?;
        encoder.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_address_gives_a_plain_name_that_fits() {
        let files = vec![("configuration.json", String::new())];
        let source = PortDiagnostics {
            kind: DiagnosticsSource::ClientPort,
            address: "/../ä".repeat(99),
            files,
            ..PortDiagnostics::default()
        };
        let archive = DebugBundle { time: Timestamp::now(), sources: vec![source; 1000] };
        assert!(archive.files().all(|(name, _)| name.is_ascii() && name.split('/').count() == 2));
        assert_eq!(archive.encode(true).unwrap().len() % 512, 0);
    }
}
