//! `zk-agent backup`: asks the server for its committed zxid, and copies the data up to it.

use std::io::{IsTerminal, stdout};
use std::path::Path;

use nix::sys::stat::{Mode, umask};

use crate::commands::committed::committed;
use crate::commands::history::state_before;
use crate::commands::tools::copy::{Backup, Wanted, backup, stream};
use crate::commands::tools::run::Failure;
use crate::history::Moment;
use crate::settings::offline::Offline;
use crate::sys::clock;

/// Makes a backup in `to`, or for `-` on standard output, and returns the lines to print; `say`
/// gets warnings. It holds the state `before` a moment, or else the newest one.
///
/// # Errors
/// As the other tools.
pub fn run(
    settings: &Offline,
    to: &Path,
    keep: Option<usize>,
    before: Option<Moment>,
    say: &mut dyn FnMut(&str),
) -> Result<String, Failure> {
    let streams = to == Path::new("-");
    if streams && (keep.is_some() || stdout().is_terminal()) {
        return Err(Failure::Usage(
            "--to - needs a file or a pipe as standard output, and no --keep".into(),
        ));
    }
    // A backup has all data, whatever its ACLs.
    umask(Mode::S_IRWXG | Mode::S_IRWXO);
    let past = before.map(|moment| state_before(settings, moment)).transpose()?;
    let is_newest = past.is_none();
    let through = committed(settings);
    let wanted = Wanted {
        data_dir: &settings.data_dir,
        log_dir: &settings.log_dir,
        through,
        to,
        keep,
        now_ms: clock::now().wall_ms,
    };
    let Backup { path, zxid, znodes, removed, member } = match streams {
        true => stream(&wanted, past, &settings.core, &mut stdout().lock())?,
        false => backup(&wanted, past, &settings.core)?,
    };
    if let (None, Some(member), true) = (through, member, is_newest) {
        say(&format!(
            "warning: server {member} does not serve, or cannot be asked: its newest txns up to \
             {zxid} may not be committed"
        ));
    }
    let mut text = format!("backup={} zxid={zxid} znodes={znodes}\n", path.display());
    if streams {
        say(text.trim_end());
        text.clear();
    }
    for path in removed {
        text.push_str(&format!("removed={}\n", path.display()));
    }
    Ok(text)
}
