//! The warning of a list of children that clients soon cannot read.

use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zkclient::multi::Write;
use zkclient::{Acl, Client, Mode};

/// Method: names that take 100 bytes in a reply, so that 7,864 are three quarters of the limit.
#[test]
fn a_growing_list_is_named_once_before_clients_fail() {
    let server = TestServer::start(
        TestServerOptions::new(ServerKind::Ours).lines(&["jute.maxbuffer=10000000"]),
    );
    let client = Client::connect_to(&server.address().to_string()).unwrap();
    let acl = Acl::open();
    let fill = |parent: &str, thousands: usize| {
        let path = &format!("{parent}/{}", "x".repeat(86));
        let create =
            || Write::Create { path, data: None, acl: &acl, mode: Mode::PersistentSequential };
        client.create_all(parent).unwrap();
        for _ in 0..thousands {
            client.commit(&std::iter::repeat_with(create).take(1000).collect::<Vec<_>>()).unwrap();
        }
    };
    fill("/short", 7);
    assert_eq!(client.list("/short").unwrap().len(), 7000);
    fill("/queue", 10);
    server.wait_line(r#"server: long_list path="/queue" children=8000 bytes=800000"#);
    assert_eq!(server.output().matches("long_list").count(), 1, "{}", server.output());
    let warning = |path| crate::zkctl::zkctl(server.address(), &["ls", path]).error;
    assert_eq!(warning("/short"), "");
    assert!(warning("/queue").contains("/queue takes 1000000 bytes"));
}
