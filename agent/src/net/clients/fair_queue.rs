//! A queue in which cheap work overtakes expensive work, but only for a limited time.
//!
//! The queue's clock advances by the cost of each item that is taken. A new item is due when every
//! waiting item could have received twice its cost. Items with the same cost are thus served in
//! turn, and an item that costs less than half as much as the others goes to the front.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The maximum total cost of the later items that overtake an item.
const OVERTAKING_COST_MAX: u64 = 128 << 20;
/// The same limit as a multiple of the item's own cost. A client's batch grows while it waits, so
/// without this limit, each wait behind many clients would make its next wait longer.
const OVERTAKING_FACTOR_MAX: u64 = 32;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct QueuedItem<T> {
    due: u64,
    cost: usize,
    item: T,
}

#[derive(Debug, Default)]
pub(super) struct FairQueue<T: Ord> {
    items: BinaryHeap<Reverse<QueuedItem<T>>>,
    clock: u64,
    total_cost: u64,
}

impl<T: Ord> FairQueue<T> {
    pub fn len(&self) -> usize {
        self.items.len()
    }

    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Adds an item with its expected cost, which must not be 0.
    #[inline]
    pub fn push(&mut self, item: T, cost: usize) {
        let delay = 2 * (self.items.len() as u64 + 1) * cost as u64;
        // In a standing queue, the last item is due after twice the total cost.
        let delay_max = (2 * self.total_cost + OVERTAKING_FACTOR_MAX * cost as u64)
            .min(self.total_cost + OVERTAKING_COST_MAX);
        let due = self.clock + delay.min(delay_max);
        self.total_cost += cost as u64;
        self.items.push(Reverse(QueuedItem { due, cost, item }));
    }

    #[inline]
    pub fn pop(&mut self) -> Option<T> {
        let Reverse(QueuedItem { cost, item, .. }) = self.items.pop()?;
        self.clock += cost as u64;
        self.total_cost -= cost as u64;
        if self.items.is_empty() {
            self.clock = 0;
        }
        Some(item)
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&T) -> bool) {
        self.items.retain(|Reverse(queued)| keep(&queued.item));
        self.total_cost = self.items.iter().map(|Reverse(queued)| queued.cost as u64).sum();
    }
}

#[cfg(test)]
mod tests {
    use zk_core::hash::SeededRng;

    use super::*;

    #[test]
    fn a_cheap_item_overtakes_a_standing_queue() {
        for (flooders, cost) in [(50, 100_000), (1000, 1 << 20)] {
            let mut queue = FairQueue::default();
            for flooder in 1..=flooders {
                queue.push(flooder, cost);
            }
            for step in 0..3 * flooders {
                let flooder = queue.pop().unwrap();
                queue.push(flooder, cost);
                if step > flooders {
                    queue.push(0, 10_000);
                    assert_eq!(queue.pop(), Some(0), "step {step} with {flooders} flooders");
                }
            }
        }
    }

    /// Goal: a client that sends at a fixed rate waits for about one round, although its batch
    /// grows while it waits. Method: make each batch proportional to the previous wait.
    #[test]
    fn a_growing_batch_does_not_keep_lengthening_its_own_wait() {
        for seed in 0..20 {
            let mut rng = SeededRng::new(seed);
            let flooders = 500 + rng.below(1000) as usize;
            let flood_cost = 20_000 + rng.below(40_000) as usize;
            let cost_per_round = flood_cost + rng.below(flood_cost as u64) as usize;
            let mut queue = FairQueue::default();
            for _ in 0..flooders {
                queue.push("flood", flood_cost);
            }
            let mut waited = flooders;
            for _ in 0..10 {
                queue.push("steady", 8000 + cost_per_round * waited / flooders);
                waited = 0;
                while queue.pop() == Some("flood") {
                    waited += 1;
                    queue.push("flood", flood_cost);
                }
                assert!(2 * waited < 3 * flooders, "seed {seed}: {waited} of {flooders}");
            }
        }
    }

    #[test]
    fn an_expensive_item_is_overtaken_only_up_to_the_limit() {
        let cheap = 10_000;
        let mut queue = FairQueue::default();
        for _ in 0..1000 {
            queue.push("cheap", cheap);
        }
        queue.push("expensive", u32::MAX as usize);
        let mut served = 0;
        while queue.pop() == Some("cheap") {
            served += 1;
            assert!(served <= 1000 + OVERTAKING_COST_MAX as usize / cheap);
            queue.push("cheap", cheap);
        }
    }
}
