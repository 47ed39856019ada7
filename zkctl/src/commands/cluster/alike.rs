//! Checks that this host's TLS and logins go with those of the other members.

use std::io::{Read, Write};
use std::time::Duration;

use zk_wire::Code;
use zk_wire::status::MemberStatus;

use super::local::Local;
use super::others::{Other, is_just_recovered};
use crate::base::failure::{Failure, Result, exit};
use crate::ensemble::survey::Seen;
use crate::session::conn::{Conn, Target};
use crate::session::context::Context;
use crate::session::four_letter::connect;

/// Time limit for the answer of an election port.
const ANSWER: Duration = Duration::from_secs(2);

fn lacks(local: &Local<'_>, what: &str) -> Failure {
    let conf = local.args.conf.display();
    let what =
        format!("the members require {what}, and {conf} does not; copy their settings first");
    Failure::new(exit::NO, what)
}

/// Refuses a host that would serve the data to clients which the members turn away.
pub fn check_protection(ctx: &Context<'_>, local: &Local<'_>, is_tls_only: bool) -> Result<()> {
    let target = &ctx.target;
    let members_require_login = || {
        let conn = Conn::open(&Target { auth: Vec::new(), sasl: None, ..target.clone() });
        let code = conn.and_then(|conn| conn.stat("/").and_then(|_| conn.close())).err();
        code.is_some_and(|failure| failure.code == Some(Code::SESSION_CLOSED_REQUIRE_SASL_AUTH))
    };
    let has_tls = local.secure_port().is_some() || local.settings.is_on("client.portUnification");
    if !local.config.requires_login() && members_require_login() {
        return Err(lacks(local, "a login"));
    }
    if !has_tls && is_tls_only { Err(lacks(local, "TLS")) } else { Ok(()) }
}

/// Whether a member needs TLS, and a login, of the others.
fn needs(info: &MemberStatus) -> (bool, bool) {
    (info.quorum_tls, info.quorum_sasl)
}

/// Refuses a host that no serving member would talk to.
pub fn check_quorum_settings(local: &Local<'_>, seen: &[Seen]) -> Result<()> {
    let serving = seen.iter().filter(|it| it.status.mode().is_some());
    check_needs(local, &Vec::from_iter(serving.map(|it| it.info.as_ref().map(needs))))
}

/// The checks for a new member whose fellows may have no quorum yet. Returns warnings.
pub fn check_against(local: &Local<'_>, others: &[Other]) -> Result<Vec<String>> {
    let has_tls = local.settings.is_on("sslQuorum");
    let needed = others.iter().map(|other| match &other.info {
        None if !has_tls && !other.serves && speaks_tls(&other.election) => Some((true, false)),
        info => info.as_ref().map(needs),
    });
    check_needs(local, &Vec::from_iter(needed))?;
    let mut warnings = Vec::new();
    for Other { host, info, is_silent, .. } in others {
        let why = match info {
            Some(info) if !info.requires_login || local.config.requires_login() => continue,
            Some(info) if is_just_recovered(info.last_txn) => {
                return Err(lacks(local, "a login"));
            }
            Some(_) => "requires a login",
            None if *is_silent && local.is_plain() => "does not answer at the plain client port",
            None => continue,
        };
        warnings.push(format!(
            "{host} {why}; this host may let in clients that it refuses, so keep the settings alike"
        ));
    }
    Ok(warnings)
}

/// Whether a port answers an empty ClientHello with an alert, as only TLS does.
fn speaks_tls(address: &str) -> bool {
    let mut kind = [0];
    let asked = connect(address, ANSWER).and_then(|mut stream| {
        stream.set_read_timeout(Some(ANSWER))?;
        stream.write_all(&[22, 3, 3, 0, 4, 1, 0, 0, 0])?;
        stream.read_exact(&mut kind)
    });
    asked.is_ok() && kind == [21]
}

/// The members may differ while TLS or SASL is being switched on, so one that fits, or is unknown, is enough.
fn check_needs(local: &Local<'_>, members: &[Option<(bool, bool)>]) -> Result<()> {
    let all = |has: fn((bool, bool)) -> bool| {
        !members.is_empty() && members.iter().all(|needs| needs.is_some_and(has))
    };
    let (tls, sasl) = ("sslQuorum", "quorum.auth.learnerRequireSasl");
    let takes_both = local.settings.is_on("portUnification");
    let (key, theirs) = match (local.settings.is_on(tls), local.settings.is_on(sasl)) {
        (false, _) if !takes_both && all(|(tls, _)| tls) => (tls, true),
        (true, _) if !takes_both && all(|(tls, _)| !tls) => (tls, false),
        (_, false) if all(|(_, sasl)| sasl) => (sasl, true),
        _ => return Ok(()),
    };
    let conf = local.args.conf.display();
    let what = format!("the members need {key}={theirs} in {conf}; copy their settings first");
    Err(Failure::new(exit::NO, what))
}
