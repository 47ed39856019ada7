//! The file operations of `tls enable` on a host. Each is atomic.
//!
//! A file is written under a temporary name and renamed once it is complete, so a broken connection
//! leaves the old one. `zoo.cfg` keeps its owner and mode; the server's key belongs to the owner of
//! the data.

use std::path::Path;

use zk_wire::properties::Document;

use super::remote::Remote;
use crate::base::failure::{Failure, Result, exit};
use crate::base::quoting::sh_quoted;

/// The settings of a server, on its host.
#[derive(Clone, Debug)]
pub struct Conf {
    /// The host.
    pub remote: Remote,
    /// The absolute path, with links resolved.
    pub path: String,
    pub text: Document,
}

/// A script that copies standard input to `$n`, and fails unless it has `bytes` bytes.
fn receive_script(bytes: usize) -> String {
    format!(
        "cat > \"$n\" && {{ [ \"$(wc -c < \"$n\")\" -eq {bytes} ] || {{ echo the connection broke \
         >&2; false; }}; }}"
    )
}

impl Conf {
    /// Reads the settings of a host.
    pub fn read(remote: &Remote, path: &str) -> Result<Conf> {
        let script = format!(
            "f=$(readlink -f {}) && t=$(cat \"$f\" && echo .) && echo \"$f\" && printf %s \"$t\"",
            sh_quoted(path)
        );
        let answer = remote.run(&script, b"")?;
        let invalid =
            |reason: &str| Failure::new(exit::FAILED, format!("{}: {path}: {reason}", remote.name));
        let contents =
            answer.strip_suffix(b".").ok_or_else(|| invalid("it was not read to its end"))?;
        let mut parts = contents.splitn(2, |byte| *byte == b'\n');
        let path = String::from_utf8_lossy(parts.next().unwrap_or_default()).into_owned();
        let text =
            Document::parse(parts.next().unwrap_or_default()).map_err(|reason| invalid(&reason))?;
        Ok(Conf { remote: remote.clone(), path, text })
    }

    /// The path of a file beside the settings.
    pub fn beside(&self, name: &str) -> String {
        Path::new(&self.path).with_file_name(name).display().to_string()
    }

    /// Replaces the settings, if `check-config` accepts them.
    pub fn write(&mut self, text: &Document) -> Result<()> {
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
        text.clone_into(&mut self.text);
        Ok(())
    }

    /// Writes a certificate with its key, for the user who owns the server's data.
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

    /// Writes the CA's certificate. Fails if the file holds another CA: other programs may use it.
    pub fn write_ca(&self, path: &str, bytes: &[u8]) -> Result<()> {
        let existing = self
            .remote
            .run(&format!("f={}; [ ! -e \"$f\" ] || cat \"$f\"", sh_quoted(path)), b"")?;
        if existing == bytes {
            return Ok(());
        }
        if !existing.is_empty() {
            let message = format!(
                "{}: {path} belongs to another CA; give its folder with --dir, or remove the file \
                 if nothing uses it",
                self.remote.name
            );
            return Err(Failure::new(exit::EXISTS, message));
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
