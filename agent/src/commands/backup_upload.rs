//! Copies a backup to remote storage by running rclone.
//!
//! Only the snapshot is uploaded, as one object with the backup's name. S3 shows an object only
//! once it is complete. No remote object is ever replaced or deleted, so several members can share
//! a path, and the state of the local directory cannot affect earlier uploads.

use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::str::FromStr;

use super::tools::backup_writer::BackupSummary;
use super::tools::state_export::newest_snapshot;
use crate::disk::error::{IoErrorContext, Result};

/// A directory on a remote from rclone's configuration file, as `NAME:PATH`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RcloneRemote(String);

impl FromStr for RcloneRemote {
    type Err = &'static str;

    /// Rejects a local path or a URL, and inline options, which would expose credentials.
    fn from_str(text: &str) -> std::result::Result<RcloneRemote, Self::Err> {
        match text.split_once(':') {
            Some((name, path))
                if !name.is_empty() && !name.contains(['/', ',']) && !path.starts_with("//") =>
            {
                Ok(RcloneRemote(text.to_owned()))
            }
            _ => Err("--upload needs NAME:BUCKET/PATH, where NAME is a remote in rclone's \
                      configuration file"),
        }
    }
}

impl RcloneRemote {
    /// Uploads a backup, and returns the object's path. rclone prints its errors to standard error.
    ///
    /// # Errors
    /// Fails if rclone cannot be started or does not succeed.
    pub fn upload(&self, backup: &BackupSummary) -> Result<String> {
        let name = backup.path.file_name().expect("a backup has a name").display();
        let separator = if self.0.ends_with([':', '/']) { "" } else { "/" };
        let object = format!("{}{separator}{name}", self.0);

        let status = Command::new("rclone")
            // Without the second option, rclone would create a bucket whose name is misspelled.
            .args(["copyto", "--ignore-existing", "--s3-no-check-bucket", "--"])
            // rclone would take a relative path with a colon for a remote.
            .arg(Path::new(".").join(newest_snapshot(&backup.path)?))
            .arg(&object)
            .stdin(Stdio::null())
            .status();
        let reason = match status {
            Ok(status) if status.success() => return Ok(object),
            Ok(status) => format!("rclone failed ({status}); correct the error that it printed"),
            Err(error) => format!(
                "cannot run rclone: {error}; install it, and add it to the unit's ExecPaths="
            ),
        };
        Err(io::Error::other(reason)).context("upload the backup to", Path::new(&object))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_configured_remote_is_accepted() {
        for text in ["s3:bucket/zk", "alias:"] {
            assert!(text.parse::<RcloneRemote>().is_ok(), "{text}");
        }
        for text in ["bucket/zk", "/a:b", "s3://bucket", ":s3:bucket", "s3,secret_access_key=a:b"] {
            assert!(text.parse::<RcloneRemote>().is_err(), "{text}");
        }
    }
}
