//! The reference in the manual is made from the server's tables.
//!
//! `ZK_WRITE_MANUAL=1 cargo test manual` writes it.

use zk_agent::commands::args::help;
use zk_agent::metrics::table::{MetricFamily, NATIVE_METRICS};
use zk_agent::service::journal::events::EVENTS;
use zk_agent::settings::keys::{
    self, DefaultValue, SECTIONS, ServerComponent, SettingKey, SupportLevel, ValueType,
};

const HEAD: &str = "| Setting | Default | Description |\n|---|---|---|\n";

/// Describes the TLS keys of another port, which share one row.
const STORE_FAMILY: &str = "The TLS settings from `ssl.keyStore.location` through \
    `ssl.context.supplier.class` are also available with this prefix. Use `ssl.quorum.` for \
    connections between servers, and `metricsProvider.ssl.` for the metrics port. \
    The `client.keyStore` and `server.trustStore` settings also exist under `ssl.quorum.`";

const UNUSED_HEAD: &str = "
### Settings that have no effect

zk-agent accepts the following ZooKeeper settings but ignores them. It logs a warning for each one
that you set, unless the setting is a Boolean and its value is `false`.

| Settings | Reason |
|---|---|
";

/// The keys that most operators set.
const USUAL: &str = "dataDir dataLogDir clientPort clientPortAddress secureClientPort tickTime initLimit syncLimit \
    maxClientCnxns maxSessionTimeout jute.maxbuffer 4lw.commands.whitelist autopurge.snapRetainCount \
    admin.enableServer agent.logLevel";

fn row(key: &SettingKey, name: &str, about: &str) -> String {
    let default = match key.preset {
        DefaultValue::None => "none",
        DefaultValue::Value(text) | DefaultValue::Derived(text) => text,
    };
    let range = match key.value_type {
        ValueType::Int { min, max, .. } if min > i64::MIN => {
            if max < i64::from(i32::MAX) {
                format!(" Range: {min} to {max}.")
            } else {
                format!(" Minimum: {min}.")
            }
        }
        _ => String::new(),
    };
    let marks = [
        key.reloads.then_some(" *(reloadable)*"),
        key.is_extension.then_some(" *(zk-agent only)*"),
    ];
    let marks: String = marks.into_iter().flatten().collect();
    let default = if default == ".*" { "`.*`" } else { default };
    format!("| `{name}`{marks} | {default} | {about}.{range} |\n")
}

fn other_keys() -> String {
    let mut text = String::new();
    let mut last = "";
    for (heading, part, rows) in SECTIONS {
        if std::mem::replace(&mut last, heading) != *heading {
            text += &format!("\n### {heading}\n\n{HEAD}");
        }
        let rows = rows.iter().map(|key| keys::find(key.name).unwrap());
        let is_other = |key: &SettingKey| !USUAL.split(' ').any(|name| name == key.name);
        for key in rows.filter(|key| key.support == SupportLevel::Supported && is_other(key)) {
            if matches!(part, ServerComponent::PeerStores | ServerComponent::MetricsStores) {
                let family = key.name.replace("keyStore.location", "*");
                text += &row(&key, &family, STORE_FAMILY);
                break;
            }
            text += &row(&key, key.name, key.description);
        }
    }
    let mut unused: Vec<(&str, Vec<&str>)> = Vec::new();
    for key in keys::all().filter(|key| key.component != ServerComponent::MetricsStores) {
        let (SupportLevel::NoEffect(reason) | SupportLevel::NotImplemented(reason)) = key.support
        else {
            continue;
        };
        match unused.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, names)) => names.push(key.name),
            None => unused.push((reason, vec![key.name])),
        }
    }
    text += UNUSED_HEAD;
    for (reason, names) in unused {
        text += &format!("| `{}` | {reason} |\n", names.join("`, `"));
    }
    text
}

fn metrics() -> String {
    let rows = NATIVE_METRICS.iter().filter_map(|metric| {
        let MetricFamily { name, labels, help, .. } = metric.family();
        let labels =
            if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
        Some(format!("| `{}{labels}` | {help} |\n", name.strip_prefix("zk_agent_")?))
    });
    format!("| Metric | Description |\n|---|---|\n{}", rows.collect::<String>())
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Lists the alerts of one severity with their annotations from the rules file.
fn alerts(severity: &str) -> String {
    let rules = include_str!("../../../packaging/monitoring/rules.yml").split("- alert: ").skip(1);
    let mut table = "| Alert | Meaning | What to do |\n|---|---|---|\n".to_owned();
    for rule in rules.filter(|rule| rule.contains(&format!("severity: {severity}"))) {
        let name = rule.lines().next().unwrap();
        let (_, description) = rule.split_once("description: >-").expect(name);
        let mut paragraphs = description.split("\n\n").map(one_line);
        let meaning = paragraphs.next().expect(name);
        let mut remedy = paragraphs.next().filter(|text| !text.is_empty()).expect(name);
        if let Some((text, page)) = remedy.split_once(" manual: docs/") {
            remedy = format!("{text} See the [instructions](../{page}).");
        }
        table += &format!("| `{name}` | {meaning} | {remedy} |\n");
    }
    table
}

/// Lists each log event with its explanation from the journal catalog.
fn log_events() -> String {
    let catalog = include_str!("../../../systemd/zk-agent.catalog");
    let mut rows = Vec::new();
    for (id, prefix) in EVENTS {
        let id = format!("{id:032x}");
        let entry = catalog.split("\n-- ").find(|entry| entry.starts_with(&id)).expect(prefix);
        let (_, body) = entry.split_once("\n\n").expect("a blank line after the header");
        rows.push(format!("| `{prefix}` | {} |\n", one_line(body).replace('"', "`")));
    }
    rows.sort();
    format!("| Message | Explanation |\n|---|---|\n{}", rows.concat())
}

/// Compares the part of a page after `<!-- generated: NAME -->` with a text, or writes it.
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
fn the_manual_follows_the_tables() {
    let usual = USUAL.split(' ').map(|name| keys::find(name).expect("a known key"));
    let usual: String = usual.map(|key| row(&key, key.name, key.description)).collect();
    generate("settings", "usual keys", &format!("{HEAD}{usual}"));
    generate("settings", "other keys", &other_keys());
    let help = help();
    generate(
        "server-command-line",
        "help",
        &format!("```text\n{}```", &help[help.find("usage:").unwrap()..]),
    );
    generate("metrics", "metrics", &metrics());
    generate("log-events", "events", &log_events());
    for severity in ["critical", "warning"] {
        generate("alerts", severity, &alerts(severity));
    }
}
