//! Keeps the sequence counters of copied parents, so that a copied queue goes on with its next number.
//!
//! Each child that is created raises its parent's counter. So a parent begins with its counter less the
//! children that will follow. Only restoreZnode can set a counter, and only that of a new znode.

use std::collections::BTreeMap;

use zk_wire::Stat;

use crate::conn::Conn;
use crate::failure::Result;
use crate::output::remark;
use crate::reasons::parent;

/// Stats that are asked for at once.
const STATS_AT_ONCE: usize = 200;
/// Parents that a warning names.
const NAMED_MAX: usize = 10;

/// The sequence number of a znode's next child.
pub fn counter_of(stat: &Stat) -> i32 {
    // The cversion of a stat counts creations and deletions.
    (stat.cversion.wrapping_add(stat.num_children) as u32 / 2) as i32
}

/// The parents of one copy, by their paths in the target.
#[derive(Debug, Default)]
pub struct Counters {
    /// How many children each will get.
    children: BTreeMap<String, i32>,
    /// The counters that they had in the source.
    wanted: Vec<(String, i32)>,
}

impl Counters {
    /// Notes a znode that will be created. All are noted before the first is written.
    pub fn expect(&mut self, path: &str) {
        if path != "/" {
            *self.children.entry(parent(path).to_owned()).or_default() += 1;
        }
    }

    /// The counter that a znode must be created with, to have `counter` in the end.
    pub fn first(&mut self, path: &str, counter: i32) -> i32 {
        if counter > 0 {
            self.wanted.push((path.to_owned(), counter));
        }
        (counter - self.children.remove(path).unwrap_or(0)).max(0)
    }

    /// Warns of the parents whose counters have ended up lower than in the source.
    pub fn check(&self, conn: &Conn, why: &str) -> Result<()> {
        let mut low = Vec::new();
        for parents in self.wanted.chunks(STATS_AT_ONCE) {
            let asked = parents.iter().map(|(path, _)| conn.start_stat(path));
            for (asked, (path, wanted)) in
                asked.collect::<Result<Vec<_>>>()?.into_iter().zip(parents)
            {
                // A copy that this session may not read cannot be checked.
                let found = asked.wait().map_or(*wanted, |stat| counter_of(&stat));
                low.extend((found < *wanted).then(|| format!("{path} ({found}, not {wanted})")));
            }
        }
        if let Some(more) = low.len().checked_sub(NAMED_MAX).filter(|more| *more > 0) {
            low.splice(NAMED_MAX.., [format!("and {more} more")]);
        }
        if !low.is_empty() {
            remark(&format!(
                "sequence counters are lower than in the source, so a sequential create may repeat a \
                 number or fail: {}; {why}",
                low.join(", ")
            ));
        }
        Ok(())
    }
}
