//! Checks the copy of ZooKeeper's files before zk-agent is started.

use std::path::Path;
use std::process::Command;

use zk_wire::properties::PropertiesDocument;

use crate::base::failure::Result;
use crate::base::host::{self, file_failure, find_agent};

/// The settings that affect how the server loads its data.
const LOADING_KEYS: [&str; 2] = ["digest.enabled", "emulate353TTLNodes"];

/// Rebuilds the tree from the copy, and compares it with the digests in the log. Returns a
/// description of the problem, if there is one.
pub fn compare_digests(
    data: &Path,
    log: &Path,
    settings: &PropertiesDocument,
) -> Result<Option<String>> {
    let scratch = tempfile::tempdir_in(data).map_err(|error| file_failure(data, &error))?;
    let mut trial = PropertiesDocument::default();
    trial.set("dataDir", &data.to_string_lossy());
    trial.set("dataLogDir", &log.to_string_lossy());
    for key in LOADING_KEYS {
        if let Some(value) = settings.value(key) {
            trial.set(key, value);
        }
    }

    let config = scratch.path().join("zoo.cfg");
    host::write_like(&config, &trial.bytes(), &config)?;
    let mut dry_run = Command::new(find_agent()?);
    dry_run.args(["recover", "--dry-run", "--config"]).arg(config).arg("--from").arg(data);
    let output = host::run(&mut dry_run)?;
    Ok((output.code != 0).then(|| format!("the digest check failed: {}", output.stderr)))
}
