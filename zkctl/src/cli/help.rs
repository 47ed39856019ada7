//! Formats the top-level help, with the commands grouped by topic.

use clap::Command;

/// The width at which the list of zkCli.sh commands is wrapped.
const COLUMNS: usize = 80;

/// The help headings and their commands. Any other command is listed as a zkCli.sh command.
pub const GROUPS: [(&str, &str); 8] = [
    ("Znodes", "get set create mkdir edit rm stat acl quota multi"),
    ("Subtrees", "ls tree find du export import cp mv diff ephemerals"),
    ("Changes and coordination", "history undelete watch wait lock elect"),
    ("Checking servers", "health top sessions members config srvr word sync safe-to-stop"),
    ("Troubleshooting", "log-level debug bench"),
    ("Setting up servers", "demo ensemble cluster reconfig tls user digest migrate backup restore"),
    ("General", "shell ui context completions man version"),
    ("In the shell", "cd pwd connect source quit"),
];

/// Replaces the flat command list in the help of `root` with groups. `usage` is the text after
/// `Usage:`.
pub fn grouped(root: Command, usage: &'static str) -> Command {
    let mut text = String::new();
    for (heading, names) in GROUPS {
        text.push_str(&format!("{heading}:\n"));
        for name in names.split(' ') {
            let command = root.find_subcommand(name).expect("GROUPS lists only existing commands");
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let aliases = command.get_all_aliases().collect::<Vec<_>>().join(", ");
            let also = if aliases.is_empty() { aliases } else { format!(" (also: {aliases})") };
            text.push_str(&format!("  {name:13} {about}{also}\n"));
        }
        text.push('\n');
    }

    let is_grouped =
        |name: &str| GROUPS.iter().any(|(_, names)| names.split(' ').any(|listed| listed == name));
    let mut line = "zkCli.sh commands:".to_owned();
    for name in root.get_subcommands().map(Command::get_name).filter(|name| !is_grouped(name)) {
        if line.len() + 1 + name.len() > COLUMNS {
            text.push_str(&format!("{line}\n"));
            line = " ".to_owned();
        }
        line.push_str(&format!(" {name}"));
    }

    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{text}{line}\n\n\
         Use help COMMAND for details about a command.\n\n{{all-args}}{{after-help}}"
    );
    root.override_usage(usage).help_template(template).mut_subcommands(|command| command.hide(true))
}
