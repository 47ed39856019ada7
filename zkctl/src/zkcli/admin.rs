//! Implements the zkCli commands for quotas, the configuration and the session.

use zk_wire::Acl;
use zk_wire::ensemble::{Ensemble, MembershipRules};
use zk_wire::path::child;
use zk_wire::request::ReconfigRequest;
use zkclient::calls::Mode;

use super::options::ParsedOptions;
use super::{
    ZkcliError, ZkcliResult, ZkcliShell, error_at, fail, java_format, request_error, validate_path,
};
use crate::commands::quota::{self, LIMITS, QuotaRecord, ROOT, USAGE, quota_path};

/// The znode that contains the ensemble's configuration.
const CONFIG: &str = "/zookeeper/config";

/// Parses the quota limit in option `name`. Returns `too_low` if the limit is less than `min`.
fn limit<T: std::str::FromStr + Into<i64> + Copy>(
    options: &ParsedOptions,
    name: &str,
    min: i64,
    too_low: &'static str,
) -> Result<i64, &'static str> {
    let Some(text) = options.value(name) else { return Ok(-1) };
    match text.parse::<T>() {
        Err(_) => Err("NumberFormatException happens when parsing the option value"),
        Ok(number) if number.into() < min => Err(too_low),
        Ok(number) => Ok(number.into()),
    }
}

/// Parses the limits for `setquota`. The error is the message that zkCli prints.
fn limits(options: &ParsedOptions) -> Result<QuotaRecord, &'static str> {
    const COUNT: &str = "the num quota must be greater than zero";
    const BYTES: &str = "the bytes quota must be greater than or equal to zero";
    let mut quota = QuotaRecord::none();
    quota.count = limit::<i32>(options, "n", 1, COUNT)?;
    quota.bytes = limit::<i64>(options, "b", 0, BYTES)?;
    // zkCli always writes the hard limits, even if they are not set.
    quota.set_count_hard(limit::<i32>(options, "N", 1, COUNT)?);
    quota.set_bytes_hard(limit::<i64>(options, "B", 0, BYTES)?);
    Ok(quota)
}

impl ZkcliShell<'_> {
    pub(super) fn who_am_i(&mut self) -> ZkcliResult {
        let list = self.conn().who_am_i().map_err(error_at(""))?;
        writeln!(self.out, "Auth scheme: User")?;
        for (scheme, user) in list {
            writeln!(self.out, "{scheme}: {user}")?;
        }
        Ok(())
    }

    pub(super) fn add_auth(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let credential = options.words.get(2).map_or(&b""[..], |text| text.as_bytes());
        if self.conn().auth(&options.words[1], credential).is_err() {
            let event = java_format::watched_event("AuthFailed", "None", None, -1);
            return self.print_event(&event).or_else(|failure| fail(failure.message));
        }
        Ok(())
    }

    pub(super) fn get_ephemerals(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = validate_path(options.words.get(1).map_or("/", String::as_str))?;
        let list = self.conn().ephemerals(znode).map_err(error_at(znode))?;
        Ok(writeln!(self.out, "[{}]", list.join(", "))?)
    }

    pub(super) fn get_all_children_number(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = validate_path(&options.words[1])?;
        let count = self.conn().all_children_number(znode).map_err(error_at(znode))?;
        Ok(writeln!(self.out, "{count}")?)
    }

    pub(super) fn set_quota(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = options.words[1].as_str();
        if znode.starts_with(ROOT) {
            eprintln!("cannot set a quota under the path: {ROOT}");
            return Ok(());
        }
        let limits = match limits(options) {
            Ok(limits) => limits,
            Err(message) => {
                eprintln!("{message}");
                return Ok(());
            }
        };

        let znode = validate_path(znode)?;
        let conn = self.conn();
        if conn.exists(znode, false).map_err(error_at(znode))?.is_none() {
            return fail(format!("{znode} does not exist."));
        }
        self.check_no_nested_quota(znode)?;

        let conn = self.conn();
        let base = quota_path(znode);
        for (end, _) in
            base.match_indices('/').skip(ROOT.matches('/').count()).chain([(base.len(), "")])
        {
            let ancestor = &base[..end];
            if ancestor.len() > ROOT.len()
                && conn.exists(ancestor, false).map_err(error_at(ancestor))?.is_none()
                && let Err(failure) = conn.create(ancestor, None, &Acl::open(), Mode::Persistent)
                && !failure.is_node_exists()
            {
                return Err(request_error(ancestor, &failure));
            }
        }
        let exceeded =
            quota::write_limits(conn, &base, &limits).map_err(error_at(&child(&base, LIMITS)))?;
        for (kind, used) in exceeded {
            writeln!(
                self.out,
                "[Warning]: the {kind} quota you create is less than the existing {kind}:{used}"
            )?;
        }
        Ok(())
    }

    /// Fails if an ancestor or a descendant of `znode` already has a quota.
    fn check_no_nested_quota(&mut self, znode: &str) -> ZkcliResult {
        let own = quota_path(znode);
        let conn = self.conn();
        let paths = quota::paths_with_quota(conn, &own).map_err(error_at(&own))?;
        if let Some(descendant) = paths.iter().find(|other| *other != znode) {
            return fail(format!("{znode} has a child {descendant} which has a quota"));
        }

        for (end, _) in znode.match_indices('/').filter(|(end, _)| *end > 0) {
            let ancestor = &znode[..end];
            match conn.children(&quota_path(ancestor), false) {
                Ok((names, _)) if names.iter().any(|name| name == LIMITS) => {
                    return fail(format!("{znode} has a parent {ancestor} which has a quota"));
                }
                Ok((names, _)) if names.is_empty() => return Ok(()),
                Ok(_) => {}
                Err(failure) if failure.is_no_node() => return Ok(()),
                Err(failure) => return Err(request_error(&quota_path(ancestor), &failure)),
            }
        }
        Ok(())
    }

    pub(super) fn list_quota(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = options.words[1].as_str();
        let limits_path = format!("{ROOT}{znode}/{LIMITS}");
        self.out.flush()?;
        eprintln!("absolute path is {limits_path}");
        let paths = [limits_path, format!("{ROOT}{znode}/{USAGE}")];
        for (quota_znode, kind) in paths.iter().zip(["quota", "stat"]) {
            match self.conn().get(validate_path(quota_znode)?, false) {
                Ok((data, _)) => {
                    let quota = QuotaRecord::parse(&data.unwrap_or_default());
                    writeln!(self.out, "Output {kind} for {znode} {quota}")?;
                }
                Err(failure) if failure.is_no_node() => {
                    eprintln!("quota for {znode} does not exist.");
                    return Ok(());
                }
                Err(failure) => return Err(request_error(quota_znode, &failure)),
            }
        }
        Ok(())
    }

    pub(super) fn del_quota(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = options.words[1].as_str();
        let limits_path = format!("{ROOT}{znode}/{LIMITS}");
        let stat = self.conn().exists(validate_path(&limits_path)?, false);
        if stat.map_err(error_at(&limits_path))?.is_none() {
            return Ok(writeln!(self.out, "Quota does not exist for {znode}")?);
        }
        let selected = ["n", "b", "N", "B"].map(|name| options.has(name));
        match quota::remove(self.conn(), znode, selected) {
            Err(failure) if failure.is_no_node() => {
                eprintln!("quota for {znode} does not exist.");
                Ok(())
            }
            result => result.map_err(error_at(&limits_path)),
        }
    }

    pub(super) fn config(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let (data, stat) = self.conn().get(CONFIG, options.has("w")).map_err(error_at(CONFIG))?;
        if options.has("w") {
            self.watches.data.insert(CONFIG.to_owned());
        }
        let data = data.unwrap_or_else(|| b"null".to_vec());
        let config = String::from_utf8_lossy(&data);
        if options.has("c") {
            writeln!(self.out, "{}", format_client_config(&config))?;
        } else {
            writeln!(self.out, "{config}")?;
        }
        self.print_stat_if_asked(options, &stat)
    }

    pub(super) fn reconfig(&mut self, options: &ParsedOptions, usage: &str) -> ZkcliResult {
        let has = |name| options.has(name);
        let replaces_all = has("file") || has("members");
        if !replaces_all && !has("add") && !has("remove") {
            return fail(usage);
        }
        let config_id = match options.value("v").map(|text| i64::from_str_radix(text, 16)) {
            None => -1,
            Some(Ok(id)) => id,
            Some(Err(_)) => {
                return fail("-v must be followed by a long (configuration version)");
            }
        };
        if replaces_all && (has("add") || has("remove")) {
            return fail(
                "Can't use -file or -members together with -add or -remove (mixing incremental and \
                 non-incremental modes is not allowed)",
            );
        }
        if has("file") && has("members") {
            return fail(
                "Can't use -file and -members together (conflicting non-incremental modes)",
            );
        }

        let value = |name: &str| options.value(name).map(str::to_lowercase);
        let members = match options.value("file") {
            Some(file) => Some(read_members(file)?),
            None => value("members"),
        };
        let joining = value("add");
        let leaving = value("remove");
        let request = ReconfigRequest {
            joining: joining.as_deref().map(Into::into),
            leaving: leaving.as_deref().map(Into::into),
            members: members.as_deref().map(Into::into),
            config_id,
        };

        let (data, stat) = self.conn().reconfig(&request).map_err(error_at(""))?;
        writeln!(self.out, "Committed new configuration:\n{}", String::from_utf8_lossy(&data))?;
        self.print_stat_if_asked(options, &stat)
    }
}

/// Reads the membership from a dynamic configuration file.
fn read_members(file: &str) -> Result<String, ZkcliError> {
    let to_error =
        |error: String| ZkcliError { message: format!("Error processing {file}{error}"), code: 1 };
    let text = crate::tree::znode::read_file(file).map_err(|failure| to_error(failure.message))?;
    let rules = MembershipRules { standalone: true, several_addresses: true, secure_clients: true };
    let ensemble = Ensemble::parse(&String::from_utf8_lossy(&text), &rules);
    Ok(ensemble.map_err(|error| to_error(error.to_string()))?.to_string())
}

/// Formats the membership version and the client addresses for `config -c`.
fn format_client_config(config: &str) -> String {
    let mut version = "";
    let mut clients = Vec::new();
    for line in config.lines() {
        match line.split_once('=') {
            Some(("version", value)) => version = value.trim(),
            Some((key, value)) if key.starts_with("server.") => {
                let client = value.split(';').nth(1).unwrap_or("").trim();
                clients.push(if client.contains(':') || client.is_empty() {
                    client.to_owned()
                } else {
                    format!("0.0.0.0:{client}")
                });
            }
            _ => {}
        }
    }
    format!("{version} {}", clients.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_for_clients() {
        let config = "server.1=a:1:2:participant;0.0.0.0:2181\nserver.2=b:1:2;99\nversion=1f";
        assert_eq!(format_client_config(config), "1f 0.0.0.0:2181,0.0.0.0:99");
        assert_eq!(format_client_config(""), " ");
    }
}
