//! What people type from habit: synonyms, options in any place, contexts, and edit.
//!
//! Goal: each works, and no mistake in a context sends a command to another ensemble.
//! Method: the real binary with a home directory of its own; two servers are distinguished by the
//! data of `/who`. Editors are shell commands.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer};

use super::{Ran, bad, binary, finish, good, isolate, server};

/// A call without `-s`, in a home directory.
fn at(home: &Path, variables: &[(&str, &str)], line: &str) -> Ran {
    let mut command = Command::new(binary());
    isolate(&mut command).env("HOME", home).env("TMPDIR", home).current_dir(home);
    command.env_remove("XDG_CONFIG_HOME").envs(variables.iter().copied()).args(line.split(' '));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    finish(command.spawn().expect("it runs"))
}

fn done(ran: Ran) -> String {
    assert_eq!(ran.exit, 0, "{ran:?}");
    ran.out.trim_end().to_owned()
}

fn refused(ran: Ran, exit: i32, cause: &str) -> String {
    assert_eq!((ran.exit, ran.out.as_str()), (exit, ""), "{ran:?}");
    assert!(ran.error.starts_with("zkctl: ") && ran.error.contains(cause), "{cause}: {ran:?}");
    ran.error
}

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).expect("it exists").permissions().mode() & 0o777
}

#[test]
fn synonyms_and_options_after_the_command() {
    let server = server(ServerKind::Ours);
    let home = ScratchDir::new("habits");
    let address = server.address();
    let run = |line: &str| at(home.path(), &[], &format!("{line} --servers {address}"));
    for line in ["mkdir /a", "touch /a/b", "put /a/b x", "exists /a/b", "ping", "status"] {
        done(run(line));
    }
    assert_eq!(done(at(home.path(), &[], &format!("-server {address} cat /a/b"))), "x");
    assert!(done(run("info")).contains("Mode: standalone"));
    done(run("del /a/b"));
    assert_eq!(run("exists /a/b").exit, 3);
    assert!(done(run("whoami --user ann:secret")).contains("digest\tann"));
    assert!(done(run("whoami --auth digest:bob:x")).contains("digest\tbob"));
    refused(run("whoami --user ann"), 2, "--password-file");
    // In the shell the short limit does not apply to opening the session.
    let shell = ["shell", "--session-timeout", "1m"];
    refused(super::fed(address, &shell, "wait /none --timeout 100ms\n"), 8, "after 100 ms");
    refused(run("wait /none --timeout 5x"), 2, "such as 500ms");
    assert_eq!(bad(&server, 2, &["gte"]), "zkctl: unknown command 'gte'; did you mean get?\n");
    assert!(bad(&server, 2, &["quota", "lst"]).ends_with("did you mean list?\n"));
    assert!(!refused(run("stat -x /a"), 2, "'-x'").contains("-- -x"));
    refused(run("ls /a -s /b"), 2, "'/b'");
    refused(run("du -s"), 2, "use --servers");
    refused(run("ls / -s localhost"), 2, "use --servers");
    assert!(good(&server, &["help", "put"]).contains("Set the data of a znode"));
}

fn named(name: &str) -> TestServer {
    let server = server(ServerKind::Ours);
    good(&server, &["create", "/who", name]);
    server
}

#[test]
fn contexts_choose_servers_and_credentials() {
    let prod = named("prod");
    let test = named("test");
    let prod = prod.address().to_string();
    let test = test.address().to_string();
    let home = ScratchDir::new("contexts");
    let with = |variables: &[(&str, &str)], line: &str| at(home.path(), variables, line);
    let run = |line: &str| with(&[], line);
    std::fs::write(home.path().join("login"), "ann:secret\n").unwrap();
    done(run(&format!("context set prod --servers {prod} --auth digest:@login")));
    done(run(&format!("context set test --servers {test} --any-name")));
    let file = home.path().join(".config/zkctl/contexts");
    assert_eq!(mode(&file), 0o600);
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace("[test]", "[test]\n# mine")).unwrap();
    done(run("context use prod"));
    let list = format!("prod\ttrue\t{prod}\tauth\ntest\tfalse\t{test}\tany-name");
    assert_eq!(done(run("context list")), list);

    assert_eq!(done(run("get /who")), "prod");
    assert_eq!(done(run("get /who --context test")), "test");
    assert_eq!(done(with(&[("ZKCTL_CONTEXT", "test")], "get /who")), "test");
    assert_eq!(done(with(&[("ZKCTL_SERVERS", &test)], "get /who")), "test");
    assert_eq!(done(with(&[("ZKCTL_SERVERS", &test)], "--context prod get /who")), "prod");
    refused(with(&[("ZKCTL_SERVERS", &test), ("ZKCTL_CONTEXT", "prod")], "close"), 2, "both");
    assert!(done(run("whoami")).contains("ann"));
    assert!(!done(run(&format!("-s {test} whoami"))).contains("ann"), "-s uses no context");
    assert!(done(run(&format!("-s {test} --context prod whoami"))).contains("ann"));
    // close opens no session, so a refusal that is missing reaches no server.
    refused(run("--context prd close"), 2, "did you mean prod?");
    refused(run("--context= close"), 2, "no context");
    refused(with(&[("ZKCTL_CONFIG", "missing")], "close"), 2, "missing");

    done(run("context set test --unset any-name --session-timeout 9s"));
    refused(run("context set new --tls"), 2, "needs servers");
    refused(run("context remove prod"), 2, "current");
    done(run("context use test"));
    done(run("context remove prod"));
    let text = std::fs::read_to_string(&file).unwrap();
    let rest = format!("[test]\n# mine\nservers = {test}\nsession-timeout = 9s\n");
    assert_eq!(text, format!("current = test\n\n{rest}"));
    let utf16 = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    std::fs::write(&file, utf16.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        .unwrap();
    assert_eq!(done(run("get /who")), "test");
    std::fs::write(&file, text.replace("servers", "sever")).unwrap();
    refused(run("close"), 2, "contexts:5: unknown key");
    assert_eq!(done(run(&format!("-s {prod} get /who"))), "prod");
    std::fs::write(&file, format!("current = gone\n{rest}")).unwrap();
    refused(run("close"), 2, "no context \"gone\"");
    done(run("context use --none"));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), rest);
}

#[test]
fn edit_writes_back_or_keeps_the_edit() {
    let server = named("old");
    let home = ScratchDir::new("edit");
    let zkctl = super::terminal::zkctl_at(&server);
    let edit = |script: &str| {
        let editor = format!("f() {{ {script}; }}; f");
        let line = format!("-s {} edit /who", server.address());
        at(home.path(), &[("VISUAL", &editor), ("EDITOR", "false")], &line)
    };
    let state = || {
        let got: serde_json::Value =
            serde_json::from_str(&good(&server, &["get", "/who", "-o", "json"])).unwrap();
        format!("{} {}", got["data"], got["stat"]["version"])
    };
    let seen = done(edit("stat -c %a \"$1\" \"${1%/*}\"; cat \"$1\"; echo new > \"$1\""));
    assert_eq!((seen.as_str(), state().as_str()), ("600\n700\nold", "\"new\" 1"));
    assert!(edit("echo >> \"$1\"").error.contains("no change"));
    refused(edit("no-such-editor-here 2> /dev/null"), 1, "was not found");
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0, "no file is left");
    let again = format!("{zkctl} rm /who; {zkctl} create /who > /dev/null; {zkctl} set /who same");
    for (meanwhile, exit, left) in [
        ("false".to_owned(), 1, "\"new\" 1"),
        (again, 5, "\"same\" 1"),
        (format!("{zkctl} set /who theirs"), 5, "\"theirs\" 2"),
    ] {
        let error = refused(edit(&format!("echo mine > \"$1\"; {meanwhile}")), exit, "kept in ");
        let file = error.rsplit_once("kept in ").unwrap().1.trim_end();
        assert_eq!(std::fs::read_to_string(file).unwrap(), "mine\n");
        assert_eq!(state(), left);
    }
    good(&server, &["set", "/who", "-b", "AAEC/w=="]);
    refused(edit("true"), 1, "not text");
}

#[test]
fn set_creates_only_when_it_is_asked_to() {
    let server = super::server(ServerKind::Ours);
    assert!(super::bad(&server, 3, &["put", "/new/key", "v"]).contains("set -p creates it"));
    for data in ["v", "w"] {
        good(&server, &["set", "-p", "/new/key", data]);
        assert_eq!(good(&server, &["get", "/new/key"]), data);
    }
}
