//! user and digest.

use std::os::unix::fs::PermissionsExt;

use zk_tests::credentials::TestCredentials;
use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServerOptions};
use zk_tests::wait;

use super::admin::Watched;
use super::{bad, fed, finish, good, good_fed, server, spawn, zkctl};

#[test]
fn users_log_in_and_an_administrator_passes_every_acl() {
    let mut server = server(ServerKind::Ours);
    let scratch = ScratchDir::new("users");
    let conf = server.home().join("zoo.cfg").display().to_string();
    let address = server.address();
    let user = |words: &[&str], input| {
        fed(address, &[&["user"], words, &["--conf", &conf]].concat(), input)
    };
    assert!(user(&["add", "ann"], "a: b \r\n").error.contains("next start"));
    assert_eq!(user(&["add", "root", "--super"], "r\n").exit, 0);
    let file = server.home().join("users");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    server.respawn_keeping_config();
    wait::until("it serves", || zkctl(address, &["health"]).exit == 0);
    let logged_in = |name: &str, password: &str, words: &[&str]| {
        let file = scratch.path().join("password");
        std::fs::write(&file, password).unwrap();
        zkctl(
            address,
            &[&["--user", name, "--password-file", file.to_str().unwrap()], words].concat(),
        )
    };
    good(&server, &["create", "/bobs", "x", "--acl", "sasl:bob:cdrwa"]);
    assert!(logged_in("ann", "a: b ", &["get", "/bobs"]).error.contains("for sasl:ann"));
    assert_eq!(logged_in("root", "r", &["get", "/bobs"]).out, "x");
    assert!(user(&["add", "bob"], "b\n").error.contains("within ten seconds"));
    wait::until("bob is known", || logged_in("bob", "b", &["get", "/bobs"]).out == "x");

    for (name, input) in [("a:b", "p\n"), ("eve", "\n"), ("eve", "p\0q\n")] {
        assert_eq!(user(&["add", name], input).exit, 2, "{name}");
    }
    assert_eq!([user(&["remove", "root"], "").exit, user(&["remove", "root"], "").exit], [0, 10]);
    assert!(!std::fs::read_to_string(&conf).unwrap().contains("superUser"));
    assert_eq!(user(&["remove", "bob"], "").exit, 0);
    let listed = format!("ann\tfalse\t{}\n", file.display());
    assert_eq!(user(&["list"], "").out, listed);

    let settings = std::fs::read_to_string(&conf).unwrap();
    std::fs::write(&conf, format!("{settings}\ntickTime=soon\n")).unwrap();
    assert!(user(&["add", "eve"], "e\n").error.contains("nothing was changed"));
    assert_eq!(user(&["list"], "").out, listed);
    std::fs::write(&conf, settings).unwrap();

    assert_eq!(user(&["remove", "ann"], "").exit, 0);
    wait::until("the last user is gone", || logged_in("ann", "a: b ", &["whoami"]).exit == 6);
}

#[test]
fn a_server_without_users_is_named_as_the_cause() {
    let server = server(ServerKind::Ours);
    let scratch = ScratchDir::new("no-users");
    let file = scratch.path().join("password");
    std::fs::write(&file, "a").unwrap();
    let words = ["--user", "ann", "--password-file", file.to_str().unwrap(), "whoami"];
    assert!(zkctl(server.address(), &words).error.contains("the server has no users"));
    assert!(bad(&server, 2, &["create", "/a", "--acl", "sasl:ann:r"]).contains("zkctl user add"));
}

#[test]
fn instances_in_one_folder_get_a_file_each() {
    let server = server(ServerKind::Ours);
    let scratch = ScratchDir::new("instances");
    let [a, b] = ["a", "b"].map(|name| {
        let conf = scratch.path().join(format!("{name}.cfg"));
        let data = scratch.path().join(name);
        std::fs::write(&conf, format!("dataDir={}\nclientPort=0\n", data.display())).unwrap();
        conf.display().to_string()
    });
    let ran = fed(server.address(), &["user", "add", "super", "--conf", &a], "secret\n");
    assert!(ran.exit != 0 && ran.error.contains("matches every sasl entry"), "{ran:?}");
    let ran = fed(server.address(), &["user", "add", "ann", "--conf", &a, &b], "secret\n");
    assert_eq!(ran.exit, 0, "{ran:?}");
    for name in ["a.users", "b.users"] {
        assert_eq!(std::fs::read_to_string(scratch.path().join(name)).unwrap(), "ann:secret\n");
    }
}

#[test]
fn a_digest_is_the_id_that_the_server_computes() {
    let server = server(ServerKind::Ours);
    let id = good_fed(&server, &["digest", "ann"], "secret\n");
    good(&server, &["create", "/anns", "x", "--acl", &format!("digest:{}:r", id.trim())]);
    bad(&server, 6, &["get", "/anns"]);
    assert_eq!(good(&server, &["--auth", "digest:ann:secret", "get", "/anns"]), "x");
}

#[test]
fn a_missing_znode_keeps_its_exit_code_below_a_root_that_nobody_may_read() {
    let server = server(ServerKind::Ours);
    good(&server, &["create", "/app"]);
    good(&server, &["acl", "set", "/", "world:anyone:a"]);
    assert!(bad(&server, 3, &["set", "/app/missing", "x"]).contains("set -p"));
}

#[test]
fn the_administrator_logs_in_to_the_admin_port() {
    let files = TestCredentials::new();
    let users = files.write("users", "admin:secret\nbob:secret\n");
    let options =
        TestServerOptions::new(ServerKind::Ours).line(&format!("sasl.users={}", users.display()));
    let watched = Watched::start(options.line("superUser=admin"));
    let password = files.write("password", "secret\n").display().to_string();
    let exit_as = |user: &str, words: &[&str]| {
        let login = ["--user", user, "--password-file", &password, "--admin", &watched.port];
        zkctl(watched.server.address(), &[&login[..], words].concat()).exit
    };
    assert_eq!(exit_as("admin", &["acl", "set", "/", "world:anyone:r"]), 0);
    let backup = files.home().join("backup").display().to_string();
    for words in
        [vec!["log-level", "info"], vec!["backup", &backup], vec!["restore", "-y", &backup]]
    {
        assert_eq!(exit_as("bob", &words), 6, "{words:?}");
        assert_eq!(exit_as("admin", &words), 0, "{words:?}");
    }
    assert_eq!(exit_as("admin", &["acl", "set", "/", "ip:127.0.0.1:cdrwa"]), 0);
    assert_eq!(exit_as("bob", &["log-level", "info"]), 0, "the address still grants access");
}

/// Goal: `health --all` reports differing users and CAs, but neither their order nor passwords.
/// Method: the files of the third member change while it runs.
#[test]
fn health_warns_of_members_with_other_users_or_cas() {
    let files = [TestCredentials::new(), TestCredentials::new(), TestCredentials::new()];
    let mut cas = files.each_ref().map(|files| std::fs::read_to_string(&files.ca).unwrap());
    let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
    let mut ensemble = TestEnsemble::start_with(&members, |at, options| {
        cas.rotate_left(1);
        std::fs::write(&files[at].ca, cas.concat()).unwrap();
        let users = files[at].write("users", &format!("ann:password{at}\n"));
        files[at].enable_tls(options).0.line(&format!("sasl.users={}", users.display()))
    });
    ensemble.wait_serving(3);
    let servers = [0, 1, 2].map(|at| ensemble.address(at).to_string()).join(",");
    let health = || finish(spawn(&servers, &["health", "--all"]));
    wait::until("all members to be healthy", || health().exit == 0);
    assert_eq!(health().error, "");

    files[2].write("users", "ann:password2\nbob:secret\n");
    std::fs::write(&files[2].ca, &cas[2]).unwrap();
    ensemble.servers[2].signal("HUP");
    for subject in ["users or superusers", "trusted CAs for clients"] {
        let warning = format!("the {subject} on {} differ from those on ", ensemble.address(2));
        wait::until("the warning", || health().error.contains(&warning));
    }
    assert_eq!(health().exit, 0);
}
