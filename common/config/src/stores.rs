//! The key stores and trust stores that the configuration names, and their passwords.

use std::fmt;
use std::path::PathBuf;

use crate::paths;
use crate::values::Values;

#[derive(Clone, PartialEq, Eq)]
pub struct StoreFile {
    pub path: PathBuf,
    pub password: Password,
}

#[derive(Clone, PartialEq, Eq)]
pub enum Password {
    Text(String),
    /// See [`crate::password::PasswordFile::store_password`].
    File(PathBuf),
}

impl fmt::Debug for StoreFile {
    /// Without the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())
    }
}

/// Returns the store `name`, such as `keyStore`, of a family such as `ssl.`.
pub fn store(values: &Values, family: &str, name: &str) -> Option<StoreFile> {
    let key = |suffix: &str| format!("{family}{name}.{suffix}");
    let path = paths::file(values, &key("location"))?;
    let password = match paths::file(values, &key("passwordPath")) {
        Some(file) => Password::File(file),
        None => Password::Text(values.word(&key("password")).to_owned()),
    };
    Some(StoreFile { path, password })
}

/// Whether the admin port uses stores.
pub fn serve_admin(values: &Values) -> bool {
    values.flag("admin.forceHttps") || values.flag("admin.portUnification")
}

/// Whether a key of a family is set to `false`.
pub fn is_off(values: &Values, key: &str) -> bool {
    values.text(key).is_some_and(|text| text.trim().eq_ignore_ascii_case("false"))
}
