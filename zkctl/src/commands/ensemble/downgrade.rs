//! Prepares an `ensemble upgrade` that installs a release without private subtrees and session keys.

use zk_config::names::PRIVATE_SUBTREES;

use super::application_record::has_private_subtrees;
use super::args::UpgradeArgs;
use super::job::EnsembleJob;
use super::members::{ManagedMember, open_session};
use super::session_passwords;
use crate::base::failure::Result;
use crate::tree::private_subtrees::describe_loss;

/// The major and minor version of the last release without private subtrees.
const LAST_OLD_RELEASE: [u32; 2] = [0, 4];

/// Returns whether the job installs a server from before private subtrees.
///
/// A package file is judged by its contents, because a build may still have an older number.
fn installs_old_release(args: &UpgradeArgs, member: &ManagedMember) -> Result<bool> {
    if args.files.is_empty() {
        return Ok(args.to.as_deref().is_some_and(is_old_version));
    }
    let script = format!(
        "for f in ./*; do case $f in \
         *.deb) n=$(dpkg-deb -f \"$f\" Package); x='dpkg-deb --fsys-tarfile';; \
         *) n=$(rpm -qp --qf '%{{NAME}}' \"$f\"); x=rpm2cpio;; esac; \
         [ \"$n\" != zk-agent ] || $x \"$f\" | grep -acF {PRIVATE_SUBTREES} || true; done"
    );
    let counts = member.remote().run_with_files(&args.files, &script)?;
    Ok(String::from_utf8_lossy(&counts).lines().any(|count| count == "0"))
}

/// Before a downgrade, asks whether it may open the private subtrees, and gives the sessions
/// passwords that the old release accepts. The setting stays in the files, where the old release
/// ignores it, so that the next upgrade closes the subtrees again.
pub fn prepare(
    job: &mut EnsembleJob<'_>,
    args: &UpgradeArgs,
    members: &[ManagedMember],
) -> Result<()> {
    let Some(first) = members.first() else { return Ok(()) };
    if !installs_old_release(args, first)? {
        return Ok(());
    }
    for member in members {
        if has_private_subtrees(&member.conf)? {
            let session = open_session(job, members);
            job.confirm(&describe_loss(session.as_ref().map_err(Clone::clone), "that release"))?;
            break;
        }
    }
    session_passwords::use_formula(job, members)
}

fn is_old_version(version: &str) -> bool {
    let mut numbers = version.split(['.', '-', '~', '+']).map(|number| number.parse::<u32>().ok());
    match (numbers.next(), numbers.next()) {
        (Some(Some(major)), Some(Some(minor))) => [major, minor] <= LAST_OLD_RELEASE,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_versions_up_to_the_last_old_release_are_old() {
        for version in ["0.4", "0.4.0", "0.4.1-2", "0.3."] {
            assert!(is_old_version(version), "{version}");
        }
        for version in ["0", "0.5.0", "0.10.0", "1.0"] {
            assert!(!is_old_version(version), "{version}");
        }
    }
}
