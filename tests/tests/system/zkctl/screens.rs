//! What needs a terminal besides the shell: colours, top and ui.
//!
//! Goal: screens fit the terminal, follow keys, never show a server's control sequences or its old
//! numbers, and leave the terminal as they found it.
//! Method: the real binary on a pty; a server hangs by SIGSTOP.

use std::process::Command;

use zk_tests::server::ServerKind;

use super::terminal::{Terminal, zkctl_at};
use super::{good, server};

/// Data that would clear the screen and set the window's title.
const HOSTILE: &str = "one\x1b[2J\x1b]0;title\x07\u{9b}two";
const ESCAPED: &str = "one\\u001b[2J\\u001b]0;title\\u0007\\u009btwo";

/// Leaves the alternate screen, with the cursor and wrapping back on.
const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";

#[test]
fn a_terminal_gets_colours_and_no_other_control_sequences() {
    let server = server(ServerKind::Ours);
    good(&server, &["create", "-p", "/parent/leaf", HOSTILE]);
    assert!(good(&server, &["get", "/parent/leaf"]).starts_with(HOSTILE), "a pipe gets the data");
    let zkctl = zkctl_at(&server);
    let all = format!("{zkctl} tree /parent; {zkctl} health; {zkctl} get /none; echo end");
    let data = ["get", "get --as raw", "-o json get", "--format zkcli get", "export"];
    let data = data.map(|words| format!("{zkctl} {words} /parent/leaf; ")).concat();
    let line = format!("{all}; {data} echo end; export NO_COLOR=1; {all}");
    let mut terminal = Terminal::run(&line);
    let coloured = terminal.expect("end\r\n");
    let version = format!(" {} ", env!("CARGO_PKG_VERSION"));
    for text in [
        "\x1b[1;34m/parent\x1b[0m\r\n└── leaf\r\n",
        "\x1b[1mSERVER\x1b[0m",
        "\x1b[32mhealthy\x1b[0m",
        "\x1b[1;31mzkctl:\x1b[0m get /none",
        &version,
    ] {
        assert!(coloured.contains(text), "{text:?} in {coloured:?}");
    }
    let data = terminal.expect("end\r\n");
    assert_eq!(data.matches(ESCAPED).count(), 5, "{data:?}");
    let plain = terminal.expect("end\r\n");
    assert!(plain.contains("healthy") && !plain.contains('\x1b'), "{plain:?}");
    assert!(good(&server, &["health"]).contains("-zk-agent-"), "scripts get the whole version");
}

#[test]
fn top_fits_sorts_and_shows_a_server_that_hangs() {
    let one = server(ServerKind::Ours);
    let other = server(ServerKind::Ours);
    let mut servers = [one, other];
    servers.sort_by_key(|server| server.address().to_string());
    let [first, second] = servers.each_ref().map(|server| server.address().to_string());
    good(&servers[1], &["create", "/more"]);
    let zkctl = format!("{},{second}", zkctl_at(&servers[0]));
    let line = format!("{zkctl} --timeout 10m top -i 100ms; echo code=$?");
    let mut top = Terminal::run(&line);
    top.shows(&["AVG_MS", "ZNODES", "q quit", &first, &second]);
    top.resize(40, 24);
    let fits = |screen: &str| screen.lines().all(|line| line.chars().count() <= 40);
    top.until_screen("40 columns", |screen| fits(screen) && screen.contains("standalone"));
    top.press("\x1b[D\x1b[D");
    let begins = |screen: &str, server: &str| screen.lines().nth(1).unwrap().starts_with(server);
    top.until_screen("by znodes", |s| fits(s) && s.contains("ZNODES▼") && begins(s, &second));
    top.press("r");
    top.until_screen("reversed", |screen| screen.contains("ZNODES▲") && begins(screen, &first));
    top.resize(100, 24);
    servers[0].signal("STOP");
    let silent = format!("{first} has not answered for");
    top.until_screen("no old numbers", |screen| {
        let row = screen.lines().find(|line| line.contains("no answer")).unwrap_or_default();
        let cells: Vec<&str> = row.split_whitespace().collect();
        screen.contains(&silent) && cells.len() > 4 && cells[3..].iter().all(|cell| *cell == "-")
    });
    top.press("q");
    top.expect(LEAVE);
    assert!(top.expect("code=0").contains(&second), "the last table stays");
    servers[0].signal("CONT");
}

#[test]
fn ui_shows_tree_sessions_and_ensemble() {
    let server = server(ServerKind::Ours);
    good(&server, &["create", "-p", "/app/日本語", HOSTILE]);
    good(&server, &["create", "/app/binary", "-b", "AAEC/w=="]);
    good(&server, &["create", "/private", "x", "digest:ann:x:cdrwa"]);
    let long: String = (1..=50).map(|number| format!("line {number}\n")).collect();
    good(&server, &["create", "/app/long", &long]);
    let mut ui = Terminal::run(&format!("exec {} ui", zkctl_at(&server)));
    ui.shows(&["3 children", "3 ▸", "world:anyone:cdrwa", "q quit"]);
    // The last key is pressed before the children have arrived.
    ui.press("j\rG");
    assert!(!ui.shows(&["/app/日本語", ESCAPED, "version 0"]).contains('\x1b'));
    good(&server, &["set", "/app/日本語", "fresh"]);
    ui.shows(&["fresh", "version 1"]);
    ui.press("k");
    ui.shows(&["/app/long", "more lines: press Space"]);
    ui.press("   ");
    ui.shows(&["line 50"]);
    ui.press("k");
    ui.shows(&["00 01 02 ff"]);
    ui.press("hj");
    ui.shows(&["/private", "not permitted"]);
    ui.resize(40, 24);
    ui.until_screen("40 columns", |screen| screen.lines().all(|line| line.chars().count() <= 40));
    ui.resize(100, 24);
    ui.press("2");
    ui.shows(&["SESSION", "0x", &server.address().to_string(), "TIMEOUT_MS"]);
    ui.press("\t");
    ui.shows(&["standalone", "ZXID"]);
    ui.press("?");
    ui.shows(&["go up to the parent"]);
    server.signal("STOP");
    ui.press("x1");
    ui.shows(&["has not answered for"]);
    server.signal("CONT");
    ui.press("q");
    ui.expect(LEAVE);
    assert!(super::bad(&server, 2, &["ui"]).contains("needs a terminal"));
}

#[test]
fn ui_restores_the_terminal_however_it_ends() {
    let server = server(ServerKind::Ours);
    let ui = format!("sh -c 'echo pid=$$.; exec {} ui'", zkctl_at(&server));
    let line =
        format!("ulimit -c 0; for i in 1 2 3 4 5; do stty -g; {ui}; echo code=$?.; done; stty -g");
    let mut terminal = Terminal::run(&line);
    let modes = terminal.expect("\r\n");
    for (how, code) in
        [("q", "0"), ("\x03", "0"), ("-TERM", "130"), ("-HUP", "129"), ("-QUIT", "131")]
    {
        terminal.expect("pid=");
        let pid = terminal.expect(".");
        terminal.expect("q\x1b[0m quit");
        if how.starts_with('-') {
            assert!(Command::new("kill").args([how, &pid]).status().unwrap().success());
        } else {
            terminal.press(how);
        }
        terminal.expect(LEAVE);
        terminal.expect("code=");
        assert_eq!(terminal.expect(".\r\n"), code, "{how:?}");
        assert_eq!(terminal.expect("\r\n"), modes, "{how:?}");
    }
}
