//! Reads the secrets that the service manager provides as credential files.
//!
//! A superuser digest credential overrides the configuration. TLS credentials are used only if the
//! corresponding settings are absent.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use zk_config::password::{PasswordFile, PasswordFilePart};

use crate::settings::files::is_transient;
use crate::settings::values::{SettingError, SettingOrigin};

/// Reads the credential `name` from systemd's `$CREDENTIALS_DIRECTORY`, without the final line
/// break. Returns `None` if it does not exist.
///
/// # Errors
/// Fails if the file is unreadable, empty or not valid UTF-8. The error never includes its
/// contents.
pub fn read(directory: Option<&Path>, name: &str) -> Result<Option<String>, SettingError> {
    let Some(path) = directory.map(|dir| dir.join(name)) else { return Ok(None) };
    let origin = SettingOrigin::WholeFile(path.clone());
    let remedy = "correct the unit's LoadCredential= setting or the file that it names";
    let refuse = |reason: String| origin.refuse(&format!("credential {name}"), &reason, remedy);
    match PasswordFile::read(&path).and_then(|file| file.text(PasswordFilePart::AllLines)) {
        Ok(text) if text.is_empty() => Err(refuse("the credential is empty".to_owned())),
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(refuse(error.to_string()).transient(is_transient(&error))),
    }
}

/// Returns the path of the credential `name`, if it exists.
pub fn file(directory: Option<&Path>, name: &str) -> Option<PathBuf> {
    directory.map(|directory| directory.join(name)).filter(|path| path.exists())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_credential_is_a_line() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        fs::write(dir.join("superdigest"), "super:abc=\n").unwrap();
        fs::write(dir.join("empty"), "\n").unwrap();
        fs::write(dir.join("binary"), b"\xff\xfe").unwrap();
        let get = |name: &str| read(Some(dir), name).map_err(|refusal| refusal.to_string());
        assert_eq!(get("superdigest"), Ok(Some("super:abc=".to_owned())));
        assert_eq!(get("other"), Ok(None));
        assert_eq!(read(None, "superdigest"), Ok(None));
        assert_eq!(file(Some(dir), "binary"), Some(dir.join("binary")));
        assert_eq!((file(Some(dir), "other"), file(None, "binary")), (None, None));
        assert!(get("empty").unwrap_err().contains("the credential is empty"));
        assert!(get("binary").unwrap_err().contains("LoadCredential="));
    }
}
