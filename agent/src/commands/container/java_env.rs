//! Checks the shell scripts that `zkServer.sh` would run from the configuration directory.
//!
//! The container does not run these scripts, so it refuses to start if it would lack a security
//! feature that they enable. The same applies to the Java option files and the environment
//! variables that they name. The only option that takes effect is the path of a JAAS file.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use zk_config::names;

use super::applied_settings::ConfigWithJavaOptions;
use super::script_includes::{self, FileUse, is_resolved};
use super::shell_syntax::{self, ShellCommand};
use super::{EnvVariables, ignored_variables, mounted_file};
use crate::settings::keys::{self, key_from_option};

/// The variable for the options that only the server gets.
pub const SERVER_FLAGS: &str = "SERVER_JVMFLAGS";

const SCRIPTS: [&str; 2] = ["zookeeper-env.sh", "java.env"];
const REMEDY: &str = "copy its -D options to the environment variable SERVER_JVMFLAGS";
const JAAS_REMEDY: &str = "add -Djava.security.auth.login.config=/path to $SERVER_JVMFLAGS";

/// A larger file that a script only reads as data, such as a log, is skipped with a warning.
const DATA_FILE_BYTES_MAX: u64 = 256 << 10;

/// The commands that only print or compare a variable.
const INSPECTING_COMMANDS: [&str; 4] = ["echo", "test", "[", "[["];

/// Returns the script in `directory` that gives the server a JAAS file, and the path of that file.
///
/// The path must be literal, apart from `$ZOOCFGDIR`. If the scripts name several files, only
/// running them could tell which one applies.
pub fn jaas_file(directory: &Path) -> Option<(PathBuf, String)> {
    let mut named = Vec::new();
    for script in SCRIPTS.map(|name| directory.join(name)) {
        // An unreadable script is reported by `check`.
        let Ok(Some(text)) = mounted_file::read(&script) else { continue };
        let commands = shell_syntax::commands(&text);
        for (variable, value) in commands.iter().flat_map(ShellCommand::assigned_words) {
            for (name, path) in value.split_whitespace().filter_map(keys::defined_property) {
                if name == names::JAAS_FILE
                    && (is_read_by_server(variable)
                        || script_includes::feeds_server(variable, &commands))
                {
                    named.push((script.clone(), expand_conf_dir(path, directory)));
                }
            }
        }
    }
    let (script, path) = named.pop()?;
    let is_literal = !path.is_empty() && !path.contains(['$', '}', ' ']);
    (is_literal && named.iter().all(|(_, other)| *other == path)).then_some((script, path))
}

fn expand_conf_dir(value: &str, directory: &Path) -> String {
    let directory = directory.to_string_lossy();
    value.replace("${ZOOCFGDIR}", &directory).replace("$ZOOCFGDIR", &directory)
}

fn is_read_by_server(variable: &str) -> bool {
    keys::OPTION_VARIABLES.iter().any(|(name, _)| *name == variable)
}

/// Compares the scripts in `directory`, and the files that they include, with the settings. Returns
/// a warning for each.
///
/// # Errors
/// Fails if a script enables a security feature that the server would lack, or cannot be examined.
pub fn check(
    directory: &Path,
    applied: &ConfigWithJavaOptions,
    environment: &EnvVariables,
) -> Result<Vec<String>, String> {
    let mut warnings = Vec::new();
    let mut variables = environment.clone();
    for name in ["ZOOCFGDIR", "ZOO_CONF_DIR"] {
        variables.insert(name.to_owned(), directory.display().to_string());
    }
    let mut pending = VecDeque::from(SCRIPTS.map(|name| (directory.join(name), FileUse::Script)));
    let mut visited = BTreeSet::new();
    let mut all_commands = Vec::new();
    let mut protections = Vec::new();
    let mut has_unknown_script = false;
    while let Some((script, usage)) = pending.pop_front() {
        if !visited.insert((script.clone(), usage)) {
            continue;
        }
        let name = script.display();
        let is_large = script.metadata().is_ok_and(|file| file.len() > DATA_FILE_BYTES_MAX);
        if is_large && usage == FileUse::OtherData {
            warnings.push(format!("{name} is too large to be checked for Java options"));
            continue;
        }
        let text = match mounted_file::read(&script) {
            Ok(Some(text)) => text,
            Err(error) if usage != FileUse::OtherData => return Err(error),
            Ok(None) | Err(_) => continue,
        };
        let commands = shell_syntax::commands(&text);
        let mut words = server_words(&commands);
        let mut includes = if usage == FileUse::Script {
            script_includes::find(&commands, &mut variables)
        } else {
            // The file may be in the syntax of Java's argument files instead.
            words.extend(keys::split_arguments(&text, true));
            Vec::new()
        };
        for path in words.iter().map(String::as_str).filter_map(keys::option_file) {
            let expanded = script_includes::expand(path, &variables);
            let path = expanded.trim_end_matches('}');
            // A word that starts with `@` may belong to another command and need not be a path.
            let usage = if is_resolved(path) { FileUse::ServerFlags } else { FileUse::OtherData };
            includes.push((path.to_owned(), usage));
        }
        for (path, usage) in includes {
            let is_known = is_resolved(&path);
            let file_name = path.rsplit('/').next().unwrap_or_default();
            let files =
                matching_files(&directory.join(if is_known { path.as_str() } else { file_name }));
            if !is_known {
                let problem = format!("{name}: cannot determine the location of an included file");
                let is_missing = !files.iter().any(|file| file.is_file());
                has_unknown_script |= is_missing && usage == FileUse::Script;
                if is_missing && usage == FileUse::ServerFlags {
                    return Err(format!(
                        "{problem}; use its absolute path, or remove the line and {REMEDY}"
                    ));
                }
                warnings.push(format!("{problem}; looked only in {}", directory.display()));
            }
            pending.extend(files.into_iter().map(|file| (file, usage)));
        }

        for (key, value) in properties(&words).filter(|(key, value)| applied.lacks(key, value)) {
            protections.push((name.to_string(), key.to_owned(), value.to_owned()));
        }
        warnings.extend(describe_ignored_options(&script, usage, &words, applied));
        if usage == FileUse::Script {
            let forwarded = check_forwarded_variables(&commands, applied, environment);
            warnings.extend(forwarded.map_err(|refusal| format!("{name} uses {refusal}"))?);
        }
        all_commands.extend(commands);
    }

    // This comes last, because any of the scripts could assign a variable that a value refers to.
    for (name, key, value) in &protections {
        let resolved = environment_value(value, &all_commands, environment);
        if has_unknown_script || resolved.is_none_or(|known| applied.lacks(key, known)) {
            return Err(describe_missing_protection(name, key, value));
        }
    }
    Ok(warnings)
}

/// Returns one warning about all scripts in `directories`, unless the server requires a login.
///
/// A script can require a login in ways that `check` cannot see, so its contents do not matter.
pub fn missing_login_warning(
    directories: &BTreeSet<&Path>,
    applied: &ConfigWithJavaOptions,
) -> Option<String> {
    if applied.requires_login() {
        return None;
    }
    let scripts: Vec<String> = directories
        .iter()
        .flat_map(|directory| SCRIPTS.map(|name| directory.join(name)))
        .filter(|script| script.is_file())
        .map(|script| script.display().to_string())
        .collect();
    if scripts.is_empty() {
        return None;
    }
    Some(format!(
        "the container did not run {}, and the server requires no login; if a script sets up \
         authentication or selects another configuration file, set ${SERVER_FLAGS} or $ZOOCFG in \
         the container's environment instead",
        scripts.join(" or ")
    ))
}

/// Returns the key and value of each `-D` option among `words`.
fn properties(words: &[String]) -> impl Iterator<Item = (&str, &str)> {
    let options = words.iter().map(String::as_str).filter_map(keys::defined_property);
    // The option may be the last word of a parameter expansion.
    options.map(|(option, value)| (key_from_option(option), value.trim_end_matches('}')))
}

/// Returns the warnings about a file whose options the server does not apply.
fn describe_ignored_options(
    file: &Path,
    usage: FileUse,
    words: &[String],
    applied: &ConfigWithJavaOptions,
) -> Vec<String> {
    let mut ignored = Vec::new();
    for (key, value) in properties(words) {
        let value = expand_conf_dir(value, file.parent().unwrap_or(file));
        if keys::find(key).is_some()
            && applied.value(key) != Some(&value)
            && !ignored.contains(&key)
        {
            ignored.push(key);
        }
    }

    let has_loaded_jaas_file = properties(words).any(|(key, _)| key == names::JAAS_FILE)
        && !ignored.contains(&names::JAAS_FILE);
    let name = file.display();
    let mut warnings = Vec::new();
    if ignored.contains(&names::JAAS_FILE) && applied.value(names::JAAS_FILE).is_none() {
        ignored.retain(|key| *key != names::JAAS_FILE);
        warnings.push(format!(
            "{name} names a JAAS file that the server does not load, so the logins defined \
             there will not work; {JAAS_REMEDY}"
        ));
    } else if ignored.is_empty() && usage == FileUse::Script && !has_loaded_jaas_file {
        warnings.push(format!("{name} has no effect: the container does not apply this file"));
    }
    if !ignored.is_empty() {
        let effect =
            if has_loaded_jaas_file { "supplies only the JAAS file" } else { "has no effect" };
        warnings.push(format!("{name} {effect}; to set {}, {REMEDY}", ignored.join(", ")));
    }
    if let Some(option) = keys::monitoring_option(words) {
        warnings.push(format!("{name}: {option}: {}; {}", keys::NO_JMX, keys::NO_JMX_REMEDY));
    }
    warnings
}

fn describe_missing_protection(file: &str, key: &str, value: &str) -> String {
    let refusal =
        format!("{file} sets {key}, but the container does not apply this file; {REMEDY}");
    if !value.contains('$') {
        return refusal;
    }
    format!(
        "{refusal} (the value depends on the environment or on other files, so give the intended \
         value explicitly, even if it is false)"
    )
}

/// Resolves `$NAME`, `${NAME}` or `${NAME:-default}`, given without the closing brace. Returns
/// `None` for any other value, and for a variable that `scripts` might change.
fn environment_value<'a>(
    value: &'a str,
    scripts: &[ShellCommand],
    environment: &'a EnvVariables,
) -> Option<&'a str> {
    let reference = value.strip_prefix('$')?.trim_start_matches('{');
    let (name, default) = reference.split_once(":-").unwrap_or((reference, ""));
    let given = environment.get(name).filter(|given| !given.is_empty());
    let resolved = given.map_or(default, String::as_str);
    let may_change = scripts.iter().any(|command| command.may_change(name, resolved));
    (!resolved.is_empty() && !may_change).then_some(resolved)
}

/// Checks the options in each environment variable that a script could pass on to the server.
fn check_forwarded_variables(
    script: &[ShellCommand],
    applied: &ConfigWithJavaOptions,
    environment: &EnvVariables,
) -> Result<Vec<String>, String> {
    let client_only = script_includes::client_only_variable(script);
    let only_inspects = |command: &ShellCommand| {
        command.target.is_empty()
            && command.words.iter().any(|word| INSPECTING_COMMANDS.contains(&word.as_str()))
    };
    let referenced: BTreeSet<&str> = script
        .iter()
        .filter(|command| !only_inspects(command))
        .flat_map(ShellCommand::assigned_words)
        .filter(|(variable, _)| client_only != Some(*variable))
        .flat_map(|(_, value)| value.split('$').skip(1))
        .filter_map(|reference| {
            reference
                .trim_start_matches('{')
                .split(|character| !shell_syntax::is_name_character(character))
                .next()
        })
        .collect();

    let mut warnings = Vec::new();
    for name in referenced.into_iter().filter(|name| !is_read_by_server(name)) {
        let Some(flags) = environment.get(name) else { continue };
        let options = keys::JavaOptions::of_variable(name, flags);
        warnings.extend(ignored_variables::check_unapplied_options(
            name,
            &options.properties,
            applied,
        )?);
        // A missing option file is not reported, because it may be a password that starts with `@`.
        for option in &options.ignored {
            if option.may_drop_protection(|key| applied.value(key)) {
                return Err(option.to_string());
            }
            if option.is_for_monitoring() {
                warnings.push(option.to_string());
            }
        }
    }
    Ok(warnings)
}

/// Expands the wildcards `*` and `?` in a path.
fn matching_files(path: &Path) -> Vec<PathBuf> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return vec![path.to_owned()];
    };
    let mut files = Vec::new();
    for directory in matching_files(parent) {
        match directory.read_dir() {
            Ok(entries) if name.to_string_lossy().contains(['*', '?']) => files.extend(
                entries
                    .flatten()
                    .filter(|entry| {
                        matches_glob(name.as_encoded_bytes(), entry.file_name().as_encoded_bytes())
                    })
                    .map(|entry| entry.path()),
            ),
            _ => files.push(directory.join(name)),
        }
    }
    files
}

fn matches_glob(pattern: &[u8], name: &[u8]) -> bool {
    match pattern {
        [] => name.is_empty(),
        [b'*', rest @ ..] => (0..=name.len()).any(|start| matches_glob(rest, &name[start..])),
        [expected, rest @ ..] => name.split_first().is_some_and(|(first, tail)| {
            (*expected == b'?' || expected == first) && matches_glob(rest, tail)
        }),
    }
}

/// Returns the words of a script that could become arguments of the server's JVM.
fn server_words(script: &[ShellCommand]) -> Vec<String> {
    let client_only = script_includes::client_only_variable(script);
    // Elsewhere in a word, `@` usually belongs to a name such as `$HOST@REALM`.
    let is_option =
        |suffix: &&str| ["-D", "-XX:", "@/", "@$"].iter().any(|start| suffix.starts_with(start));
    let mut words = Vec::new();
    for (variable, value) in script.iter().flat_map(ShellCommand::assigned_words) {
        if client_only == Some(variable) {
            continue;
        }
        // Any remaining quotes are meant for Java or `eval`.
        for word in value.replace(['"', '\''], "").split_whitespace() {
            words.push(word.to_owned());
            words.extend(
                shell_syntax::expansion_suffixes(word).filter(is_option).map(str::to_owned),
            );
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const LOGIN: &str = "-Dzookeeper.sessionRequireClientSASLAuth";

    /// Checks a `java.env` and `$JVMFLAGS`, after replacing `OPTION` with `option` and `FILE` with
    /// the path of a file that contains the option.
    fn check_with(script: &str, flags: &str, option: &str) -> Result<Vec<String>, String> {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("jvm.options");
        let fill =
            |text: &str| text.replace("OPTION", option).replace("FILE", file.to_str().unwrap());
        fs::write(&file, option).unwrap();
        fs::write(directory.path().join("java.env"), fill(script)).unwrap();
        let variables = EnvVariables::from([("JVMFLAGS".to_owned(), fill(flags))]);
        let applied = ConfigWithJavaOptions::of(b"dataDir=/data\n", &variables).unwrap();
        check(directory.path(), &applied, &variables)
    }

    #[test]
    fn a_protection_is_found_in_shell_syntax_and_option_files() {
        for (script, flags) in [
            ("JVMFLAGS=\"${JVMFLAGS:-OPTION}\"", ""),
            ("JVMFLAGS=${JVMFLAGS:-\"-Xmx1g OPTION\"}", ""),
            ("JVMFLAGS=\"${JVMFLAGS:+$JVMFLAGS }OPTION\"", ""),
            ("JVMFLAGS=\"-Xmx1g ${SECURE:+OPTION}\"", ""),
            ("all=(OPTION)\nJVMFLAGS=\"${all[*]}\"", ""),
            ("CLIENT_JVMFLAGS=OPTION\nSERVER_JVMFLAGS=$CLIENT_JVMFLAGS", ""),
            ("JVMFLAGS=@$ZOOCFGDIR/jvm.options", ""),
            ("JVMFLAGS=${JVMFLAGS:=OPTION}", ""),
            ("JVMFLAGS=${JVMFLAGS:-@FILE}", ""),
            ("JVMFLAGS=${V=OPTION}", ""),
            ("JVMFLAGS=${V-${W+OPTION}}", ""),
            ("JVMFLAGS=$EMPTY'OPTION'", ""),
            (": \"${JVMFLAGS:=$(cat FILE)}\"", ""),
            ("CLIENT_JVMFLAGS=-Xmx1g;JVMFLAGS=OPTION;true", ""),
            ("echo 'a # b'; JVMFLAGS=OPTION", ""),
            ("echo \"a # b\"; . FILE", ""),
            ("JVMFLAGS=\"-Xmx1g `# heap` \\\nOPTION\"", ""),
            ("cat <<'END'\nit's\nEND\n. FILE", ""),
            ("JVMFLAGS=$(cat <<END\nOPTION\nEND\n)", ""),
        ] {
            let error = check_with(script, flags, &format!("{LOGIN}=true")).unwrap_err();
            assert!(error.contains("sets sessionRequire"), "{script}{flags}: {error}");
            check_with(script, flags, &format!("{LOGIN}=false")).unwrap();
        }
    }

    #[test]
    fn a_protection_that_the_environment_leaves_off_is_accepted() {
        let option = format!("{LOGIN}=${{REQUIRED:-false}}");
        check_with("JVMFLAGS=OPTION", "", &option).unwrap();
        check_with("REQUIRED=true; JVMFLAGS=OPTION", "", &option).unwrap_err();
        check_with(": ${REQUIRED:=true}; JVMFLAGS=OPTION", "", &option).unwrap_err();
        check_with("A=OPTION", "true", &format!("{LOGIN}=${{JVMFLAGS:-false}}")).unwrap_err();
        for value in ["${REQUIRED:-true}", "$REQUIRED", "$(cat $OTHER/required)"] {
            check_with("JVMFLAGS=OPTION", "", &format!("{LOGIN}={value}")).unwrap_err();
        }
    }

    #[test]
    fn a_file_is_examined_if_a_filter_or_a_redirection_reads_it() {
        for reader in [
            "grep -v '^#' FILE | xargs",
            "sed -e '/^$/d' -e 's/#.*//' $ZOOCFGDIR/jvm.options",
            "awk '{print $1}' FILE 2>/dev/null",
            "LC_ALL=C /bin/grep -hv '^#' $ZOOCFGDIR/*.options",
            "for file in /missing $ZOOCFGDIR/*.options; do /bin/cat $file; done",
            "xargs < FILE",
            "while read line; do echo $line; done <FILE",
        ] {
            let script = format!("JVMFLAGS=$({reader})");
            check_with(&script, "", &format!("{LOGIN}=true")).expect_err(reader);
            assert_eq!(check_with(&script, "", "-Xmx1g").expect(reader).len(), 1, "{reader}");

            let script = format!("export $({reader}); JVMFLAGS={LOGIN}=${{REQUIRED:-false}}");
            check_with(&script, "", "REQUIRED=true").expect_err(reader);
            check_with(&script, "", "REQUIRED=false\nOTHER=true").expect(reader);

            let script = format!("CLIENT_JVMFLAGS=$({reader})");
            check_with(&script, "", &format!("{LOGIN}=true")).expect(reader);
        }
    }

    #[test]
    fn a_large_file_is_skipped_unless_it_supplies_the_flags() {
        let text = format!("{LOGIN}=true {}", "x".repeat(DATA_FILE_BYTES_MAX as usize));
        for script in ["tail FILE", "cat FILE"] {
            let warnings = check_with(script, "", &text).unwrap();
            assert!(warnings.iter().any(|warning| warning.contains("too large")), "{warnings:?}");
        }
        check_with("JVMFLAGS=$(cat FILE)", "", &text).unwrap_err();
    }

    #[test]
    fn a_script_that_cannot_be_located_may_assign_any_variable() {
        let option = format!("{LOGIN}=${{REQUIRED:-false}}");
        let script = ". $UNKNOWN/site.env; JVMFLAGS=OPTION";
        assert!(check_with(script, "", &option).unwrap_err().contains("even if it is false"));
        check_with(script, &format!("{LOGIN}=false"), &option).unwrap();
        check_with(script, "", &format!("{LOGIN}=false")).unwrap();
        check_with(". $ZOOCFGDIR/missing.env; JVMFLAGS=OPTION", "", &option).unwrap();
        check_with(". $UNKNOWN/jvm.options; JVMFLAGS=OPTION", "", &option).unwrap();
    }

    #[test]
    fn a_longer_name_is_not_an_assignment_to_the_variable() {
        let option = format!("{LOGIN}=${{SASL:-false}}");
        check_with("SASL_USER=a; JVMFLAGS=OPTION", "", &option).unwrap();
        check_with("SASL=true; JVMFLAGS=OPTION", "", &option).unwrap_err();
    }

    #[test]
    fn only_a_real_comment_hides_an_assignment() {
        let option = format!("{LOGIN}=${{SASL:-false}}");
        check_with("JVMFLAGS=OPTION # SASL=true", "", &option).unwrap();
        check_with("v=${v%% #*}; SASL=true\nJVMFLAGS=OPTION", "", &option).unwrap_err();
    }

    #[test]
    fn the_value_of_an_option_may_come_from_an_unknown_file() {
        check_with("JVMFLAGS=\"-Dmyid=$(cat $A/myid) -Xmx`cat $A/heap`m\"", "", "").unwrap();
        check_with("JVMFLAGS=\"-Dmyid= $(cat $A/flags)\"", "", "").unwrap_err();
    }

    #[test]
    fn client_options_and_applied_options_are_accepted() {
        let option = format!("{LOGIN}=true");
        check_with("CLIENT_JVMFLAGS=\"${CLIENT_JVMFLAGS:-OPTION}\"", "", &option).unwrap();
        check_with("JVMFLAGS=OPTION", "@FILE", &option).unwrap();
        assert!(check_with("", "@FILE", &option).unwrap().is_empty());
    }

    #[test]
    fn a_filter_that_reads_from_an_unknown_directory_is_checked_or_reported() {
        for reader in ["/bin/cat", "grep -v '^#'", "xargs <"] {
            let script = format!("JVMFLAGS=$({reader} $UNKNOWN/jvm.options)");
            check_with(&script, "", &format!("{LOGIN}=true")).expect_err(reader);
            let warnings = check_with(&script.replace("jvm", "other"), "", "").expect(reader);
            assert!(warnings[0].contains("cannot determine the location"), "{warnings:?}");
        }
    }
}
