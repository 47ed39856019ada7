//! Keeps Java options that are meant for other programs from stopping the server.
//!
//! Variables such as `JAVA_TOOL_OPTIONS` are often set for a whole host or pod. The server applies
//! any valid options in them. It skips an invalid option with a warning, unless ignoring it would
//! be unsafe.

use std::path::{Path, PathBuf};

use crate::keys::{self, JavaOption};
use crate::source::SettingsSource;
use crate::stored_data::{DirectoryRole, StoredDataFormat};
use crate::values::{SettingError, SettingOrigin, SettingValues, SettingWarning};
use crate::warning_kind::WarningKind::Unused;

/// Calls `load`, and retries without each shared option that it refuses. Returns one warning for
/// each skipped option.
pub fn skip_unusable<T>(
    source: &SettingsSource,
    load: &impl Fn(&SettingsSource) -> Result<T, SettingError>,
) -> Result<(T, Vec<SettingWarning>), SettingError> {
    let refusal = match load(source) {
        Ok(loaded) => return Ok((loaded, Vec::new())),
        Err(refusal) if refusal.is_transient || refusal.origin != SettingOrigin::CommandLine => {
            return Err(refusal);
        }
        Err(refusal) => refusal,
    };
    let key = refusal.key().to_owned();
    let meant = if keys::find(&key).is_some() { None } else { keys::nearest(&key) };
    let applied = source.options.properties.iter().rfind(|option| option.key() == key);
    let Some(option) = applied.filter(|option| {
        // A name such as `data.dir` belongs to another program, and is not a typo.
        let intended = if option.name.starts_with("zookeeper.") { meant.as_ref() } else { None };
        option.is_shared() && !keys::is_essential(intended.unwrap_or(&key), &option.value)
    }) else {
        return Err(refusal);
    };
    let mut reduced = source.clone();
    reduced.options.properties.retain(|other| other != option);
    match skip_unusable(&reduced, load) {
        Ok((loaded, mut warnings)) => {
            let text = format!(
                "has no effect: the environment sets this Java option to an unusable value ({})",
                refusal.reason
            );
            warnings.push(SettingWarning { origin: refusal.origin, key, kind: Unused, text });
            Ok((loaded, warnings))
        }
        // Skipping the option may have caused this error, for example if it named the JAAS file and
        // authentication is required.
        Err(next) => {
            let reason =
                format!("{} (the Java option {key} is unusable: {})", next.reason, refusal.reason);
            Err(SettingError { reason, ..next })
        }
    }
}

/// Returns the directory that holds the data, with a warning, if a shared option for `role` hides
/// it by pointing to `named`.
///
/// The candidates are the directories that earlier releases would have used, followed by `default`.
/// Release 36ea124 applied the last literal option, and 2b9fb30 the last option that is not shared.
/// Any other overridden option may name the directory of a different server.
pub fn hidden_directory(
    values: &SettingValues,
    source: &SettingsSource,
    role: DirectoryRole,
    named: &Path,
    default: Option<PathBuf>,
) -> Option<PathBuf> {
    let key = role.key();
    let sets_key = |option: &&JavaOption| option.key() == key;
    let applied = source.options.properties.iter().rfind(sets_key)?;
    if values.origin(key) != SettingOrigin::CommandLine || !applied.is_shared() {
        return None;
    }

    let literal = source.options.literal.iter().rfind(sets_key);
    let dedicated =
        source.options.properties.iter().filter(sets_key).rfind(|option| !option.is_shared());
    let earlier = literal
        .into_iter()
        .chain(dedicated)
        .filter_map(|option| std::path::absolute(&option.value).ok());
    let mut hidden = None;
    let mut best_format = StoredDataFormat::of(role, named);
    for candidate in earlier.chain(default) {
        let format = StoredDataFormat::of(role, &candidate);
        if format > best_format {
            (hidden, best_format) = (Some(candidate), format);
        }
    }
    let hidden = hidden?;
    values.warn_unused(key, format!("has no effect: the data is in {}", hidden.display()));
    Some(hidden)
}
