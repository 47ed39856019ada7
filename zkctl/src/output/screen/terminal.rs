//! Manages the terminal in full-screen mode, including keyboard input and drawing.
//!
//! The terminal is restored when the screen is dropped, before a signal terminates the process, and
//! while the process is suspended.

use std::io::{IsTerminal, Write};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use nix::errno::Errno;
use nix::sys::termios::{self, InputFlags, LocalFlags, SetArg, SpecialCharacterIndices, Termios};
use signal_hook::consts::{SIGHUP, SIGQUIT, SIGTSTP};
use signal_hook::low_level::emulate_default_handler;

use super::keys::{self, KeyPress};
use super::line::StyledLine;
use crate::base::failure::{CommandFailure, Result};
use crate::base::interrupt;
use crate::output::style::has_colors;

/// The escape sequences that switch to the alternate screen, hide the cursor and disable wrapping.
const ENTER: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
/// The escape sequences that undo [`ENTER`].
const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";

/// The size to assume if the terminal does not report one.
const DEFAULT_SIZE: ScreenSize = ScreenSize { columns: 80, rows: 24 };

/// The state of signals whose default action is deferred until the terminal has been restored.
/// SIGINT and SIGTERM are handled by [`interrupt`] instead.
struct DeferredSignals {
    /// Whether signals take effect immediately, which is the case while no screen is open.
    act_immediately: Arc<AtomicBool>,
    /// The most recent deferred signal, or 0 if there is none.
    pending: Arc<AtomicUsize>,
}

static DEFERRED: LazyLock<DeferredSignals> = LazyLock::new(|| {
    let act_immediately = Arc::new(AtomicBool::new(true));
    let pending = Arc::default();
    for signal in [SIGHUP, SIGQUIT, SIGTSTP] {
        signal_hook::flag::register_conditional_default(signal, Arc::clone(&act_immediately))
            .and_then(|_| {
                signal_hook::flag::register_usize(signal, Arc::clone(&pending), signal as usize)
            })
            .expect("these signals can be caught");
    }
    DeferredSignals { act_immediately, pending }
});

/// The size of a screen area in character cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScreenSize {
    pub columns: usize,
    pub rows: usize,
}

/// A guard that keeps the terminal on standard output in full-screen mode.
pub struct FullScreen {
    /// The terminal modes to restore, or `None` if keyboard input is not being read.
    modes: Option<Termios>,
    colors: bool,
    /// The bytes received so far for an incomplete key press.
    partial_input: Vec<u8>,
    /// The lines that are currently on the screen.
    drawn_lines: Vec<String>,
    /// The terminal size at the time of the last draw.
    drawn_size: ScreenSize,
}

fn terminal_failure(error: Errno) -> CommandFailure {
    CommandFailure::failed(format!("terminal error: {}", error.desc()))
}

fn send(text: &str) -> Result<()> {
    let mut stdout = std::io::stdout();
    stdout.write_all(text.as_bytes())?;
    Ok(stdout.flush()?)
}

impl FullScreen {
    /// Returns whether standard input is a terminal and this process is in the foreground. A
    /// background process would be stopped if it read from the terminal.
    pub fn has_keyboard() -> bool {
        let stdin = std::io::stdin();
        let owner = nix::unistd::tcgetpgrp(&stdin).ok();
        stdin.is_terminal() && owner.is_none_or(|group| group == nix::unistd::getpgrp())
    }

    /// Switches the terminal to full-screen mode.
    pub fn open() -> Result<FullScreen> {
        let colors = has_colors(&std::io::stdout());
        let mut screen = FullScreen {
            modes: None,
            colors,
            partial_input: Vec::new(),
            drawn_lines: Vec::new(),
            drawn_size: DEFAULT_SIZE,
        };
        screen.enter()?;
        Ok(screen)
    }

    fn enter(&mut self) -> Result<()> {
        DEFERRED.pending.store(0, Ordering::SeqCst);
        DEFERRED.act_immediately.store(false, Ordering::SeqCst);
        if FullScreen::has_keyboard() {
            let mut modes = termios::tcgetattr(std::io::stdin()).map_err(terminal_failure)?;
            self.modes = Some(modes.clone());
            let cooked = LocalFlags::ICANON | LocalFlags::ECHO | LocalFlags::IEXTEN;
            modes.local_flags.remove(cooked | LocalFlags::ISIG);
            modes.input_flags.remove(InputFlags::IXON);
            modes.control_chars[SpecialCharacterIndices::VMIN as usize] = 1;
            modes.control_chars[SpecialCharacterIndices::VTIME as usize] = 0;
            termios::tcsetattr(std::io::stdin(), SetArg::TCSANOW, &modes)
                .map_err(terminal_failure)?;
        }
        self.drawn_lines.clear();
        send(ENTER)
    }

    /// Restores the terminal, and then performs the default action of any deferred signal.
    fn leave(&mut self) {
        // These calls fail if the terminal has been closed, in which case there is nothing to
        // restore.
        let _ = send(LEAVE);
        if let Some(modes) = self.modes.take() {
            let _ = termios::tcsetattr(std::io::stdin(), SetArg::TCSANOW, &modes);
        }
        DEFERRED.act_immediately.store(true, Ordering::SeqCst);
        if let signal @ 1.. = DEFERRED.pending.swap(0, Ordering::SeqCst) {
            emulate_default_handler(signal as i32).expect("deferred signals have a default action");
        }
    }

    pub fn size(&self) -> ScreenSize {
        match terminal_size::terminal_size_of(std::io::stdout()) {
            Some((columns, rows)) => ScreenSize { columns: columns.0.into(), rows: rows.0.into() },
            None => DEFAULT_SIZE,
        }
    }

    /// Waits briefly for key presses. Ctrl-Z and Ctrl-L are handled here, and end of input is
    /// reported as Ctrl-C.
    pub fn read_keys(&mut self) -> Result<Vec<KeyPress>> {
        let mut bytes = [0; 1024];
        let mut count = 0;
        if self.modes.is_none() {
            std::thread::sleep(interrupt::POLL_INTERVAL);
        } else if interrupt::has_input() {
            // Bypass the buffer of `Stdin`, because `has_input` cannot see buffered bytes.
            count = match nix::unistd::read(std::io::stdin(), &mut bytes) {
                Ok(0) | Err(Errno::EIO) => return Ok(vec![KeyPress::Control('c')]),
                Err(Errno::EINTR | Errno::EAGAIN) => 0,
                read => read.map_err(terminal_failure)?,
            };
        }

        self.partial_input.extend(&bytes[..count]);
        let keys = keys::take(&mut self.partial_input, count == 0);
        if keys.contains(&KeyPress::Control('z')) {
            DEFERRED.pending.store(SIGTSTP as usize, Ordering::SeqCst);
        }
        if keys.contains(&KeyPress::Control('l')) {
            self.drawn_lines.clear();
        }
        if DEFERRED.pending.load(Ordering::SeqCst) != 0 {
            self.leave();
            self.enter()?;
        }
        Ok(keys)
    }

    /// Draws `lines`, which were laid out for `size`. Only lines that have changed are rewritten.
    pub fn draw(&mut self, lines: &[StyledLine], size: ScreenSize) -> Result<()> {
        let painted = |row: usize| match lines.get(row) {
            Some(line) => line.clipped(size.columns).painted(self.colors),
            None => String::new(),
        };
        let new_lines: Vec<String> = (0..size.rows).map(painted).collect();
        let mut text = String::new();
        for (row, line) in new_lines.iter().enumerate() {
            if size != self.drawn_size || self.drawn_lines.get(row) != Some(line) {
                text.push_str(&format!("\x1b[{};1H\x1b[2K{line}", row + 1));
            }
        }

        self.drawn_lines = new_lines;
        self.drawn_size = size;
        send(&text)
    }
}

impl Drop for FullScreen {
    fn drop(&mut self) {
        self.leave();
    }
}
