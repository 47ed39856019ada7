//! Collects the problems that need an operator's attention but do not fail a health check.
//!
//! Anybody may read the public warnings, so paths, logins and client addresses belong only in the
//! private ones.

use zk_core::trouble::{
    TroubleDescription, TroubleExample, TroubleReport, WINDOW_MINUTES, WarningSubject,
};
use zk_status::warning::{Recurrence, Warning, codes};

use crate::admin::view::ServerView;
use crate::service::{logging, memory};

/// How long a write to the log may take before it causes a warning.
const STALLED_WRITE_S: i64 = 5;

impl ServerView<'_> {
    /// Returns the public warnings.
    pub fn warnings(&self) -> Vec<Warning> {
        let mut warnings = self.warnings_except_latency();
        if let Some(ms) = self.meters.slow_sync_ms() {
            let cause = format!("the disk is slow: a log sync takes {ms} ms (p99)");
            let remedy = "find out what else uses that disk";
            warnings.push(Warning::new(codes::SLOW_DISK, cause, remedy));
        } else if let Some(ms) = self.meters.slow_write_ms() {
            let cause = format!("writes are slow: a write takes {ms} ms (p99)");
            let remedy = "run zkctl top slow to see which stage is slow";
            warnings.push(Warning::new(codes::SLOW_WRITES, cause, remedy));
        }
        warnings
    }

    /// Returns the warnings for the console, which words the latency warnings in its own language.
    pub fn warnings_except_latency(&self) -> Vec<Warning> {
        let mut warnings = Vec::new();
        if let Some(percent) = self.high_memory_percent {
            let cause = format!("MEMORY {percent} % of the limit");
            let remedy = "raise its memory limit, or find the largest subtrees with zkctl du /";
            warnings.push(Warning::new("high_memory", cause, remedy));
        }
        warnings.extend(self.info.tls_metrics.warning(self.now));
        warnings.extend(self.clients.certificates.warning(self.now.wall_ms / 1000));
        warnings.extend(self.core.warnings_by_subject(self.now).into_iter().map(from_core));
        warnings.extend(memory::tree_warning(self.core));
        warnings.extend(self.disk_warnings());
        if logging::is_audit_backlog_full() {
            warnings.push(Warning::new(
                "audit_log_behind",
                "writes are waiting for the reader of the audit log",
                "check the journal or the program that collects this server's output",
            ));
        }
        let trouble = self.recent_trouble();
        warnings.extend(trouble.map(|report| from_trouble(report, TroubleExample::default())));
        warnings
    }

    /// Returns the details that only administrators may see. Each extends a public warning.
    pub fn private_warnings(&self) -> Vec<Warning> {
        let mut warnings = self.clients.certificates.named_warnings(self.now.wall_ms / 1000);
        let examples = self.recent_trouble();
        warnings.extend(examples.map(|report| from_trouble(report, report.latest.clone())));
        warnings
    }

    fn disk_warnings(&self) -> Vec<Warning> {
        let mut warnings = Vec::new();
        if let Some(obstacles) = &self.disk.snapshots.last_purge().obstacles {
            warnings.push(Warning::new(codes::LOW_DISK_SPACE, obstacles, "free some space"));
        }
        let busy_s = self.disk.busy_ms() / 1000;
        if busy_s >= STALLED_WRITE_S {
            let cause = format!("the disk has not completed a write for {busy_s} s");
            let remedy = "look for disk errors in the kernel log of its host";
            warnings.push(Warning::new(codes::STALLED_DISK, cause, remedy));
        }
        if self.disk.waits_for_space() {
            let cause = "the disk is full, so the server cannot save its state";
            warnings.push(Warning::new(codes::NO_DISK_SPACE, cause, "free some space"));
        }
        if let Some(error) = &self.meters.snapshots.last_error {
            let cause = format!("the latest snapshot could not be written: {error}");
            let remedy = "check the free space and the permissions of its dataDir";
            warnings.push(Warning::new(codes::SNAPSHOT_FAILED, cause, remedy));
        }
        warnings
    }

    fn recent_trouble(&self) -> impl Iterator<Item = TroubleReport<'_>> {
        let records = [&self.clients.refusals.recent, self.core.recent_trouble()];
        records.into_iter().flat_map(|record| record.reports(self.now.mono_ms))
    }
}

fn from_trouble(report: TroubleReport<'_>, example: TroubleExample) -> Warning {
    let TroubleExample { path, client, detail } = example;
    let TroubleReport { kind, count, age_ms, .. } = report;
    let age_s = age_ms.max(0) / 1000;
    let recent = Recurrence { count, window_minutes: WINDOW_MINUTES, age_s, path, client, detail };
    let TroubleDescription { code, finding, remedy, .. } = kind.description();
    Warning { recurrence: Some(recent), ..Warning::new(code, finding, remedy) }
}

/// Converts one of the core's messages, in which a semicolon precedes any remedy.
fn from_core((subject, text): (WarningSubject, String)) -> Warning {
    let code = match subject {
        WarningSubject::Data => "data",
        WarningSubject::Membership => codes::MEMBERSHIP_DIFFERS,
        WarningSubject::StalledSync => codes::STALLED_SYNC,
        WarningSubject::PendingEdit => "pending_membership_edit",
        WarningSubject::StaleReads => "stale_reads",
        WarningSubject::SessionPasswords => "session_passwords",
    };
    match text.split_once("; ") {
        Some((cause, remedy)) => Warning::new(code, cause, remedy),
        None => Warning { code: Some(code.to_owned()), cause: text, ..Warning::default() },
    }
}

#[cfg(test)]
mod tests {
    use zk_core::trouble::Trouble;

    use super::*;
    use crate::test_server::TestServer;

    #[test]
    fn the_diagnosis_names_only_existing_kinds_of_trouble() {
        let is_known = |code| Trouble::ALL.iter().any(|kind| kind.description().code == code);
        assert!(is_known(codes::TLS_HANDSHAKE));
        for (consequence, cause) in codes::CONSEQUENCES {
            let is_latency = consequence == codes::SLOW_WRITES;
            assert!(is_latency || is_known(consequence) && is_known(cause), "{cause}");
        }
    }

    type ViewChange = fn(&mut ServerView<'_>);

    fn codes_of(warnings: Vec<Warning>) -> Vec<String> {
        warnings.into_iter().filter_map(|warning| warning.code).collect()
    }

    /// Method: add one problem after another. The warning of a slow disk replaces that of slow
    /// writes.
    #[test]
    fn each_problem_of_a_server_adds_its_warning() {
        let mut test = TestServer::standalone("");
        let view = &mut test.server.view();
        assert_eq!(view.warnings(), []);
        let problems: [(ViewChange, &str); 5] = [
            (|view| view.high_memory_percent = Some(93), "high_memory"),
            (
                |view| view.meters.snapshots.last_error = Some("no space".to_owned()),
                "high_memory snapshot_failed",
            ),
            (
                |view| {
                    let event = zk_core::Event::TreeLimitChanged { bytes_max: 1 };
                    view.core.step(view.now, event, &mut zk_core::Effects::new());
                },
                "high_memory tree_near_budget snapshot_failed",
            ),
            (
                |view| view.meters.commits.total_us.add_times(2_000_000, 3),
                "high_memory tree_near_budget snapshot_failed slow_writes",
            ),
            (
                |view| view.meters.sync_us.add_times(2_000_000, 3),
                "high_memory tree_near_budget snapshot_failed slow_disk",
            ),
        ];
        for (add_problem, expected) in problems {
            add_problem(view);
            assert_eq!(codes_of(view.warnings()).join(" "), expected);
        }
        assert_eq!(view.warnings()[0].cause, "MEMORY 93 % of the limit");
        assert_eq!(view.warnings_except_latency(), view.warnings()[..3]);
        assert_eq!(view.private_warnings(), []);
    }

    #[test]
    fn only_private_warnings_name_the_path_and_the_client_of_recent_trouble() {
        let mut test = TestServer::standalone("");
        let view = &mut test.server.view();
        let example = TroubleExample::of_request(Some("/a"), &[zk_wire::Id::new("sasl", "ann")]);
        let at_ms = view.now.mono_ms - 2500;
        view.clients.refusals.recent.add(Trouble::ConnectionLimit, at_ms, example.clone());
        view.core.metrics().trouble.add(Trouble::Stall, at_ms, example);

        let public = Recurrence {
            count: 1,
            window_minutes: WINDOW_MINUTES,
            age_s: 2,
            ..Recurrence::default()
        };
        let private = Recurrence {
            path: Some("/a".to_owned()),
            client: Some("ann".to_owned()),
            ..public.clone()
        };
        for (warnings, expected) in [(view.warnings(), public), (view.private_warnings(), private)]
        {
            for warning in &warnings {
                assert_eq!(warning.recurrence.as_ref(), Some(&expected));
            }
            assert_eq!(codes_of(warnings), ["connection_limit", "stall"]);
        }
    }
}
