//! The `word` and `srvr` commands, which send a four-letter word to the servers.

use serde_json::json;
use zk_wire::wording::{is_refusal, printable};

use crate::base::failure::{Failure, Result, exit};
use crate::ensemble::servers::{limit, servers};
use crate::session::context::Context;
use crate::session::four_letter::{Answer, WORDS, ask, fields, remedy};

/// Sends a four-letter word and prints the response.
#[derive(Clone, Debug, clap::Args)]
pub struct Word {
    /// The four-letter word, such as srvr, mntr, conf, cons or ruok
    pub word: String,
}

/// Sends the word to every server. If any of them fail, returns the last error.
pub fn word(ctx: &mut Context<'_>, args: &Word) -> Result<()> {
    if !WORDS.iter().any(|word| args.word.starts_with(word)) {
        let message =
            format!("word: unknown word {:?}; valid words are {}", args.word, WORDS.join(", "));
        return Err(Failure::usage(message));
    }

    let mut last_failure = None;
    let servers = servers(ctx, false)?;
    for server in &servers {
        match ask(server, &args.word, limit(ctx)) {
            Answer::Text(text) if is_refusal(&text) => {
                let message = format!("word {server}: {}", printable(text.trim_end()));
                last_failure = Some(Failure::new(exit::FAILED, message));
            }
            Answer::Text(text) if ctx.printer.json() => {
                let fields = fields(&text);
                if fields.is_empty() {
                    ctx.printer.value(&json!({ "server": server, "text": text }))?;
                } else {
                    ctx.printer.value(&json!({ "server": server, "fields": fields }))?;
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
                let message = format!("word {server}: {}", remedy(&args.word));
                last_failure = Some(Failure::new(exit::FAILED, message));
            }
            Answer::NotServing => {
                let message = format!("word {server}: the server is running, but has no quorum");
                last_failure = Some(Failure::new(exit::FAILED, message));
            }
            Answer::Unreached(reason) => {
                let message = format!(
                    "word {server}: cannot reach the server: {reason}; choose another with -s"
                );
                last_failure = Some(Failure::new(exit::NOT_REACHED, message));
            }
        }
    }
    last_failure.map_or(Ok(()), Err)
}
