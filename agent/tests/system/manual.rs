//! The tables of keys in docs/SETTINGS.md are made from the server's table.
//!
//! `ZK_WRITE_MANUAL=1 cargo test -p zk-agent --test system manual` writes them.

use std::fs;

use zk_agent::settings::keys::{self, Decides, Key, Part, Preset, SECTIONS, Support, ValueType};

const HEAD: &str = "| key | default | what it does | here |\n|---|---|---|---|\n";

fn row(key: &Key, name: &str, about: &str) -> String {
    let default = match key.preset {
        Preset::None => "none",
        Preset::Value(text) | Preset::Derived(text) => text,
    };
    let range = match key.value_type {
        ValueType::Int { least, most, .. } if least > i64::MIN => {
            match most < i64::from(i32::MAX) {
                true => format!(" ({least} to {most})"),
                false => format!(" ({least} or more)"),
            }
        }
        _ => String::new(),
    };
    let decides = key.decides.map(|what| match what {
        Decides::Access => "access",
        Decides::Members => "members",
        Decides::Data => "data",
    });
    let marks = [
        Some("honoured"),
        key.is_ours.then_some("ours"),
        key.reloads.then_some("reload"),
        (key.value_type == ValueType::Secret).then_some("secret"),
        decides,
    ];
    let marks: Vec<&str> = marks.into_iter().flatten().collect();
    let default = if default == ".*" { "`.*`" } else { default };
    format!("| `{name}` | {default} | {about}{range} | {} |\n", marks.join(", "))
}

fn tables() -> String {
    let (mut text, mut last) = (String::new(), "");
    for (heading, part, rows) in SECTIONS {
        if std::mem::replace(&mut last, heading) != *heading {
            text += &format!("\n### {heading}\n\n{HEAD}");
        }
        let rows = rows.iter().map(|key| keys::find(key.name).unwrap());
        for key in rows.filter(|key| key.support == Support::Honoured) {
            if matches!(part, Part::PeerStores | Part::MetricsStores) {
                let family = key.name.replace("keyStore.location", "*");
                text +=
                    &row(&key, &family, "each key from `ssl.keyStore.location` on, for this port");
                break;
            }
            text += &row(&key, key.name, key.about);
        }
    }
    let mut unused: Vec<(String, Vec<&str>)> = Vec::new();
    for key in keys::all().filter(|key| key.part != Part::MetricsStores) {
        let reason = match key.support {
            Support::Honoured => continue,
            Support::NoEffect(reason) => format!("no effect: {reason}"),
            Support::Later(reason) => format!("later: {reason}"),
        };
        match unused.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, names)) => names.push(key.name),
            None => unused.push((reason, vec![key.name])),
        }
    }
    text += "\n### Keys without an effect\n\n| keys | here |\n|---|---|\n";
    for (reason, names) in unused {
        text += &format!("| `{}` | {reason} |\n", names.join("`, `"));
    }
    text
}

#[test]
fn the_manual_follows_the_table_of_keys() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/SETTINGS.md");
    let page = fs::read_to_string(path).unwrap();
    let from = page.find("\n### Data\n").expect("the first table");
    let to = from + page[from..].find("\n## ").expect("a section after the tables");
    let wanted = format!("{}{}{}", &page[..from], tables(), &page[to..]);
    if std::env::var_os("ZK_WRITE_MANUAL").is_some() {
        return fs::write(path, wanted).unwrap();
    }
    let differs = page.lines().zip(wanted.lines()).find(|(is, wanted)| is != wanted);
    assert!(page == wanted, "run this test with ZK_WRITE_MANUAL=1: {differs:?}");
}
