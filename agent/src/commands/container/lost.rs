//! Refuses a start in which a variable asks for members or a protection, and has no effect.
//!
//! That happens beside a mounted zoo.cfg, and to Confluent's Java options without its other variables.

use std::fs;
use std::path::Path;

use zk_wire::properties::Document;

use super::images::{Asked, key_in};
use super::{Setting, Variables, list, refused, secure, servers};
use crate::settings::keys::{self, Decides, Preset};

/// Keys that decide about access, and whose loss admits nobody more. Files name the port in other ways too.
const HARMLESS: [&str; 3] = ["clientPort", "4lw.commands.whitelist", "skipACL"];

/// Keys by which a login is required.
const LOGIN_KEYS: [&str; 2] = ["sessionRequireClientSASLAuth", "enforce.auth.enabled"];

/// The settings that the server will have: a file, and the options that the server itself reads.
struct InForce {
    file: Document,
    options: Vec<(String, String)>,
}

impl InForce {
    /// `None` for a file that the start will refuse.
    fn of(text: &[u8], variables: &Variables) -> Option<InForce> {
        let options = keys::options(|name| variables.get(name).cloned().unwrap_or_default());
        Some(InForce { file: Document::parse(text).ok()?, options })
    }

    fn value(&self, key: &str) -> Option<&str> {
        let option = self.options.iter().rfind(|it| key_in(&it.0) == key);
        self.file.value(key).or(option.map(|it| it.1.as_str())).filter(|it| !it.is_empty())
    }

    /// Whether a setting protects something, is not the default, and is not decided otherwise.
    fn lacks(&self, Setting { key, value, .. }: &Setting) -> bool {
        let Some(row) = keys::find(key) else { return false };
        let is_default = matches!(row.preset, Preset::Value(it) if it.eq_ignore_ascii_case(value));
        row.decides == Some(Decides::Access)
            && !HARMLESS.contains(&row.name)
            && !is_default
            && self.value(key).is_none()
    }

    fn has_members(&self) -> bool {
        self.file.entries().any(|(key, _)| key == "dynamicConfigFile" || key.starts_with("server."))
    }
}

/// Checks the settings that were written from the variables.
///
/// # Errors
/// A line for the operator.
pub fn check_written(text: &str, asked: &Asked) -> Result<(), String> {
    let Some(has) = InForce::of(text.as_bytes(), &asked.variables) else { return Ok(()) };
    asked.unused.iter().find(|it| has.lacks(it)).map_or(Ok(()), |lost| {
        let reason = format!("it sets {}, and has no effect without $ZOOKEEPER_*", lost.key);
        Err(refused(&lost.variable, "", &reason, "give that option in $JVMFLAGS, or leave it out"))
    })
}

/// Checks a mounted file, which is used instead of the variables.
///
/// # Errors
/// A line for the operator.
pub fn check_mounted(config: &Path, variables: &Variables) -> Result<(), String> {
    let Some(has) = fs::read(config).ok().and_then(|text| InForce::of(&text, variables)) else {
        return Ok(());
    };
    let refusal = |variable: &str, key: &str| {
        let reason = format!("a mounted zoo.cfg is used instead, and it has no {key}");
        Err(refused(variable, "", &reason, "set that up in the file, or leave this out"))
    };
    let is_on = |key: &&str| has.value(key).is_some_and(|it| !it.eq_ignore_ascii_case("false"));
    for (switch, keys) in secure::SWITCHED_KEYS {
        if secure::is_on(variables, switch)? && !keys.iter().any(is_on) {
            return refusal(switch, keys[0]);
        }
    }
    if let Some((variable, may_be_off)) = secure::requires_login(variables)? {
        let is_decided = |key: &&str| is_on(key) || may_be_off && has.value(key).is_some();
        if !LOGIN_KEYS.iter().any(is_decided) {
            return refusal(variable, LOGIN_KEYS[0]);
        }
    }
    let asked = Asked::by(variables)?;
    let get = |name: &str| asked.variables.get(name).map_or("", |it| it.trim());
    let extra = get("ZOO_CFG_EXTRA").split_whitespace().filter_map(|it| it.split_once('='));
    let extra: Vec<_> = extra.map(|(key, it)| Setting::new(key, it, "ZOO_CFG_EXTRA")).collect();
    let mut all = asked.settings.iter().chain(&asked.unused).chain(&extra);
    if let Some(lost) = all.find(|it| has.lacks(it)) {
        return refusal(&lost.variable, &lost.key);
    }
    let list = get("ZOO_SERVERS");
    let has_several =
        list::file(list).is_some() || servers::lines(list).is_ok_and(|it| it.len() > 1);
    if has_several && !has.has_members() {
        let name = if variables.contains_key("ZOO_SERVERS") { "ZOO" } else { "ZOOKEEPER" };
        return refusal(&format!("{name}_SERVERS"), "server.N");
    }
    Ok(())
}
