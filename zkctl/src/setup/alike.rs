//! Checks that this host's TLS and logins go with those of the other members.

use zk_wire::Code;

use super::local::Local;
use crate::conn::{Conn, Target};
use crate::context::Context;
use crate::failure::{Failure, Result, exit};
use crate::survey::{Facts, Seen};

/// Refuses a host that would serve the data to clients which the members turn away.
pub fn check_protection(ctx: &Context<'_>, local: &Local<'_>, is_tls_only: bool) -> Result<()> {
    let target = &ctx.target;
    let members_require_login = || {
        let conn = Conn::open(&Target { auth: Vec::new(), sasl: None, ..target.clone() });
        let code = conn.and_then(|conn| conn.stat("/").and_then(|_| conn.close())).err();
        code.is_some_and(|failure| failure.code == Some(Code::SESSION_CLOSED_REQUIRE_SASL_AUTH))
    };
    let keys = ["sessionRequireClientSASLAuth", "enforce.auth.enabled"];
    let has_tls = local.secure_port().is_some() || local.settings.is_on("client.portUnification");
    let lacked = if !keys.iter().any(|key| local.settings.is_on(key)) && members_require_login() {
        "a login"
    } else if !has_tls && is_tls_only {
        "TLS"
    } else {
        return Ok(());
    };
    let conf = local.args.conf.display();
    let what =
        format!("the members require {lacked}, and {conf} does not; copy their settings first");
    Err(Failure::new(exit::NO, what))
}

/// Refuses a host that no member would talk to. They may differ while TLS or SASL is being switched on.
pub fn check_quorum_settings(local: &Local<'_>, seen: &[Seen]) -> Result<()> {
    let all = |has: fn(&Facts) -> bool| {
        let mut serving = seen.iter().filter(|it| it.status.mode().is_some()).peekable();
        serving.peek().is_some() && serving.all(|it| it.facts.as_ref().is_some_and(has))
    };
    let (tls, sasl) = ("sslQuorum", "quorum.auth.learnerRequireSasl");
    let takes_both = local.settings.is_on("portUnification");
    let (key, theirs) = match (local.settings.is_on(tls), local.settings.is_on(sasl)) {
        (false, _) if !takes_both && all(|it| it.quorum_tls) => (tls, true),
        (true, _) if !takes_both && all(|it| !it.quorum_tls) => (tls, false),
        (_, false) if all(|it| it.quorum_sasl) => (sasl, true),
        _ => return Ok(()),
    };
    let conf = local.args.conf.display();
    let what = format!("the members need {key}={theirs} in {conf}; copy their settings first");
    Err(Failure::new(exit::NO, what))
}
