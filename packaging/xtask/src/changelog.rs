//! Reads the Debian changelog, which determines the version and date of all packages.

use std::path::Path;
use std::process::Command;

use crate::host;
use crate::owner::{PLACEHOLDER_MAINTAINER, ProjectOwner};

pub struct Changelog {
    /// The full text, in Debian's changelog format.
    pub text: String,
    /// The upstream version.
    pub version: String,
    /// The packaging revision.
    pub release: String,
    /// The Unix time of the newest entry, which is used for every timestamp in a package.
    pub seconds: String,
    /// The date of the newest entry as `YYYY-MM-DD`, for the manual pages.
    pub day: String,
}

impl Changelog {
    /// Reads the changelog. If `version` is given, prepends an entry for that version with the
    /// timestamp of the newest existing entry.
    pub fn load(root: &Path, version: Option<&str>) -> Result<Changelog, String> {
        let mut text = host::read(&root.join("packaging/deb/changelog"))?
            .replace(PLACEHOLDER_MAINTAINER, &ProjectOwner::load(root)?.maintainer);
        let invalid = |what: &str| format!("packaging/deb/changelog: {what}");
        let crate_version = env!("CARGO_PKG_VERSION");
        if !text.starts_with(&format!("zk-agent ({crate_version}-")) {
            return Err(invalid(&format!("the newest entry is not for version {crate_version}")));
        }
        let trailer = text.lines().find(|line| line.starts_with(" -- "));
        let trailer = trailer.ok_or_else(|| invalid("the trailer line is missing"))?.to_owned();
        if let Some(version) = version {
            let head = format!("zk-agent ({version}) unstable; urgency=medium");
            text = format!("{head}\n\n  * The same source once more.\n\n{trailer}\n\n{text}");
        }
        let full = text.split(['(', ')']).nth(1).unwrap_or_default();
        let split = full.rsplit_once('-').ok_or_else(|| invalid("the version has no revision"))?;
        let version = split.0.to_owned();
        let release = split.1.to_owned();
        let time =
            trailer.split_once(">  ").ok_or_else(|| invalid("the trailer line has no date"))?.1;
        let seconds = date(time, "+%s")?;
        let day = date(time, "+%Y-%m-%d")?;
        Ok(Changelog { text, version, release, seconds, day })
    }

    /// Converts the entries to the format of the `%changelog` section in an RPM spec file.
    pub fn to_rpm_format(&self) -> Result<String, String> {
        let mut spec = String::new();
        let mut bullets = String::new();
        let mut version = "";
        for line in self.text.lines() {
            if let Some(rest) = line.strip_prefix("zk-agent (") {
                version = rest.split(')').next().unwrap_or_default();
            } else if let Some(bullet) = line.strip_prefix("  * ") {
                bullets.push_str(&format!("- {bullet}\n"));
            } else if let Some(rest) = line.strip_prefix("    ") {
                bullets.push_str(&format!("  {rest}\n"));
            } else if let Some((author, time)) =
                line.strip_prefix(" -- ").and_then(|rest| rest.split_once(">  "))
            {
                let day = date(time, "+%a %b %d %Y")?;
                spec.push_str(&format!("* {day} {author}> - {version}\n{bullets}\n"));
                bullets.clear();
            }
        }
        Ok(spec)
    }
}

pub fn date(time: &str, format: &str) -> Result<String, String> {
    let output =
        host::output(Command::new("date").args(["-u", "-d", time, format]).env("LC_ALL", "C"))?;
    Ok(output.trim().to_owned())
}
