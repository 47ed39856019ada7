//! Utilities for commands on a single znode, such as reading its data argument and creating its
//! parents.

use std::io::{IsTerminal, Read};

use zk_wire::Acl;
use zkclient::calls::Mode;

use crate::base::failure::{CommandFailure, Result, exit, misuse};
use crate::output::encoding::from_base64;
use crate::output::printer::{OutputFormat, print_notice, readable_stat_fields, stat_fields};
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;

/// The maximum amount of data to read from a file or standard input. No server accepts more.
const DATA_BYTES_MAX: u64 = 256 << 20;

/// The arguments that supply a znode's data.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct DataArgs {
    /// The data, or - to read it from standard input
    pub data: Option<String>,
    /// Read the data from this file, or - for standard input
    #[arg(short = 'f', long, value_name = "FILE", conflicts_with = "data")]
    pub file: Option<String>,
    /// Decode the data from base64
    #[arg(short = 'b', long)]
    pub base64: bool,
}

/// Parses the version of a znode or of its ACL.
pub fn version(text: &str) -> std::result::Result<i32, &'static str> {
    text.parse().map_err(|_| "expected a number, as in -v 3; zkctl stat shows the current version")
}

impl DataArgs {
    /// Reads the data, or returns `None` if none was specified. In the shell, a data argument of
    /// `-` is taken literally, because standard input supplies the commands.
    pub fn read(&self, in_shell: bool) -> Result<Option<Vec<u8>>> {
        let bytes = match (&self.data, &self.file) {
            (Some(text), _) if text == "-" && !in_shell => read_file(text)?,
            (Some(text), _) => text.clone().into_bytes(),
            (None, Some(file)) => read_file(file)?,
            (None, None) => return Ok(None),
        };
        if self.base64 {
            let text = String::from_utf8(bytes);
            from_base64(&text.map_err(|_| CommandFailure::usage("the data is not valid base64"))?)
                .map(Some)
        } else {
            Ok(Some(bytes))
        }
    }
}

/// Reads a whole file, or standard input if `name` is `-`.
pub fn read_file(name: &str) -> Result<Vec<u8>> {
    let to_failure = |error: std::io::Error| {
        CommandFailure::failed(format!("file {name}: {error}; specify a readable file"))
    };
    let mut bytes = Vec::new();
    if name == "-" && std::io::stdin().is_terminal() {
        print_notice("reading standard input; press Ctrl-D to finish");
    }

    let input: Box<dyn Read> = match name {
        "-" => Box::new(std::io::stdin()),
        _ => Box::new(std::fs::File::open(name).map_err(to_failure)?),
    };
    input.take(DATA_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(to_failure)?;

    if bytes.len() as u64 > DATA_BYTES_MAX {
        misuse(format!("file {name}: larger than {DATA_BYTES_MAX} bytes"))
    } else {
        Ok(bytes)
    }
}

/// Prints a stat, in human-readable form if the output is a table.
pub fn print_stat(ctx: &mut CommandContext, stat: &zk_wire::Stat) -> Result<()> {
    let fields = match ctx.printer.output {
        OutputFormat::Table => readable_stat_fields(stat),
        _ => stat_fields(stat),
    };
    ctx.printer.record(fields)
}

/// Creates the missing ancestors of a path.
pub fn create_parents(conn: &ClientSession, path: &str) -> Result<()> {
    for (end, _) in path.match_indices('/').skip(1) {
        match conn.create(&path[..end], Some(b""), &Acl::open(), Mode::Persistent) {
            Ok(_) => {}
            Err(failure) if failure.is_node_exists() => {}
            // The parent may already exist even though this session is not allowed to create it.
            Err(failure) if failure.exit_code == exit::NO_AUTH => {
                if conn.exists(&path[..end], false)?.is_none() {
                    return Err(failure);
                }
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

/// Makes znodes read-only for everyone but the administrators, unless they are already restricted.
pub fn protect(conn: &ClientSession, paths: &[&str]) -> Result<()> {
    for path in paths {
        if let Some(acl) = zk_config::applications::protected_acl(&conn.get_acl(path)?.0) {
            conn.set_acl(path, &acl, -1)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_read_as_asked() {
        let data =
            |data: &str, base64| DataArgs { data: Some(data.to_owned()), file: None, base64 };
        assert_eq!(data("abc", false).read(false).unwrap().unwrap(), b"abc");
        assert_eq!(data("YWJj", true).read(false).unwrap().unwrap(), b"abc");
        assert!(data("%", true).read(false).is_err());
        assert_eq!(DataArgs::default().read(false).unwrap(), None);
        let missing = DataArgs { file: Some("/no/such/file".to_owned()), ..DataArgs::default() };
        assert!(missing.read(false).unwrap_err().message.contains("/no/such/file"));
    }
}
