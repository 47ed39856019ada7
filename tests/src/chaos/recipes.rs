//! Runs kazoo's recipes in a separate process (`tests/faults/chaos/recipes.py`), which also checks
//! their results.

use std::collections::BTreeSet;
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::tool::run;

use crate::wait;

/// The time limit for the script's final checks.
const END_LIMIT: Duration = Duration::from_secs(240);

/// The process that runs `recipes.py`.
#[derive(Debug)]
pub struct KazooRecipes {
    child: Child,
    output: PathBuf,
}

impl KazooRecipes {
    /// Starts the script. The `python` interpreter must have kazoo installed.
    pub fn start(
        python: &Path,
        home: &Path,
        addresses: &[SocketAddr],
        seed: u64,
        request_bytes_max: i32,
    ) -> KazooRecipes {
        let output = home.join("recipes");
        let file = File::create(&output).expect("the scratch file is writable");
        let errors =
            File::create(home.join("recipes-errors")).expect("the scratch file is writable");
        let hosts: Vec<String> = addresses.iter().map(SocketAddr::to_string).collect();
        let mut command = Command::new(python);
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("faults/chaos/recipes.py"));
        command.arg(hosts.join(",")).arg(seed.to_string());
        command.env("JUTE_MAXBUFFER", request_bytes_max.to_string());
        command.stdin(Stdio::null()).stdout(file).stderr(errors);
        KazooRecipes { child: command.spawn().expect("python runs"), output }
    }

    fn stdout(&self) -> String {
        std::fs::read_to_string(&self.output).unwrap_or_default()
    }

    /// Asserts that the script is still running, because it should only exit on request.
    ///
    /// # Panics
    /// Panics with the script's output if it has exited.
    pub fn assert_alive(&mut self) {
        let ended = self.child.try_wait().expect("the child process can be polled");
        assert_eq!(ended, None, "{}", self.stdout());
    }

    /// Stops the script, waits for its final checks, and returns the IDs of its sessions.
    ///
    /// # Panics
    /// Panics with the script's output if a check fails.
    pub fn finish(mut self) -> BTreeSet<i64> {
        self.assert_alive();
        run("kill", &["-TERM", &self.child.id().to_string()]);
        let status = wait::exit(&mut self.child, END_LIMIT);
        let stdout = self.stdout();
        assert!(status.is_some_and(|status| status.success()), "recipes: {status:?}\n{stdout}");

        let summary = stdout.lines().find(|line| line.starts_with("recipes ")).unwrap_or_default();
        println!("chaos: {summary}");
        let sessions = stdout.lines().find_map(|line| line.strip_prefix("sessions "));
        let sessions = sessions.expect("recipes.py prints its session IDs").split_whitespace();
        sessions.map(|session| session.parse().expect("a session ID is a number")).collect()
    }
}

impl Drop for KazooRecipes {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
