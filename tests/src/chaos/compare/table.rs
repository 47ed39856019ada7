//! Formats the totals of a comparison as Markdown.

use super::measures::{EpisodeFigures, MEASURES};
use super::programs::TestSubject;
use super::results::ScheduleTrials;

/// Adds up the first trial of each schedule. Repeats are left out, because only bad results are
/// repeated.
pub fn markdown(schedules: &[ScheduleTrials]) -> String {
    let first_trials =
        |subject| schedules.iter().filter_map(move |trials| trials[&subject].first());
    let episodes: [Vec<&EpisodeFigures>; 3] =
        TestSubject::ALL.map(|subject| first_trials(subject).flatten().collect());

    let mut table =
        "| | ZooKeeper | Previous release | This build |\n|---|--:|--:|--:|\n".to_owned();
    table +=
        &row("Schedules", TestSubject::ALL.map(|subject| first_trials(subject).count() as u64));
    table += &row("Episodes", episodes.each_ref().map(|episodes| episodes.len() as u64));
    for measure in MEASURES {
        let totals = episodes.each_ref().map(|episodes| {
            let total: u64 = episodes.iter().map(|figures| figures[measure.key]).sum();
            if measure.key.ends_with("_ms") { (total + 500) / 1000 } else { total }
        });
        table += &row(measure.title, totals);
    }
    table
}

fn row(title: &str, [zookeeper, previous, build]: [u64; 3]) -> String {
    format!("| {title} | {zookeeper} | {previous} | {build} |\n")
}
