//! What scripts and deployments use: commands, variables, exit codes, JSON, the chart's values.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use zk_tests::fixture::RawSession;
use zk_tests::program::{agent_binary, run, zkctl_binary};
use zk_tests::server::TestServer;

use super::offers::{Names, check, read, released, sources};
use crate::admin::http::{Admin, options};

/// Commands, their flags and the commands below them, as the completions of fish list them.
fn words(completions: &str) -> Names {
    let mut found = Names::new();
    for line in completions.lines().filter(|line| line.starts_with("complete ")) {
        // What follows -d is for people.
        let line = line.split(" -d '").next().unwrap_or_default();
        let condition = line.split("-n ").nth(1).unwrap_or_default();
        let quote = condition.chars().next().filter(|c| matches!(c, '"' | '\''));
        let condition = quote.and_then(|quote| condition.split(quote).nth(1)).unwrap_or_default();
        // Further command names in a condition mark where a flag is not offered.
        let condition = condition.split("; and not").next().unwrap_or_default();
        let rest: Vec<&str> = line.split_whitespace().collect();
        let commands = condition
            .split([' ', ';'])
            .filter(|word| word.starts_with(char::is_alphabetic) && !["and", "not"].contains(word));
        let scope = [rest[2]].into_iter().chain(commands).collect::<Vec<_>>().join(" ");
        for pair in rest.windows(2) {
            let dashes = match pair[0] {
                "-a" => "",
                "-s" => "-",
                "-l" => "--",
                _ => continue,
            };
            found.insert(format!("{scope}: {dashes}{}", pair[1].trim_matches('"')));
        }
    }
    found
}

#[test]
fn commands_and_flags_stay() {
    let of_zkctl = run(Command::new(zkctl_binary()).env_clear().args(["completions", "fish"]));
    let of_agent = read("packaging/completions/zk-agent.fish");
    for (program, completions) in [("zkctl", of_zkctl), ("zk-agent", of_agent)] {
        check(&format!("{program}.txt"), &words(&completions));
    }
}

/// Method: a program that reads or sets a variable has its name as a string in its code.
#[test]
fn environment_variables_stay() {
    let is_name = |text: &&str| {
        text.starts_with(char::is_uppercase)
            && text.chars().all(|c| matches!(c, 'A'..='Z' | '0'..='9' | '_'))
    };
    let mut today = Names::new();
    for program in ["agent", "zkctl"] {
        // zk-config defines the variables for Java's options and for systemd's credentials.
        let code = sources(format!("{program}/src")) + &sources("common/config/src");
        today.extend(code.split('"').filter(is_name).map(|name| format!("{program}: {name}")));
    }
    check("environment.txt", &today);
}

#[test]
fn values_of_the_chart_stay() {
    let mut today = Names::new();
    let mut path = Vec::new();
    for line in read("packaging/helm/zk-agent/values.yaml").lines() {
        let text = line.trim_start();
        if let Some((key, _)) = text.split_once(':').filter(|_| !text.starts_with(['#', '-'])) {
            path.truncate((line.len() - text.len()) / 2);
            path.push(key);
            today.insert(path.join("."));
        }
    }
    check("chart.txt", &today);
}

/// The exit codes in a program's help.
fn exit_codes(binary: PathBuf, heading: &str) -> BTreeSet<u32> {
    let output = Command::new(binary).arg("--help").output().expect("it runs");
    let help = String::from_utf8(output.stdout).expect("text");
    let (_, codes) = help.split_once(heading).expect("the codes are in the help");
    codes.split(|c: char| !c.is_ascii_digit()).filter_map(|word| word.parse().ok()).collect()
}

#[test]
fn exit_codes_stay() {
    let zkctl = exit_codes(zkctl_binary(), "Exit codes:");
    assert!((0..=13).chain([130, 141]).all(|code| zkctl.contains(&code)), "{zkctl:?}");
    let agent = exit_codes(agent_binary(), "exit codes:");
    assert!([0, 1, 3, 14, 74, 78].iter().all(|code| agent.contains(code)), "{agent:?}");
}

/// `ls -l /a: name kind`: the words of a call, and fields that its JSON answer has.
#[test]
fn fields_of_json_answers_stay() {
    let server =
        TestServer::start(options(&["admin.openRootAcl=allow", "admin.console.enabled=true"]));
    let address = server.address().to_string();
    let admin = Admin::of(&server).0.to_string();
    let call = |words: &str| {
        let mut command = Command::new(zkctl_binary());
        command.env_clear().env("ZKCTL_ADMIN", &admin);
        let output = command.args(["-s", &address, "-o", "json"]).args(words.split(' ')).output();
        String::from_utf8(output.expect("it runs").stdout).expect("text")
    };
    for words in ["create /a 1", "create /a/b 2"] {
        call(words);
    }
    // Without a session, `sessions` would print no fields.
    let _session = RawSession::open(server.address());
    for line in released("json.txt").lines() {
        let (words, fields) = line.split_once(": ").expect("a call and its fields");
        let answer = call(words);
        for field in fields.split(' ') {
            assert!(answer.contains(&format!("\"{field}\":")), "{words}: {field}: {answer}");
        }
    }
}
