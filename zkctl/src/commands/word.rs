//! The `word` and `srvr` commands, which send a four-letter word to the servers.

use serde_json::json;
use zk_wire::wording::{is_refusal, printable};

use crate::base::failure::{CommandFailure, Result, exit, misuse};
use crate::ensemble::servers::servers;
use crate::session::context::CommandContext;
use crate::session::four_letter::{FourLetterResponse, WORDS, ask, fields, forbidden_message};

/// Sends a four-letter word and prints the response.
#[derive(Clone, Debug, clap::Args)]
pub struct FourLetterArgs {
    /// The four-letter word, such as srvr, mntr, conf, cons or ruok
    pub word: String,
}

/// Sends the word to every server. If any of them fail, returns the last error.
pub fn word(ctx: &mut CommandContext, args: &FourLetterArgs) -> Result<()> {
    if !WORDS.iter().any(|word| args.word.starts_with(word)) {
        let message =
            format!("word: unknown word {:?}; valid words are {}", args.word, WORDS.join(", "));
        return misuse(message);
    }

    let mut last_failure = None;
    let servers = servers(ctx, false)?;
    for server in &servers {
        match ask(&ctx.target.endpoint(server), &args.word) {
            FourLetterResponse::Text(text) if is_refusal(&text) => {
                let message = format!("word {server}: {}", printable(text.trim_end()));
                last_failure = Some(CommandFailure::failed(message));
            }
            FourLetterResponse::Text(text) if ctx.printer.is_json() => {
                let fields = fields(&text);
                if fields.is_empty() {
                    ctx.printer.value(&json!({ "server": server, "text": text }))?;
                } else {
                    ctx.printer.value(&json!({ "server": server, "fields": fields }))?;
                }
            }
            FourLetterResponse::Text(text) => {
                if servers.len() > 1 {
                    ctx.printer.line(&format!("# {server}"))?;
                }
                ctx.printer.text(&text)?;
                if !text.ends_with('\n') {
                    ctx.printer.text("\n")?;
                }
            }
            FourLetterResponse::Forbidden => {
                let message = format!("word {server}: {}", forbidden_message(&args.word));
                last_failure = Some(CommandFailure::failed(message));
            }
            FourLetterResponse::NotServing => {
                let message = format!("word {server}: the server is running, but has no quorum");
                last_failure = Some(CommandFailure::failed(message));
            }
            FourLetterResponse::Unreachable(reason) => {
                let message = format!(
                    "word {server}: cannot reach the server: {reason}; choose another with -s"
                );
                last_failure = Some(CommandFailure::new(exit::UNREACHABLE, message));
            }
        }
    }
    last_failure.map_or(Ok(()), Err)
}
