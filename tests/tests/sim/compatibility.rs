//! Every row of `tests/COMPATIBILITY.md` names tests that exist. Either that page or
//! `docs/reference/differences-from-zookeeper.md` has the differences that are tested.

use std::collections::BTreeSet;
use std::path::Path;

use zk_tests::diff::known;
use zk_tests::program::root;

fn page() -> String {
    std::fs::read_to_string(root().join("tests/COMPATIBILITY.md")).expect("the page")
}

/// The tests of the checklist and those beside them, as `module::name`.
fn tests() -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (path, text) in
        ["tests/tests", "agent/tests"].into_iter().flat_map(super::conventions::sources)
    {
        let module = Path::new(&path).file_stem().expect("a name").display();
        let names = text
            .split("\n#[test]")
            .skip(1)
            .filter_map(|test| test.split_once("\nfn ")?.1.split('(').next());
        found.extend(names.map(|name| format!("{module}::{name}")));
    }
    assert!(found.len() > 100, "the tests of the checklist were not found");
    found
}

/// The rows of the checklist: number and what shows it.
fn rows(page: &str) -> Vec<(String, String)> {
    page.lines()
        .filter_map(|line| {
            let cells: Vec<&str> = line.split(" | ").map(|c| c.trim_matches(['|', ' '])).collect();
            let [number, _, shown] = cells[..] else { return None };
            let (group, count) = number.split_at_checked(1)?;
            let known = "ABCDEFGHIJKLMNO".contains(group) && count.parse::<u32>().is_ok();
            known.then(|| (number.to_owned(), shown.to_owned()))
        })
        .collect()
}

#[test]
fn every_row_is_shown_or_comes_later() {
    let page = page();
    let tests = tests();
    let rows = rows(&page);
    // The number of rows in groups A to O of the checklist.
    assert_eq!(rows.len(), 252);
    for (number, shown) in &rows {
        if let Some(why) = shown.strip_prefix("later: ") {
            let allowed = ["ensemble", "TLS", "SASL"];
            assert!(allowed.contains(&why), "{number}: {why} is no reason to come later");
            continue;
        }
        if shown.starts_with("difference: ") {
            continue;
        }
        for name in shown.split(", ") {
            let name = name.trim_matches('`');
            let exists = tests.contains(name) || root().join("tests/clients").join(name).is_file();
            assert!(exists, "{number}: there is no test {name:?}");
        }
    }
}

#[test]
fn the_differences_are_those_that_are_tested() {
    let manual = root().join("docs/reference/differences-from-zookeeper.md");
    let pages = [std::fs::read_to_string(manual).expect("the page"), page()].concat();
    for known in known::TABLE {
        let row = format!("| {} | ", known.name);
        assert!(pages.contains(&row), "the difference {:?} is not documented", known.name);
    }
}

#[test]
fn tests_named_anywhere_on_the_page_exist() {
    let page = page();
    let tests = tests();
    for name in page.split('`').skip(1).step_by(2).filter(|text| text.contains("::")) {
        assert!(tests.contains(name), "there is no test {name}");
    }
}
