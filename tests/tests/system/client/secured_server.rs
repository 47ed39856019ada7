//! A server with TLS and a read-only root, on which an ordinary user owns `/app`.

use std::net::SocketAddr;

use zk_tests::credentials::TestCredentials;
use zk_tests::fixture::RawSession;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tunnel::{self, TlsTunnel};
use zk_tests::wait;
use zk_wire::connect::ConnectResponse;
use zkclient::{Acl, Client, Mode, Op, Settings, Tls, perms};

pub struct SecuredServer {
    pub process: TestServer,
    files: TestCredentials,
    tls_address: SocketAddr,
}

/// Connects a client whose znodes only its own user can access.
pub fn connect_with(settings: Settings) -> Client {
    settings.builder().default_acl([Acl::new(perms::ALL, "auth", "")]).connect().unwrap()
}

impl SecuredServer {
    pub fn start() -> SecuredServer {
        let files = TestCredentials::new();
        let options = TestServerOptions::new(ServerKind::from_env()).line("enforceQuota=true");
        let (options, tls_address) = files.enable_tls(options);
        let server = SecuredServer { process: TestServer::start(options), files, tls_address };
        let client = server.connect();
        client.create("/app", b"", Mode::Persistent).unwrap();
        client.set_acl("/", &[Acl::new(perms::READ, "world", "anyone")], -1).unwrap();
        client.close().unwrap();
        server
    }

    pub fn settings(&self) -> Settings {
        let certificate = Some(self.files.client.clone().into());
        let tls = Tls { certificate, ..Tls::new(self.files.ca.clone()) };
        Settings {
            tls: Some(tls),
            ..Settings::new(&format!("localhost:{}", self.tls_address.port()))
        }
    }

    pub fn connect(&self) -> Client {
        connect_with(self.settings())
    }

    /// Connects a client that replaces its session when it expires.
    pub fn recreating(&self) -> Client {
        connect_with(Settings { recreate: true, ..self.settings() })
    }

    /// Ends the session of a client from outside, and waits until the client has a new one.
    pub fn expire(&self, client: &Client) {
        let identity = client.identity();
        let old = ConnectResponse {
            protocol_version: 0,
            timeout_ms: 30_000,
            session_id: identity.id,
            password: identity.password,
            read_only: Some(false),
        };
        // A session that began with a certificate can only be resumed with one.
        let tls = tunnel::settings(self.files.ca.as_ref(), Some(self.files.client.as_ref()));
        let tunnel = TlsTunnel::new(self.tls_address, &tls);
        // The client may take its session back before the close arrives.
        wait::until("the session is replaced", || {
            if let Some(mut second) = RawSession::reattach(tunnel.address(), &old, 30_000) {
                second.send(Op::CLOSE_SESSION, &[]);
                while second.receive_or_end().is_some() {}
            }
            client.identity().id != identity.id && client.state().is_connected()
        });
    }
}
