//! A tunnel that accepts plaintext connections on loopback and forwards them to a server over TLS.
//!
//! This allows any test that uses plaintext connections to run over TLS, with any certificate.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use zk_secure::store;
use zk_secure::tls::{HostnameVerification, TlsClient, TlsConfig, TlsStream};

/// The polling interval for an idle connection.
const POLL_INTERVAL: Duration = Duration::from_micros(200);

/// A local port that forwards its connections to a TLS server.
#[derive(Debug)]
pub struct TlsTunnel {
    address: SocketAddr,
    errors: Arc<Mutex<Vec<String>>>,
}

/// Returns TLS client settings that trust the CA in `trusted` and optionally present a certificate.
pub fn settings(trusted: &Path, key_store: Option<&Path>) -> TlsConfig {
    let read = |path: &Path| std::fs::read(path).expect("cannot read the certificate file");
    let mut settings = TlsConfig {
        trusted: store::load_trusted(&read(trusted), "").expect("invalid trust store").value,
        hostname_verification: HostnameVerification::Checked,
        ..TlsConfig::default()
    };
    if let Some(key_store) = key_store {
        let identity = store::load_identity(&read(key_store), "").expect("invalid key store").value;
        settings.chain = identity.chain;
        settings.key = Some(identity.key);
    }
    settings
}

impl TlsTunnel {
    /// Starts a tunnel to `server`.
    pub fn new(server: SocketAddr, settings: &TlsConfig) -> TlsTunnel {
        let client = TlsClient::new(settings).expect("invalid TLS settings");
        let listener = TcpListener::bind("127.0.0.1:0").expect("cannot bind a loopback port");
        let address = listener.local_addr().expect("cannot get the listener's address");
        let errors = Arc::new(Mutex::new(Vec::new()));
        let shared_errors = Arc::clone(&errors);

        // The thread runs until the process exits, which is fine because tests create few tunnels.
        std::thread::spawn(move || {
            for plain in listener.incoming().map_while(Result::ok) {
                let tls = client.open("localhost").expect("invalid server name");
                let shared_errors = Arc::clone(&shared_errors);
                std::thread::spawn(move || {
                    let upstream = TcpStream::connect(server);
                    if let Err(error) = upstream.and_then(|upstream| relay(&plain, upstream, tls)) {
                        shared_errors.lock().expect("mutex poisoned").push(error.to_string());
                    }
                    let _ = plain.shutdown(Shutdown::Both);
                });
            }
        });
        TlsTunnel { address, errors }
    }

    /// Returns the address on which the tunnel accepts plaintext connections.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the errors of all connections that have failed so far.
    pub fn errors(&self) -> Vec<String> {
        self.errors.lock().expect("mutex poisoned").clone()
    }
}

/// Relays bytes in both directions until either side closes its connection.
///
/// # Errors
/// Returns any error from the sockets or from TLS.
pub fn relay(plain: &TcpStream, mut upstream: TcpStream, mut tls: TlsStream) -> io::Result<()> {
    for stream in [plain, &upstream] {
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
    }

    let mut outgoing = Vec::new();
    let mut buffer = vec![0; 64 << 10];
    let mut client_closed = false;
    loop {
        let mut is_idle = true;
        if let Some(count) = ignore_would_block(tls.read(&mut upstream, &mut buffer))? {
            if count == 0 {
                return Ok(());
            }
            is_idle = false;
            write_all(plain, &buffer[..count])?;
        }

        if outgoing.is_empty()
            && !client_closed
            && let Some(count) = ignore_would_block((&*plain).read(&mut buffer))?
        {
            client_closed = count == 0;
            outgoing.extend_from_slice(&buffer[..count]);
        }

        if let Some(count) =
            ignore_would_block(tls.write(&mut upstream, &outgoing))?.filter(|count| *count > 0)
        {
            is_idle = false;
            outgoing.drain(..count);
        }

        if client_closed && outgoing.is_empty() && tls.is_open() {
            tls.end();
            return tls.flush(&mut upstream);
        }
        ignore_would_block(tls.flush(&mut upstream))?;
        if is_idle {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

fn ignore_would_block<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
        Err(error) => Err(error),
    }
}

fn write_all(mut stream: &TcpStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match ignore_would_block(stream.write(bytes))? {
            Some(count) => bytes = &bytes[count..],
            None => std::thread::sleep(POLL_INTERVAL),
        }
    }
    Ok(())
}
