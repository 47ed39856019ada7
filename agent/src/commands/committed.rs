//! Asks a running server how far its log is committed, for the commands that read its files.
//!
//! Only the server that holds the data directory is trusted. Another one may have the configured port.

use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, TcpStream};
use std::time::Duration;

use zk_secure::tls::Client;
use zk_wire::Zxid;
use zk_wire::status::{MemberStatus, ServerStatus};

use crate::admin::directory_id::DirectoryId;
use crate::disk::directory::extent::wait_until_logged;
use crate::disk::directory::folders::{Folders, LOCK};
use crate::settings::SecureSettings;
use crate::settings::offline::Offline;
use crate::sys::file::is_locked;

/// How long a server may take to answer.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest answer that is read, in bytes.
const RESPONSE_BYTES_MAX: u64 = 64 << 10;

/// Returns the newest transaction that the directory's server has applied, and therefore committed.
/// Waits until the log contains it. Returns `None` if that server is not serving on the configured port.
pub fn committed(settings: &Offline) -> Option<Zxid> {
    let folders = Folders::new(&settings.data_dir, Some(&settings.log_dir));
    if !is_served_on_port(settings, &folders) {
        return None;
    }
    let applied = ServerStatus::parse(&query(settings, b"srvr")?).zxid?;
    wait_until_logged(&folders, applied);
    Some(applied)
}

/// Reports a good backup to the server for its metric. Call it only after [`committed`] has succeeded.
pub fn report_backup(settings: &Offline) {
    if let Some(directory) = DirectoryId::read(&Folders::new(&settings.data_dir, None)) {
        // A lost report only makes the latest backup appear older.
        query(settings, &[&b"self"[..], &directory.backup_token.to_be_bytes()].concat());
    }
}

fn is_served_on_port(settings: &Offline, folders: &Folders) -> bool {
    if !is_locked(&folders.data.join(LOCK)) {
        return false;
    }
    let Some(response) = query(settings, b"self") else { return false };
    let Some(status) = MemberStatus::parse(&response) else { return false };
    match status.directory {
        Some(served) => {
            DirectoryId::read(folders).is_some_and(|directory| directory.public_id() == served)
        }
        // An older release, which keeps running during an upgrade, does not name its directory.
        None => true,
    }
}

fn query(settings: &Offline, request: &[u8]) -> Option<String> {
    let &(mut address, ref secure) = settings.port.as_ref()?;
    if address.ip().is_unspecified() {
        address.set_ip(IpAddr::V4(Ipv4Addr::LOCALHOST));
    }
    let mut socket = TcpStream::connect_timeout(&address, QUERY_TIMEOUT).ok()?;
    socket.set_read_timeout(Some(QUERY_TIMEOUT)).ok()?;
    if let Some(secure) = secure {
        return query_over_tls(secure, socket, request);
    }
    socket.write_all(request).ok()?;
    let mut response = String::new();
    socket.take(RESPONSE_BYTES_MAX).read_to_string(&mut response).ok()?;
    Some(response)
}

/// Asks a server that accepts only TLS, using the server's own certificate as the client's.
fn query_over_tls(
    secure: &SecureSettings,
    mut socket: TcpStream,
    request: &[u8],
) -> Option<String> {
    let mut tls = secure.stores.open().ok()?.tls;
    // The trust store is for clients: the issuer of our own certificate may be in the key store only.
    tls.trusted.extend(tls.chain.iter().cloned());
    let mut connection = Client::new(&tls).ok()?.open("localhost").ok()?;
    let is_complete = connection.shake_hands(&mut socket).ok()?;
    if !is_complete {
        return None;
    }

    connection.write(&mut socket, request).ok()?;
    let mut response = Vec::new();
    let mut buffer = [0; 4096];
    while let Ok(count @ 1..) = connection.read(&mut socket, &mut buffer) {
        response.extend_from_slice(&buffer[..count]);
        if response.len() as u64 > RESPONSE_BYTES_MAX {
            return None;
        }
    }
    String::from_utf8(response).ok()
}
