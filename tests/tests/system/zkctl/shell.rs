//! The interactive shell.

use zk_tests::server::{ServerKind, TestServer};
use zk_tests::wait::DEADLINE;
use zk_wire::Acl;
use zkclient::calls::Mode;
use zkclient::multi::Write;
use zkclient::{Client, Settings};

use super::terminal::{Terminal, zkctl_at};
use super::{fed, good, good_fed, server};

const CTRL_C: &str = "\x03";

pub fn check(server: &TestServer) {
    let script = "create /s one\ncd /s\npwd\ncreate a\ncreate -e mine x\nls\nget .\n\
        # a comment\n\nset 'a' 'two words'\nget a\ngetEphemerals\nls -o json\ncd ..\npwd\n\
        addauth digest u:p\nhistory\nredo 2\nprintwatches\nprintwatches off\n\
        rm -R /s\nquit\nls /none\n";
    let out = good_fed(server, &["shell"], script);
    let lines: Vec<&str> = out.lines().collect();
    assert_eq!(lines[..8], ["/s", "/s", "/s/a", "/s/mine", "a", "mine", "one", "two words"]);
    assert_eq!(lines[8..11], ["/s/mine", "[\"a\",\"mine\"]", "/"]);
    assert!(out.contains("\n14 - history\n"), "{out}");
    assert!(out.ends_with("/\nprintwatches is on\n"), "redo 2 is pwd: {out}");
    let out = good_fed(server, &["shell"], "\u{feff}close\nls /\nconnect\npwd\n");
    assert_eq!(out, "zookeeper\n/\n");

    // Failed lines are reported and the others still run; the exit code is the first failure's.
    let ran = fed(server.address(), &["shell"], "get /none\nfly\nget 'x\npwd\nredo 99\n");
    assert_eq!((ran.exit, ran.out.as_str()), (3, "/\n"), "{ran:?}");
    assert!(ran.error.contains("get /none: no such znode"), "{ran:?}");
    assert!(ran.error.contains("'fly'") && ran.error.contains("no closing '"), "{ran:?}");
    assert!(ran.error.contains("redo 99: no such line"), "{ran:?}");

    // Watch events are printed after a command.
    let script = "create /s2\naddWatch /s2\ncreate /s2/x\nwait --timeout 1 /none\nset /s2/x y\n\
        wait --timeout 1 /none\nrm -R /s2\n";
    let ran = fed(server.address(), &["shell"], script);
    assert!(ran.out.contains("created\t/s2/x\n"), "{ran:?}");
    assert_eq!(good(server, &["ls", "/"]), "zookeeper\n");
}

#[test]
fn source_runs_a_file_up_to_its_first_failure() {
    let server = server(ServerKind::Ours);
    let home = zk_tests::scratch::ScratchDir::new("source");
    let run = |script: &str| {
        let file = home.path().join("script");
        std::fs::write(&file, script).unwrap();
        fed(server.address(), &["shell"], &format!("source {}\npwd\n", file.display()))
    };
    let ran = run("\u{feff}create /a\r\n# note\r\ncd /a\r\nget none\r\ncreate b\r\n");
    assert_eq!((ran.exit, ran.out.as_str()), (3, "/a\n/a\n"), "{ran:?}");
    let ran = run("create /c\ncraete /d\n");
    assert!(ran.exit == 2 && ran.error.contains("nothing was run: line 2"), "{ran:?}");
    assert_eq!(good(&server, &["ls", "-R", "/"]).lines().next(), Some("/a"));
    assert_eq!(good(&server, &["getAllChildrenNumber", "/"]), "4\n");
}

#[test]
fn paths_are_completed_and_lines_remembered() {
    let server = server(ServerKind::Ours);
    good(&server, &["create", "/completed", "found"]);
    good(&server, &["create", "/completed/below", "deeper"]);
    let mut shell = Terminal::run(&format!("exec {} --timeout 10m", zkctl_at(&server)));
    shell.expect("help to list the commands");
    for (line, text) in [("?\r", "Subtrees:"), ("help ls\r", "--long"), ("ls -h\r", "--long")] {
        shell.expect("/> ");
        shell.press(line);
        shell.expect(text);
    }
    shell.expect("/> ");
    shell.press("get /comp\t\r");
    shell.expect("found");
    shell.expect("/> ");
    shell.press("cd completed\r");
    shell.expect("/completed> ");
    shell.press("get b\t\r");
    shell.expect("deeper");
    shell.expect("/completed> ");
    shell.press("getAllC\t/\r");
    // The terminal echoes the input repeatedly; only the answer shows that the command ran.
    shell.expect("\n5\r\n");
    shell.expect("/completed> ");
    shell.press("addauth digest ann:secret\r");
    shell.expect("ann:secret");
    shell.expect("/completed> ");
    shell.press("addWatch /completed\r");
    shell.expect("/completed> ");
    // Above the line that is being typed, without a key.
    shell.press("ge");
    shell.expect("ge");
    good(&server, &["set", "/completed/below", "other"]);
    shell.expect("changed\t/completed/below");
    shell.press("t below\r");
    shell.expect("\nother\r\n");
    shell.expect("/completed> ");
    shell.press("quit\r");
    let status = zk_tests::wait::exit(&mut shell.child, DEADLINE).expect("it ends");
    assert!(status.success());
    let file = shell.home().join(".zkctl_history");
    let history = std::fs::read_to_string(&file).expect("a history");
    assert!(history.contains("get /completed\n"), "{history}");
    assert!(history.contains("getAllChildrenNumber /\n"), "{history}");
    assert!(!history.contains("secret"), "{history}");
    use std::os::unix::fs::PermissionsExt;
    let mode = std::fs::metadata(&file).expect("a file").permissions().mode();
    assert_eq!(mode & 0o077, 0, "only its owner may read it");
}

#[test]
fn ctrl_c_ends_a_call_to_a_server_that_hangs_and_keeps_the_session() {
    let server = super::patient_server();
    // No call ends by its time limit while the test runs.
    let line = format!("exec {} --timeout 10m --session-timeout 10m", zkctl_at(&server));
    let mut shell = Terminal::run(&line);
    shell.expect("/> ");
    shell.press("create -e /mine alive\r");
    shell.expect("\n/mine\r\n");
    server.signal("STOP");
    shell.expect("/> ");
    shell.press("get /mine\r");
    shell.expect("\r\n");
    shell.insist(&CTRL_C.repeat(2), "interrupted");
    server.signal("CONT");
    shell.insist("\x15get /mine\r", "\nalive\r\n");
}

/// Creates `/big` with `node-000000` to `node-099999`, and `web`.
fn create_big(server: &TestServer) {
    let servers = server.address().to_string();
    let client = Client::connect(Settings { servers, call_timeout_ms: 0, ..Settings::default() });
    let client = client.unwrap();
    let acl = Acl::open();
    let nodes = (0..100_000).map(|at| format!("/big/node-{at:06}"));
    let paths: Vec<String> = ["/big".into(), "/big/web".into()].into_iter().chain(nodes).collect();
    for paths in paths.chunks(5000) {
        let create = |path| Write::Create { path, data: None, acl: &acl, mode: Mode::Persistent };
        client.commit(&paths.iter().map(String::as_str).map(create).collect::<Vec<_>>()).unwrap();
    }
}

#[test]
fn the_shell_and_ui_handle_100_000_children() {
    let server = super::patient_server();
    create_big(&server);
    let line = format!("exec {} --timeout 10m", zkctl_at(&server));
    let mut shell = Terminal::run(&line);
    shell.expect("/> ");
    shell.press("ls /big\r");
    shell.expect("node-000000");
    shell.press(CTRL_C);
    assert!(!shell.expect("interrupted").contains("node-099999"));
    shell.expect("/> ");
    shell.press("ui /big\r");
    shell.shows(&["100,001 children"]);
    shell.press("Gk");
    shell.shows(&["/big/node-099999"]);
    shell.press("/77777\r");
    shell.shows(&["1 of 100,001 children", "/big/node-077777"]);
    shell.press("q");
    shell.expect("/> ");
    // The first 200 names begin with node-000.
    shell.press("cd /big/n\t");
    shell.expect("/big/node-0");
    shell.press("54321\r");
    shell.expect("/big/node-054321> ");
    shell.press("ls -l /big\r");
    shell.expect("\r\n");
    assert!(!shell.insist(CTRL_C, "interrupted").contains("node-099999"));
}

#[test]
fn zkcli_has_its_prompt_on_a_terminal() {
    let server = server(ServerKind::Ours);
    good(&server, &["create", "/completed", "found"]);
    let line = format!("exec {} --timeout 10m --format zkcli", zkctl_at(&server));
    let mut shell = Terminal::run(&line);
    let prompt = |number: u32| format!("[zk: {}(CONNECTED) {number}] ", server.address());
    shell.expect("JLine support is enabled");
    shell.expect(&prompt(0));
    shell.press("get /comp\t\r");
    shell.expect("\nfound\r\n");
    shell.expect(&prompt(1));
    shell.press("\x1b[A\r");
    shell.expect("\nfound\r\n");
    shell.expect(&prompt(2));
    shell.press("close\r");
    shell.expect("(CLOSED) 3] ");
}

#[test]
fn a_sequential_znode_without_a_prefix_is_created_under_the_root() {
    let server = server(ServerKind::Ours);
    assert!(good(&server, &["create", "-s", "/"]).starts_with("/000000000"));
    good(&server, &["create", "/a"]);
    assert!(good_fed(&server, &["shell"], "cd /a\ncreate -s /\n").starts_with("/000000000"));

    let script = format!("connect {}/a\ncreate -s /\n", server.address());
    let ran = fed(server.address(), &["shell"], &script);
    assert!(ran.exit == 2 && ran.error.contains("outside the chroot"), "{ran:?}");
}

#[test]
fn the_timeout_of_a_line_applies_to_its_requests() {
    let server = super::patient_server();
    let line = format!("exec {} --timeout 10m --session-timeout 10m", zkctl_at(&server));
    let mut shell = Terminal::run(&line);
    shell.expect("/> ");
    server.signal("STOP");
    shell.press("pwd --timeout 99999999\r");
    shell.expect("ignoring the option");
    shell.expect("/> ");
    shell.press("get --timeout 1 /\r");
    shell.expect("no answer within");
    server.signal("CONT");
}
