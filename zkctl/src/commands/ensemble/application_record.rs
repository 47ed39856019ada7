//! Reads and writes the members' record of the applications' paths, and finds out whether the
//! members protect the subtrees below those paths.

use zk_config::applications::{ApplicationPaths, FILE_NAME};
use zk_config::names::PRIVATE_SUBTREES;
use zk_wire::properties::PropertiesDocument;

use super::checks;
use super::job::EnsembleJob;
use super::members::ManagedMember;
use crate::base::failure::{Result, refuse};
use crate::ensemble::remote_config::RemoteConfig;

/// The merged record of some members.
#[derive(Default)]
pub struct ApplicationRecord<'a> {
    pub paths: ApplicationPaths,
    /// Each member with the contents of its file, which are empty if it has none.
    files: Vec<(&'a ManagedMember, Vec<u8>)>,
}

impl<'a> ApplicationRecord<'a> {
    pub fn merged(members: &'a [ManagedMember]) -> Result<ApplicationRecord<'a>> {
        let mut record = ApplicationRecord::default();
        for member in members {
            let path = member.conf.sibling_path(FILE_NAME);
            let bytes = member.remote().read_file(&path)?;
            for number in record.paths.merge(&bytes) {
                let warning = format!("skipping the damaged line {number} of {path}");
                checks::warn(member.name(), &warning);
            }
            record.files.push((member, bytes));
        }
        Ok(record)
    }

    /// Returns whether any member has the file.
    pub fn exists(&self) -> bool {
        self.files.iter().any(|(_, bytes)| !bytes.is_empty())
    }

    /// Writes the record on the members whose files differ from it.
    pub fn publish(&self, job: &mut EnsembleJob<'_>) -> Result<()> {
        let text = self.paths.to_string();
        for (member, _) in self.files.iter().filter(|(_, bytes)| bytes != text.as_bytes()) {
            job.step(member.name(), "record the applications' paths", |_| {
                install(&member.conf, &self.paths)
            })?;
        }
        Ok(())
    }
}

/// Replaces a host's record.
pub fn install(conf: &RemoteConfig, paths: &ApplicationPaths) -> Result<()> {
    conf.remote.install(&conf.sibling_path(FILE_NAME), paths.to_string().as_bytes())
}

/// Gives a host an empty record, unless it still has one from before a reset.
pub fn install_if_missing(conf: &RemoteConfig) -> Result<()> {
    if conf.remote.read_file(&conf.sibling_path(FILE_NAME))?.is_empty() {
        install(conf, &ApplicationPaths::default())?;
    }
    Ok(())
}

/// Returns whether a host has `agent.privateSubtrees` turned on, and a version that applies it.
pub fn has_private_subtrees(conf: &RemoteConfig) -> Result<bool> {
    Ok(conf.document.is_on(PRIVATE_SUBTREES) && !ignores_setting(conf)?)
}

/// Fails if a host's version would ignore `agent.privateSubtrees`.
pub fn check_support(conf: &RemoteConfig, remedy: &str) -> Result<()> {
    if ignores_setting(conf)? {
        let name = &conf.remote.name;
        return refuse(format!(
            "the zk-agent on {name} is too old for {PRIVATE_SUBTREES}; {remedy}"
        ));
    }
    Ok(())
}

/// Checks a file with only this setting, so that the answer does not depend on the host's own file.
fn ignores_setting(conf: &RemoteConfig) -> Result<bool> {
    let text = format!("dataDir=/nonexistent\nclientPort=2181\n{PRIVATE_SUBTREES}=true\n");
    let trial = PropertiesDocument::parse(text.as_bytes()).expect("the text has no escapes");
    let output = conf.run_trial(&trial, "zk-agent check-config --elsewhere \"$n\"")?;
    // The output is a configuration file with the settings that apply.
    Ok(!PropertiesDocument::parse(&output).is_ok_and(|applied| applied.is_on(PRIVATE_SUBTREES)))
}
