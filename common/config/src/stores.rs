//! The key stores and trust stores that the configuration names, and their passwords.

use std::fmt;
use std::path::{Path, PathBuf};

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
    /// The first line of this file.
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
    let given = |suffix: &str| {
        let text = values.text(&format!("{family}{name}.{suffix}"));
        text.filter(|text| !text.is_empty())
    };
    // The file is read as ISO-8859-1, and editors write UTF-8.
    let path_of = |text: &str| {
        let utf8 = paths::as_utf8(text).filter(|_| !Path::new(text).exists());
        PathBuf::from(utf8.as_deref().unwrap_or(text))
    };
    let path = path_of(given("location")?);
    let password = match given("passwordPath") {
        Some(file) => Password::File(path_of(file)),
        None => Password::Text(given("password").unwrap_or_default().to_owned()),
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
