//! Runs each fuzz target on its corpus and on seeded mutations of the corpus.
//!
//! `FUZZ_ROUNDS` and `FUZZ_SEED` set the number of mutations and the seed. For coverage-guided
//! fuzzing of the same targets, use cargo-fuzz in `tests/fuzz/`.

use std::path::Path;

use zk_tests::fuzz::{TARGETS, corpus, mutate};
use zk_tests::rng::Rng;
use zk_tests::search_size::search_size;

const SEED: u64 = 0x5eed;

fn number(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name}={text} is no number")),
        Err(_) => default,
    }
}

/// Files that were found to matter, beside the inputs that the code makes.
fn committed(target: &str) -> Vec<Vec<u8>> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/corpus").join(target);
    let mut files: Vec<_> = match std::fs::read_dir(&dir) {
        Ok(entries) => entries.map(|entry| entry.expect("an entry").path()).collect(),
        Err(_) => Vec::new(),
    };
    files.sort();
    files.into_iter().map(|file| std::fs::read(file).expect("a file")).collect()
}

fn smoke(target: &str) {
    let (_, run) = TARGETS.iter().find(|(name, _)| *name == target).expect("a target");
    let files = committed(target);
    assert!(!files.is_empty(), "fuzz/corpus/{target} holds the beginning of every run");
    let mut corpus = corpus(target);
    corpus.extend(files);
    corpus.iter().for_each(|input| run(input));
    let seed = number("FUZZ_SEED", SEED);
    println!("seed {seed}");
    let mut rng = Rng::new(seed);
    let mut input = Vec::new();
    for round in 0..number("FUZZ_ROUNDS", search_size(500, 3000)) {
        if round % 8 == 0 || input.len() > 4096 {
            input.clone_from(rng.pick(&corpus));
        }
        input = mutate(&mut rng, &input);
        run(&input);
    }
}

macro_rules! smoke_tests {
    ($($name:ident)*) => {
        $(#[test] fn $name() { smoke(stringify!($name)); })*

        #[test]
        fn every_target_is_run() {
            let run = [$(stringify!($name)),*];
            for (name, _) in TARGETS {
                assert!(run.contains(name), "{name} is not run");
            }
        }
    };
}

smoke_tests! {
    status_text java_options start_files keeper_multi keeper_request
    frame_cut request connect multi acl_list path reply ensemble txn session_stream peer_stream client_stream zoo_cfg
    log_scan snapshot_load apache_log apache_snapshot peer_sasl http_request handover_state moment
    key_store certificate tls_stream tls_records sasl_digest jaas kerberos_names
}
