//! What a release offered is there in every later version.
//!
//! Goal: programs, scripts and files that work with a release go on working.
//! Method: `tests/fixtures/offers/RELEASE` holds what lists the offers of that release: the symbols
//! of both libraries, the declarations of `zkclient.h`, the completions of both programs, the keys of
//! `zoo.cfg`, the ids of events, and the fields of JSON answers. Each entry must be in today's lists.
//! More may be there. The files of a release are never changed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use zk_tests::program::{our_binary, zkctl_binary};
use zk_tests::server::{Kind, Options, Server};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace").to_owned()
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The folder of each release.
fn releases() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(root().join("tests/fixtures/offers")).unwrap();
    let found: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    assert!(!found.is_empty());
    found
}

/// Every entry of a released file is among today's.
fn check(file: &str, today: &BTreeSet<String>, entries: impl Fn(&str) -> BTreeSet<String>) {
    for release in releases() {
        let offered = entries(&read(&release.join(file)));
        assert!(!offered.is_empty(), "{file} of {release:?} lists nothing");
        let gone: Vec<&String> = offered.difference(today).collect();
        assert!(gone.is_empty(), "{release:?} offered what is gone, see {file}: {gone:#?}");
    }
}

fn lines(text: &str) -> BTreeSet<String> {
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(str::to_owned).collect()
}

#[test]
fn functions_stay() {
    for (file, list) in [("functions.txt", "capi"), ("dropin.txt", "dropin")] {
        let today = read(&root().join("libzkclient").join(list).join("symbols.txt"));
        check(file, &lines(&today), lines);
    }
}

/// The declarations and constants of a C header, each with single blanks.
fn declarations(header: &str) -> BTreeSet<String> {
    let mut code = String::new();
    let mut rest = header;
    while let Some(at) = rest.find("/*") {
        code.push_str(&rest[..at]);
        rest = rest[at..].find("*/").map_or("", |end| &rest[at + end + 2..]);
    }
    code.push_str(rest);
    let (mut found, mut statement, mut depth) = (BTreeSet::new(), String::new(), 0);
    for line in code.lines().map(|line| line.split("//").next().unwrap_or_default().trim()) {
        if line.starts_with('#') {
            found.extend(line.starts_with("#define").then(|| line.to_owned()));
            continue;
        }
        // `extern "C" {` and its end say nothing of what is within.
        if line.starts_with("extern") || (line == "}" && depth == 0) {
            continue;
        }
        for word in line.split_whitespace() {
            depth += word.matches('{').count() as i32 - word.matches('}').count() as i32;
            statement.push_str(word);
            statement.push(' ');
            if depth == 0 && word.ends_with(';') {
                found.insert(std::mem::take(&mut statement));
            }
        }
    }
    found
}

/// What a struct that begins with its size was in earlier versions: members are only added at its end, and the
/// size shows how many a program knows.
fn shorter(declaration: &str) -> Vec<String> {
    let Some((members, end)) = declaration.rsplit_once("} ") else { return Vec::new() };
    let Some((head, members)) = members.split_once("{ size_t size; ") else { return Vec::new() };
    let ends = members.match_indices("; ").map(|(at, _)| &members[..at + 2]);
    ends.map(|members| format!("{head}{{ size_t size; {members}}} {end}")).collect()
}

#[test]
fn declarations_stay() {
    let mut today = declarations(&read(&root().join("include/zkclient.h")));
    assert!(today.iter().any(|line| line.contains("zkc_get")), "{today:?}");
    let earlier: Vec<String> = today.iter().flat_map(|line| shorter(line)).collect();
    today.extend(earlier);
    check("zkclient.h", &today, |header| {
        let mut all = declarations(header);
        all.retain(|line| !line.starts_with("#define ZKC_VERSION"));
        all
    });
}

/// Commands, their flags and the commands below them, as the completions of fish list them.
fn words(completions: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for line in completions.lines().filter(|line| line.starts_with("complete ")) {
        // What follows -d is for people.
        let line = line.split(" -d '").next().unwrap_or_default();
        let condition = line.split("-n ").nth(1).unwrap_or_default();
        let quote = condition.chars().next().filter(|c| matches!(c, '"' | '\''));
        let condition = quote.and_then(|quote| condition.split(quote).nth(1)).unwrap_or_default();
        // Names of further commands in a condition say where a flag is not offered.
        let condition = condition.split("; and not").next().unwrap_or_default();
        let rest: Vec<&str> = line.split_whitespace().collect();
        for pair in rest.windows(2).filter(|pair| matches!(pair[0], "-s" | "-l" | "-a")) {
            found.insert(format!("{condition}: {} {}", pair[0], pair[1].trim_matches('"')));
        }
    }
    found
}

#[test]
fn commands_and_flags_stay() {
    for file in ["zkctl.fish", "zk-agent.fish"] {
        let today = words(&read(&root().join("packaging/completions").join(file)));
        check(file, &today, words);
    }
}

#[test]
fn keys_and_events_stay() {
    let keys = zk_agent::settings::keys::KEYS.iter().map(|key| key.name.to_owned()).collect();
    check("keys.txt", &keys, lines);
    let ids = zk_agent::journal::events::EVENTS.iter().map(|(id, _)| format!("{id:032x}"));
    check("events.txt", &ids.collect(), |text| {
        lines(text).iter().map(|id| id.replace('_', "").replacen("0x", "", 1)).collect()
    });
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
    let agent = exit_codes(our_binary(), "exit codes:");
    assert!([0, 1, 3, 14, 74, 78].iter().all(|code| agent.contains(code)), "{agent:?}");
}

/// `ls -l /a: name kind`: the words of a call, and fields that its JSON answer has.
#[test]
fn fields_of_json_answers_stay() {
    let server = Server::start(Options::new(Kind::Ours));
    let address = server.address().to_string();
    let call = |words: &str| {
        let mut command = Command::new(zkctl_binary());
        command.env_remove("ZKCTL_SERVERS").env_remove("ZKCTL_AUTH");
        let output = command.args(["-s", &address, "-o", "json"]).args(words.split(' ')).output();
        String::from_utf8(output.expect("it runs").stdout).expect("text")
    };
    for words in ["create /a 1", "create /a/b 2"] {
        call(words);
    }
    for release in releases() {
        for line in read(&release.join("json.txt")).lines() {
            let (words, fields) = line.split_once(": ").expect("a call and its fields");
            let answer = call(words);
            for field in fields.split(' ') {
                assert!(answer.contains(&format!("\"{field}\":")), "{words}: {field}: {answer}");
            }
        }
    }
}
