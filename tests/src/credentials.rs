//! Generates credentials and configures test servers for TLS and SASL.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use crate::certificates::TestAuthority;
use crate::ports::free_address;
use crate::scratch::ScratchDir;
use crate::server::TestServerOptions;

/// A CA, a server certificate and a client certificate, stored in a temporary directory.
pub struct TestCredentials {
    pub authority: TestAuthority,
    /// The CA's certificate.
    pub ca: PathBuf,
    /// The server's certificate and key, for `localhost` and its addresses.
    pub server: PathBuf,
    /// The client's certificate and key.
    pub client: PathBuf,
    home: ScratchDir,
}

impl TestCredentials {
    pub fn new() -> TestCredentials {
        let home = ScratchDir::new("certificates");
        let authority = TestAuthority::new(home.path(), "ca");
        let ca = authority.path();
        let server = authority.issue_server("server");
        let client = authority.issue_client("alice");
        TestCredentials { authority, ca, server, client, home }
    }

    /// Returns the directory that contains the files.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Writes the client's certificate and key to separate files, and returns their paths.
    pub fn split_client_pem(&self) -> (PathBuf, PathBuf) {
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
    pub fn enable_tls(&self, options: TestServerOptions) -> (TestServerOptions, SocketAddr) {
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
    pub fn enable_sasl(&self, options: TestServerOptions) -> TestServerOptions {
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

impl Default for TestCredentials {
    fn default() -> TestCredentials {
        TestCredentials::new()
    }
}
