//! Reads a new password from a file, from standard input, or from a hidden terminal prompt.

use std::io::{BufRead, IsTerminal, stdin};

use nix::sys::termios::{LocalFlags, SetArg, tcgetattr, tcsetattr};
use zk_config::password::{PasswordFile, PasswordFilePart};

use super::failure::{CommandFailure, Result, misuse};
use super::{host, interrupt};

/// The option that selects the source of a new password.
#[derive(Clone, Debug, clap::Args)]
pub struct PasswordArgs {
    /// Read the password from the first line of this file (default: prompt for it, or read standard
    /// input)
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<std::path::PathBuf>,
}

impl PasswordArgs {
    /// Reads and validates the password. Error messages never include the password.
    pub fn read(&self) -> Result<String> {
        let password = match &self.password_file {
            Some(file) => PasswordFile::read(file)
                .and_then(|contents| contents.text(PasswordFilePart::FirstLine))
                .map_err(|error| host::file_failure(file, &error))?,
            None if stdin().is_terminal() => prompt_twice()?,
            None => read_line()?,
        };
        if password.is_empty() || password.contains(char::is_control) {
            return misuse(
                "the password is empty or contains control characters; enter a single line of \
                 UTF-8 text",
            );
        }
        Ok(password)
    }
}

fn read_line() -> Result<String> {
    interrupt::run_blocking(|| stdin().lock().split(b'\n').next().transpose())?
        // The line was split off as bytes, which could cut a character of UTF-16 in half.
        .and_then(|line| String::from_utf8(line.unwrap_or_default()).map_err(std::io::Error::other))
        .and_then(|line| PasswordFile::new(line.into_bytes()).text(PasswordFilePart::FirstLine))
        .map_err(|error| CommandFailure::usage(format!("standard input: {error}")))
}

fn prompt_twice() -> Result<String> {
    let original = tcgetattr(stdin()).map_err(std::io::Error::from)?;
    let mut hidden = original.clone();
    hidden.local_flags = (hidden.local_flags - LocalFlags::ECHO) | LocalFlags::ECHONL;
    tcsetattr(stdin(), SetArg::TCSANOW, &hidden).map_err(std::io::Error::from)?;

    let ask = |prompt| {
        eprint!("{prompt}: ");
        read_line()
    };
    let entries = ask("Password").and_then(|first| Ok((first, ask("Repeat password")?)));
    tcsetattr(stdin(), SetArg::TCSANOW, &original).map_err(std::io::Error::from)?;

    match entries? {
        (first, second) if first == second => Ok(first),
        _ => misuse("the passwords do not match; nothing was changed"),
    }
}

/// Validates a user name. The allowed characters are safe in `user:password` and in `zoo.cfg`.
pub fn parse_user_name(text: &str) -> std::result::Result<String, String> {
    if !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) {
        Ok(text.to_owned())
    } else {
        Err("use only ASCII letters, digits, dots, dashes and underscores".to_owned())
    }
}
