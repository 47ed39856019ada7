//! Completions and the man page, which the packages take from the program.
//!
//! Cargo builds a program for the integration tests of its own package only. This one has the name of
//! the tests in `tests/tests/system`, so that `cargo test --test system` builds zkctl for those too.

use std::process::Command;

fn printed(words: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_zkctl"));
    let command = command.env_clear().args(words);
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{words:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn every_command_stands_in_the_man_page() {
    let page = printed(&["man"]);
    let help = printed(&["--help"]);
    let (grouped, rest) = help.split_once("zkCli.sh commands:").expect("a paragraph of names");
    let grouped = grouped.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let others = rest.split("\n\n").next().expect("a paragraph").split_whitespace();
    let names: Vec<&str> = grouped.chain(others.clone()).collect();
    // A new command without a group would be listed as one of zkCli.sh.
    assert_eq!(others.count(), 16, "{rest}");
    assert!(names.len() > 50, "{names:?}");
    for name in names {
        let escaped = name.replace('-', "\\-");
        assert!(page.contains(&format!(".SS {escaped}")), "{name} is missing in the man page");
    }
    assert!(page.contains("Exit") || page.contains("EXIT STATUS"));
    for code in ["130", "\\-\\-to\\-servers", "ZKCTL_SERVERS"] {
        assert!(page.contains(code), "{code}");
    }
}

#[test]
fn bash_takes_its_completions() {
    let script = printed(&["completions", "bash"]);
    let mut bash = Command::new("bash");
    bash.args(["-n", "/dev/stdin"]).stdin(std::process::Stdio::piped());
    let mut child = bash.spawn().expect("bash runs");
    use std::io::Write;
    child.stdin.take().expect("piped").write_all(script.as_bytes()).expect("it reads");
    assert!(child.wait().expect("it ends").success());
}
