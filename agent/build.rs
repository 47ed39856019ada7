//! Records the commit and its time for the version string. Without git (a source archive) they come
//! from `ZK_AGENT_COMMIT` and `SOURCE_DATE_EPOCH`.

use std::env;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=ZK_AGENT_COMMIT");
    println!("cargo::rerun-if-env-changed=SOURCE_DATE_EPOCH");
    let asks_git = ["ZK_AGENT_COMMIT", "SOURCE_DATE_EPOCH"].iter().any(|v| env::var(v).is_err());
    if asks_git
        && let Some(path) = git(&["rev-parse", "--path-format=absolute", "--git-path", "logs/HEAD"])
    {
        println!("cargo::rerun-if-changed={path}");
    }
    let commit = env::var("ZK_AGENT_COMMIT").ok().or_else(|| git(&["rev-parse", "HEAD"]));
    let seconds = env::var("SOURCE_DATE_EPOCH").ok();
    // The commit's time and not the clock's, so that the same source gives the same binary.
    let seconds = seconds.or_else(|| git(&["log", "-1", "--format=%ct"]));
    println!("cargo::rustc-env=ZK_AGENT_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
    println!("cargo::rustc-env=ZK_AGENT_BUILT={}", seconds.as_deref().unwrap_or("0"));
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?.trim().to_owned();
    (output.status.success() && !text.is_empty()).then_some(text)
}
