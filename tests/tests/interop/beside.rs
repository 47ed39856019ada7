//! What the seeded searches beside Java's classes share.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

use zk_tests::program;
use zk_tests::tools::{ZooKeeperRelease, class_path, tool};

/// Differences that a failure shows.
const SHOWN_MAX: usize = 20;

/// As many seeds as the variable has, from that of `VARIABLE_FIRST` on.
pub fn seeds(variable: &str, default: u64) -> Range<u64> {
    let number = |name: &str| std::env::var(name).ok().map(|it| it.parse::<u64>().unwrap());
    let first = number(&format!("{variable}_FIRST")).unwrap_or(0);
    first..first + number(variable).unwrap_or(default)
}

/// Runs a Java program in `folder`, with ZooKeeper's classes. The program reads one case from each
/// line of the file `cases`, and prints one line for it.
pub fn java(folder: &Path, source: &str, cases: &[String]) -> Vec<String> {
    std::fs::write(folder.join("Main.java"), source).unwrap();
    std::fs::write(folder.join("cases"), cases.join("\n")).unwrap();
    let mut java = Command::new(tool("java"));
    java.args(["-XX:TieredStopAtLevel=1", "-Dfile.encoding=UTF-8", "-cp"]);
    java.arg(class_path(ZooKeeperRelease::Current)).arg("Main.java").current_dir(folder);
    let lines: Vec<String> = program::run(&mut java).lines().map(str::to_owned).collect();
    assert_eq!(lines.len(), cases.len(), "{:?}", lines.first());
    lines
}

/// Text as one word.
pub fn hex(text: &str) -> String {
    text.bytes().map(|byte| format!("{byte:02x}")).collect()
}

/// How the cases of a search have ended.
#[derive(Default)]
pub struct Counts {
    classes: BTreeMap<String, u64>,
    wrong: Vec<String>,
}

impl Counts {
    /// Counts a case in its class. One without a class is a difference, which `story` describes.
    pub fn add(&mut self, class: Option<&str>, story: impl FnOnce() -> String) {
        match class {
            Some(class) => *self.classes.entry(class.to_owned()).or_default() += 1,
            None => self.wrong.push(story()),
        }
    }

    /// Fails on a difference, and if one of the usual classes has no more than `least` cases.
    pub fn check(self, usual: &[&str], least: u64) {
        let Counts { classes, wrong } = self;
        println!("{classes:#?}");
        let shown = wrong[..wrong.len().min(SHOWN_MAX)].join("\n");
        assert!(wrong.is_empty(), "{} differ:\n{shown}", wrong.len());
        assert!(usual.iter().all(|it| classes.get(*it) > Some(&least)), "{usual:?} are too rare");
    }
}
