//! Implements `ensemble upgrade`, which installs packages on one member at a time.
//!
//! A package restarts its server only if it finds that safe, so the job compares the running
//! program with the installed one, and restarts the server itself if they differ.

use std::collections::BTreeSet;

use super::args::UpgradeArgs;
use super::checks;
use super::downgrade;
use super::job::EnsembleJob;
use super::members;
use super::restart::{RollingRestart, SettingChanges};
use super::rolling_change::RollingChange;
use crate::base::failure::{Result, misuse, refuse};
use crate::ensemble::remote::RemoteHost;

/// Prints the installed version, and then `current` if the service is running that program. If the
/// files cannot be compared, the package's record of a postponed restart decides.
pub const VERSION_SCRIPT: &str = "zk-agent --version && p=$(systemctl show --value -p MainPID zk-agent) && \
    if [ \"${p:-0}\" != 0 ]; then cmp -s \"/proc/$p/exe\" \"$(command -v zk-agent)\"; case $? in \
    0) echo current;; 1) echo other;; \
    *) [ -e /run/zk-agent-restart-required ] && echo other || echo current;; esac; fi";
const APT_INSTALL: &str = "DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-remove \
    --allow-downgrades -o DPkg::Lock::Timeout=120 -o Dpkg::Options::=--force-confold";
/// Fails if any repository is unreachable, which neither package manager does by default. Older
/// versions of apt ignore the option, whereas they would reject `--error-on`.
const REFRESH_COMMAND: &str = "if command -v apt-get; then \
    apt-get update -qq -o APT::Update::Error-Mode=any; else \
    dnf -q -y --refresh '--setopt=*.skip_if_unavailable=0' makecache; fi > /dev/null";

/// The version of zk-agent that is installed on a host.
pub struct InstalledVersion {
    pub number: String,
    /// Whether the service is running this version.
    pub is_running: bool,
    /// Whether the unit has a process, of whichever version.
    pub has_process: bool,
}

impl InstalledVersion {
    pub fn read(remote: &RemoteHost) -> Result<InstalledVersion> {
        let output = remote.output(VERSION_SCRIPT)?;
        Ok(InstalledVersion {
            number: output.split_whitespace().nth(1).unwrap_or("unknown").to_owned(),
            is_running: output.lines().nth(1) == Some("current"),
            has_process: output.lines().nth(1).is_some(),
        })
    }
}

/// Installs the packages on every member, and stops at the first one that does not catch up.
pub fn upgrade(job: &mut EnsembleJob<'_>, args: &UpgradeArgs) -> Result<()> {
    let trial = install_script(args, true)?;
    let install = install_script(args, false)?;
    let members = members::reach_all(job)?;
    for member in &members {
        if let Err(failure) = member.conf.check(&member.conf.document) {
            checks::warn("the configuration fails the installed version's check", &failure.message);
        }
    }
    let restart =
        RollingRestart::prepare_with_unchecked_settings(job, &members, SettingChanges::default())?;
    let mut unrefreshed = Vec::new();
    for member in &members {
        job.ctx.check_interrupt()?;
        // The job continues, because the repository that fails may be an unrelated one.
        if args.files.is_empty()
            && let Err(failure) = member.remote().run_with_files(&[], &detached(REFRESH_COMMAND))
        {
            job.ctx.check_interrupt()?;
            checks::warn("cannot refresh all package lists", &failure.message);
            unrefreshed.push(member.name());
        }
        member.remote().run_with_files(&args.files, &trial)?;
    }

    downgrade::prepare(job, args, &members)?;

    let mut versions = BTreeSet::new();
    let mut has_new_version = false;
    restart.for_each(job, Vec::from_iter(&members), &[], "install the packages", |job, member| {
        let remote = member.remote();
        let before = InstalledVersion::read(remote)?;
        remote.run_with_files(&args.files, &install)?;
        if !InstalledVersion::read(remote)?.is_running {
            let conf = member.conf.read_again()?;
            conf.check(&conf.document).map_err(|failure| {
                failure.with_context("the installed version rejects the configuration")
            })?;
            restart.wait_until_safe(job, member)?;
            restart.wait_until_able_to_rejoin(job, member)?;
            members::control_server(remote, "restart")?;
        }
        restart.confirm_back(job, member)?;
        let InstalledVersion { number, is_running, .. } = InstalledVersion::read(remote)?;
        if !is_running {
            return refuse(format!(
                "{} is not running the installed version {number}; check the ExecStart of its unit",
                member.name()
            ));
        }
        job.report(member.name(), &format!("running version {number}"))?;
        has_new_version |= !before.is_running || before.number != number;
        versions.insert(number);
        Ok(())
    })?;
    let is_mixed = versions.len() > 1;
    let versions = Vec::from_iter(versions).join(", ");
    if is_mixed {
        return refuse(format!("the members run the versions {versions}; select one with --to"));
    }
    if !has_new_version && args.files.is_empty() && args.to.is_none() {
        return job.finish(&if unrefreshed.is_empty() {
            format!(
                "All members still run version {versions}, and have the newest packages that their \
                 repositories offer."
            )
        } else {
            format!(
                "All members still run version {versions}. A newer version may exist, because the \
                 package lists could not be refreshed on {}.",
                unrefreshed.join(", ")
            )
        });
    }
    job.finish(&format!("All members run version {versions} and are in sync."))
}

/// Returns the script that installs the packages, or that only checks whether it could.
fn install_script(args: &UpgradeArgs, is_trial: bool) -> Result<String> {
    let apt = format!("{APT_INSTALL}{}", if is_trial { " --simulate" } else { "" });
    let dnf = if is_trial { "dnf -y --setopt=tsflags=test" } else { "dnf -y" };
    let from_repositories = |deb_arguments: &str, rpm_arguments: &str| {
        format!("if command -v apt-get; then {apt} {deb_arguments}; else {dnf} {rpm_arguments}; fi")
    };
    let are_all = |ending: &str| {
        args.files.iter().all(|file| file.extension().is_some_and(|own| own == ending))
    };
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".+-~:".contains(c);
    let command = match &args.to {
        Some(version) if version.is_empty() || !version.chars().all(is_allowed) => {
            return misuse(format!("--to {version:?} is not a version number"));
        }
        Some(version) => {
            let pattern = deb_version_pattern(version);
            from_repositories(
                &format!("'zk-agent={pattern}' 'zkctl={pattern}'"),
                &format!("--refresh install zk-agent-{version} zkctl-{version}"),
            )
        }
        None if args.files.is_empty() => {
            from_repositories("zk-agent zkctl", "--refresh upgrade zk-agent zkctl")
        }
        None if are_all("deb") => format!("{apt} ./*.deb"),
        None if are_all("rpm") => {
            format!("{dnf} '--setopt=*.skip_if_unavailable=1' install ./*.rpm")
        }
        None => return misuse("specify either .deb files or .rpm files"),
    };
    Ok(detached(&command))
}

/// Returns apt's pattern for a version, which may lack its revision or its last numbers.
fn deb_version_pattern(version: &str) -> String {
    let version = version.trim_end_matches('.');
    if version.contains('-') {
        version.to_owned()
    } else if version.split('.').count() < 3 {
        format!("{version}.*")
    } else {
        format!("{version}-*")
    }
}

/// Returns a script that keeps a command's output in a file, and prints its end after a failure.
/// Writing to a lost connection would end the package manager halfway.
fn detached(command: &str) -> String {
    format!("{{ {command}; }} < /dev/null > log 2>&1 || {{ tail log >&2; false; }}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_does_not_select_one_with_a_longer_number() {
        for (version, pattern) in [("0.3.1", "0.3.1-*"), ("0.3.1-2", "0.3.1-2"), ("0.3", "0.3.*")] {
            assert_eq!(deb_version_pattern(version), pattern);
        }
    }
}
