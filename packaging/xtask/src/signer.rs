//! Signs files with a key from the user's GnuPG keyring. The secret key never leaves gpg.

use std::path::Path;
use std::process::{Command, Stdio};

use crate::tools::{self, RequiredTool};
use crate::{host, stage};

/// The programs required for signing.
pub const TOOLS: &[RequiredTool] = &[("gpg", "gnupg"), ("rpmsign", "rpm")];

/// A GnuPG key that has been verified to be usable for signing.
pub struct ReleaseSigner {
    fingerprint: String,
    /// The ASCII-armored public key.
    pub public_key: String,
}

impl ReleaseSigner {
    /// Looks up the secret key that matches `name`, which must be unique. A test signature ensures
    /// that an unusable key is reported before the build starts.
    pub fn new(name: &str) -> Result<ReleaseSigner, String> {
        let unknown = |_| format!("--key {name}: gpg has no such secret key; gpg -K lists them");
        let listing = host::output(gpg().args(["--with-colons", "--list-secret-keys", "--", name]));
        let listing = listing.map_err(unknown)?;
        if listing.lines().filter(|line| line.starts_with("sec:")).count() > 1 {
            return Err(format!("--key {name}: several keys have this name; give a fingerprint"));
        }
        let fingerprint = listing.lines().find_map(|line| line.strip_prefix("fpr:"));
        let fingerprint = fingerprint.ok_or("gpg lists no fingerprint")?.replace(':', "");
        let public_key = host::output(gpg().args(["--armor", "--export", &fingerprint]))?;
        let signer = ReleaseSigner { fingerprint, public_key };
        let test_signature =
            host::output(signer.sign_command("--detach-sign").stdin(Stdio::null()));
        test_signature.map_err(|error| format!("--key {name}: this key cannot sign: {error}"))?;
        Ok(signer)
    }

    /// Writes the signature of `file` into `out`.
    pub fn sign_detached(&self, file: &Path, out: &Path) -> Result<(), String> {
        host::run(self.sign_command("--detach-sign").arg("--output").arg(out).arg(file))
    }

    /// Writes the text of `file` with its signature into `out`.
    pub fn sign_inline(&self, file: &Path, out: &Path) -> Result<(), String> {
        host::run(self.sign_command("--clearsign").arg("--output").arg(out).arg(file))
    }

    /// Signs an RPM package in place.
    pub fn sign_rpm(&self, package: &Path) -> Result<(), String> {
        let gpg = tools::find("gpg").ok_or("gpg is not installed")?;
        let mut sign = Command::new("rpmsign");
        sign.args(["--addsign", "--define", &format!("_gpg_name {}", self.fingerprint)]);
        sign.args(["--define", &format!("__gpg {}", gpg.display())]);
        sign.args(["--define", "_gpg_digest_algo sha256"]);
        stage::run_packer(sign.arg(package), "rpm")
    }

    fn sign_command(&self, operation: &str) -> Command {
        let mut command = gpg();
        command.args(["--local-user", &self.fingerprint, "--digest-algo", "SHA256"]);
        command.args(["--armor", operation]);
        command
    }
}

fn gpg() -> Command {
    let mut command = Command::new("gpg");
    command.args(["--batch", "--quiet"]);
    command
}
