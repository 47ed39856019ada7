//! The `context` commands. A context stores an ensemble's addresses and credentials under a name.
//!
//! A missing or unreadable context is always an error. zkctl never falls back to other servers.

mod file;

use std::path::Path;

use serde_json::json;

use crate::base::failure::{CommandFailure, Result, misuse};
use crate::base::quoting;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;
use file::{ContextsFile, ValueKind};
pub use file::{KEYS, is_job_key};

/// The default of `--dir`, which is relative to the current directory.
const DEFAULT_CA_DIR: &str = "zk-tls";

/// A list of global options, as pairs of long name and value.
pub type ContextOptions = Vec<(String, String)>;

/// Manages named contexts.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum ContextCommand {
    /// List the contexts
    #[command(alias = "ls")]
    List,
    /// Create or update a context from --servers, --admin, --auth and the security options
    Set(SetContextArgs),
    /// Set the default context
    Use(UseContextArgs),
    /// Remove a context
    #[command(alias = "rm")]
    Remove(RemoveContextArgs),
}

/// Creates or changes a context.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(after_help = "Example: zkctl context set prod --servers zk1:2281,zk2:2281 --ca ca.pem")]
pub struct SetContextArgs {
    /// The name of the context
    pub name: String,
    /// Remove this option from the context
    #[arg(long, value_name = "OPTION")]
    pub unset: Vec<String>,
    /// The remote shell for the commands that use SSH
    #[arg(long, value_name = "COMMAND")]
    pub ssh: Option<String>,
    /// Let those commands use passwordless sudo to become root on each host
    #[arg(long)]
    pub sudo: bool,
    /// The directory that holds the CA, for zkctl ensemble
    #[arg(long, value_name = "DIR")]
    pub dir: Option<String>,
    /// The global options that were given on the command line.
    #[arg(skip)]
    pub options: ContextOptions,
}

impl SetContextArgs {
    /// Returns the value that the command line gives a key.
    fn option(&self, key: &str) -> Option<&str> {
        self.options.iter().find(|(given, _)| given == key).map(|(_, value)| value.as_str())
    }
}

/// Sets the default context.
#[derive(Clone, Debug, clap::Args)]
pub struct UseContextArgs {
    /// The name of the context
    #[arg(required_unless_present = "none")]
    pub name: Option<String>,
    /// Clear the default context
    #[arg(long, conflicts_with = "name")]
    pub none: bool,
}

/// Removes a context.
#[derive(Clone, Debug, clap::Args)]
pub struct RemoveContextArgs {
    /// The name of the context
    pub name: String,
}

/// Returns the name and options of the given context. If `name` is `None`, this uses the default
/// context, if there is one.
pub fn load_context(name: Option<&str>) -> Result<Option<(String, ContextOptions)>> {
    if name.is_none() && !file::is_expected() {
        return Ok(None);
    }

    let file = ContextsFile::load(false)?;
    let Some(name) = name.or(file.current.as_ref().map(|entry| &*entry.value)) else {
        return Ok(None);
    };
    let option = |entry: &file::ContextEntry| {
        let value = map_path(&entry.key, &entry.value, |path| file.resolve(path));
        (entry.key.clone(), value)
    };
    let section = file.section(name)?;
    Ok(Some((name.to_owned(), section.entries.iter().map(option).collect())))
}

/// Returns the `--dir` for a job whose context has the directory `saved`.
pub fn job_directory(saved: &str) -> &str {
    let path = Path::new(saved);
    if path.ends_with(DEFAULT_CA_DIR) && has_local_ca() && !is_local_ca_dir(path) {
        print_notice(&format!(
            "warning: this job uses the context's directory {saved}, not ./{DEFAULT_CA_DIR}; to \
             choose, add --dir to the job or to zkctl context set"
        ));
    }
    // A relative path keeps the jobs' messages short.
    let cwd = std::env::current_dir().unwrap_or_default();
    let relative = path.strip_prefix(cwd).ok().and_then(Path::to_str);
    relative.filter(|relative| !relative.is_empty()).unwrap_or(saved)
}

/// Returns whether the default directory has a CA that can issue certificates.
fn has_local_ca() -> bool {
    Path::new(DEFAULT_CA_DIR).join("ca.key").exists()
}

fn is_local_ca_dir(dir: &Path) -> bool {
    dir.canonicalize().is_ok_and(|dir| Path::new(DEFAULT_CA_DIR).canonicalize().ok() == Some(dir))
}

/// Returns whether a context with this name exists and has different values for these options.
pub fn conflicts(name: &str, options: &ContextOptions) -> Result<bool> {
    let file = ContextsFile::load(true)?;
    let Ok(section) = file.section(name) else { return Ok(false) };
    Ok(options
        .iter()
        .any(|(key, value)| section.get(key).is_none_or(|entry| entry.value != *value)))
}

/// Changes a context's servers. The file keeps its owner and mode, because others may use it.
pub fn set_servers(name: &str, servers: &str) -> Result<()> {
    let options = vec![("servers".to_owned(), servers.to_owned())];
    let args = SetContextArgs { name: name.to_owned(), options, ..SetContextArgs::default() };
    let file = ContextsFile::load(false)?;
    file.save_keeping_access(&changed_lines(&file, &args)?)
}

/// Returns the entries that make a context remember the options of a job.
pub fn job_options(ssh: Option<&str>, sudo: bool, dir: Option<&str>) -> ContextOptions {
    let options = [("ssh", ssh), ("sudo", sudo.then_some("true")), ("dir", dir)].into_iter();
    options.filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned()))).collect()
}

/// Saves a context, which becomes the default if there is none. Returns whether it is the default.
pub fn save(name: &str, options: ContextOptions) -> Result<bool> {
    let args = SetContextArgs { name: name.to_owned(), options, ..SetContextArgs::default() };
    set(&ContextsFile::load(true)?, &args)?;
    let file = ContextsFile::load(false)?;
    if file.current.is_some() {
        return Ok(is_current(&file, name));
    }
    set_current(&file, Some(name))?;
    Ok(true)
}

/// Formats an option as a command-line argument. Returns `None` for a flag that is turned off.
pub fn to_argument(key: &str, value: &str) -> Option<String> {
    match file::kind_of(key) {
        Ok(ValueKind::Switch) => (value == "true").then(|| format!("--{key}")),
        _ => Some(format!("--{key}={value}")),
    }
}

/// Applies `change` to the file path in an option's value. Other values are returned unchanged.
fn map_path(key: &str, value: &str, change: impl Fn(&str) -> String) -> String {
    match (key, value.split_once(':')) {
        ("auth", Some((scheme, credential)))
            if credential.starts_with('@') && credential != "@-" =>
        {
            format!("{scheme}:@{}", change(&credential[1..]))
        }
        _ if file::kind_of(key) == Ok(ValueKind::Path) => change(value),
        _ => value.to_owned(),
    }
}

pub fn run(ctx: &mut CommandContext, command: &ContextCommand) -> Result<()> {
    let file = ContextsFile::load(true)?;
    match command {
        ContextCommand::List => list(ctx, &file),
        _ if ctx.cwd.is_some() => {
            misuse("context: contexts cannot be changed in the shell; exit the shell first")
        }
        ContextCommand::Set(args) => set(&file, args),
        ContextCommand::Use(args) => set_current(&file, args.name.as_deref()),
        ContextCommand::Remove(args) => remove(&file, &args.name),
    }
}

fn is_current(file: &ContextsFile, name: &str) -> bool {
    file.current.as_ref().is_some_and(|entry| entry.value == name)
}

/// Lists the contexts. Values other than `servers` are omitted, because they may be passwords.
fn list(ctx: &mut CommandContext, file: &ContextsFile) -> Result<()> {
    let rows = file.sections.iter().map(|section| {
        let keys = section.entries.iter().map(|entry| &entry.key).filter(|key| *key != "servers");
        vec![
            json!(section.name),
            json!(is_current(file, &section.name)),
            json!(section.get("servers").map(|entry| &entry.value)),
            json!(keys.collect::<Vec<_>>()),
        ]
    });
    ctx.printer.rows(&["name", "current", "servers", "options"], rows.collect())
}

fn set(file: &ContextsFile, args: &SetContextArgs) -> Result<()> {
    let mut args = args.clone();
    let moves_dir = moves_to_local_ca(file, &args);
    if moves_dir {
        args.options.push(("dir".to_owned(), DEFAULT_CA_DIR.to_owned()));
    }
    file.save(&changed_lines(file, &args)?)?;
    if moves_dir {
        print_notice(&format!(
            "the jobs of {} now use ./{DEFAULT_CA_DIR} too; to choose another directory, add --dir",
            args.name
        ));
    }
    if let Some(path) = args.option("ssh").and_then(find_relative_path) {
        print_notice(&format!(
            "warning: the saved --ssh has the relative path {path}, so jobs work only in this \
             directory; to change that, give zkctl context set an --ssh with an absolute path"
        ));
    }
    Ok(())
}

/// Returns whether a context's `ca` moves from the default directory that its jobs use to the one
/// in the current directory. Jobs that stayed behind would renew certificates in the wrong copy.
fn moves_to_local_ca(file: &ContextsFile, args: &SetContextArgs) -> bool {
    let saved = |key| Some(file.resolve(&file.section(&args.name).ok()?.get(key)?.value));
    let (Some(new_ca), Some(old_ca), Some(old_dir)) =
        (args.option("ca"), saved("ca"), saved("dir"))
    else {
        return false;
    };
    let old_dir = Path::new(&old_dir);
    let is_chosen = args.option("dir").is_some() || args.unset.iter().any(|key| key == "dir");
    let was_default =
        old_dir.ends_with(DEFAULT_CA_DIR) && Path::new(&old_ca).parent() == Some(old_dir);
    !is_chosen
        && was_default
        && has_local_ca()
        && !is_local_ca_dir(old_dir)
        && Path::new(new_ca).parent().is_some_and(is_local_ca_dir)
}

/// Returns a word of a shell command that names a file relative to the current directory.
fn find_relative_path(command: &str) -> Option<String> {
    let words = quoting::split(command).ok()?;
    // The shell looks for a program without a slash in `PATH`.
    let program = words.first().filter(|program| program.contains('/'));
    let values = program.into_iter().chain(words.iter().skip(1)).map(|word| {
        // A path may be attached to its option, as in `-ikey` or `-oIdentityFile=key`.
        let attached = word.strip_prefix('-').and_then(|option| option.get(1..));
        word.split_once('=').map(|(_, value)| value).or(attached).unwrap_or(word)
    });
    let mut relative = values.filter(|value| Path::new(value).is_relative());
    relative.find(|value| Path::new(value).is_file()).map(str::to_owned)
}

/// Returns the file's lines after a context has been created or changed.
fn changed_lines(file: &ContextsFile, args: &SetContextArgs) -> Result<Vec<String>> {
    let usage_error =
        |reason: String| CommandFailure::usage(format!("context set {}: {reason}", args.name));
    file::check_name(&args.name).map_err(usage_error)?;
    for key in &args.unset {
        file::kind_of(key).map_err(usage_error)?;
    }

    let absolute = |path: &str| match std::path::absolute(path) {
        Ok(resolved) if !path.starts_with("~/") => resolved.to_string_lossy().into_owned(),
        _ => path.to_owned(),
    };
    let mut added = Vec::new();
    for (key, value) in &args.options {
        file::check_value(key, value).map_err(usage_error)?;
        added.push(file::format_entry(key, &map_path(key, value, absolute)));
    }

    let is_given = |key: &str| args.option(key).is_some();
    let old = file.section(&args.name).ok();
    if !is_given("servers") && (old.is_none() || args.unset.iter().any(|key| key == "servers")) {
        return Err(usage_error("a context needs servers; specify --servers host:port".to_owned()));
    }

    let mut lines = file.lines.clone();
    match old {
        Some(_) if args.options.is_empty() && args.unset.is_empty() => {
            return Err(usage_error(
                "nothing to change; specify an option such as --servers".to_owned(),
            ));
        }
        Some(section) => {
            lines.splice(section.end()..section.end(), added);
            for entry in section.entries.iter().rev() {
                if is_given(&entry.key) || args.unset.contains(&entry.key) {
                    lines.remove(entry.line_index);
                }
            }
        }
        None => {
            if lines.last().is_some_and(|last| !last.is_empty()) {
                lines.push(String::new());
            }
            lines.push(format!("[{}]", args.name));
            lines.extend(added);
        }
    }
    Ok(lines)
}

fn set_current(file: &ContextsFile, name: Option<&str>) -> Result<()> {
    let section = name.map(|name| file.section(name)).transpose()?;
    let mut lines = file.lines.clone();
    let old = file.current.as_ref().map_or(0..0, |entry| entry.line_index..entry.line_index + 1);
    lines.splice(old, section.map(|section| file::format_entry("current", &section.name)));
    file.save(&lines)?;

    for variable in ["ZKCTL_CONTEXT", "ZKCTL_SERVERS"] {
        if std::env::var(variable).is_ok_and(|value| !value.trim().is_empty()) {
            print_notice(&format!("{variable} is set and takes precedence; unset it"));
        }
    }
    Ok(())
}

fn remove(file: &ContextsFile, name: &str) -> Result<()> {
    let section = file.section(name)?;
    if is_current(file, name) {
        // Without this check, later commands would silently connect to the default server.
        return misuse(format!(
            "context remove {name}: this is the current context; first run `zkctl context use` \
             with another name or with --none"
        ));
    }

    let mut lines = file.lines.clone();
    let follows_blank_line = lines[..section.line_index].last().is_some_and(String::is_empty);
    let start = if follows_blank_line { section.line_index - 1 } else { section.line_index };
    lines.drain(start..section.end());
    file.save(&lines)
}
