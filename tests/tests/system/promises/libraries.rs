//! The names of the C, C++ and Rust libraries.

use super::offers::{Names, check, check_contains, parse, read, record, released, sources};

/// The compiler checks the paths of zkclient's items.
#[allow(unused_imports)]
#[path = "../../../fixtures/offers/zkclient.rs"]
mod released_items;

#[test]
fn functions_stay() {
    check("functions.txt", &parse(&read("libzkclient/capi/symbols.txt")));
    check("dropin.txt", &parse(&read("libzkclient/dropin/symbols.txt")));
}

/// The declarations and constants of a C header, each with single blanks.
fn declarations(header: &str) -> Names {
    let mut code = String::new();
    let mut rest = header;
    while let Some(at) = rest.find("/*") {
        code.push_str(&rest[..at]);
        rest = rest[at..].find("*/").map_or("", |end| &rest[at + end + 2..]);
    }
    code.push_str(rest);
    let mut found = Names::new();
    let mut statement = String::new();
    let mut depth = 0;
    for line in code.lines().map(|line| line.split("//").next().unwrap_or_default().trim()) {
        if line.starts_with('#') {
            found.extend(line.starts_with("#define").then(|| line.to_owned()));
            continue;
        }
        // `extern "C" {` and its closing brace do not affect the declarations between them.
        if line.starts_with("extern") || (line == "}" && depth == 0) {
            continue;
        }
        for word in line.split_whitespace() {
            depth += word.matches('{').count() as i32 - word.matches('}').count() as i32;
            statement.push_str(word);
            statement.push(' ');
            if depth == 0 && word.ends_with(';') {
                found.insert(std::mem::take(&mut statement));
            }
        }
    }
    found
}

/// What a struct that begins with its size was in earlier versions: members are only added at its end, and the
/// size shows how many a program knows.
fn shorter(declaration: &str) -> Vec<String> {
    let Some((members, end)) = declaration.rsplit_once("} ") else { return Vec::new() };
    let Some((head, members)) = members.split_once("{ size_t size; ") else { return Vec::new() };
    let ends = members.match_indices("; ").map(|(at, _)| &members[..at + 2]);
    ends.map(|members| format!("{head}{{ size_t size; {members}}} {end}")).collect()
}

#[test]
fn declarations_stay() {
    let mut today = declarations(&read("include/zkclient.h"));
    record("zkclient.h", &today);
    assert!(today.iter().any(|line| line.contains("zkc_get")), "{today:?}");
    let earlier: Vec<String> = today.iter().flat_map(|line| shorter(line)).collect();
    today.extend(earlier);
    let mut offered = declarations(&released("zkclient.h"));
    offered.retain(|line| !line.starts_with("#define ZKC_VERSION"));
    check_contains("zkclient.h", &today, &offered);
}

fn identifiers(code: &str) -> impl Iterator<Item = &str> {
    code.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// The names that a line of C++ declares: a function, an alias, or variables.
fn declared(line: &str) -> Vec<&str> {
    if let Some(at) = line.find("operator") {
        return line[at..].split('(').take(1).collect();
    }
    // The arguments of these two types have parentheses and commas of their own.
    let is_nested = line.starts_with("std::function<") || line.starts_with("std::array<");
    let line = match line.split_once("> ") {
        Some((_, rest)) if is_nested => rest,
        _ => line,
    };
    let declarators = line.split('(').take(1).flat_map(|head| head.split(','));
    declarators.filter_map(|part| identifiers(part.split(['=', '{', ';']).next()?).last()).collect()
}

/// Method: by indentation. Names of the namespace have none, and members have two blanks.
#[test]
fn public_names_of_the_cpp_header_stay() {
    let code = read("include/zkclient.hpp") + &sources("include/zkclient");
    let mut today = Names::new();
    let mut class = None;
    let mut is_public = true;
    let mut is_detail = false;
    for line in code.lines() {
        let text = line.strip_prefix("  ").filter(|_| class.is_some()).unwrap_or(line);
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["namespace", "detail", ..] => is_detail = true,
            ["}", .., "namespace", "detail"] => is_detail = false,
            ["class" | "struct", name, .., "{"] => class = Some(name),
            ["};"] => (class, is_public) = (None, true),
            ["", access @ ("public:" | "private:")] => is_public = access == "public:",
            ["namespace" | "template", ..] | ["", "", "template", ..] => {}
            // A member that is defined outside its class.
            ["inline", _, name, ..]
                if name.starts_with(char::is_uppercase) && name.contains("::") => {}
            _ if is_public && !is_detail && text.starts_with(char::is_alphabetic) => {
                let scope = class.unwrap_or("zkc");
                today.extend(declared(text).iter().map(|name| format!("{scope}: {name}")));
            }
            _ => {}
        }
    }
    check("cpp.txt", &today);
}

/// Goal: the methods, fields and variants of zkclient's types stay. Method: by indentation.
#[test]
fn public_members_of_rust_types_stay() {
    let mut today = Names::new();
    let mut owner = None;
    let code = sources("libzkclient/src") + &sources("common/wire/src");
    // This turns a member that the API documentation omits into a comment.
    let code = code.replace("    #[doc(hidden)]\n    pub ", "    // ");
    for line in code.lines() {
        let words: Vec<&str> = identifiers(line).collect();
        if let (Some((kind, owner)), Some(member)) = (owner, line.strip_prefix("    ")) {
            let name = match kind {
                "enum" if member.starts_with(char::is_uppercase) => words.first(),
                _ if !member.starts_with("pub ") => None,
                _ => words.iter().find(|word| !["pub", "const", "async", "fn"].contains(word)),
            };
            today.extend(name.map(|name| format!("{owner}: {name}")));
        } else if !line.is_empty() {
            owner = match words[..] {
                ["pub", kind @ ("struct" | "enum"), name, ..] => Some((kind, name)),
                ["impl", ..] => line
                    .rsplit(' ')
                    .nth(1)
                    .and_then(|it| identifiers(it).next())
                    .map(|name| ("impl", name)),
                _ => None,
            };
        }
    }
    let exported = released("zkclient.rs");
    today.retain(|entry| identifiers(&exported).any(|name| entry.split(':').next() == Some(name)));
    check("rust.txt", &today);
}
