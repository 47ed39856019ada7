//! Reads and atomically replaces files on a server's host.
//!
//! Each file is written under a temporary name and renamed once it is complete, so a broken
//! connection leaves the old file intact. `zoo.cfg` keeps its owner and mode. The server's key is
//! owned by the user who owns the data directory.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use zk_secure::store;
use zk_wire::properties::PropertiesDocument;

use super::remote::RemoteHost;
use crate::base::config_warnings;
use crate::base::failure::{CommandFailure, Result, exit, fail_with};
use crate::base::host::{SERVICE_USER, file_failure};
use crate::base::quoting::{sh_path, sh_quoted};

/// Validates the configuration file `$n`, with the running service's credentials if it has any.
/// A stopped unit has no credentials yet, which check-config allows for if the variable is set.
pub const CHECK_SCRIPT: &str = "{ c=/run/credentials/zk-agent.service; \
    { [ ! -r $c ] && systemctl is-active --quiet zk-agent 2> /dev/null; } || \
    export CREDENTIALS_DIRECTORY=$c; zk-agent check-config \"$n\"; }";

/// A server's configuration file on a possibly remote host.
#[derive(Clone, Debug)]
pub struct RemoteConfig {
    pub remote: RemoteHost,
    /// The absolute path, with links resolved.
    pub path: String,
    pub document: PropertiesDocument,
}

/// Returns the script that [`RemoteHost::read_file`] runs.
pub fn file_script(path: &str) -> String {
    format!("f={}; [ ! -e \"$f\" ] || cat \"$f\"", sh_quoted(path))
}

/// Returns a script that copies standard input to `$n`, and fails unless its size is `bytes`.
fn receive_script(bytes: usize) -> String {
    format!("cat > \"$n\" && {}", size_check(bytes as u64))
}

fn size_check(bytes: u64) -> String {
    format!(
        "{{ [ \"$(wc -c < \"$n\")\" -eq {bytes} ] || {{ echo the connection was lost >&2; false; }}; }}"
    )
}

impl RemoteHost {
    /// In the scripts, `$f` names the file, and `$n` names its replacement. `path` is the shell
    /// word that expands to the file's path. `prepare` determines the owner and mode of `$n` before
    /// it has any contents. `accept` runs once `$n` is complete; if it fails, the old file stays.
    fn replace_file(&self, path: &str, bytes: &[u8], prepare: &str, accept: &str) -> Result<()> {
        let receive = receive_script(bytes.len());
        let script = format!(
            "f={path} && n=$f.new && rm -f \"$n\" && {prepare} && {receive} && {accept} && \
             sync \"$n\" && mv -f \"$n\" \"$f\""
        );
        self.run(&script, bytes).map(drop)
    }

    /// Runs a script in a temporary directory that holds copies of local files, named by their
    /// position and their extension, such as `0.deb`. Returns the script's output.
    pub fn run_with_files(&self, files: &[PathBuf], script: &str) -> Result<Vec<u8>> {
        let mut steps = vec![
            "d=$(mktemp -d /var/tmp/zkctl.XXXXXX) && trap 'rm -rf \"$d\"' EXIT && cd \"$d\""
                .to_owned(),
        ];
        let mut input: Box<dyn Read + Send> = Box::new(std::io::empty());
        for (index, path) in files.iter().enumerate() {
            let failed = |error| file_failure(path, &error);
            let file = File::open(path).map_err(failed)?;
            let bytes = file.metadata().map_err(failed)?.len();
            let name =
                Path::new(&index.to_string()).with_extension(path.extension().unwrap_or_default());
            steps.push(format!(
                "n={} && head -c {bytes} > \"$n\" && {}",
                sh_path(&name),
                size_check(bytes)
            ));
            input = Box::new(input.chain(file.take(bytes)));
        }
        self.run_streaming(&format!("{} && {{ {script}; }}", steps.join(" && ")), input)
    }

    /// Returns whether a file or directory exists.
    pub fn has_file(&self, path: &str) -> Result<bool> {
        Ok(!self.run(&format!("[ ! -e {} ] || echo yes", sh_quoted(path)), b"")?.is_empty())
    }

    /// Reads a file. A missing file is treated as empty.
    pub fn read_file(&self, path: &str) -> Result<Vec<u8>> {
        self.run(&file_script(path), b"")
    }

    /// Replaces a file, keeping its owner and mode. Only root and the packaged service can read a
    /// new file.
    pub fn install(&self, path: &str, bytes: &[u8]) -> Result<()> {
        let path = &format!("$(readlink -m -- {})", sh_quoted(path));
        let prepare = &format!(
            "if [ -e \"$f\" ]; then cp -p \"$f\" \"$n\"; else install -D -g {SERVICE_USER} -m 640 \
             /dev/null \"$n\"; fi"
        );
        self.replace_file(path, bytes, prepare, "true")
    }
}

impl RemoteConfig {
    /// Returns the script that [`Self::read`] runs.
    pub fn read_script(path: &str) -> String {
        format!(
            "f=$(readlink -f {}) && t=$(cat \"$f\" && echo .) && echo \"$f\" && printf %s \"$t\"",
            sh_quoted(path)
        )
    }

    /// Reads the configuration file at `path` on a host.
    pub fn read(remote: &RemoteHost, path: &str) -> Result<RemoteConfig> {
        let answer = remote.run(&RemoteConfig::read_script(path), b"")?;
        let invalid =
            |reason: &str| CommandFailure::failed(format!("{}: {path}: {reason}", remote.name));
        let contents =
            answer.strip_suffix(b".").ok_or_else(|| invalid("the file was not read completely"))?;
        let mut parts = contents.splitn(2, |byte| *byte == b'\n');
        let path = String::from_utf8_lossy(parts.next().unwrap_or_default()).into_owned();
        let document = PropertiesDocument::parse(parts.next().unwrap_or_default())
            .map_err(|reason| invalid(&reason))?;
        Ok(RemoteConfig { remote: remote.clone(), path, document })
    }

    /// Returns the file's current contents, which the server or another command may have changed.
    pub fn read_again(&self) -> Result<RemoteConfig> {
        RemoteConfig::read(&self.remote, &self.path)
    }

    /// Returns the text of the file that a setting names, which is empty if the setting is missing.
    pub fn read_named_file(&self, key: &str) -> Result<String> {
        let Some(path) = self.document.path(key) else { return Ok(String::new()) };
        zk_config::text::decode_lossy(&self.remote.read_file(&path)?).map_err(|error| {
            CommandFailure::failed(format!("{}: {path}: {error}", self.remote.name))
        })
    }

    /// Fails if the server would reject `text` as its configuration. Otherwise returns the server's
    /// warnings, each with its key.
    pub fn check(&self, text: &PropertiesDocument) -> Result<Vec<(String, String)>> {
        // A host that has not been upgraded yet has no --json, so it only accepts or rejects.
        let script = format!(
            "{CHECK_SCRIPT} > /dev/null && {{ zk-agent check-config --json \"$n\" || true; }}"
        );
        let output = self.run_trial(text, &script)?;
        let warnings = config_warnings::parse(&String::from_utf8_lossy(&output));
        Ok(warnings.into_iter().flatten().map(|(key, warning)| (key, warning.text)).collect())
    }

    /// Runs a script in which `$n` names a temporary file with `text`, and returns its output.
    pub fn run_trial(&self, text: &PropertiesDocument, script: &str) -> Result<Vec<u8>> {
        let bytes = text.bytes();
        let script = format!(
            "n=$(mktemp {}.XXXXXX) && trap 'rm -f \"$n\"' EXIT && {} && {script}",
            sh_quoted(&self.path),
            receive_script(bytes.len())
        );
        self.remote.run(&script, &bytes)
    }

    /// Returns the path of `name` in the configuration directory.
    pub fn sibling_path(&self, name: &str) -> String {
        Path::new(&self.path).with_file_name(name).display().to_string()
    }

    /// Replaces the configuration file, provided that `check-config` accepts the new contents.
    pub fn write(&mut self, text: &PropertiesDocument) -> Result<()> {
        let accept = format!(
            "{{ [ \"$(stat -c %u:%g \"$n\")\" = \"$(stat -c %u:%g \"$f\")\" ] || {{ echo \"$f \
             belongs to another user: run it as root, or with --sudo\" >&2; false; }}; }} && \
             {CHECK_SCRIPT}"
        );
        let prepare = "cp -p \"$f\" \"$n\"";
        self.remote.replace_file(&sh_quoted(&self.path), &text.bytes(), prepare, &accept)?;
        text.clone_into(&mut self.document);
        Ok(())
    }

    /// Writes `text` to another file, with the owner and mode of the configuration file.
    pub fn write_copy(&self, path: &str, text: &PropertiesDocument) -> Result<()> {
        let prepare = &format!("cp -p {} \"$n\"", sh_quoted(&self.path));
        self.remote.replace_file(&sh_quoted(path), &text.bytes(), prepare, "true")
    }

    /// Writes a certificate and key that only the owner of the `data` directory can read.
    pub fn write_key(&self, path: &str, data: &str, bytes: &[u8]) -> Result<()> {
        let prepare = &format!("umask 077 && u=$(stat -c %u {})", sh_quoted(data));
        self.remote.replace_file(&sh_quoted(path), bytes, prepare, "chown \"$u\" \"$n\"")
    }

    /// Returns whether the CA certificate is installed. Fails if the file contains a different CA,
    /// because other programs may depend on it.
    pub fn has_ca(&self, path: &str, bytes: &[u8]) -> Result<bool> {
        let existing = self.remote.read_file(path)?;
        // The same certificates may have been saved with other line endings.
        let decode = |bytes| store::load_trusted(bytes, "").ok().map(|loaded| loaded.value);
        let is_same =
            existing == bytes || decode(bytes).is_some_and(|ca| decode(&existing) == Some(ca));
        if !existing.is_empty() && !is_same {
            let message = format!(
                "{}: {path} belongs to another CA; specify that CA's directory with --dir, or \
                 remove the file if nothing uses it",
                self.remote.name
            );
            return fail_with(exit::EXISTS, message);
        }
        Ok(!existing.is_empty())
    }

    /// Writes the CA certificate, unless it is already installed.
    pub fn write_ca(&self, path: &str, bytes: &[u8]) -> Result<()> {
        if self.has_ca(path, bytes)? {
            return Ok(());
        }
        self.remote.replace_file(&sh_quoted(path), bytes, "umask 022", "true")
    }
}
