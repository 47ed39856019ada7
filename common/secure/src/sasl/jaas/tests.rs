//! Tests each JAAS parsing rule. `tests/tests/interop/jaas` also compares the parser with Java's on
//! random files.

use super::*;

fn property(name: &str) -> Option<String> {
    (name == "home").then(|| "/data/zk".to_string())
}

/// Parses the options of a single module. Returns them as space-separated `key=value` pairs,
/// together with the warnings.
fn options(text: &str) -> Result<(String, Vec<String>), String> {
    let text = format!("S {{ a.B required {text} }};");
    let file = parse(&text, &property).map_err(|fault| fault.to_string())?;
    assert_eq!((file.sections.len(), file.sections[0].modules.len()), (1, 1), "{text}");
    let options = file.sections[0].modules[0].options.iter();
    let options: Vec<String> = options.map(|(key, value)| format!("{key}={value}")).collect();
    Ok((options.join(" "), file.warnings))
}

#[test]
fn another_module_with_passwords_means_digest_md5() {
    let mechanism =
        |text: &str| parse(&format!("S {{ {text} }};"), &property).unwrap().sections[0].mechanism();
    assert_eq!(mechanism("a.B required user_bob=x;"), Some(SaslMechanism::DigestMd5));
    assert_eq!(mechanism("a.B required username=bob password=x;"), Some(SaslMechanism::DigestMd5));
    assert_eq!(mechanism("a.B required debug=true;"), None);
    let both = "a.B required user_bob=x; a.Krb5LoginModule required;";
    assert_eq!(mechanism(both), Some(SaslMechanism::Gssapi));
}

#[test]
fn slips_and_rare_forms_are_read_as_java_reads_them() {
    let rare = options(r#"/*/ m=n */ k="a${file.separator}b";"#);
    assert_eq!(rare, Ok(("k=a/b".to_owned(), Vec::new())));
    let (read, warnings) = options("k=“hidden”;").unwrap();
    assert_eq!(read, "k=“hidden”");
    assert!(warnings[0].contains("typographic quotes") && !warnings[0].contains("hidden"));
}

#[test]
fn a_file_has_sections_modules_and_options() {
    let text = r#"
        // Both kinds of comment.
        Server {
            org.apache.zookeeper.server.auth.DigestLoginModule Required
            user_super="adminsecret" /* in
            between */ user_bob = "bob secret"
            ;
        };
        "zk-client"{com.sun.security.auth.module.Krb5LoginModule optional useKeyTab=true;
        a.B sufficient;};
        Empty { };
    "#;
    let file = parse(text, &property).unwrap();
    assert_eq!(file.warnings, [""; 0]);
    let names: Vec<&str> = file.sections.iter().map(|section| section.name.as_str()).collect();
    assert_eq!(names, ["Server", "zk-client", "Empty"]);
    let server = file.section("Server").unwrap();
    assert_eq!(server.mechanism(), Some(SaslMechanism::DigestMd5));
    assert_eq!(server.option("user_bob"), Some("bob secret"));
    let client = file.section("zk-client").unwrap();
    assert_eq!(client.mechanism(), Some(SaslMechanism::Gssapi));
    assert_eq!((client.modules.len(), client.option("useKeyTab")), (2, Some("true")));
    assert_eq!(file.section("Empty").unwrap().mechanism(), None);
    assert!(file.section("server").is_none(), "names differ by case");
    assert!(parse("", &property).unwrap().sections.is_empty());
}

#[test]
fn values_are_parsed_as_in_java() {
    for (text, expected) in [
        (r#"k="v"b="w";"#, "k=v b=w"),
        ("k=a-b.c$d_e*;", "k=a-b.c$d_e*"),
        ("k=üx m=é;", "k=üx m=é"),
        (r#"k="";"#, "k="),
        (r#""user_a@b"=c;"#, "user_a@b=c"),
        (r#"k="a\101\x\"\\\t\n";"#, "k=aAx\"\\\t\n"),
        (r#"k="\400\1234\8";"#, "k= 0S48"),
        (r#"k="${home}${/}x";"#, "k=/data/zk/x"),
        (r#"k="${x";"#, "k=${x"),
        (r#"k="a${{x}}b";"#, "k=a${{x}}b"),
        (r#"k="$x a//b /*c #d";"#, "k=$x a//b /*c #d"),
        ("k=a/*x*/b=c//d\n;", "k=a b=c"),
    ] {
        assert_eq!(options(text), Ok((expected.to_string(), Vec::new())), "{text}");
    }
}

#[test]
fn unambiguous_syntax_errors_are_accepted_with_a_warning() {
    let digits = "Java reads a word that starts with a digit, `-` or `.` as a number; put the \
                  word in double quotes";
    let quotes = "Java accepts this word only in double quotes; add them";
    for (text, expected, warning) in [
        ("k=12ab;", "k=12ab", digits),
        ("k=-a;", "k=-a", digits),
        ("k=a+b:c;", "k=a+b:c", quotes),
        ("user_a@b=c;", "user_a@b=c", quotes),
        ("k=/etc/zk/a.keytab m=n;", "k=/etc/zk/a.keytab m=n", quotes),
        ("# k=x\nm=n;", "m=n", "Java does not allow # comments; use // instead"),
        ("k=a/b\nm=n;", "k=a m=n", "a slash outside double quotes begins a comment, as in Java"),
        ("k=/ a\nb;", "k=b", "a slash outside double quotes begins a comment, as in Java"),
        ("k=a, m=n;", "k=a m=n", "Java does not allow a comma between options; remove it"),
        ("k=a", "k=a", "Java requires a semicolon after the last option of a module; add it"),
        ("k=a m=b k=c;", "k=c m=b", "k appears twice; the last value applies"),
        (
            "k=\"a\nm=b;",
            "k=a m=b",
            "missing closing quote; the string is assumed to end with the line",
        ),
    ] {
        let (options, warnings) = options(text).expect(text);
        assert_eq!(options, expected, "{text}");
        assert_eq!(warnings.len(), 1, "{text}: {warnings:?}");
        assert!(warnings[0].starts_with("line "), "{}", warnings[0]);
        assert!(warnings[0].ends_with(&format!(": {warning}")), "{}", warnings[0]);
    }
    let file = parse("A { a.B required; }\nB { a.B required; }", &property).unwrap();
    let expected = "Java requires a semicolon after the closing brace of a section; add it";
    assert_eq!(
        file.warnings,
        [format!("line 2, column 1: {expected}"), format!("line 2, column 20: {expected}")]
    );
    let file = parse("A { }; /* B { };", &property).unwrap();
    assert_eq!(file.warnings, ["line 1, column 8: unterminated comment; add */"]);
    let many = "1=2 ".repeat(1000);
    assert_eq!(options(&many).unwrap().1.len(), WARNINGS_MAX);
}

#[test]
fn faults_name_line_column_and_remedy() {
    let flags = "required, requisite, sufficient or optional";
    for (text, fault) in [
        ("; S { };", "line 1, column 1: found ; instead of the name of a section"),
        ("S\n  a.B;", "line 2, column 3: found a word instead of { after the name of a section"),
        ("S { };\nS { };", "line 2, column 1: section S appears twice; remove one of them"),
        (
            "S { a.B x; };",
            &format!("line 1, column 9: the module class must be followed by {flags}"),
        ),
        ("S { a.B; };", &format!("line 1, column 8: found ; instead of {flags}")),
        (
            "S { a.B required k=a",
            "line 1, column 21: found the end of the file instead of a login module class or a \
             closing brace",
        ),
    ] {
        assert_eq!(parse(text, &property).unwrap_err().to_string(), fault, "{text}");
    }
}

#[test]
fn faults_of_options_show_no_value() {
    let missing = "instead of the value of an option, in double quotes";
    for (text, column, what) in [
        ("k=\"a\";;", 24, "found ; instead of a login module class or a closing brace"),
        ("k==a;", 20, &format!("found = {missing}")),
        ("k=;", 20, &format!("found ; {missing}")),
        ("k=ab==;", 22, "found = instead of ; after the last option of a module"),
        ("k='ab';", 20, "single quotes are not supported; use double quotes"),
        ("k=#ab;", 20, "a value with # needs double quotes"),
        ("k=ab#c;", 22, "a word with # or a single quote needs double quotes"),
        ("k=\"ab;", 20, UNCLOSED),
        ("k=\"ab;\n", 20, UNCLOSED),
        ("k=\"ab\\", 20, UNCLOSED),
        ("/* k=a;", 18, "unterminated comment; add */"),
        (
            "k=\"${nix}\";",
            20,
            "${nix} is not set; set this property or replace the reference with its value",
        ),
        (
            "user_a=\"x${nix}\";",
            25,
            "the value contains a ${…} reference to a property that is not set",
        ),
    ] {
        assert_eq!(options(text), Err(format!("line 1, column {column}: {what}")), "{text}");
    }
    let fault = options("user_bob=my secret;").unwrap_err();
    assert!(fault.starts_with("line 1, column 36: "), "{fault}");
    assert!(fault.contains("a value with spaces needs double quotes"), "{fault}");
    assert!(!fault.contains("secret"), "{fault}");
}

#[test]
fn debug_shows_no_value() {
    let file = parse("S { a.B required user_bob=secret; };", &property).unwrap();
    let shown = format!("{file:?}");
    assert!(shown.contains("user_bob") && !shown.contains("secret"), "{shown}");
}

/// Goal: no input makes the parser panic or hang. Method: parse every prefix of a file that uses
/// the entire grammar, with and without a special character appended.
#[test]
fn no_input_makes_the_parser_panic_or_hang() {
    let text =
        "A { a.B required k=/a/b m=\"${home}\\\"\\12\\n\" /* c */ n=1, ü=é // d\n; # e\n }; B { };";
    for (end, _) in text.char_indices() {
        for last in [
            "", "/", "/*", "*/", "\"", "\\", "'", "#", "{", "}", ";", "=", "$", "${", "\0", "\r",
            "€",
        ] {
            let _ = parse(&format!("{}{last}", &text[..end]), &property);
        }
    }
}

#[test]
fn invisible_indentation_is_named() {
    for (char, code) in [('\u{a0}', "U+00A0"), ('\u{3000}', "U+3000"), ('\u{200b}', "U+200B")] {
        // Java accepts the first line but misses the user in it. It rejects the other lines.
        for line in ["~~user_a=x;", "~ ~ user_a=x;", "user_a=x;~"] {
            let (_, warnings) = options(&line.replace('~', &char.to_string())).unwrap();
            assert!(warnings[0].contains(code), "{line}: {warnings:?}");
        }
        let quoted = options(&format!("user_a=\"{char}\";"));
        assert_eq!(quoted, Ok((format!("user_a={char}"), Vec::new())));
    }
}

#[test]
fn a_keytab_and_the_file_itself_can_be_named_by_url() {
    for (value, path) in [
        ("/a", "/a"),
        ("file:/a", "/a"),
        ("file:///a", "/a"),
        ("FILE:/a", "/a"),
        ("a/b", "a/b"),
        ("MEMORY:a", "MEMORY:a"),
    ] {
        let file = parse(&format!("S {{ a.B required keyTab=\"{value}\"; }};"), &property).unwrap();
        assert_eq!(file.sections[0].keytab(), Some(path));
        assert_eq!(config_path(value), path);
        assert_eq!(config_path(&format!("={value}")), path);
    }
}
