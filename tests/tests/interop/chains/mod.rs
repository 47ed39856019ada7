//! Our verdicts on random chains of certificates, beside those of Apache's trust manager.

mod generate;

use std::collections::BTreeMap;
use std::time::SystemTime;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use zk_secure::trust::Trust;
use zk_tests::program;
use zk_tests::secured::Files;
use zk_tests::tools::{Release, class_path, tool};

use generate::{Case, Keys};

fn ours(case: &Case) -> Result<(), String> {
    let mut trust = Trust::default();
    // A store leaves out what it cannot read.
    case.trusted.iter().for_each(|it| _ = trust.add(it));
    let others: Vec<_> = case.chain[1..].iter().map(|it| it[..].into()).collect();
    let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() as i64;
    trust.check(&case.chain[0], &others, case.role, now_s).map(drop).map_err(|it| it.to_string())
}

fn apaches(cases: &[Case]) -> Vec<String> {
    let text =
        |all: &[Vec<u8>]| all.iter().map(|it| BASE64.encode(it)).collect::<Vec<_>>().join(",");
    let line = |it: &Case| format!("{:?} {} {}\n", it.role, text(&it.trusted), text(&it.chain));
    let (files, mut java) = (Files::new(), std::process::Command::new(tool("java")));
    java.args(["-XX:TieredStopAtLevel=1", "-cp", &class_path(Release::Apache39)]);
    java.arg(files.write("Verdicts.java", include_str!("Verdicts.java")));
    java.arg(files.write("cases", &cases.iter().map(line).collect::<String>()));
    program::run(&mut java).lines().map(str::to_owned).collect()
}

/// Goal: we admit nothing that Apache's server refuses, and refuse what it admits only for the reasons
/// that SECURITY.md lists.
/// Method: `ZK_CHAINS` seeds (1,000) from `ZK_CHAINS_FIRST` on each make a trust store and a chain.
#[test]
fn verdicts_are_apaches_or_listed_as_stricter() {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let (first, count, keys) =
        (number("ZK_CHAINS_FIRST", 0), number("ZK_CHAINS", 1000), Keys::new());
    let cases: Vec<Case> = (first..first + count).map(|seed| Case::new(seed, &keys)).collect();
    let (theirs, mut tally, mut wrong) = (apaches(&cases), BTreeMap::new(), Vec::new());
    assert_eq!(theirs.len(), cases.len());
    for ((seed, case), theirs) in (first..).zip(&cases).zip(theirs) {
        let ours = ours(case);
        let listed = |why: &String| case.stricter.iter().copied().find(|it| why.contains(it));
        let class = match (&ours, theirs == "yes") {
            (Ok(()), true) => Some("both admit"),
            (Err(_), false) => Some("both refuse"),
            (Err(why), true) => listed(why),
            (Ok(()), false) => None,
        };
        match class {
            Some(class) => *tally.entry(class).or_insert(0) += 1,
            None => {
                wrong.push(format!("seed {seed}: ours {ours:?}, Apache's {theirs}\n{}", case.story))
            }
        }
    }
    println!("{tally:?}");
    assert!(
        wrong.is_empty(),
        "{} differ:\n{}",
        wrong.len(),
        wrong[..wrong.len().min(20)].join("\n")
    );
    assert!(["both admit", "both refuse"].iter().all(|it| tally[it] > count / 5), "{tally:?}");
}
