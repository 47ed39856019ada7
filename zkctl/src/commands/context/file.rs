//! Locates, parses and saves the contexts file. Edits preserve the user's comments.
//!
//!     current = prod
//!     [prod]
//!     servers = zk1:2281,zk2:2281
//!     ca = prod/ca.pem
//!
//! An ambiguous line is an error, so that a command never reaches the wrong ensemble. Error
//! messages do not quote values, which may be passwords.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use zk_config::text;

use crate::base::durable_file::{FileAccess, IfExists, create_dirs, parent, write_file};
use crate::base::duration;
use crate::base::failure::{CommandFailure, Result, misuse};
use crate::base::host::file_failure;
use crate::base::suggest::nearest;
use crate::session::client_session::addresses;

/// The environment variable that overrides the file's location.
const PATH_VARIABLE: &str = "ZKCTL_CONFIG";

/// The type of a key's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueKind {
    /// Text that is passed on unchanged.
    Text,
    /// A file path.
    Path,
    /// Either `true` or `false`.
    Switch,
}

/// The keys of a context, which are the names of global options.
pub const KEYS: [(&str, ValueKind); 17] = [
    ("servers", ValueKind::Text),
    ("admin", ValueKind::Text),
    ("session-timeout", ValueKind::Text),
    ("auth", ValueKind::Text),
    ("tls", ValueKind::Switch),
    ("ca", ValueKind::Path),
    ("ca-password-file", ValueKind::Path),
    ("cert", ValueKind::Path),
    ("key", ValueKind::Path),
    ("key-password-file", ValueKind::Path),
    ("any-name", ValueKind::Switch),
    ("user", ValueKind::Text),
    ("password-file", ValueKind::Path),
    ("kerberos", ValueKind::Switch),
    ("keytab", ValueKind::Path),
    ("principal", ValueKind::Text),
    ("service", ValueKind::Text),
];

/// The keys of a context that are options of the commands that use SSH.
const JOB_KEYS: [(&str, ValueKind); 3] =
    [("ssh", ValueKind::Text), ("sudo", ValueKind::Switch), ("dir", ValueKind::Path)];

/// May precede an entry with one of the [`JOB_KEYS`], in files that releases up to 0.4.0 have written.
const JOB_PREFIX: &str = "#:";

/// Returns whether `key` is one of the [`JOB_KEYS`].
pub fn is_job_key(key: &str) -> bool {
    JOB_KEYS.iter().any(|(job_key, _)| *job_key == key)
}

/// A `key = value` line.
#[derive(Clone, Debug)]
pub struct ContextEntry {
    /// One of [`KEYS`] or [`JOB_KEYS`], or `current`.
    pub key: String,
    /// The value without any surrounding quotes.
    pub value: String,
    /// The zero-based line number in the file.
    pub line_index: usize,
}

/// A `[name]` heading and its entries, which together define one context.
#[derive(Clone, Debug)]
pub struct ContextSection {
    /// The context's name, which is unique within the file.
    pub name: String,
    /// The zero-based line number of the heading.
    pub line_index: usize,
    /// The context's options, which always include `servers`.
    pub entries: Vec<ContextEntry>,
}

/// A parsed contexts file.
#[derive(Clone, Debug, Default)]
pub struct ContextsFile {
    /// The path of the file, which may not exist yet.
    pub path: PathBuf,
    /// The original lines, including comments.
    pub lines: Vec<String>,
    /// The entry that selects the default context.
    pub current: Option<ContextEntry>,
    /// The contexts in the order in which they appear.
    pub sections: Vec<ContextSection>,
}

/// Returns the path in an environment variable, unless the variable is unset or empty.
fn path_from_env(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Returns the path of the contexts file, or `None` if the user has no home directory.
fn file_path() -> Option<PathBuf> {
    if let Some(path) = path_from_env(PATH_VARIABLE) {
        return Some(path);
    }
    let config_dir = match path_from_env("XDG_CONFIG_HOME") {
        Some(dir) => dir,
        None => path_from_env("HOME")?.join(".config"),
    };
    Some(config_dir.join("zkctl/contexts"))
}

/// Returns whether the contexts file exists or has been specified in the environment.
pub fn is_expected() -> bool {
    path_from_env(PATH_VARIABLE).is_some()
        || file_path().is_some_and(|path| path.symlink_metadata().is_ok())
}

/// Returns the type of a key's value, or an error message if the key is unknown.
pub fn kind_of(key: &str) -> std::result::Result<ValueKind, String> {
    let keys = [&KEYS[..], &JOB_KEYS].concat();
    let names: Vec<_> = keys.iter().map(|(name, _)| *name).collect();
    let known = keys.iter().find(|(name, _)| *name == key).map(|(_, kind)| *kind);
    known.ok_or_else(|| match nearest(key, names.iter().copied()) {
        Some(suggestion) => format!("unknown key {key:?}; did you mean {suggestion}?"),
        None => format!("unknown key; valid keys are {}", names.join(", ")),
    })
}

pub fn check_name(name: &str) -> std::result::Result<(), String> {
    if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c)) {
        return Err("a context name must consist of letters, digits, '-', '_' and '.'".to_owned());
    }
    Ok(())
}

/// Checks that `key` is known and that `value` is valid for it.
pub fn check_value(key: &str, value: &str) -> std::result::Result<(), String> {
    let checked = match (key, kind_of(key)?) {
        _ if value.trim().is_empty() => Err("the value is empty".to_owned()),
        _ if value.contains(char::is_control) => {
            Err("the value contains a control character".into())
        }
        ("servers", _) => addresses(value).map(drop).map_err(|failure| failure.message),
        ("session-timeout", _) => duration::millis(value).map(drop),
        ("auth", _) if !value.contains(':') => Err("expected scheme:auth".to_owned()),
        (_, ValueKind::Switch) if !matches!(value, "true" | "false") => {
            Err("expected true or false".to_owned())
        }
        _ => Ok(()),
    };
    checked.map_err(|reason| format!("{key}: {reason}"))
}

/// Formats a `key = value` line, quoting the value if necessary.
pub fn format_entry(key: &str, value: &str) -> String {
    if unquoted(value.trim()) == Ok(value) {
        format!("{key} = {value}")
    } else {
        format!("{key} = \"{value}\"")
    }
}

impl ContextsFile {
    /// Reads the user's contexts file. With `allow_missing`, a missing file is treated as empty.
    pub fn load(allow_missing: bool) -> Result<ContextsFile> {
        let Some(path) = file_path() else {
            return misuse(format!("cannot locate the contexts file; set HOME or {PATH_VARIABLE}"));
        };
        let usage_error =
            |reason: &str| CommandFailure::usage(format!("{}: {reason}", path.display()));
        match text::read(&path) {
            Ok(text) => ContextsFile::parse(&path, &text),
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                Err(usage_error(&error.to_string()))
            }
            Err(error) if error.kind() != ErrorKind::NotFound => Err(file_failure(&path, &error)),
            Err(_) if allow_missing => ContextsFile::parse(&path, ""),
            Err(_) => Err(usage_error(
                "the contexts file does not exist; create it with zkctl context set",
            )),
        }
    }

    /// Parses the contents of the file at `path`. Errors include the line number.
    pub fn parse(path: &Path, text: &str) -> Result<ContextsFile> {
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let lines = text.lines().map(str::to_owned).collect();
        let mut file = ContextsFile { path: path.to_owned(), lines, ..ContextsFile::default() };

        let usage_error = |line_index: usize, reason: String| {
            CommandFailure::usage(format!("{}:{}: {reason}", path.display(), line_index + 1))
        };
        for (line_index, line) in text.lines().enumerate() {
            file.parse_line(line_index, line.trim())
                .map_err(|reason| usage_error(line_index, reason))?;
        }

        match file.sections.iter().find(|section| section.get("servers").is_none()) {
            None => Ok(file),
            Some(ContextSection { name, line_index, .. }) => Err(usage_error(
                *line_index,
                format!("context {name} has no servers; add the line `servers = host:port`"),
            )),
        }
    }

    fn parse_line(&mut self, line_index: usize, line: &str) -> std::result::Result<(), String> {
        let duplicate =
            |subject: &str, first: usize| format!("{subject} is already on line {}", first + 1);
        let job_entry = line.strip_prefix(JOB_PREFIX).filter(|entry| {
            !self.sections.is_empty()
                && !self.is_in_disabled_context(line_index)
                && entry.split_once('=').is_some_and(|(key, _)| is_job_key(key.trim()))
        });
        let line = job_entry.unwrap_or(line);
        if line.is_empty() || line.starts_with(['#', ';']) {
            return Ok(());
        }

        if let Some(rest) = line.strip_prefix('[') {
            let name = rest
                .strip_suffix(']')
                .ok_or("a [name] section header must be on a line of its own")?;
            let name = unquoted(name.trim())?;
            check_name(name)?;
            if let Some(first) = self.sections.iter().find(|section| section.name == name) {
                return Err(duplicate(&format!("context {name}"), first.line_index));
            }
            let name = name.to_owned();
            self.sections.push(ContextSection { name, line_index, entries: Vec::new() });
            return Ok(());
        }

        let (key, value) = line.split_once('=').ok_or("expected [name] or key = value")?;
        let key = key.trim();
        let value = unquoted(value.trim())?;
        let entry = ContextEntry { key: key.to_owned(), value: value.to_owned(), line_index };
        match (self.sections.last_mut(), key) {
            (None, "current") => match self.current.replace(entry) {
                Some(first) => Err(duplicate(key, first.line_index)),
                None => Ok(()),
            },
            (None, _) => Err(
                "only `current = NAME` may come before the first [name] section; move this line \
                 into a section"
                    .to_owned(),
            ),
            (Some(_), "current") => {
                Err("`current = NAME` must come before the first [name] section".to_owned())
            }
            (Some(section), _) => {
                check_value(key, value)?;
                if key != "auth"
                    && let Some(first) = section.get(key)
                {
                    return Err(duplicate(key, first.line_index));
                }
                section.entries.push(entry);
                Ok(())
            }
        }
    }

    /// Returns whether a line belongs to a context that has been commented out. Its job options
    /// already looked like comments, and must not join the context above.
    fn is_in_disabled_context(&self, line_index: usize) -> bool {
        let uncommented =
            |index: usize| self.lines[index].trim().trim_start_matches(['#', ';']).trim_start();
        let is_heading =
            |index| uncommented(index).starts_with('[') && uncommented(index).ends_with(']');
        let is_servers_entry = |index| {
            uncommented(index).split_once('=').is_some_and(|(key, _)| key.trim() == "servers")
        };
        // Without servers of its own, a bracketed comment is only a title.
        let is_disabled_heading = |index| {
            let below = index + 1..self.lines.len();
            is_heading(index) && below.take_while(|next| !is_heading(*next)).any(is_servers_entry)
        };
        // A context without servers is still incomplete, so the comment is only an earlier name.
        self.sections.last().is_some_and(|section| {
            section.get("servers").is_some() && (section.end()..line_index).any(is_disabled_heading)
        })
    }

    /// Looks up a context by name. If it does not exist, the error suggests a similar name.
    pub fn section(&self, name: &str) -> Result<&ContextSection> {
        self.sections.iter().find(|section| section.name == name).ok_or_else(|| {
            let remedy = match nearest(name, self.sections.iter().map(|section| &*section.name)) {
                Some(suggestion) => format!("did you mean {suggestion}?"),
                None => "see zkctl context list".to_owned(),
            };
            let file = self.path.display();
            CommandFailure::usage(format!("no context {name:?} in {file}; {remedy}"))
        })
    }

    /// Expands a leading `~/`, and resolves a relative path against this file's directory.
    pub fn resolve(&self, path: &str) -> String {
        let resolved = match (path.strip_prefix("~/"), path_from_env("HOME")) {
            (Some(rest), Some(home)) => home.join(rest),
            _ => self.path.with_file_name("").join(path),
        };
        resolved.to_string_lossy().into_owned()
    }

    /// Atomically replaces the file's contents with `lines`. Only the owner can read the new file.
    pub fn save(&self, lines: &[String]) -> Result<()> {
        self.save_with(lines, FileAccess::PRIVATE)
    }

    /// Like [`Self::save`], but keeps the owner and mode of the existing file.
    pub fn save_keeping_access(&self, lines: &[String]) -> Result<()> {
        let existing =
            std::fs::metadata(&self.path).map_err(|error| file_failure(&self.path, &error))?;
        self.save_with(lines, FileAccess::Like(&existing))
    }

    fn save_with(&self, lines: &[String], access: FileAccess<'_>) -> Result<()> {
        let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
        ContextsFile::parse(&self.path, &text)?;
        // If the path is a symbolic link, replace its target and keep the link.
        let path = std::fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone());
        create_dirs(parent(&path), 0o700)
            .and_then(|()| write_file(&path, text.as_bytes(), access, IfExists::Replace))
            .map_err(|error| file_failure(&path, &error))
    }
}

impl ContextSection {
    /// Returns the first entry with this key.
    pub fn get(&self, key: &str) -> Option<&ContextEntry> {
        self.entries.iter().find(|entry| entry.key == key)
    }

    /// Returns the index of the line after the last entry.
    pub fn end(&self) -> usize {
        self.entries.last().map_or(self.line_index, |entry| entry.line_index) + 1
    }
}

/// Strips the quotes around a value, if it has any. Escape sequences are not supported.
fn unquoted(value: &str) -> std::result::Result<&str, &'static str> {
    let has_comment = [" #", "\t#", " ;", "\t;"].iter().any(|mark| value.contains(mark));
    match value.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            value[1..].strip_suffix(quote).ok_or("the line must end with the closing quote")
        }
        Some('“' | '”' | '„' | '‘' | '’') => {
            Err("replace the typographic quotes with straight double quotes (\")")
        }
        _ if has_comment => Err(
            "a comment needs a line of its own; if # or ; is part of the value, quote the value",
        ),
        _ => Ok(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(bytes: &[u8]) -> std::result::Result<ContextsFile, String> {
        let text = text::decode(bytes).map_err(|error| error.to_string())?;
        ContextsFile::parse(Path::new("/c/f"), &text).map_err(|failure| failure.message)
    }

    #[test]
    fn files_are_read_as_editors_save_them() {
        let text = "current = 'a'\n# note\n[ a ]\nservers=\"h:1\"\n  ca = größe.pem \n";
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect();
        let forms: [Vec<u8>; 5] = [
            text.into(),
            text.replace('\n', "\r").into(),
            marked.clone().into(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ];
        for bytes in forms {
            let file = parse(&bytes).unwrap();
            let section = file.section(&file.current.as_ref().unwrap().value).unwrap();
            assert_eq!(section.get("servers").unwrap().value, "h:1");
            assert_eq!(file.resolve(&section.get("ca").unwrap().value), "/c/größe.pem");
        }
    }

    #[test]
    fn doubtful_lines_are_refused_with_the_cause() {
        for (bytes, cause) in [
            (&b"[a]\nserver = h"[..], "f:2: unknown key \"server\"; did you mean servers?"),
            (b"[a]\nca = x", "f:1: context a has no servers"),
            (b"[a]\nservers =", "f:2: servers: the value is empty"),
            (b"[a]\nservers = h\nservers = i", "f:3: servers is already on line 2"),
            (b"[a]\nservers = h\n[a]", "f:3: context a is already on line 1"),
            (b"[a]\nservers = h # mine", "a comment needs a line of its own"),
            (b"[a]\nservers = \"h", "closing quote"),
            (b"[a]\nservers = h\ncurrent = a", "`current = NAME` must come before"),
            (b"servers = h", "only `current = NAME`"),
            (b"[a]\ntls = yes", "true or false"),
            (b"[a]\nauth: digest:u:secret", "f:2: expected [name] or key = value"),
            (b"[a]\nauth: digest:u:secret=", "f:2: unknown key;"),
            (b"[\0a\0]\0", "UTF-16 without a BOM"),
            (b"[gr\xf6\xdfe]", "line 1 is not valid UTF-8"),
        ] {
            let error = parse(bytes).unwrap_err();
            assert!(error.contains(cause) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn written_values_come_back() {
        for value in ["d:u:p", "d:u:p #1", "\"d:u\"", "d:u:p ", "'d:"] {
            let text = format!("[a]\nservers = h\n{}", format_entry("auth", value));
            assert_eq!(parse(text.as_bytes()).unwrap().sections[0].entries[1].value, value);
        }
    }

    #[test]
    fn a_job_option_with_the_prefix_is_read() {
        let entry = format_entry("ssh", "ssh -l deploy");
        assert_eq!(entry, "ssh = ssh -l deploy");
        let text = format!("#: dir = x\n[a]\n#: {entry}\n#: a note\n#: ca = x\nservers = h");
        let file = parse(text.as_bytes()).unwrap();
        assert_eq!(file.sections[0].entries.len(), 2);
        assert_eq!(file.sections[0].get("ssh").unwrap().value, "ssh -l deploy");
    }

    #[test]
    fn job_options_do_not_outlive_their_context() {
        let text = "[a]\n# [old]\n#: sudo = true\nservers = h\n#: dir = a\n\n\
                    # [b]\n#: ssh = x\n#: dir = b\n# servers = i";
        let section = &parse(text.as_bytes()).unwrap().sections[0];
        let values = Vec::from_iter(section.entries.iter().map(|entry| &entry.value));
        assert_eq!(values, ["true", "h", "a"]);
    }

    #[test]
    fn a_bracketed_title_keeps_the_job_options_below_it() {
        let text = "[a]\nservers = h\n# [jobs]\n#: sudo = true\n[b]\nservers = i";
        assert!(parse(text.as_bytes()).unwrap().sections[0].get("sudo").is_some());
    }

    #[test]
    fn a_shared_file_can_keep_its_mode() {
        use std::os::unix::fs::PermissionsExt;

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts");
        let file = ContextsFile::parse(&path, "[a]\nservers = h").unwrap();
        file.save(&file.lines).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        file.save_keeping_access(&file.lines).unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o644);
    }
}
