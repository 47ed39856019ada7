//! Generates shell completions and the man page from the command definitions.

use clap::CommandFactory;

use crate::base::failure::{EXIT_CODES, Result};
use crate::cli::args::{Cli, CompletionsArgs};
use crate::session::context::CommandContext;

pub fn completions(ctx: &mut CommandContext, args: &CompletionsArgs) -> Result<()> {
    let mut out = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "zkctl", &mut out);
    ctx.printer.bytes(&out)
}

pub fn man(ctx: &mut CommandContext) -> Result<()> {
    let page = page()?;
    ctx.printer.bytes(&page)
}

/// Renders the man page, including a section for each command.
pub fn page() -> Result<Vec<u8>> {
    let mut command = Cli::command().term_width(100);
    command.build();
    let man = clap_mangen::Man::new(command.clone()).manual("ZooKeeper").section("1");
    let mut out = Vec::new();
    man.render_title(&mut out)?;
    man.render_name_section(&mut out)?;
    man.render_synopsis_section(&mut out)?;
    man.render_description_section(&mut out)?;
    man.render_options_section(&mut out)?;

    out.extend_from_slice(b".SH COMMANDS\n");
    for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
        section(&mut out, sub, "");
    }

    out.extend_from_slice(b".SH EXIT STATUS\n.nf\n");
    for line in EXIT_CODES.lines().skip(1) {
        out.extend_from_slice(escape(line).as_bytes());
        out.push(b'\n');
    }

    out.extend_from_slice(
        b".fi\n.SH ENVIRONMENT\n.TP\n\\fBZKCTL_SERVERS\\fR\n\
          The servers to connect to if \\fB\\-s\\fR is not given.\n\
          .TP\n\\fBZKCTL_CONTEXT\\fR\n\
          The context to use if neither \\fB\\-\\-context\\fR nor \\fB\\-s\\fR is given.\n\
          .TP\n\\fBZKCTL_CONFIG\\fR\nThe path of the contexts file.\n\
          .TP\n\\fBNO_COLOR\\fR\nAny non-empty value turns off colored output.\n\
          .TP\n\\fBVISUAL\\fR, \\fBEDITOR\\fR\n\
          The editor for the \\fBedit\\fR command. If neither is set, vi is used.\n\
          .TP\n\\fBZKCTL_AUTH\\fR\nThe credentials to use if \\fB\\-\\-auth\\fR is not given.\n\
          .TP\n\\fBZKCTL_ADMIN\\fR\n\
          The admin port address to use if \\fB\\-\\-admin\\fR is not given.\n\
          The \\fBhealth\\fR command ignores this variable.\n\
          By default, zkctl uses /run/zk\\-agent/admin.sock for the local service,\n\
          and port 8080 for other servers.\n\
          .TP\n\\fBZKCTL_TLS\\fR, \\fBZKCTL_CA\\fR, \\fBZKCTL_USER\\fR and others\n\
          Each TLS and SASL option has a matching environment variable.\n\
          .SH FILES\n.TP\n\\fB~/.config/zkctl/contexts\\fR\n\
          The contexts file. Each context starts with a [NAME] line, followed by global options\n\
          such as servers = host:port.\n\
          .TP\n\\fB~/.zkctl_history\\fR\n\
          The shell's command history, which only its owner can read.\n",
    );
    Ok(out)
}

/// Escapes text for roff.
fn escape(text: &str) -> String {
    let text = text.replace('\\', "\\\\").replace('-', "\\-");
    if text.starts_with(['.', '\'']) { format!("\\&{text}") } else { text }
}

/// Formats a command's positional arguments, each preceded by a space.
fn arguments(command: &clap::Command) -> String {
    let mut usage = String::new();
    for arg in command.get_positionals() {
        let value = arg.get_value_names().and_then(|names| names.first());
        let value = value.map_or_else(|| arg.get_id().to_string(), ToString::to_string);
        let repeats = arg.get_num_args().is_some_and(|range| range.max_values() > 1);
        let ellipsis = if repeats { "..." } else { "" };
        if arg.is_required_set() {
            usage.push_str(&format!(" {value}{ellipsis}"));
        } else {
            usage.push_str(&format!(" [{value}{ellipsis}]"));
        }
    }
    usage
}

fn section(out: &mut Vec<u8>, command: &clap::Command, prefix: &str) {
    let name = format!("{prefix}{}", command.get_name());
    if command.get_name() == "help" {
        return;
    }
    if command.has_subcommands() {
        return command.get_subcommands().for_each(|sub| section(out, sub, &format!("{name} ")));
    }

    let mut text = format!(".SS {}{}\n", escape(&name), escape(&arguments(command)));
    if let Some(about) = command.get_about() {
        text.push_str(&format!("{}\n", escape(&about.to_string())));
    }
    let aliases: Vec<&str> = command.get_all_aliases().collect();
    if !aliases.is_empty() {
        text.push_str(&format!("(also: {})\n", escape(&aliases.join(", "))));
    }

    let is_own_option = |arg: &&clap::Arg| {
        !arg.is_positional() && !arg.is_global_set() && !arg.is_hide_set() && arg.get_id() != "help"
    };
    for arg in command.get_arguments().filter(is_own_option) {
        let short = arg.get_short().map(|c| format!("-{c}"));
        let long = arg.get_long().map(|name| format!("--{name}"));
        let names: Vec<String> = [short, long].into_iter().flatten().collect();
        let value = match arg.get_value_names().and_then(|names| names.first()) {
            Some(name) if arg.get_action().takes_values() => format!(" \\fI{}\\fR", escape(name)),
            _ => String::new(),
        };
        let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
        let names = escape(&names.join(", "));
        text.push_str(&format!(".TP\n\\fB{names}\\fR{value}\n{}\n", escape(&help)));
    }
    out.extend_from_slice(text.as_bytes());
}

/// Checks `docs/reference/zkctl.md`. Run `ZK_WRITE_MANUAL=1 cargo test manual` to update it.
#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::help::GROUPS;

    fn rows(command: &clap::Command, prefix: &str) -> String {
        let name = format!("{prefix}{}", command.get_name());
        if command.has_subcommands() {
            let subcommands = command.get_subcommands().filter(|sub| sub.get_name() != "help");
            return subcommands.map(|sub| rows(sub, &format!("{name} "))).collect();
        }
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        format!("| `{name}{}` | {about} |\n", arguments(command))
    }

    /// Checks that the section after `<!-- generated: NAME -->` equals `text`, or rewrites the
    /// section if `ZK_WRITE_MANUAL` is set.
    fn generate(page: &str, name: &str, text: &str) {
        let path = format!("{}/../docs/reference/{page}.md", env!("CARGO_MANIFEST_DIR"));
        let old = std::fs::read_to_string(&path).unwrap();
        let marker = format!("<!-- generated: {name} -->\n");
        let (before, rest) = old.split_once(&marker).expect("the marker");
        let (_, after) = rest.split_once("<!-- end -->").expect("its end");
        let new = format!("{before}{marker}\n{}\n\n<!-- end -->{after}", text.trim());
        match std::env::var_os("ZK_WRITE_MANUAL") {
            Some(_) => std::fs::write(path, new).unwrap(),
            None => assert!(old == new, "{page}, {name}: run ZK_WRITE_MANUAL=1 cargo test manual"),
        }
    }

    #[test]
    fn the_manual_follows_the_table_of_commands() {
        let mut root = Cli::command();
        let mut text = String::new();
        root.build();
        for (heading, names) in GROUPS {
            text += &format!("\n| {heading} | Description |\n|---|---|\n");
            text.extend(names.split(' ').map(|name| rows(root.find_subcommand(name).unwrap(), "")));
        }
        generate("zkctl", "commands", &text);
        let codes = EXIT_CODES.lines().filter_map(|line| line.strip_prefix("  ")?.split_once(' '));
        let codes: String =
            codes.map(|(code, text)| format!("| {code} | {} |\n", text.trim())).collect();
        generate("zkctl", "exit codes", &format!("| Exit code | Meaning |\n|---|---|\n{codes}"));
    }
}
