//! Stores the figures of each trial, so that a comparison can be resumed and only a new build needs
//! new trials.
//!
//! A trial has the directory `SEED-SERVERS/ENSEMBLE-ATTEMPT`. Its file `result` contains the
//! schedule, followed by one line of `key=value` pairs for each episode. A result of a different
//! schedule is ignored.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::measures::EpisodeFigures;
use super::programs::TestSubject;
use super::schedule::FaultSchedule;
use crate::chaos::tool::{path_arg, run};

/// The measurements of each episode in a trial. The list ends early if the ensemble could not be
/// repaired.
pub type TrialFigures = Vec<EpisodeFigures>;

/// All trials of one schedule, in the order of their attempts.
pub type ScheduleTrials = BTreeMap<TestSubject, Vec<TrialFigures>>;

/// A results directory.
pub struct ResultStore {
    root: PathBuf,
    /// Part of this build's directory names, so that results of another build are never used.
    build_hash: String,
}

impl ResultStore {
    /// Opens the results for the given executable of this build.
    pub fn new(root: &Path, build: &Path) -> ResultStore {
        let root = std::path::absolute(root).expect("the working directory exists");
        ResultStore { root, build_hash: run("sha256sum", &[path_arg(build)])[..10].to_owned() }
    }

    /// Returns the directory of a trial. Attempts are numbered from 1.
    pub fn directory(
        &self,
        schedule: &FaultSchedule,
        subject: TestSubject,
        attempt: usize,
    ) -> PathBuf {
        let name = match subject {
            TestSubject::Build => format!("{}-{}", subject.name(), self.build_hash),
            _ => subject.name().to_owned(),
        };
        self.root.join(format!("{}-{}/{name}-{attempt}", schedule.seed, schedule.servers))
    }

    /// Reads the completed trials of a schedule.
    pub fn load(&self, schedule: &FaultSchedule) -> ScheduleTrials {
        let trials = |subject| {
            (1..)
                .map_while(|attempt| read(&self.directory(schedule, subject, attempt), schedule))
                .collect()
        };
        TestSubject::ALL.map(|subject| (subject, trials(subject))).into()
    }
}

/// Stores the figures of a completed trial atomically.
pub(super) fn write(directory: &Path, schedule: &FaultSchedule, figures: &TrialFigures) {
    let mut contents = schedule.to_string();
    for episode in figures {
        let pairs: Vec<_> = episode.iter().map(|(key, value)| format!("{key}={value}")).collect();
        contents += &(pairs.join(" ") + "\n");
    }
    let temporary = directory.join("result.tmp");
    std::fs::write(&temporary, contents).expect("the scratch file is writable");
    std::fs::rename(temporary, directory.join("result")).expect("the scratch file is writable");
}

fn read(directory: &Path, schedule: &FaultSchedule) -> Option<TrialFigures> {
    let contents = std::fs::read_to_string(directory.join("result")).ok()?;
    let decode = |pair: &str| {
        let (key, value) = pair.split_once('=')?;
        Some((key.to_owned(), value.parse().ok()?))
    };
    let episodes = contents.strip_prefix(&schedule.to_string())?.lines();
    episodes.map(|line| line.split(' ').map(decode).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scratch::ScratchDir;

    #[test]
    fn a_result_applies_only_to_its_build_and_schedule() {
        let home = ScratchDir::new("results");
        let store =
            |hash: &str| ResultStore { root: home.path().to_owned(), build_hash: hash.into() };
        let mut schedule = FaultSchedule::new(1, 3);
        let figures = vec![EpisodeFigures::from([("reads".into(), 3), ("writes".into(), 4)]); 2];
        for subject in TestSubject::ALL {
            let directory = store("old").directory(&schedule, subject, 1);
            std::fs::create_dir_all(&directory).unwrap();
            write(&directory, &schedule, &figures);
        }
        assert_eq!(store("old").load(&schedule)[&TestSubject::Build], [figures]);
        assert!(store("new").load(&schedule).values().map(Vec::len).eq([1, 1, 0]));
        schedule.episodes[0].steps.pop();
        assert!(store("old").load(&schedule).values().all(Vec::is_empty));
    }
}
