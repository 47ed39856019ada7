//! `zk-test corpus DIR` writes libFuzzer's seed inputs to `DIR/<target>/seed-<n>`.

use std::path::Path;
use std::process::ExitCode;

use zk_tests::fuzz::{TARGETS, corpus};

fn write_corpus(root: &Path) -> std::io::Result<usize> {
    let mut written = 0;
    for (target, _) in TARGETS {
        let dir = root.join(target);
        std::fs::create_dir_all(&dir)?;
        for (number, input) in corpus(target).iter().enumerate() {
            std::fs::write(dir.join(format!("seed-{number:02}")), input)?;
            written += 1;
        }
    }
    Ok(written)
}

pub fn main(root: &Path) -> ExitCode {
    match write_corpus(root) {
        Ok(written) => {
            println!("{written} inputs for {} targets", TARGETS.len());
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("zk-test corpus: {error}");
            ExitCode::FAILURE
        }
    }
}
