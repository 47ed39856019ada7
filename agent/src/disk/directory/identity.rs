//! Reads and writes the `identity` and `epochs` files, and defines the text format that the other
//! metadata files share.
//!
//! ```text
//! zk-agent identity          zk-agent epochs
//! format=1                   accepted=5
//! cluster=<32 hex digits>    current=5
//! server=1                   crc=<8 hex digits>
//! created_ms=1700000000000
//! ensemble=<32 hex digits>           once a leader has assigned the ID
//! agreed=1                           once every voter has stored the ID
//! imported_zxid=0x100000002          only if ZooKeeper's files were imported
//! ended_import=0x100000002           replaces imported_zxid once that data is replaced
//! recovered_epoch=1005               only if `zk-agent recover` created the directory
//! crc=<8 hex digits>                 crc32c of every byte before this line
//! ```
//! Each file is replaced atomically: it is written under a temporary name, synced and renamed, and
//! then its directory is synced.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use zk_core::StoredEpochs;
use zk_secure::process::random_bytes;
use zk_wire::Zxid;

use crate::disk::error::{DiskError, IoErrorContext, Result};

/// The only format this version writes and reads.
pub const FORMAT: u32 = 1;

/// The maximum number of bytes to read from a metadata file.
const FILE_BYTES_MAX: u64 = 4096;

const IDENTITY_TITLE: &str = "zk-agent identity";
const EPOCHS_TITLE: &str = "zk-agent epochs";
const IDENTITY_REMEDY: &str =
    "restore the file from a copy, or move it away so that the server recreates it at startup";
const EPOCHS_REMEDY: &str = "restore the file from a copy, or remove it so that the server uses \
                             the epoch of its newest transaction";

/// The highest valid epoch. The epoch after it must still fit in a packet's 32-bit field.
pub const EPOCH_MAX: i64 = i32::MAX as i64 - 1;

/// The contents of the `identity` file, which ties a data directory to a server and an ensemble.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirectoryIdentity {
    /// The directory's random ID, which distinguishes its files from another directory's files.
    pub directory_id: u128,
    /// The ensemble ID and whether all voters have stored it, or `None` if the server has never
    /// joined an ensemble.
    pub ensemble: Option<(u128, bool)>,
    /// The ID (`myid`) of the server that owns the directory.
    pub server_id: i64,
    /// The creation time, in milliseconds since the Unix epoch.
    pub created_ms: i64,
    /// The last zxid that was imported from ZooKeeper's files, if there was an import.
    pub imported_zxid: Option<Zxid>,
    /// The former `imported_zxid`, set once the imported data has been replaced. ZooKeeper's files
    /// are never read again after that.
    pub ended_import: Option<Zxid>,
    /// The initial epoch, if `zk-agent recover` created this directory.
    pub recovered_epoch: Option<i64>,
}

impl DirectoryIdentity {
    /// Returns whether the directory has belonged to an ensemble.
    pub fn is_member(&self) -> bool {
        self.server_id != 0 || self.ensemble.is_some()
    }

    /// Creates an identity with a random directory ID.
    pub fn generate(server_id: i64, created_ms: i64) -> DirectoryIdentity {
        let directory_id = u128::from_ne_bytes(random_bytes());
        DirectoryIdentity { directory_id, server_id, created_ms, ..DirectoryIdentity::default() }
    }

    /// Reads the identity file, or returns `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the file is unreadable, damaged or in an unsupported format.
    pub fn load(path: &Path) -> Result<Option<DirectoryIdentity>> {
        let Some(text) = read_metadata_file(path)? else { return Ok(None) };
        let fields = MetadataFields::parse(path, &text, IDENTITY_TITLE, IDENTITY_REMEDY)?;
        let format: u32 = fields.number("format", 10)?;
        if format != FORMAT {
            return Err(fields.error(format!(
                "format {format} was written by another version of zk-agent, and this version \
                 only reads format {FORMAT}; start that version, or move the directory away"
            )));
        }

        let ensemble_id = fields.optional_number("ensemble", 16)?;
        Ok(Some(DirectoryIdentity {
            ensemble: ensemble_id.map(|id| (id, fields.get("agreed").is_some())),
            directory_id: fields.number("cluster", 16)?,
            server_id: fields.number("server", 10)?,
            created_ms: fields.number("created_ms", 10)?,
            imported_zxid: fields.optional_number("imported_zxid", 16)?.map(Zxid),
            ended_import: fields.optional_number("ended_import", 16)?.map(Zxid),
            recovered_epoch: fields.optional_number("recovered_epoch", 10)?,
        }))
    }

    /// Durably replaces the identity file.
    pub fn save(&self, path: &Path) -> Result<()> {
        let mut text = format!(
            "{IDENTITY_TITLE}\nformat={FORMAT}\ncluster={:032x}\nserver={}\ncreated_ms={}\n",
            self.directory_id, self.server_id, self.created_ms
        );
        if let Some((id, agreed)) = self.ensemble {
            let agreed = if agreed { "agreed=1\n" } else { "" };
            text.push_str(&format!("ensemble={id:032x}\n{agreed}"));
        }
        if let Some(zxid) = self.imported_zxid {
            text.push_str(&format!("imported_zxid={zxid}\n"));
        }
        if let Some(zxid) = self.ended_import {
            text.push_str(&format!("ended_import={zxid}\n"));
        }
        if let Some(epoch) = self.recovered_epoch {
            text.push_str(&format!("recovered_epoch={epoch}\n"));
        }
        replace_file(path, &append_checksum(text))
    }
}

/// Reads the epochs file, or returns `None` if it does not exist.
///
/// # Errors
/// Fails if the file cannot be read or is damaged.
pub fn load_epochs(path: &Path) -> Result<Option<StoredEpochs>> {
    let Some(text) = read_metadata_file(path)? else { return Ok(None) };
    let fields = MetadataFields::parse(path, &text, EPOCHS_TITLE, EPOCHS_REMEDY)?;
    let epoch = |key: &str| {
        let epoch = fields.number(key, 10)?;
        check_epoch(epoch).map_err(|detail| fields.damaged(&format!("{key}={detail}")))
    };
    Ok(Some(StoredEpochs { accepted: epoch("accepted")?, current: epoch("current")? }))
}

/// Replaces the epochs file durably.
pub fn save_epochs(path: &Path, StoredEpochs { accepted, current }: StoredEpochs) -> Result<()> {
    replace_file(
        path,
        &append_checksum(format!("{EPOCHS_TITLE}\naccepted={accepted}\ncurrent={current}\n")),
    )
}

/// Returns the epoch if it is in the valid range.
///
/// # Errors
/// Returns a message that states the invalid value and the valid range.
pub fn check_epoch(epoch: i64) -> std::result::Result<i64, String> {
    match epoch {
        0..=EPOCH_MAX => Ok(epoch),
        _ => Err(format!("{epoch} is not a valid epoch: the range is from 0 to {EPOCH_MAX}")),
    }
}

/// The `key=value` lines of a metadata file.
pub(crate) struct MetadataFields<'a> {
    path: &'a Path,
    lines: Vec<(&'a str, &'a str)>,
    /// The fix to suggest if the file is damaged.
    remedy: &'static str,
}

impl<'a> MetadataFields<'a> {
    /// Parses `text`, which was read from `path`, after checking its CRC and title line.
    pub(crate) fn parse(
        path: &'a Path,
        text: &'a str,
        title: &str,
        remedy: &'static str,
    ) -> Result<MetadataFields<'a>> {
        let mut fields = MetadataFields { path, lines: Vec::new(), remedy };
        let Some((body, crc)) = text.rsplit_once("crc=") else {
            return Err(fields.damaged("the file has no `crc` line"));
        };
        if crc.trim_end() != format!("{:08x}", crc32c::crc32c(body.as_bytes())) {
            return Err(fields.damaged("the crc does not match the contents"));
        }

        let mut lines = body.lines();
        if lines.next() != Some(title) {
            return Err(fields.damaged(&format!("the first line is not \"{title}\"")));
        }
        fields.lines.extend(lines.filter_map(|line| line.split_once('=')));
        Ok(fields)
    }

    pub(crate) fn get(&self, key: &str) -> Option<&'a str> {
        self.lines.iter().find(|(name, _)| *name == key).map(|(_, value)| *value)
    }

    pub(crate) fn number<T: TryFrom<i128> + TryFrom<u128>>(
        &self,
        key: &str,
        radix: u32,
    ) -> Result<T> {
        self.optional_number(key, radix)?.ok_or_else(|| self.missing(key))
    }

    fn optional_number<T: TryFrom<i128> + TryFrom<u128>>(
        &self,
        key: &str,
        radix: u32,
    ) -> Result<Option<T>> {
        let Some(value) = self.get(key) else { return Ok(None) };
        let number = if radix == 16 {
            let digits = value.strip_prefix("0x").unwrap_or(value);
            u128::from_str_radix(digits, 16).ok().and_then(|number| T::try_from(number).ok())
        } else {
            value.parse::<i128>().ok().and_then(|number| T::try_from(number).ok())
        };
        if number.is_none() {
            return Err(self.damaged(&format!("{key}={value} is not a number in the valid range")));
        }
        Ok(number)
    }

    /// Returns an error that names this file.
    pub(crate) fn error(&self, detail: String) -> DiskError {
        DiskError::InvalidMetadata { path: self.path.to_owned(), detail }
    }

    /// Returns an error that names this file and suggests how to fix it.
    pub(crate) fn damaged(&self, problem: &str) -> DiskError {
        self.error(format!("{problem}; {}", self.remedy))
    }

    /// Returns the error for a required key that is missing.
    pub(crate) fn missing(&self, key: &str) -> DiskError {
        self.damaged(&format!("{key} is missing"))
    }
}

/// Appends the `crc=` line that ends every metadata file.
pub(crate) fn append_checksum(mut text: String) -> Vec<u8> {
    text.push_str(&format!("crc={:08x}\n", crc32c::crc32c(text.as_bytes())));
    text.into_bytes()
}

/// Reads a metadata file, or returns `None` if it does not exist.
pub(crate) fn read_metadata_file(path: &Path) -> Result<Option<String>> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error).context("open", path),
    };
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes).context("read", path)?;
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
}

/// Replaces a file durably.
pub(crate) fn replace_file(path: &Path, bytes: &[u8]) -> Result<()> {
    crate::disk::files::write(path, |file| file.write_all(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_files_are_loaded_and_every_flipped_bit_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("identity");
        let mut identity = DirectoryIdentity::generate(3, 1_700_000_000_000);
        identity.imported_zxid = Some(Zxid::new(5, 0x2a));
        identity.ended_import = Some(Zxid(7));
        identity.recovered_epoch = Some(1005);
        identity.ensemble = Some((0x1234, true));
        identity.save(&path).unwrap();
        assert_eq!(DirectoryIdentity::load(&path).unwrap(), Some(identity.clone()));
        let good = std::fs::read(&path).unwrap();
        for bit in 0..good.len() * 8 {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            std::fs::write(&path, &bad).unwrap();
            // Only the last newline can change without an error.
            match DirectoryIdentity::load(&path) {
                Ok(read) => assert_eq!(read, Some(identity.clone()), "bit {bit}"),
                Err(error) => assert_eq!(error.exit_code(), crate::disk::EXIT_REFUSED),
            }
        }
        std::fs::remove_file(&path).unwrap();
        assert_eq!(DirectoryIdentity::load(&path).unwrap(), None);
    }

    #[test]
    fn epochs_survive_and_an_empty_file_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("epochs");
        let epochs = StoredEpochs { accepted: 7, current: 6 };
        save_epochs(&path, epochs).unwrap();
        assert_eq!(load_epochs(&path).unwrap(), Some(epochs));
        std::fs::write(&path, b"").unwrap();
        let error = load_epochs(&path).unwrap_err().to_string();
        assert!(error.contains("crc"), "{error}");
    }

    /// Goal: invalid values are refused even when the crc is correct.
    #[test]
    fn values_that_cannot_be_are_refused_with_file_value_and_remedy() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let highest = StoredEpochs { accepted: EPOCH_MAX, current: 0 };
        save_epochs(&path, highest).unwrap();
        assert_eq!(load_epochs(&path).unwrap(), Some(highest));
        for value in ["2147483647", "-1", "x", "", "9223372036854775808"] {
            for (accepted, current) in [(value, "1"), ("1", value)] {
                let text = format!("{EPOCHS_TITLE}\naccepted={accepted}\ncurrent={current}\n");
                std::fs::write(&path, append_checksum(text)).unwrap();
                let error = load_epochs(&path).unwrap_err().to_string();
                let file = path.display().to_string();
                for part in [&file, &format!("={value} is no"), "remove it"] {
                    assert!(error.contains(part), "{error}: no {part}");
                }
            }
        }
        for line in
            ["server=x", "server=99999999999999999999", "server=", "cluster=-1", "created_ms=1e9"]
        {
            let key = line.split('=').next().unwrap();
            let good = format!("{IDENTITY_TITLE}\nformat=1\ncluster=1\nserver=1\ncreated_ms=1\n");
            let lines = good.lines().map(|old| if old.starts_with(key) { line } else { old });
            let text: String = lines.map(|line| format!("{line}\n")).collect();
            std::fs::write(&path, append_checksum(text)).unwrap();
            let error = DirectoryIdentity::load(&path).unwrap_err().to_string();
            assert!(error.contains(line) && error.contains("from a copy"), "{error}");
        }
    }
}
