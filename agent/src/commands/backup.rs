//! `zk-agent backup`: asks the server for its committed zxid, and copies the data up to it.

use std::io::{IsTerminal, Read, Write, stdout};
use std::net::{IpAddr, Ipv4Addr, TcpStream};
use std::path::Path;
use std::time::Duration;

use nix::sys::stat::{Mode, umask};
use zk_secure::tls::Client;
use zk_wire::Zxid;

use crate::commands::tools::copy::{Backup, Wanted, backup, stream};
use crate::commands::tools::run::Failure;
use crate::settings::SecureSettings;
use crate::settings::offline::Offline;
use crate::sys::clock;

/// How long a server may take to answer.
const PATIENCE: Duration = Duration::from_secs(5);
/// Longest answer that is read, in bytes.
const ANSWER_BYTES_MAX: u64 = 64 << 10;

/// Makes a backup in `to`, or for `-` on standard output, and returns the lines to print; `say`
/// gets warnings.
///
/// # Errors
/// As the other tools.
pub fn run(
    settings: &Offline,
    to: &Path,
    keep: Option<usize>,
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
        true => stream(&wanted, &settings.core, &mut stdout().lock())?,
        false => backup(&wanted, &settings.core)?,
    };
    if let (None, Some(member)) = (through, member) {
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

/// The newest txn that the server of these settings has applied, and so committed; `None` when it does
/// not run or does not serve.
fn committed(settings: &Offline) -> Option<Zxid> {
    let &(mut address, ref secure) = settings.port.as_ref()?;
    if address.ip().is_unspecified() {
        address.set_ip(IpAddr::V4(Ipv4Addr::LOCALHOST));
    }
    let mut socket = TcpStream::connect_timeout(&address, PATIENCE).ok()?;
    socket.set_read_timeout(Some(PATIENCE)).ok()?;
    if let Some(secure) = secure {
        return zxid_of(&ask_by_tls(secure, socket)?);
    }
    socket.write_all(b"srvr").ok()?;
    let mut answer = String::new();
    socket.take(ANSWER_BYTES_MAX).read_to_string(&mut answer).ok()?;
    zxid_of(&answer)
}

/// Asks a server that accepts only TLS, using the server's own certificate as the client's.
fn ask_by_tls(secure: &SecureSettings, mut socket: TcpStream) -> Option<String> {
    let mut tls = secure.stores.open().ok()?.tls;
    // The trust store is for clients: the issuer of our own certificate may be in the key store only.
    tls.trusted.extend(tls.chain.iter().cloned());
    let mut sealed = Client::new(&tls).ok()?.open("localhost").ok()?;
    sealed.shake_hands(&mut socket).ok().filter(|is_over| *is_over)?;
    sealed.write(&mut socket, b"srvr").ok()?;
    let mut answer = Vec::new();
    let mut piece = [0; 4096];
    while let Ok(count @ 1..) = sealed.read(&mut socket, &mut piece) {
        answer.extend_from_slice(&piece[..count]);
        if answer.len() as u64 > ANSWER_BYTES_MAX {
            return None;
        }
    }
    String::from_utf8(answer).ok()
}

fn zxid_of(answer: &str) -> Option<Zxid> {
    let digits = answer.lines().find_map(|line| line.strip_prefix("Zxid: 0x"))?;
    i64::from_str_radix(digits.trim(), 16).ok().map(Zxid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_of_a_server_says_what_is_committed() {
        let answer = "Zookeeper version: 3.9\nZxid: 0x700000003\nMode: follower\n";
        assert_eq!(zxid_of(answer), Some(Zxid(0x7_0000_0003)));
        assert_eq!(zxid_of("This ZooKeeper instance is not currently serving requests\n"), None);
    }
}
