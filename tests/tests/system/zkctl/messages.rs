//! The messages for ordinary mistakes.
//!
//! Goal: each names the cause and the remedy in words, without an error's number or name.
//! Method: each mistake is made with the real programs; the test looks for the decisive words.

use std::process::{Command, Stdio};

use zk_tests::ports::free_address;
use zk_tests::program::agent_binary;
use zk_tests::scratch::ScratchDir;
use zk_tests::server::ServerKind;

use super::{Ran, fed, finish, good, good_fed, server, spawn, zkctl};

#[track_caller]
fn names(ran: &Ran, exit: i32, words: &[&str]) {
    assert_eq!(ran.exit, exit, "{ran:?}");
    for word in words {
        assert!(ran.error.contains(word), "{word:?} is missing: {ran:?}");
    }
    for raw in ["os error", "(-", "None", "panicked"] {
        assert!(!ran.error.contains(raw), "{ran:?}");
    }
}

#[test]
fn mistakes_with_znodes() {
    let server = server(ServerKind::Ours);
    let script = "create /a\ncreate /a/b\ncreate /ro x world:anyone:r\n\
        addauth digest ann:secret\ncreate /own x auth::cdrwa\n";
    good_fed(&server, &["shell"], script);
    for (line, exit, words) in [
        ("get a", 2, &["does not start with /", "write /a"][..]),
        ("get /a//b", 2, &["//", "/a/b"]),
        ("get /a/none", 3, &["no such znode", "zkctl ls /a"]),
        ("create /x/y", 3, &["parent /x does not exist", "-p"]),
        ("create /a", 4, &["already exists", "set"]),
        ("rm /a", 11, &["has children", "rm -R"]),
        ("set /a x -v 9", 5, &["version does not match", "zkctl stat /a"]),
        ("set /a x -v abc", 2, &["a number, as in -v 3"]),
        ("set /ro y", 6, &["ACL of /ro (world:anyone:r)", "--auth digest:USER:PASSWORD"]),
        ("create /ro/child", 6, &["ACL of /ro ("]),
        ("--auth digest:ann:wrong get /own", 6, &["for digest:ann", "check the password"]),
        ("--auth ann:secret ls /", 6, &["no such scheme", "digest:ann:PASSWORD"]),
        ("create /n x foo:bar:r", 2, &["no scheme \"foo\"", "digest"]),
        ("create /n x ip:999.1.1.1:r", 2, &["\"999.1.1.1\" is not an IP address"]),
        ("create /n x world:all:r", 2, &["write world:anyone"]),
        ("create /n x auth::r", 2, &["is not authenticated", "--auth"]),
        ("create /n x world:anyone:q", 2, &["unknown permission 'q'"]),
        ("create /n x digest:ann:secret:r", 2, &["not the password", "auth::cdrwa"]),
        ("rm /zookeeper", 1, &["belongs to the server"]),
        ("create /n -t 0", 1, &["between 1 ms and"]),
        ("create /n -t soon", 2, &["such as 500ms"]),
        ("create /n -f /no/such", 1, &["/no/such", "readable file"]),
        ("create -e /n", 0, &["deleted when this command exits"]),
        ("word foo", 2, &["unknown word \"foo\"", "srvr"]),
        ("lock /l -- /no/such/program", 127, &["/no/such/program"]),
    ] {
        let ran = zkctl(server.address(), &line.split(' ').collect::<Vec<_>>());
        names(&ran, exit, words);
        assert!(!ran.error.contains("secret") && !ran.error.contains("wrong"), "{ran:?}");
    }
    let large = fed(server.address(), &["create", "/large", "-"], &"x".repeat(1_100_000));
    names(&large, 1, &["a request of 1100053 bytes", "jute.maxbuffer"]);
    // Each of these operations takes 51 bytes, although it has only 3 bytes of path and data.
    let many = fed(server.address(), &["multi", "-"], &"create /n x\n".repeat(25_000));
    names(&many, 1, &["a request of 1275017 bytes"]);
    let child = fed(server.address(), &["shell"], "create -e /e\ncreate /e/child\n");
    names(&child, 1, &["its parent is ephemeral"]);
}

#[test]
fn mistakes_with_servers() {
    let server = server(ServerKind::Ours);
    let up = server.address();
    let down = free_address();
    for (servers, exit, words) in [
        (format!("{down}"), 7, &["nothing is listening on", "systemctl status zk-agent", "-s"][..]),
        // The empty label fails without a name server.
        ("no..such.invalid".to_owned(), 7, &["unknown host no..such.invalid"]),
        ("127.0.0.1:abc".to_owned(), 2, &["1 to 65535"]),
        (format!("http://{up}"), 2, &["leave out http://"]),
        (format!("{up} {up}"), 2, &["with commas"]),
        (format!("{up};{up}"), 2, &["with commas"]),
        (format!("{up}/none"), 3, &["the chroot /none does not exist", "create -p /none"]),
    ] {
        for command in ["ls", "tree"] {
            names(&finish(spawn(&servers, &[command, "/"])), exit, words);
        }
    }
    let ran = zkctl(up, &["cp", "/", "/", "--to-servers", &down.to_string()]);
    names(&ran, 7, &["select another with --to-servers"]);
}

#[test]
fn mistakes_in_files() {
    let server = server(ServerKind::Ours);
    for (line, words) in [
        (r#"{"path":"/b","value":"1"}"#, &["unknown field \"value\"", "did you mean data?"][..]),
        (r#"{"path":"/b","Data":"1"}"#, &["did you mean data?"]),
        (r#"{"path":"/b","dta":"1"}"#, &["did you mean data?"]),
        (r#"{"path":"/b","colour":"1"}"#, &["the fields are", "acl"]),
        (r#"{"path":"/b","data":5}"#, &["put it in quotes"]),
        (r#"{"path":"/b","mode":"ephemral"}"#, &["unknown mode \"ephemral\""]),
        (r#"{"path":"/b","ttl":"5"}"#, &["`ttl` is not an integer"]),
        (r#"{"path":"/b",}"#, &["at column", "trailing comma"]),
        (r#"{"data":"1"}"#, &["`path` is missing"]),
        (r#"[{"path":"/b"}]"#, &["a JSON array", "jq -c"]),
        ("{", &["on one line"]),
    ] {
        let ran = fed(server.address(), &["import"], &format!("{{\"path\":\"/a\"}}\n{line}\n"));
        names(&ran, 2, &[&["nothing was written: line 2: "], words].concat());
        assert!(!ran.error.contains("line 1"), "{ran:?}");
        let line = line.replacen("{\"", "{\"op\":\"create\",\"", 1);
        let ran = fed(server.address(), &["multi", "-"], &format!("create /a\n{line}\n"));
        names(&ran, 2, &[&["line 2: "], words].concat());
    }
    let import = |text: &str| fed(server.address(), &["import"], text);
    names(&import(r#"{"path":"/b","acl":["digest:ann:x:r"]}"#), 2, &["in place of a digest"]);
    names(&import("{\0\"\0p\0"), 2, &["UTF-16", "save it as UTF-8"]);
    names(&import(""), 2, &["contains no znodes"]);
    assert_eq!(good(&server, &["ls", "/"]), "zookeeper\n");
    good_fed(&server, &["import"], "\u{feff}{\"path\":\"/a\"}\r\n{\"path\":\"/b\"}\r");
    good_fed(&server, &["multi"], "\u{feff}create /c\rcreate /d\r");
    assert_eq!(good(&server, &["ls", "/"]), "a\nb\nc\nd\nzookeeper\n");
}

#[test]
fn mistakes_with_the_server() {
    let agent = agent_binary();
    let running = server(ServerKind::Ours);
    let home = ScratchDir::new("zkctl-messages");
    let run = |words: &[&str]| {
        let mut command = Command::new(&agent);
        command.args(words).current_dir(home.path()).env("XDG_STATE_HOME", home.path());
        finish(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap())
    };
    let taken = running.address().port();
    let free = free_address().port();
    let base = format!(
        "admin.enableServer=false\ndataDir={}\nclientPortAddress=127.0.0.1\n",
        home.path().join("data").display()
    );
    let port = format!("clientPort={free}\n");
    let members = "initLimit=5\nsyncLimit=5\nserver.1=127.0.0.1:1:2\n";
    for (settings, exit, words) in [
        (format!("{base}clientPort={taken}"), 1, &["is in use", "ss -ltnp", "clientPort"][..]),
        (format!("{}{port}", base.replace("127.0.0.1", "198.51.100.9")), 1, &["no such address"]),
        (base.replace("/data", "/zoo.cfg") + &port, 3, &["is a file, not a directory", "dataDir"]),
        (base.replace("clientPortAddress=127.0.0.1", ""), 78, &["add clientPort=2181"]),
        (format!("{base}{port}tickTime=2s"), 78, &["tickTime=2s", "digits"]),
        (format!("{base}{port}{members}server.2=zk2"), 78, &["as in server.1=zk1:2888:3888"]),
        (format!("{base}{port}{members}server.2=127.0.0.1:3:4"), 78, &["myid", "server's ID"]),
    ] {
        std::fs::write(home.path().join("zoo.cfg"), settings).unwrap();
        names(&run(&["--config", "zoo.cfg"]), exit, words);
    }
    for (line, words) in [
        ("--config none.cfg", &["none.cfg", "there is no such file"][..]),
        ("--confg zoo.cfg", &["did you mean --config?"]),
        ("zoo.cfg", &["with --config"]),
        ("checkconfig zoo.cfg", &["did you mean check-config?"]),
        ("container zkctl version", &["--entrypoint zkctl"]),
        ("log zoo.cfg", &["is not a transaction log", "specify a log file"]),
    ] {
        names(&run(&line.split(' ').collect::<Vec<_>>()), 78, words);
    }
}
