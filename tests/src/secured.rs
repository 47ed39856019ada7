//! Servers with a port for TLS beside their usual one, and the files that they and their clients need.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use crate::certificates::Authority;
use crate::ports::free_address;
use crate::scratch::Scratch;
use crate::server::Options;

/// A CA with the certificates of a server and of a client, in a folder of a test's own.
pub struct Files {
    /// The CA.
    pub authority: Authority,
    /// The CA's certificate.
    pub ca: PathBuf,
    /// The server's certificate and key, for `localhost` and its addresses.
    pub server: PathBuf,
    /// The client's certificate and key.
    pub client: PathBuf,
    home: Scratch,
}

impl Files {
    /// Makes them.
    pub fn new() -> Files {
        let home = Scratch::new("certificates");
        let authority = Authority::new(home.path(), "ca");
        let ca = authority.path();
        let server = authority.server("server");
        let client = authority.client("alice");
        Files { authority, ca, server, client, home }
    }

    /// The folder.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// The client's certificate and its key, each in a file of its own.
    pub fn apart(&self) -> (PathBuf, PathBuf) {
        let pem = std::fs::read_to_string(&self.client).expect("it was written by us");
        let (certificate, key) = pem.split_at(pem.find("-----BEGIN PRIVATE").expect("a key"));
        (self.write("alice.crt", certificate), self.write("alice.key", key))
    }

    /// Writes another file; returns its path.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.home().join(name);
        std::fs::write(&path, text).expect("a test can write its files");
        path
    }

    /// Adds a port for TLS to a server, which asks its clients for certificates. Returns its address.
    pub fn secure(&self, options: Options) -> (Options, SocketAddr) {
        let address = free_address();
        let is_apache = options.kind.is_apache();
        let options = options
            .line(&format!("secureClientPort={}", address.port()))
            .line("secureClientPortAddress=127.0.0.1")
            .line(&format!("ssl.keyStore.location={}", self.server.display()))
            .line(&format!("ssl.trustStore.location={}", self.ca.display()));
        let factory = "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory";
        (if is_apache { options.line(factory) } else { options }, address)
    }

    /// Has a server know the user `bob` with the password `bobsecret` by SASL.
    pub fn authenticate(&self, options: Options) -> Options {
        let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
        let text = format!("Server {{\n  {module}\n  user_bob=\"bobsecret\";\n}};\n");
        let jaas = self.write("jaas.conf", &text).display().to_string();
        let provider = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
        options
            .allow_digest_md5()
            .property("java.security.auth.login.config", &jaas)
            .property("zookeeper.authProvider.1", provider)
    }
}

impl Default for Files {
    fn default() -> Files {
        Files::new()
    }
}
