//! Keeps other users from reading znode data that a command writes to standard output.

use std::fs::{File, Permissions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;

const OTHERS: u32 = 0o007;

/// Removes the access of other users if the shell has redirected standard output to a file.
///
/// A file of another user, as under `sudo -u`, only causes a warning. Failing would cost a backup,
/// because the shell has already emptied the file.
pub fn close_stdout_to_others() {
    if let Err(error) = remove_access() {
        eprintln!(
            "warning: cannot close the output file to other users: {error}; run chmod o= on it, \
             and use umask 027 next time"
        );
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
