//! Reads and atomically replaces files on a server's host, for `tls enable`.
//!
//! Each file is written under a temporary name and renamed once it is complete, so a broken
//! connection leaves the old file intact. `zoo.cfg` keeps its owner and mode. The server's key is
//! owned by the user who owns the data directory.

use std::path::Path;

use zk_wire::properties::PropertiesDocument;

use super::remote::RemoteHost;
use crate::base::failure::{CommandFailure, Result, exit};
use crate::base::quoting::sh_quoted;

/// A server's configuration file on a possibly remote host.
#[derive(Clone, Debug)]
pub struct RemoteConfig {
    pub remote: RemoteHost,
    /// The absolute path, with links resolved.
    pub path: String,
    pub document: PropertiesDocument,
}

/// Returns a script that copies standard input to `$n`, and fails unless its size is `bytes`.
fn receive_script(bytes: usize) -> String {
    format!(
        "cat > \"$n\" && {{ [ \"$(wc -c < \"$n\")\" -eq {bytes} ] || {{ echo the connection was \
         lost >&2; false; }}; }}"
    )
}

impl RemoteConfig {
    /// Reads the configuration file at `path` on a host.
    pub fn read(remote: &RemoteHost, path: &str) -> Result<RemoteConfig> {
        let script = format!(
            "f=$(readlink -f {}) && t=$(cat \"$f\" && echo .) && echo \"$f\" && printf %s \"$t\"",
            sh_quoted(path)
        );
        let answer = remote.run(&script, b"")?;
        let invalid = |reason: &str| {
            CommandFailure::new(exit::FAILED, format!("{}: {path}: {reason}", remote.name))
        };
        let contents =
            answer.strip_suffix(b".").ok_or_else(|| invalid("the file was not read completely"))?;
        let mut parts = contents.splitn(2, |byte| *byte == b'\n');
        let path = String::from_utf8_lossy(parts.next().unwrap_or_default()).into_owned();
        let document = PropertiesDocument::parse(parts.next().unwrap_or_default())
            .map_err(|reason| invalid(&reason))?;
        Ok(RemoteConfig { remote: remote.clone(), path, document })
    }

    /// Returns the path of `name` in the configuration directory.
    pub fn sibling_path(&self, name: &str) -> String {
        Path::new(&self.path).with_file_name(name).display().to_string()
    }

    /// Replaces the configuration file, provided that `check-config` accepts the new contents.
    pub fn write(&mut self, text: &PropertiesDocument) -> Result<()> {
        let bytes = text.bytes();
        let script = format!(
            "f={} && n=$f.new && rm -f \"$n\" && cp -p \"$f\" \"$n\" && {} && {{ [ \"$(stat -c \
             %u:%g \"$n\")\" = \"$(stat -c %u:%g \"$f\")\" ] || {{ echo \"$f belongs to another \
             user: run it as root, or with --sudo\" >&2; false; }}; }} && zk-agent check-config \
             \"$n\" > /dev/null && sync \"$n\" && mv -f \"$n\" \"$f\"",
            sh_quoted(&self.path),
            receive_script(bytes.len())
        );
        self.remote.run(&script, &bytes)?;
        text.clone_into(&mut self.document);
        Ok(())
    }

    /// Writes a certificate and key that only the owner of the `data` directory can read.
    pub fn write_key(&self, path: &str, data: &str, bytes: &[u8]) -> Result<()> {
        let script = format!(
            "umask 077 && f={} && n=$f.new && u=$(stat -c %u {}) && rm -f \"$n\" && {} && \
             chown \"$u\" \"$n\" && sync \"$n\" && mv -f \"$n\" \"$f\"",
            sh_quoted(path),
            sh_quoted(data),
            receive_script(bytes.len())
        );
        self.remote.run(&script, bytes).map(|_| ())
    }

    /// Writes the CA certificate. Fails if the file contains a different CA, because other programs
    /// may depend on it.
    pub fn write_ca(&self, path: &str, bytes: &[u8]) -> Result<()> {
        let existing = self
            .remote
            .run(&format!("f={}; [ ! -e \"$f\" ] || cat \"$f\"", sh_quoted(path)), b"")?;
        if existing == bytes {
            return Ok(());
        }
        if !existing.is_empty() {
            let message = format!(
                "{}: {path} belongs to another CA; specify that CA's directory with --dir, or \
                 remove the file if nothing uses it",
                self.remote.name
            );
            return Err(CommandFailure::new(exit::EXISTS, message));
        }

        let script = format!(
            "umask 022 && f={} && n=$f.new && rm -f \"$n\" && {} && sync \"$n\" && mv -f \"$n\" \
             \"$f\"",
            sh_quoted(path),
            receive_script(bytes.len())
        );
        self.remote.run(&script, bytes).map(|_| ())
    }
}
