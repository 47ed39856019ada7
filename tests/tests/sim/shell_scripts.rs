//! The reader of start scripts agrees with bash.
//!
//! Goal: whenever the reader accepts a script, bash gives the variables the same values.
//! Method: generate scripts from pieces of shell syntax, and source each accepted one in bash.

use std::fmt::Write;
use std::process::Command;

use zk_config::shell::ShellVariables;
use zk_tests::rng::Rng;
use zk_tests::scratch::ScratchDir;

const SCRIPTS: u64 = 3000;
const NAMES: [&str; 3] = ["A", "AB", "B_1"];

/// No piece contains a slash or a redirection, so a misread script cannot change any file.
const PIECES: &str = r#"x|-Da=1|é|=|:|*|%|,|}|]|!|#|$A|$AB|${A}|$B_1|$UNSET|${A:-d e}|
    ${UNSET:-"f;g"}|${B_1:-}|$|\$|\\|\"|\'|\n|\ |B|''|'a  $A "\'|"a 'b' #c"|
    " $A "|"$AB\$\q\\"|"${UNSET:-h#}""#;
const RARE_PIECES: [&str; 18] = [
    " ", "\n", "\\\n", "\"", "'", "\\", ";", "{a,b}", "~", "$'a'", "$1", "$$", "${A:+a}", "${#A}",
    "${A-a}", "$((1))", "`true`", "\t",
];

fn word(rng: &mut Rng) -> String {
    let pieces: Vec<&str> = PIECES.split('|').map(|piece| piece.trim_start()).collect();
    let mut word = String::new();
    for _ in 0..rng.below(4) {
        word += if rng.one_in(12) { *rng.pick(&RARE_PIECES) } else { *rng.pick(&pieces) };
    }
    if rng.one_in(4) { format!("\"{word}\"") } else { word }
}

fn script(rng: &mut Rng) -> String {
    let mut script = String::new();
    for _ in 0..=rng.below(3) {
        script += *rng.pick(&["", "", " ", "export ", "export A ", "echo ", "true ", "# "]);
        for _ in 0..=rng.below(2) {
            let [name, operator] = [*rng.pick(&NAMES), *rng.pick(&["=", "=", "+="])];
            write!(script, "{name}{operator}{} ", word(rng)).unwrap();
        }
        script += *rng.pick(&["\n", "\n", "; ", "\n\n", "# it's \\\n"]);
    }
    if rng.one_in(3) {
        let boundaries: Vec<usize> = script.char_indices().map(|(offset, _)| offset).collect();
        script.insert_str(*rng.pick(&boundaries), "\\\n");
    }
    script
}

#[test]
fn an_accepted_script_has_the_same_result_in_bash() {
    let scratch = ScratchDir::new("shell-scripts");
    let mut accepted = Vec::new();
    let mut driver = String::new();
    for seed in 0..SCRIPTS {
        let script = script(&mut Rng::new(seed));
        let mut variables = ShellVariables::new([("A".into(), "old  *".into())].into(), "");
        if variables.read("java.env", &script).is_err() {
            continue;
        }
        std::fs::write(scratch.path().join(seed.to_string()), &script).unwrap();
        let print = r#"printf '%s\1%s\1%s\0' "$A" "$AB" "$B_1""#;
        writeln!(driver, "unset AB B_1; A='old  *'; . ./{seed} > /dev/null; {print}").unwrap();
        accepted.push((seed, script, NAMES.map(|name| variables.get(name)).join("\u{1}")));
    }
    assert!(accepted.len() as u64 > SCRIPTS / 2, "only {} were accepted", accepted.len());

    std::fs::write(scratch.path().join("driver"), driver).unwrap();
    let mut bash = Command::new("bash");
    let output = bash.arg("driver").current_dir(scratch.path()).env_clear().output().unwrap();
    let results = String::from_utf8(output.stdout).unwrap();
    let results: Vec<&str> = results.split_terminator('\0').collect();
    for ((seed, script, expected), result) in accepted.iter().zip(&results) {
        assert_eq!(result, expected, "seed {seed}:\n{script}");
    }
    assert_eq!(results.len(), accepted.len(), "{}", String::from_utf8_lossy(&output.stderr));
}
