//! zk-test chaos --servers N --seconds S [--seed N]: real servers in namespaces, and everything that can go
//! wrong with them. Started by `tests/faults/chaos/run.sh`, which gives it namespaces of its own.
//! With `--ensemble NAME --output DIR` it runs one trial for `zk-test compare`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use zk_tests::chaos::compare::programs::TestSubject;
use zk_tests::chaos::compare::schedule::FaultSchedule;
use zk_tests::chaos::compare::trial;
use zk_tests::chaos::run::{Options, run};

pub fn main() -> ExitCode {
    let clock = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    let mut options = Options {
        seed: clock.as_secs(),
        duration: Duration::from_secs(60),
        servers: 3,
        binary: std::env::var_os("ZK_AGENT_BIN")
            .map(PathBuf::from)
            .expect("start it by tests/faults/chaos/run.sh"),
        python: None,
    };
    options.python = std::env::var_os("KAZOO_VENV").map(|venv| Path::new(&venv).join("bin/python"));
    let mut subject = None;
    let mut output = None;
    let mut arguments = std::env::args().skip(2);
    while let Some(name) = arguments.next() {
        let value = arguments.next().unwrap_or_else(|| panic!("{name} needs a value"));
        let number = || value.parse::<u64>().unwrap_or_else(|_| panic!("{name} wants a number"));
        match name.as_str() {
            "--seed" => options.seed = number(),
            "--seconds" => options.duration = Duration::from_secs(number()),
            "--servers" => options.servers = number() as usize,
            "--ensemble" => subject = Some(TestSubject::named(&value).expect("a known ensemble")),
            "--output" => output = Some(PathBuf::from(value)),
            other => panic!("{other} is not known"),
        }
    }
    if let Some(subject) = subject {
        let schedule = FaultSchedule::new(options.seed, options.servers);
        trial::run(&schedule, subject, &output.expect("--ensemble needs --output"));
        return ExitCode::SUCCESS;
    }
    // Whatever is wrong anywhere ends the run, and everything with it.
    let seed = options.seed;
    match std::panic::catch_unwind(|| run(&options)) {
        Ok(summary) => println!("chaos: {summary:?}"),
        Err(_) => {
            println!("chaos: FAILED with --seed {seed} --servers {}", options.servers);
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
