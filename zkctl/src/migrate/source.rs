//! Apache's server on this host: its settings, its directories and its address. Changes nothing.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::files;
use super::newest::Program;
use super::plan::Found;
use super::running::Running;
use super::scripts::Scripts;
use crate::context::Context;
use crate::failure::{Failure, Result, exit};
use crate::fourletter::{Answer, ask, ask_plain, fields, zxid};
use crate::host::{self, of_file};

/// What Debian's init script reads besides the folder of settings.
const DEBIAN_DEFAULTS: &str = "/etc/default/zookeeper";

/// The scripts beside zoo.cfg that set JVM options, in the order in which they run: Debian's, then
/// those of Apache's bin/zkEnv.sh.
pub const SCRIPTS: [&str; 3] = ["environment", "zookeeper-env.sh", "java.env"];

/// Time limit for one answer.
pub const ANSWER: Duration = Duration::from_secs(3);

/// Apache's server as it was found.
pub struct Source {
    pub found: Found,
    pub data: PathBuf,
    pub log: PathBuf,
    pub id: Option<i64>,
    dynamic: Option<PathBuf>,
    pub address: String,
    /// All client ports require TLS, so `srvr` is sent with zkctl's TLS options.
    tls_alone: bool,
    /// The process, when it runs.
    pid: Option<u32>,
}

/// Reads the scripts in a settings directory.
fn scripts_of(folder: &Path) -> Result<Scripts> {
    let mut scripts = Scripts::new(&folder.display().to_string());
    let mut files: Vec<PathBuf> = SCRIPTS.iter().map(|name| folder.join(name)).collect();
    if folder.starts_with("/etc/zookeeper") {
        // Read after Debian's other file, so that it wins.
        files.insert(1, PathBuf::from(DEBIAN_DEFAULTS));
    }
    for file in files {
        match std::fs::read(&file) {
            // Comments may be in any encoding.
            Ok(text) => {
                scripts.read(&file.display().to_string(), &String::from_utf8_lossy(&text));
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(of_file(&file, &error)),
        }
    }
    Ok(scripts)
}

/// The fields of `srvr` that a migration uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Srvr {
    pub mode: String,
    pub znodes: Option<u64>,
    pub zxid: Option<i64>,
    pub program: Program,
    /// Such as `3.8.0`.
    pub release: String,
}

impl Srvr {
    /// Parses the answer to `srvr`; `None` if the server does not serve.
    pub fn parse(answer: Answer) -> Option<Srvr> {
        let Answer::Text(text) = answer else { return None };
        let fields = fields(&text);
        let znodes = fields.get("Node count").and_then(|count| count.parse().ok());
        let version = fields.get("Zookeeper version").map_or("", String::as_str);
        let program = if version.contains("zk-agent") { Program::ZkAgent } else { Program::Apache };
        let release = version.chars().take_while(|it| it.is_ascii_digit() || *it == '.').collect();
        Some(Srvr {
            mode: fields.get("Mode")?.clone(),
            znodes,
            zxid: zxid(&fields),
            program,
            release,
        })
    }

    /// Refuses a member beside which zk-agent cannot serve. The files of any release can be read.
    pub fn check_release(&self, address: &str) -> Result<()> {
        let numbers: Vec<u32> = self.release.split('.').map_while(|it| it.parse().ok()).collect();
        let why = match numbers[..] {
            _ if self.program == Program::ZkAgent || self.mode == "standalone" => return Ok(()),
            [3, 9, 3, ..] => "can lose txns when it catches up (ZOOKEEPER-4925)",
            [3, ..5, ..] | [3, 5, ..5, ..] => "cannot be in one ensemble with zk-agent",
            _ => return Ok(()),
        };
        let what = format!(
            "{address} runs release {}, which {why}; upgrade Apache's servers first, or stop all \
             members and migrate each with --force",
            self.release
        );
        Err(Failure::new(exit::NO, what))
    }
}

impl Source {
    /// Reads what is at `--conf`.
    pub fn read(conf: &Path) -> Result<Source> {
        let (file, folder) = match conf.is_dir() {
            true => (conf.join("zoo.cfg"), conf.to_owned()),
            false => (conf.to_owned(), conf.parent().unwrap_or(Path::new(".")).to_owned()),
        };
        let config = host::read(&file)?;
        let running = Running::find(&file);
        let mut found = match &running {
            Some(running) => Found::parse(&config, Scripts::default(), Some(&running.options))?,
            None => Found::parse(&config, scripts_of(&folder)?, None)?,
        };
        if let Some(started_in) = running.as_ref().and_then(|running| running.folder.as_ref()) {
            files::complete(&mut found, started_in);
        }
        let Some(data) = found.value("dataDir").map(PathBuf::from) else {
            let what = format!("{} has no dataDir; give the server's zoo.cfg", file.display());
            return Err(Failure::new(exit::FAILED, what));
        };
        let log = found.value("dataLogDir").map_or_else(|| data.clone(), PathBuf::from);
        let dynamic = match found.value("dynamicConfigFile") {
            Some(path) => {
                let started_in = running.as_ref().and_then(|running| running.folder.as_ref());
                let there = started_in.map(|started_in| started_in.join(path));
                match there.filter(|path| path.is_file()) {
                    Some(path) => Some(path),
                    None => host::dynamic_file(Path::new(path), &folder)?,
                }
            }
            None => None,
        };
        if let Some(path) = &dynamic {
            found.dynamic = Some(host::read(path)?);
        }
        // In Debian's package myid is a link into /etc, and contains instructions instead of a
        // number.
        let id = std::fs::read_to_string(data.join("myid")).unwrap_or_default();
        let id = id.trim_start_matches('\u{feff}').lines().next();
        let id = id.and_then(|line| line.trim().parse().ok());
        if id.is_none() && found.is_member() {
            let file = data.join("myid");
            let what = format!(
                "migrate: {}: holds no number; write this server's id (N of server.N) into it",
                file.display()
            );
            return Err(Failure::new(exit::NO, what));
        }
        let (address, tls_alone) = found.address(id);
        let pid = running.map(|running| running.pid);
        Ok(Source { found, data, log, id, dynamic, address, tls_alone, pid })
    }

    /// Asks the server at this address, Apache's or zk-agent.
    pub fn srvr(&self) -> Option<Srvr> {
        let ask = if self.tls_alone { ask } else { ask_plain };
        Srvr::parse(ask(&self.address, "srvr", ANSWER))
    }

    /// Checks that zkctl can reach the new server: without an answer the migration would be undone.
    pub fn may_be_asked(&self, ctx: &Context<'_>) -> Result<()> {
        if !self.tls_alone || ctx.target.tls.is_some() {
            return Ok(());
        }
        let what = format!(
            "migrate: {} accepts only TLS; give --ca, --cert and, for a certificate without this \
             address, --any-name",
            self.address
        );
        Err(Failure::usage(what))
    }

    /// Notes and warnings for the operator.
    pub fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        for path in [&self.data, &self.log] {
            if path.starts_with("/tmp") || path.starts_with("/var/tmp") {
                let what =
                    "a reboot or a cleaner may empty it; the data will be copied to a safe place";
                remarks.push(format!("{}: {what}", path.display()));
                break;
            }
        }
        if let Some(pid) = self.pid {
            remarks.push(format!("the Java options are taken from the running process {pid}"));
        }
        if let Some(path) = &self.dynamic {
            remarks.push(format!("the members come from {}", path.display()));
        }
        if !self.data.join("version-2").is_dir() {
            remarks.push(format!("{}: no version-2: there is no data yet", self.data.display()));
        }
        remarks
    }

    /// The path of zk-agent's dynamic file, which ends with its version.
    pub fn dynamic_to(&self, to: &Path) -> Option<PathBuf> {
        let name = self.dynamic.as_ref()?.file_name()?.to_string_lossy().into_owned();
        let version = name.rsplit_once('.').map_or("", |(_, version)| version);
        let version = if u64::from_str_radix(version, 16).is_ok() { version } else { "0" };
        Some(PathBuf::from(format!("{}.dynamic.{version}", to.display())))
    }
}
