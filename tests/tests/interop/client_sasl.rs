//! The client library by SASL with Apache servers, which have it by a JAAS file.

use zk_tests::credentials::TestCredentials;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tools::ZooKeeperRelease;
use zk_wire::Code;
use zkclient::{Client, Error, Sasl, Settings, State};

/// An Apache server that knows bob, and the files that it reads.
fn server(more: &[(&str, &str)]) -> (TestServer, TestCredentials) {
    let files = TestCredentials::new();
    let mut options =
        files.enable_sasl(TestServerOptions::new(ServerKind::Apache(ZooKeeperRelease::Current)));
    for (name, value) in more {
        options = options.property(name, value);
    }
    (TestServer::start(options), files)
}

fn settings(server: &TestServer, password: &str) -> Settings {
    let sasl = Sasl::Digest { user: "bob".to_owned(), password: password.to_owned() };
    let servers = server.address().to_string();
    Settings { servers, sasl: Some(sasl), call_timeout_ms: 20_000, ..Settings::default() }
}

fn is_bob(client: &Client) -> bool {
    client.who_am_i().unwrap().contains(&("sasl".to_owned(), "bob".to_owned()))
}

#[test]
fn each_connection_authenticates_before_requests() {
    let (mut server, _files) = server(&[]);
    let client = Client::open(settings(&server, "bobsecret")).unwrap();
    // It waits for the connection, and for the authentication on it.
    assert!(is_bob(&client));
    server.restart();
    client.wait_connected(30_000).unwrap();
    assert!(is_bob(&client));
    client.close().unwrap();

    let error = Client::connect(settings(&server, "wrong")).unwrap_err();
    assert!(matches!(error, Error::NoSession { code: Code::AUTH_FAILED, .. }), "{error}");
    let text = error.to_string();
    assert!(text.contains("rejected user \"bob\"") && !text.contains("wrong"), "{text}");
}

#[test]
fn a_server_may_let_clients_in_without_knowing_them() {
    let lenient = [("zookeeper.allowSaslFailedClients", "true")];
    let (server, _files) = server(&lenient);
    let client = Client::connect(settings(&server, "wrong")).unwrap();
    assert!(!is_bob(&client));
    let without = TestServerOptions::new(ServerKind::Apache(ZooKeeperRelease::Current));
    let server = TestServer::start(without);
    let client = Client::connect(settings(&server, "bobsecret")).unwrap();
    assert!(!is_bob(&client));
}

#[test]
fn a_session_ends_where_authentication_is_required() {
    let required = [("zookeeper.sessionRequireClientSASLAuth", "true")];
    let (server, _files) = server(&required);
    assert!(is_bob(&Client::connect(settings(&server, "bobsecret")).unwrap()));
    let client = Client::connect(Settings { sasl: None, ..settings(&server, "") }).unwrap();
    let error = client.exists("/", false).unwrap_err();
    assert_eq!(error, Error::Server(Code::SESSION_CLOSED_REQUIRE_SASL_AUTH));
    assert_eq!(client.state(), State::AuthFailed);
    let next_error = client.exists("/", false).unwrap_err();
    assert_eq!(next_error, Error::AuthFailed);
    for message in [error.to_string(), client.explain(&next_error)] {
        assert!(message.starts_with("the server requires a login; connect with"), "{message}");
    }
}
