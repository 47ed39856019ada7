//! Deleting whole subtrees.

use zk_tests::rng::Rng;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zkclient::multi::Write;
use zkclient::{Acl, Client, Code, Error, Mode, perms};

fn connect(server: &TestServer, chroot: &str) -> Client {
    Client::connect_to(&format!("{}{chroot}", server.address())).unwrap()
}

/// Method: random trees, from flat to deep, of which two clients delete one at the same time.
#[test]
fn a_subtree_goes_and_its_neighbour_stays() {
    let server = TestServer::start(TestServerOptions::new(ServerKind::Ours));
    let top = connect(&server, "");
    top.create_all("/top/tree2").unwrap();
    let clients = [(); 2].map(|()| connect(&server, "/top"));
    let acl = Acl::open();
    for seed in 1..=6 {
        let mut rng = Rng::new(seed);
        let mut paths = vec!["/tree".to_owned()];
        for number in 0..250 {
            let parent = rng.below(1 + number * (seed as usize - 1) / 5);
            paths.push(format!("{}/{number}", paths[parent]));
        }
        let creates = paths.iter().map(|path| Write::Create {
            path,
            data: None,
            acl: &acl,
            mode: Mode::Persistent,
        });
        clients[0].commit(&creates.collect::<Vec<_>>()).unwrap();
        assert_eq!(top.all_children_number("/top/tree").unwrap(), 250, "seed {seed}");
        std::thread::scope(|scope| {
            for client in &clients {
                scope.spawn(|| client.remove_all("/tree").unwrap());
            }
        });
        assert_eq!(top.list("/top").unwrap(), ["tree2"], "seed {seed}");
    }
    assert!(matches!(clients[0].remove_all("/"), Err(Error::BadArgument { .. })));
    top.set_acl("/top/tree2", &[Acl::new(perms::READ | perms::CREATE, "world", "anyone")], -1)
        .unwrap();
    top.create_all("/top/tree2/kept").unwrap();
    assert_eq!(top.remove_all("/top"), Err(Error::Server(Code::NO_AUTH)));
}
