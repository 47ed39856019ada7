//! Runs one schedule on one ensemble, prints a timeline, and stores the figures.

use std::path::Path;
use std::sync::Arc;

use super::audit::LedgerAudit;
use super::deployment::EnsembleDeployment;
use super::history::EpisodeHistory;
use super::measures::{self, EpisodeFigures};
use super::programs::TestSubject;
use super::roles::EpisodeContext;
use super::schedule::{FaultEpisode, FaultSchedule};
use super::workload::EpisodeWorkload;
use super::{adapter, linearizable, results};
use crate::chaos::tool;
use crate::scratch::ScratchDir;

/// Runs a trial inside the namespaces of `run.sh`. The result and the logs go to `output`, an
/// absolute path.
///
/// # Panics
/// Panics without storing a result if the trial cannot be carried out.
pub fn run(schedule: &FaultSchedule, subject: TestSubject, output: &Path) {
    let home = ScratchDir::new("compare");
    let mut deployment = EnsembleDeployment::start(schedule, subject, home.path(), output);
    let _adapters = adapter::start(output);
    let mut audit = LedgerAudit::default();
    let mut figures = Vec::new();
    for (number, episode) in (1..).zip(&schedule.episodes) {
        figures.push(run_episode(&mut deployment, &mut audit, number, episode, output));
        if figures[number - 1]["unrecovered"] > 0 {
            break;
        }
    }
    results::write(output, schedule, &figures);
}

fn run_episode(
    deployment: &mut EnsembleDeployment,
    audit: &mut LedgerAudit,
    number: usize,
    episode: &FaultEpisode,
    output: &Path,
) -> EpisodeFigures {
    deployment.sync_disks();
    let time = tool::run("date", &["+%T.%3N"]);
    println!(
        "episode {number} at {}: {}; servers by rank: {:?}",
        time.trim(),
        episode.name,
        deployment.ranking()
    );

    let context = Arc::new(EpisodeContext::new(number));
    let workload = EpisodeWorkload::start(&context, deployment.addresses(), episode.client_seed);
    let first_epoch = deployment.epoch();
    for step in &episode.steps {
        println!("{:>7} {step:?}", context.now_ms());
        deployment.apply(*step);
    }

    let needs_operator = !deployment.recovers();
    if needs_operator {
        let serving = deployment.serving_addresses();
        println!("{:>7} an operator restarts all servers; serving: {serving:?}", context.now_ms());
        audit.inspect(&context, &serving);
        deployment.restart_all();
    }
    let has_recovered = !needs_operator || deployment.recovers();
    println!("{:>7} recovered: {has_recovered}", context.now_ms());
    workload.finish();

    let is_healthy = has_recovered && deployment.recovers();
    let servers = if is_healthy { deployment.addresses() } else { deployment.serving_addresses() };
    let is_usable = audit.inspect(&context, &servers) && is_healthy;

    let history = context.history().clone();
    let lost = audit.take_lost();
    println!("lost writes: {lost:?}");
    print_findings(&history);
    let is_linearizable =
        linearizable::check(&history.register, &output.join(format!("register-{number}.log")));

    let mut figures = measures::of_history(&history, &lost);
    figures.insert("not_linearizable".into(), u64::from(!is_linearizable));
    figures.insert("had_election".into(), u64::from(deployment.epoch() != first_epoch));
    figures.insert("exits".into(), deployment.take_exits());
    figures.insert("operator_needed".into(), u64::from(needs_operator || !is_usable));
    figures.insert("unrecovered".into(), u64::from(!is_usable));
    figures
}

fn print_findings(history: &EpisodeHistory) {
    for [holder, intruder] in measures::lock_overlaps(&history.tenures) {
        println!("overlap: {holder:?} and {intruder:?}");
    }
    for client in &history.lost_sessions {
        println!("expired: {client}");
    }
    let stale = history.plain_reads.iter().filter(|read| read.is_stale());
    println!(
        "stale reads (rank, time): {:?}",
        Vec::from_iter(stale.map(|read| (read.rank, read.started_ms)))
    );
    for worker in 0..history.workers_finished_ms.len() {
        let own = history.ledger.iter().filter(|write| write.worker == worker);
        println!(
            "writes of worker {worker}: {:?}",
            Vec::from_iter(own.map(|write| write.acknowledged_ms))
        );
    }
}
