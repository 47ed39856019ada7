//! Handshakes with P-521 keys and SHA-512 signatures, between our TLS and that of Java and OpenSSL.

use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};

use zk_tests::credentials::TestCredentials;
use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::ports::free_address;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tools::{ZooKeeperRelease, tool};
use zk_tests::{program, wait};
use zkclient::{Client, Settings, Tls};

const ZOOKEEPER: ServerKind = ServerKind::Apache(ZooKeeperRelease::Current);
const PROTOCOLS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];

fn openssl(files: &TestCredentials, arguments: &str) -> String {
    let mut command = Command::new(tool("openssl"));
    command.args(arguments.split(' ')).current_dir(files.home()).stdin(Stdio::null());
    program::run(&mut command)
}

/// Creates a CA and a certificate for both sides, with keys on a curve and SHA-512 signatures.
fn files_on(curve: &str) -> TestCredentials {
    let mut files = TestCredentials::new();
    let request = format!("req -x509 -sha512 -nodes -newkey ec -pkeyopt ec_paramgen_curve:{curve}");
    let root = openssl(&files, &format!("{request} -subj /CN=root -keyout root.key"));
    files.ca = files.write("root.pem", &root);
    let leaf = "-subj /CN=leaf -CA root.pem -CAkey root.key -keyout - \
                -addext subjectAltName=DNS:localhost,IP:127.0.0.1";
    files.server = files.write("leaf.pem", &openssl(&files, &format!("{request} {leaf}")));
    files.client = files.server.clone();
    files
}

fn with_stores(
    options: TestServerOptions,
    files: &TestCredentials,
    family: &str,
) -> TestServerOptions {
    options
        .line(&format!("{family}.keyStore.location={}", files.server.display()))
        .line(&format!("{family}.trustStore.location={}", files.ca.display()))
}

fn use_session(files: &TestCredentials, address: SocketAddr) {
    wait::until("the TLS port is open", || TcpStream::connect(address).is_ok());
    let tls = Tls { certificate: Some(files.client.clone().into()), ..Tls::new(files.ca.clone()) };
    let servers = address.to_string();
    let settings =
        Settings { servers, tls: Some(tls), call_timeout_ms: 60_000, ..Settings::default() };
    Client::connect(settings).unwrap().children("/", false).unwrap();
}

/// Goal: members and the client library work with ZooKeeper and zk-agent on both curves.
/// Method: the ensemble has one member of each kind. Both are needed for a quorum, and each connects
/// to the other's election port.
#[test]
fn a_mixed_ensemble_serves_the_client_library() {
    for files in ["P-384", "P-521"].map(files_on) {
        for protocol in PROTOCOLS {
            let members =
                TestMember::all(&[(ServerKind::Ours, "participant"), (ZOOKEEPER, "participant")]);
            let mut addresses = Vec::new();
            let mut ensemble = TestEnsemble::start_with(&members, |_, options| {
                let (options, address) =
                    files.enable_tls(with_stores(options, &files, "ssl.quorum"));
                addresses.push(address);
                options
                    .line("sslQuorum=true")
                    .line(&format!("ssl.quorum.protocol={protocol}"))
                    .line(&format!("ssl.enabledProtocols={protocol}"))
                    .line(&format!("ssl.quorum.enabledProtocols={protocol}"))
            });
            ensemble.wait_serving(2);
            addresses.into_iter().for_each(|address| use_session(&files, address));
        }
    }
}

#[test]
fn the_client_library_exchanges_keys_on_p521() {
    let files = files_on("P-521");
    let options = TestServerOptions::new(ZOOKEEPER).property("jdk.tls.namedGroups", "secp521r1");
    let (options, address) = files.enable_tls(options);
    let _server = TestServer::start(options);
    use_session(&files, address);
}

/// Goal: every port verifies a P-521 client, whichever hash the client chooses.
/// Method: TLS 1.2 allows that choice, and completes only after the server has verified the client.
#[test]
fn openssl_connects_to_the_client_admin_and_metrics_ports() {
    let files = files_on("P-521");
    let [admin, metrics] = [free_address(), free_address()];
    let (options, client) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
    let _server = TestServer::start(with_stores(options, &files, "metricsProvider.ssl").lines(&[
        "admin.enableServer=true",
        "admin.forceHttps=true",
        "admin.needClientAuth=true",
        "admin.serverAddress=127.0.0.1",
        &format!("admin.serverPort={}", admin.port()),
        "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        "metricsProvider.httpHost=127.0.0.1",
        &format!("metricsProvider.httpsPort={}", metrics.port()),
    ]));
    let connect = "s_client -tls1_2 -verify_return_error -CAfile root.pem -cert leaf.pem -connect";
    for address in [client, admin, metrics] {
        for hash in ["SHA256", "SHA384", "SHA512"] {
            let output =
                openssl(&files, &format!("{connect} {address} -client_sigalgs ECDSA+{hash}"));
            assert!(output.contains("Server public key is 521 bit"), "{output}");
        }
    }
}
