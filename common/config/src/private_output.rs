//! Keeps other users from reading znode data that a command writes to standard output.

use std::fs::{File, Permissions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;

const OTHERS: u32 = 0o007;

/// Removes the access of other users if the shell has redirected standard output to a file.
///
/// # Errors
/// Fails if other users have access, and this user cannot change that.
pub fn close_stdout_to_others() -> io::Result<()> {
    let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let metadata = file.metadata()?;
    let mode = metadata.permissions().mode();
    if !metadata.is_file() || mode & OTHERS == 0 {
        return Ok(());
    }
    file.set_permissions(Permissions::from_mode(mode & !OTHERS)).map_err(|error| {
        let message = format!(
            "other users can read the output file, and chmod failed: {error}; run umask 027 \
             before you redirect the output to a new file, or use a pipe"
        );
        io::Error::new(error.kind(), message)
    })
}
