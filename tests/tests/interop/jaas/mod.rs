//! What we read from random JAAS files, beside what Java's `ConfigFile` reads.

use zk_secure::sasl::jaas::{self, JaasFile};
use zk_tests::rng::Rng;
use zk_tests::scratch::ScratchDir;

use crate::beside::{Counts, hex, java, seeds};

const SECTIONS: [&str; 4] = ["Server", "Client", "a-b.c", "x y"];
/// What slips into a file, and what quoted words are made of.
const BITS: &[&str] = &[
    "a", "Z", "1", "-", ".", "_", "$", "*", "/", "//", "/*", "*/", "\\", "\\\\", "\\\"", "\\n",
    "\\101", "\\47", "\\\n", "\"", "'", "#", "=", ";", ",", "{", "}", "@", ":", " ", "\t", "\n",
    "\r", "\0", "é", "€", "“", "\u{7f}", "\u{85}", "\u{a0}", "\u{feff}", "${home}", "${/}",
    "${empty}", "${none}", "${", "${}", "${{a}}", "${{a}",
];
const GAPS: &[&str] = &[
    "\n",
    "\r\n",
    "\r",
    "\t",
    "/* a\n b */",
    "/**/",
    "/***/",
    "/*/ */",
    "// a\n",
    "// a\r",
    "/ a\n",
];

fn word(rng: &mut Rng, usual: &[&str]) -> String {
    let usual = *rng.pick(usual);
    match rng.below(8) {
        0 => format!("\"{}\"", (0..rng.below(4)).map(|_| *rng.pick(BITS)).collect::<String>()),
        1..4 => format!("\"{usual}\""),
        _ => usual.to_owned(),
    }
}

fn case(seed: u64) -> String {
    let rng = &mut Rng::new(seed);
    let mut tokens = Vec::<String>::new();
    let first = rng.below(4);
    for at in 0..=rng.below(2) {
        let name = SECTIONS[(first + if rng.one_in(20) { 0 } else { at }) % 4];
        let quote = if name.contains(' ') || rng.one_in(8) { "\"" } else { "" };
        tokens.extend([format!("{quote}{name}{quote}"), "{".into()]);
        for _ in 0..*rng.pick(&[0, 1, 1, 1, 2]) {
            tokens.push(word(rng, &["a.B", "a.B$C"]));
            tokens
                .push((*rng.pick(&["required", "Optional", "\"requisite\"", "SUFFICIENT"])).into());
            for _ in 0..rng.below(4) {
                let key = word(rng, &["user_a", "user_b-1", "keyTab", "é", "password", "debug"]);
                tokens.extend([
                    key,
                    "=".into(),
                    word(rng, &["true", "a1.b", "$x", "_", "a*", "*", "ü"]),
                ]);
            }
            tokens.push(";".into());
        }
        tokens.extend(["}".into(), ";".into()]);
    }
    let mut text = String::new();
    for token in tokens {
        text += if rng.one_in(150) { "" } else { &token };
        let bit = *rng.pick(BITS);
        let gap = *rng.pick(GAPS);
        text += if rng.one_in(60) { bit } else { "" };
        text += *rng.weighted(&[(30, " "), (6, gap), (1, "")]);
    }
    text
}

/// As `Sections.java` prints it.
fn describe(file: &JaasFile) -> String {
    let mut text = String::new();
    for section in SECTIONS.iter().filter_map(|name| file.section(name)) {
        for module in &section.modules {
            let options = module.options.iter().map(|(key, value)| hex(key) + "=" + &hex(value));
            let mut options: Vec<_> = options.collect();
            options.sort();
            text += &format!("{} {} {};", section.name, hex(&module.class), options.join(","));
        }
    }
    text
}

/// Goal: a file that Java reads has the same content here, and one that Java refuses gets at least a warning.
/// Method: `ZK_JAAS` seeds (2,000) from `ZK_JAAS_FIRST` on each make a file with a few slips.
#[test]
fn files_are_read_as_by_java() {
    let seeds = seeds("ZK_JAAS", 2000);
    let folder = ScratchDir::new("jaas");
    let cases: Vec<_> = seeds.clone().map(case).collect();
    let lines: Vec<_> = cases.iter().map(|case| hex(case)).collect();
    let theirs = java(folder.path(), include_str!("Sections.java"), &lines);
    let mut counts = Counts::default();
    let property = |name: &str| match name {
        "home" => Some("/data".to_owned()),
        "empty" => Some(String::new()),
        _ => None,
    };
    for ((seed, case), theirs) in seeds.zip(&cases).zip(theirs) {
        let ours = jaas::parse(case, &property);
        let class = match (&ours, theirs == "refused") {
            (Ok(file), false) => (describe(file) == theirs).then_some("same content"),
            (Ok(file), true) => (!file.warnings.is_empty()).then_some("read with a warning"),
            (Err(_), true) => Some("both refuse"),
            (Err(_), false) => None,
        };
        let ours = ours.map(|file| describe(&file));
        counts.add(class, || format!("seed {seed}: {case:?}\n  {ours:?}\n  {theirs}"));
    }
    counts.check(&["same content", "both refuse"], cases.len() as u64 / 10);
}
