//! Turns mutants on at run time. `plant.py` adds this module to the core of a scratch copy.
//!
//! `MUTANTS` lists the numbers of the active mutants. If `MUTANTS_RECORD` names a file, each process
//! appends to it the number of every mutant that would have changed a value or skipped a statement.
#![allow(missing_docs)]

use std::io::Write;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

const UNKNOWN: u8 = 0;
const OFF: u8 = 1;
const ON: u8 = 2;

static STATES: [AtomicU8; 1 << 16] = [const { AtomicU8::new(UNKNOWN) }; 1 << 16];

#[inline(never)]
pub fn on(mutant: u16) -> bool {
    match STATES[usize::from(mutant)].load(Relaxed) {
        UNKNOWN => on_first_use(mutant),
        state => state == ON,
    }
}

#[cold]
fn on_first_use(mutant: u16) -> bool {
    if let Some(path) = std::env::var_os("MUTANTS_RECORD") {
        // Some tests leave the server without file descriptors. A later use then tries again.
        let Ok(mut file) = std::fs::File::options().append(true).open(path) else { return false };
        if file.write_all(format!("{mutant}\n").as_bytes()).is_err() {
            return false;
        }
    }
    let active = std::env::var("MUTANTS").unwrap_or_default();
    let is_active = active.split(',').any(|number| number.parse() == Ok(mutant));
    STATES[usize::from(mutant)].store(if is_active { ON } else { OFF }, Relaxed);
    is_active
}

pub fn force(mutant: u16, forced: bool, value: bool) -> bool {
    if value != forced && on(mutant) { forced } else { value }
}

pub fn flip(mutant: u16, value: bool) -> bool {
    value != on(mutant)
}

pub fn lt<T: PartialOrd>(mutant: u16, left: &T, right: &T) -> bool {
    left < right || (left == right && on(mutant))
}

pub fn le<T: PartialOrd>(mutant: u16, left: &T, right: &T) -> bool {
    left < right || (left == right && !on(mutant))
}

pub fn gt<T: PartialOrd>(mutant: u16, left: &T, right: &T) -> bool {
    lt(mutant, right, left)
}

pub fn ge<T: PartialOrd>(mutant: u16, left: &T, right: &T) -> bool {
    le(mutant, right, left)
}

pub fn min<T: Ord>(mutant: u16, left: T, right: T) -> T {
    if left != right && on(mutant) { left.max(right) } else { left.min(right) }
}

pub fn max<T: Ord>(mutant: u16, left: T, right: T) -> T {
    if left != right && on(mutant) { left.min(right) } else { left.max(right) }
}

pub fn any<I: Iterator>(mutant: u16, mut items: I, test: impl FnMut(I::Item) -> bool) -> bool {
    if on(mutant) { items.all(test) } else { items.any(test) }
}

pub fn all<I: Iterator>(mutant: u16, mut items: I, test: impl FnMut(I::Item) -> bool) -> bool {
    if on(mutant) { items.any(test) } else { items.all(test) }
}
