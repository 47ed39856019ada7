//! word and srvr: send a four-letter word.

use serde_json::json;
use zk_wire::wording::{is_refusal, printable};

use crate::base::failure::{Failure, Result, exit};
use crate::ensemble::servers::{limit, servers};
use crate::session::context::Context;
use crate::session::four_letter::{Answer, WORDS, ask, fields, remedy};

/// Sends a four-letter word and prints the answer.
#[derive(Clone, Debug, clap::Args)]
pub struct Word {
    /// The four-letter word, such as srvr, mntr, conf, cons or ruok
    pub word: String,
}

/// word, srvr
pub fn word(ctx: &mut Context<'_>, args: &Word) -> Result<()> {
    if !WORDS.iter().any(|word| args.word.starts_with(word)) {
        let what = format!("word: unknown word {:?}; there are {}", args.word, WORDS.join(", "));
        return Err(Failure::usage(what));
    }
    let mut failed = None;
    let servers = servers(ctx, false)?;
    for server in &servers {
        match ask(server, &args.word, limit(ctx)) {
            Answer::Text(text) if is_refusal(&text) => {
                let what = format!("word {server}: {}", printable(text.trim_end()));
                failed = Some(Failure::new(exit::FAILED, what));
            }
            Answer::Text(text) if ctx.printer.json() => {
                let fields = fields(&text);
                match fields.is_empty() {
                    true => ctx.printer.value(&json!({ "server": server, "text": text }))?,
                    false => ctx.printer.value(&json!({ "server": server, "fields": fields }))?,
                }
            }
            Answer::Text(text) => {
                if servers.len() > 1 {
                    ctx.printer.line(&format!("# {server}"))?;
                }
                ctx.printer.text(&text)?;
                if !text.ends_with('\n') {
                    ctx.printer.text("\n")?;
                }
            }
            Answer::Forbidden => {
                let what = format!("word {server}: {}", remedy(&args.word));
                failed = Some(Failure::new(exit::FAILED, what));
            }
            Answer::NotServing => {
                let what = format!("word {server}: running, but has no quorum");
                failed = Some(Failure::new(exit::FAILED, what));
            }
            Answer::Unreached(why) => {
                let what = format!("word {server}: not reached: {why}; choose another with -s");
                failed = Some(Failure::new(exit::NOT_REACHED, what));
            }
        }
    }
    failed.map_or(Ok(()), Err)
}
