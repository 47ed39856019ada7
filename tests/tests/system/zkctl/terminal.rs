//! A terminal for tests: `script` runs a command on a pty, types what it gets and returns what is
//! shown.

use std::io::{Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Duration, Instant};

use zk_tests::scratch::ScratchDir;
use zk_tests::server::TestServer;
use zk_tests::tools;
use zk_tests::wait::DEADLINE;

use super::{binary, isolate};

/// Pause before [`Terminal::insist`] presses again.
const AGAIN: Duration = Duration::from_millis(300);

/// The pty has 100 columns and 24 rows. Output that the test does not read blocks the command.
pub struct Terminal {
    pub child: Child,
    home: ScratchDir,
    device: String,
    keys: ChildStdin,
    output: Receiver<Vec<u8>>,
    /// All output, and how much of it `expect` has passed.
    bytes: Vec<u8>,
    passed: usize,
}

/// The start of a command line for a server.
pub fn zkctl_at(server: &TestServer) -> String {
    format!("{} -s {}", binary().display(), server.address())
}

impl Terminal {
    /// Runs a line of `sh`.
    pub fn run(line: &str) -> Terminal {
        let home = ScratchDir::new("terminal");
        // Without noflsh a Ctrl-C would discard output that the test waits for.
        let line = format!("stty cols 100 rows 24 noflsh; tty; {line}");
        let mut command = Command::new(tools::tool("script"));
        isolate(&mut command).args(["-qec", &line, "/dev/null"]).env("HOME", home.path());
        command.env("TERM", "xterm").env("SHELL", "/bin/sh").env_remove("NO_COLOR");
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
        let keys = child.stdin.take().expect("it was piped");
        let mut shown = child.stdout.take().expect("it was piped");
        let (send, output) = sync_channel(1);
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = shown.read(&mut bytes) {
                let _ = send.send(bytes[..count].to_vec());
            }
        });
        let device = String::new();
        let bytes = Vec::new();
        let mut terminal = Terminal { child, home, device, keys, output, bytes, passed: 0 };
        terminal.device = terminal.expect("\r\n");
        terminal
    }

    /// The home directory of the command.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Types.
    pub fn press(&mut self, text: &str) {
        self.keys.write_all(text.as_bytes()).expect("it reads");
    }

    /// Changes the size.
    pub fn resize(&self, columns: usize, rows: usize) {
        let columns = columns.to_string();
        let rows = rows.to_string();
        let words = ["-F", &self.device, "cols", &columns, "rows", &rows];
        assert!(Command::new("stty").args(words).status().expect("it runs").success());
    }

    fn read(&mut self, until: Instant) -> bool {
        let left = until.checked_duration_since(Instant::now());
        let more = left.and_then(|left| self.output.recv_timeout(left).ok());
        more.map(|bytes| self.bytes.extend(bytes)).is_some()
    }

    fn find(&mut self, wanted: &str, until: Instant) -> Option<String> {
        let mut from = self.passed;
        loop {
            let mut windows = self.bytes[from..].windows(wanted.len());
            if let Some(at) = windows.position(|part| part == wanted.as_bytes()) {
                let before = String::from_utf8_lossy(&self.bytes[self.passed..from + at]).into();
                self.passed = from + at + wanted.len();
                return Some(before);
            }
            from = from.max(self.bytes.len().saturating_sub(wanted.len()));
            if !self.read(until) {
                return None;
            }
        }
    }

    fn missing(&self, wanted: &str) -> ! {
        let end = &self.bytes[self.bytes.len().saturating_sub(2000)..];
        panic!("{wanted:?} is not shown: {:?}", String::from_utf8_lossy(end));
    }

    /// Waits for a text. Returns the output between the previous one and it.
    pub fn expect(&mut self, wanted: &str) -> String {
        self.find(wanted, Instant::now() + DEADLINE).unwrap_or_else(|| self.missing(wanted))
    }

    /// Like `expect`, and presses keys again and again: nothing shows when they begin to count.
    pub fn insist(&mut self, keys: &str, wanted: &str) -> String {
        let deadline = Instant::now() + DEADLINE;
        while Instant::now() < deadline {
            self.press(keys);
            if let Some(before) = self.find(wanted, Instant::now() + AGAIN) {
                return before;
            }
        }
        self.missing(wanted)
    }

    /// Waits until the text of a full screen meets a condition, and returns it.
    pub fn until_screen(&mut self, what: &str, holds: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let screen = screen_of(&String::from_utf8_lossy(&self.bytes));
            if holds(&screen) {
                return screen;
            }
            assert!(self.read(deadline), "not on the screen: {what}\n{screen}");
        }
    }

    /// Waits until a full screen has all of these texts.
    pub fn shows(&mut self, texts: &[&str]) -> String {
        let all = |screen: &str| texts.iter().all(|text| screen.contains(text));
        self.until_screen(&format!("{texts:?}"), all)
    }
}

impl Drop for Terminal {
    /// The command gets SIGHUP when its terminal is gone.
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The rows that zkctl has drawn: it replaces whole rows, and uses no other sequences than tones.
/// Any other control character stays in the text.
fn screen_of(output: &str) -> String {
    let mut rows: Vec<String> = Vec::new();
    let mut row = None;
    for part in output.split("\x1b[").skip(1) {
        let Some(end) = part.find(|c: char| c.is_ascii_alphabetic()) else { continue };
        let (sequence, text) = part.split_at(end + 1);
        if let Some(number) = sequence.strip_suffix(";1H") {
            let at = number.parse::<usize>().expect("a row") - 1;
            rows.resize(rows.len().max(at + 1), String::new());
            rows[at].clear();
            row = Some(at);
        } else if sequence.starts_with('?') {
            row = None;
        } else if let Some(row) = row {
            let is_known = sequence == "2K" || sequence.ends_with('m');
            rows[row].push_str(&if is_known { text.to_owned() } else { format!("\x1b[{part}") });
        }
    }
    rows.join("\n")
}
