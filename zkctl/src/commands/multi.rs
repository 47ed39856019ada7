//! The `multi` command, which runs the operations in a file as a single transaction.
//!
//! Each line contains one operation, with arguments quoted as in a shell:
//!
//! - `create PATH [DATA] [-e] [-s] [-c] [-t MS] [--acl ACL]`
//! - `set PATH DATA [-v N]`
//! - `delete PATH [-v N]`
//! - `check PATH -v N`
//!
//! A line can also be a JSON object with the fields `op`, `path`, `data` or `data64`, `version`,
//! `mode`, `ttl` and `acl`. Empty lines and lines that start with `#` are skipped.

use serde_json::{Value, json};
use zk_wire::{Acl, Code};
use zkclient::calls::Mode;
use zkclient::multi::{Outcome, Write};

use crate::base::duration;
use crate::base::failure::{CommandFailure, Result, misuse};
use crate::base::input_lines::{self, file_name, for_each_line, int_field, string_field};
use crate::base::quoting::split;
use crate::output::acl_text;
use crate::output::encoding::data_from_json;
use crate::session::context::CommandContext;
use crate::tree::create_mode::{mode_from_json, parse_mode};
use crate::tree::znode::read_file;

/// Runs the operations in a file atomically.
#[derive(Clone, Debug, clap::Args)]
pub struct MultiArgs {
    /// A file with one operation per line, or - for standard input
    #[arg(default_value = "-")]
    pub file: String,
}

/// An operation parsed from one line of the input.
#[derive(Clone, Debug, PartialEq)]
pub enum MultiOperation {
    Create { path: String, data: Option<Vec<u8>>, acl: Vec<Acl>, mode: Mode },
    Set { path: String, data: Option<Vec<u8>>, version: i32 },
    Delete { path: String, version: i32 },
    Check { path: String, version: i32 },
}

impl MultiOperation {
    fn as_write(&self) -> Write<'_> {
        match self {
            MultiOperation::Create { path, data, acl, mode } => {
                Write::Create { path, data: data.as_deref(), acl, mode: *mode }
            }
            MultiOperation::Set { path, data, version } => {
                Write::Set(path, data.as_deref(), *version)
            }
            MultiOperation::Delete { path, version } => Write::Delete(path, *version),
            MultiOperation::Check { path, version } => Write::Check(path, *version),
        }
    }

    fn verb_and_path(&self) -> (&'static str, &str) {
        match self {
            MultiOperation::Create { path, .. } => ("create", path),
            MultiOperation::Set { path, .. } => ("set", path),
            MultiOperation::Delete { path, .. } => ("delete", path),
            MultiOperation::Check { path, .. } => ("check", path),
        }
    }
}

fn from_json(line: &str) -> Result<MultiOperation> {
    let fields = ["op", "path", "data", "data64", "version", "mode", "ttl", "acl"];
    let object = &input_lines::parse_object(line, &fields)?;
    let path = string_field(object, "path")?
        .ok_or_else(|| CommandFailure::usage("the field `path` is missing"))?;
    let path = path.to_owned();
    let version = match int_field(object, "version")? {
        None => -1,
        Some(number) => i32::try_from(number).map_err(|_| {
            CommandFailure::usage(format!("field `version`: {number} is out of range"))
        })?,
    };

    match string_field(object, "op")? {
        Some("create") => {
            let acl = object.get("acl").map(acl_text::from_json).transpose()?;
            let mode = mode_from_json(object)?;
            let data = data_from_json(object)?;
            Ok(MultiOperation::Create { path, data, acl: acl.unwrap_or_else(Acl::open), mode })
        }
        Some("set") => Ok(MultiOperation::Set { path, data: data_from_json(object)?, version }),
        Some("delete") => Ok(MultiOperation::Delete { path, version }),
        Some("check") => Ok(MultiOperation::Check { path, version }),
        Some(other) => Err(unknown_operation(other)),
        None => misuse("the field `op` is missing; use create, set, delete or check"),
    }
}

/// The words of a text line, split into positional arguments and options.
#[derive(Default)]
struct OperationArguments {
    positional: Vec<String>,
    version: i32,
    ttl: Option<i64>,
    acl: Option<Vec<Acl>>,
    flags: String,
}

fn parse_arguments(words: Vec<String>) -> Result<OperationArguments> {
    let mut arguments = OperationArguments { version: -1, ..OperationArguments::default() };
    let mut words = words.into_iter();
    while let Some(word) = words.next() {
        let mut value =
            || words.next().ok_or_else(|| CommandFailure::usage(format!("{word} needs a value")));
        match word.as_str() {
            "-e" | "-s" | "-c" => arguments.flags.push_str(&word[1..]),
            "-v" => arguments.version = number("-v", &value()?)?,
            "-t" => arguments.ttl = Some(parse_ttl(&value()?)?),
            "--acl" => arguments.acl = Some(acl_text::parse(&value()?)?),
            _ => arguments.positional.push(word),
        }
    }
    Ok(arguments)
}

fn number<T: std::str::FromStr>(name: &str, text: &str) -> Result<T> {
    text.parse()
        .map_err(|_| CommandFailure::usage(format!("{name} {text}: not a number, or out of range")))
}

fn parse_ttl(text: &str) -> Result<i64> {
    duration::millis(text).map_err(|reason| CommandFailure::usage(format!("-t {text}: {reason}")))
}

fn from_words(words: Vec<String>) -> Result<MultiOperation> {
    let words = parse_arguments(words)?;
    let ephemeral = words.flags.contains('e');
    let sequential = words.flags.contains('s');
    let name = match (ephemeral, sequential, words.flags.contains('c')) {
        (false, false, false) => "persistent",
        (true, false, false) => "ephemeral",
        (false, true, false) => "sequential",
        (true, true, false) => "ephemeral-sequential",
        (false, false, true) => "container",
        _ => return misuse("-c cannot be combined with -e or -s"),
    };

    let mut positional = words.positional.into_iter();
    let verb = positional.next().unwrap_or_default();
    let Some(path) = positional.next() else { return misuse(format!("{verb} needs a path")) };
    let data = positional.next().map(String::into_bytes);
    if let Some(extra) = positional.next() {
        return misuse(format!(
            "{verb} {path}: unexpected argument {extra:?}; quote the data if it contains spaces"
        ));
    }

    match (verb.as_str(), data) {
        ("create", data) => Ok(MultiOperation::Create {
            path,
            data: Some(data.unwrap_or_default()),
            acl: words.acl.unwrap_or_else(Acl::open),
            mode: parse_mode(name, words.ttl)?,
        }),
        ("set", Some(data)) => {
            Ok(MultiOperation::Set { path, data: Some(data), version: words.version })
        }
        ("set", None) => misuse(format!("set {path}: the data argument is missing")),
        ("delete", None) => Ok(MultiOperation::Delete { path, version: words.version }),
        ("check", None) => Ok(MultiOperation::Check { path, version: words.version }),
        ("delete" | "check", Some(_)) => {
            misuse(format!("{verb} {path} takes no data; use -v N to specify a version"))
        }
        _ => Err(unknown_operation(&verb)),
    }
}

fn unknown_operation(verb: &str) -> CommandFailure {
    CommandFailure::usage(format!("unknown operation {verb:?}; use create, set, delete or check"))
}

/// Parses one operation per line. Errors include the line number.
pub fn parse(bytes: &[u8]) -> Result<Vec<MultiOperation>> {
    let mut operations = Vec::new();
    for_each_line(bytes, |line| {
        let is_json = line.starts_with(['{', '[']);
        operations.push(if is_json { from_json(line)? } else { from_words(split(line)?)? });
        Ok(())
    })?;
    Ok(operations)
}

pub fn multi(ctx: &mut CommandContext, args: &MultiArgs) -> Result<()> {
    let name = file_name(&args.file);
    let mut operations =
        parse(&read_file(&args.file)?).map_err(|failure| failure.with_context(name))?;
    if operations.is_empty() {
        return misuse(format!("{name} contains no operations"));
    }
    for operation in &mut operations {
        let (MultiOperation::Create { path, .. }
        | MultiOperation::Set { path, .. }
        | MultiOperation::Delete { path, .. }
        | MultiOperation::Check { path, .. }) = operation;
        *path = ctx.path(path)?;
    }

    let writes: Vec<Write<'_>> = operations.iter().map(MultiOperation::as_write).collect();
    let labels: Vec<_> = operations.iter().map(MultiOperation::verb_and_path).collect();
    let outcomes = ctx.conn()?.multi(&writes)?;
    if let Some(failure) = multi_failure(&outcomes, &labels) {
        return Err(failure.with_context("multi: nothing was done"));
    }

    let rows = outcomes.iter().zip(&labels).map(|(outcome, (verb, path))| match outcome {
        Outcome::Created(created, _) => vec![json!(verb), json!(created), Value::Null],
        Outcome::Set(stat) => vec![json!(verb), json!(path), json!(stat.version)],
        _ => vec![json!(verb), json!(path), Value::Null],
    });
    ctx.printer.rows(&["op", "path", "version"], rows.collect())
}

/// Returns the failure that aborted a multi, if any. `operations` contains the name and path of
/// each operation.
fn multi_failure(outcomes: &[Outcome], operations: &[(&str, &str)]) -> Option<CommandFailure> {
    for (index, outcome) in outcomes.iter().enumerate() {
        if let Outcome::Failed(code) = outcome
            && *code != Code::OK
            && *code != Code::RUNTIME_INCONSISTENCY
        {
            let (name, path) = &operations[index];
            let failure = CommandFailure::from_server_code(name, path, *code);
            return Some(failure.with_context(format_args!("operation {}", index + 1)));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_both_kinds() {
        let text = "# a comment\n\ncreate /a 'two words' -s\nset /b x -v 3\n\
            {\"op\":\"delete\",\"path\":\"/c\",\"version\":2}\ncheck /d -v 0\n\
            {\"op\":\"create\",\"path\":\"/e\",\"data64\":\"/w==\",\"mode\":\"ttl\",\"ttl\":5}\n";
        let operations = parse(text.as_bytes()).unwrap();
        assert_eq!(operations.len(), 5);
        assert_eq!(
            operations[0],
            MultiOperation::Create {
                path: "/a".to_owned(),
                data: Some(b"two words".to_vec()),
                acl: Acl::open(),
                mode: Mode::PersistentSequential
            }
        );
        assert_eq!(operations[2], MultiOperation::Delete { path: "/c".to_owned(), version: 2 });
        assert!(matches!(
            &operations[4],
            MultiOperation::Create { data: Some(data), mode: Mode::Ttl(5), .. } if *data == [0xff]
        ));
    }

    #[test]
    fn wrong_lines_are_named_by_number() {
        for text in [
            "create",
            "set /a",
            "delete /a b",
            "fly /a",
            "{}",
            "{\"op\":\"set\"}",
            "{\"op\":\"create\",\"path\":\"/a\",\"mode\":\"ttl\"}",
            "create /a x y",
            "create /a -v",
            "create /a 'x",
            "create /a -c -e",
        ] {
            let failure = parse(format!("check /ok\n{text}").as_bytes()).unwrap_err();
            assert!(failure.message.starts_with("line 2: "), "{text}: {failure}");
        }
    }
}
