//! Generates credentials and configures test servers for TLS and SASL.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use crate::certificates::Authority;
use crate::ports::free_address;
use crate::scratch::Scratch;
use crate::server::Options;

/// A CA, a server certificate and a client certificate, stored in a temporary directory.
pub struct Files {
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
    pub fn new() -> Files {
        let home = Scratch::new("certificates");
        let authority = Authority::new(home.path(), "ca");
        let ca = authority.path();
        let server = authority.server("server");
        let client = authority.client("alice");
        Files { authority, ca, server, client, home }
    }

    /// Returns the directory that contains the files.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Writes the client's certificate and key to separate files, and returns their paths.
    pub fn apart(&self) -> (PathBuf, PathBuf) {
        let pem =
            std::fs::read_to_string(&self.client).expect("cannot read the client certificate");
        let (certificate, key) =
            pem.split_at(pem.find("-----BEGIN PRIVATE").expect("the PEM file has no private key"));
        (self.write("alice.crt", certificate), self.write("alice.key", key))
    }

    /// Writes an additional file to the directory and returns its path.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.home().join(name);
        std::fs::write(&path, text).expect("cannot write to the test directory");
        path
    }

    /// Adds a TLS port that requires client certificates. Returns the options and the port's
    /// address.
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

    /// Enables SASL authentication for the user `bob` with the password `bobsecret`.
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
