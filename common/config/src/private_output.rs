//! Keeps other users from reading znode data that a command writes to standard output.

use std::fs::{File, Permissions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;

const OTHERS: u32 = 0o007;

/// Removes the access of other users if the shell has redirected standard output to a file.
///
/// # Errors
/// Fails if they have access to another user's file, as under `sudo -u`.
pub fn close_stdout_to_others() -> io::Result<()> {
    remove_access().map_err(|error| {
        let message = format!(
            "cannot close the output file to other users: {error}; run chmod o= on it, or set \
             umask 027 before you create it"
        );
        io::Error::new(error.kind(), message)
    })
}

/// Only warns where [`close_stdout_to_others`] fails. The shell has already emptied the file, so
/// failing would leave a scheduled job without any backup.
pub fn close_backup_to_others() {
    if let Err(error) = close_stdout_to_others() {
        eprintln!("warning: {error}");
    }
}

fn remove_access() -> io::Result<()> {
    let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let metadata = file.metadata()?;
    let mode = metadata.permissions().mode();
    if metadata.is_file() && mode & OTHERS != 0 {
        file.set_permissions(Permissions::from_mode(mode & !OTHERS))?;
    }
    Ok(())
}
