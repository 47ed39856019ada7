//! Checks the register's history with Porcupine. The model is in `tests/faults/chaos/porcupine`.

use std::path::Path;

use super::history::{RegisterCall, RegisterResult};
use crate::chaos::tool::{path_arg, run};
use crate::tools;

/// Writes the history to `file`, and returns whether it is linearizable.
///
/// # Panics
/// Panics if Porcupine cannot decide in time.
pub fn check(calls: &[RegisterCall], file: &Path) -> bool {
    std::fs::write(file, calls.iter().map(encode).collect::<String>())
        .expect("the scratch file is writable");
    let checker = tools::installed(tools::peer_root().join("porcupine/linearizable"));
    match run(path_arg(&checker), &[path_arg(file)]).trim() {
        "Ok" => true,
        "Illegal" => false,
        other => panic!("Porcupine returned {other} for {}", file.display()),
    }
}

fn encode(call: &RegisterCall) -> String {
    let result = match call.result {
        RegisterResult::Read { value, version } => {
            format!(r#""read","value":{value},"version":{version}"#)
        }
        RegisterResult::Written { value, expected, version } => {
            format!(r#""written","value":{value},"expected":{expected},"version":{version}"#)
        }
        RegisterResult::Rejected { expected } => format!(r#""rejected","expected":{expected}"#),
        RegisterResult::UnknownWrite { value, expected } => {
            format!(r#""unknown-write","value":{value},"expected":{expected}"#)
        }
        RegisterResult::Created => r#""created""#.to_owned(),
        RegisterResult::Deleted => r#""deleted""#.to_owned(),
        RegisterResult::Missing => r#""missing""#.to_owned(),
        RegisterResult::Exists => r#""exists""#.to_owned(),
        RegisterResult::UnknownCreate => r#""unknown-create""#.to_owned(),
        RegisterResult::UnknownDelete => r#""unknown-delete""#.to_owned(),
    };
    format!("{{\"start\":{},\"end\":{},\"kind\":{result}}}\n", call.span_ms.start, call.span_ms.end)
}

#[cfg(test)]
mod tests {
    use super::RegisterResult::*;
    use super::*;
    use crate::scratch::ScratchDir;

    /// Checks calls that start 10 ms apart.
    fn accepts(duration_ms: u64, results: &[RegisterResult]) -> bool {
        let call = |(start, &result)| RegisterCall { span_ms: start..start + duration_ms, result };
        let calls: Vec<_> = (0..).step_by(10).zip(results).map(call).collect();
        check(&calls, &ScratchDir::new("porcupine").path().join("history"))
    }

    #[test]
    #[ignore = "needs Porcupine"]
    fn planted_violations_are_found() {
        let write = Written { value: 7, expected: -1, version: 1 };
        let unknown = UnknownWrite { value: 7, expected: -1 };
        let old = Read { value: 0, version: 0 };
        let new = Read { value: 7, version: 1 };
        assert!(accepts(5, &[old, write, new, Rejected { expected: 0 }]));
        assert!(accepts(15, &[write, old]), "a concurrent read");
        assert!(accepts(5, &[unknown, old, new]), "a late write");
        assert!(accepts(5, &[unknown, old]), "a write that never arrived");
        assert!(!accepts(5, &[write, old]), "a stale synced read");
        assert!(!accepts(5, &[unknown, new, old]), "a write that was rolled back");
        assert!(!accepts(5, &[new]), "a value that nobody wrote");
        assert!(!accepts(15, &[write, write]), "two writes with one version");
        assert!(!accepts(5, &[write, Rejected { expected: 1 }]), "a wrong rejection");
        assert!(
            !accepts(5, &[Written { value: 7, expected: 3, version: 1 }]),
            "an ignored condition"
        );
    }

    #[test]
    #[ignore = "needs Porcupine"]
    fn planted_violations_of_create_and_delete_are_found() {
        let write = Written { value: 7, expected: -1, version: 1 };
        assert!(accepts(5, &[write, Exists, Deleted, Missing, Created, write]));
        assert!(accepts(15, &[Deleted, Exists]), "a concurrent create");
        assert!(accepts(5, &[UnknownDelete, Exists, Missing, UnknownCreate, Missing, Exists]));
        assert!(!accepts(5, &[Deleted, Exists]), "a stale NODEEXISTS");
        assert!(!accepts(5, &[Deleted, UnknownCreate, Exists, Missing]), "an undone create");
        assert!(!accepts(15, &[Deleted, Created, Created]), "two successful creates");
        assert!(!accepts(15, &[Deleted, Deleted]), "two successful deletes");
        assert!(!accepts(5, &[Deleted, write]), "a write to a deleted znode");
        assert!(!accepts(5, &[Missing]), "a lost znode");
    }
}
