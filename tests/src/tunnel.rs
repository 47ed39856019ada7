//! TLS for tests that speak plain bytes: a port on loopback whose connections go on to a server by TLS.
//!
//! Whatever a test does over plain connections can so be done over TLS, with any certificate. It ends with
//! the test.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use zk_secure::store;
use zk_secure::tls::{Client, Names, Settings, TlsStream};

/// Time between two looks at a connection on which nothing happens.
const PAUSE: Duration = Duration::from_micros(200);

/// The port.
#[derive(Debug)]
pub struct Tunnel {
    address: SocketAddr,
    errors: Arc<Mutex<Vec<String>>>,
}

/// What a client of TLS is made of: the CA that it trusts, and its own certificate, if it has one.
pub fn settings(trusted: &Path, own: Option<&Path>) -> Settings {
    let read = |path: &Path| std::fs::read(path).expect("a test has written it");
    let mut settings = Settings {
        trusted: store::trusted(&read(trusted), "").expect("a trust store").value,
        names: Names::Checked,
        ..Settings::default()
    };
    if let Some(own) = own {
        let identity = store::identity(&read(own), "").expect("a key store").value;
        (settings.chain, settings.key) = (identity.chain, Some(identity.key));
    }
    settings
}

impl Tunnel {
    /// A port that leads to `server`.
    pub fn new(server: SocketAddr, settings: &Settings) -> Tunnel {
        let client = Client::new(settings).expect("settings that fit together");
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let errors = Arc::new(Mutex::new(Vec::new()));
        let told = Arc::clone(&errors);
        // It ends with the process: a test has no more than a few of them.
        std::thread::spawn(move || {
            for plain in listener.incoming().map_while(Result::ok) {
                let sealed = client.open("localhost").expect("a name");
                let told = Arc::clone(&told);
                std::thread::spawn(move || {
                    if let Err(error) = carry(&plain, server, sealed) {
                        told.lock().expect("no thread panics with it").push(error.to_string());
                    }
                    let _ = plain.shutdown(Shutdown::Both);
                });
            }
        });
        Tunnel { address, errors }
    }

    /// Where a test connects.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Why connections have failed so far.
    pub fn errors(&self) -> Vec<String> {
        self.errors.lock().expect("no thread panics with it").clone()
    }
}

/// Carries bytes both ways until one side ends.
fn carry(plain: &TcpStream, server: SocketAddr, mut sealed: TlsStream) -> io::Result<()> {
    let mut secure = TcpStream::connect(server)?;
    for stream in [plain, &secure] {
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
    }
    let (mut up, mut buffer) = (Vec::new(), vec![0; 64 << 10]);
    let mut ended = false;
    loop {
        let mut quiet = true;
        if let Some(count) = waits(sealed.read(&mut secure, &mut buffer))? {
            if count == 0 {
                return Ok(());
            }
            quiet = false;
            write_all(plain, &buffer[..count])?;
        }
        if up.is_empty()
            && !ended
            && let Some(count) = waits((&*plain).read(&mut buffer))?
        {
            ended = count == 0;
            up.extend_from_slice(&buffer[..count]);
        }
        if let Some(count) = waits(sealed.write(&mut secure, &up))?.filter(|count| *count > 0) {
            quiet = false;
            up.drain(..count);
        }
        if ended && up.is_empty() && sealed.is_open() {
            sealed.end();
            return sealed.flush(&mut secure);
        }
        waits(sealed.flush(&mut secure))?;
        if quiet {
            std::thread::sleep(PAUSE);
        }
    }
}

fn waits<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
        Err(error) => Err(error),
    }
}

fn write_all(mut to: &TcpStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match waits(to.write(bytes))? {
            Some(count) => bytes = &bytes[count..],
            None => std::thread::sleep(PAUSE),
        }
    }
    Ok(())
}
