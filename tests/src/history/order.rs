//! Models the operations on one znode and searches for a linearization of them.

use std::collections::HashMap;

use zk_wire::Code;

/// The owner of a znode. When the owner ends, the znode is deleted without a client request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum ZnodeOwner {
    Nobody,
    Session(i64),
    /// A container or TTL znode, identified by the operation that created it.
    Container(usize),
}

/// The modeled part of a znode. Each distinct data value is represented by a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct RegisterValue {
    data: usize,
    version: i32,
    owner: ZnodeOwner,
}

type RegisterState = Option<RegisterValue>;

#[derive(Clone, Copy, Debug)]
pub(super) enum ZnodeAction {
    Create {
        data: usize,
        owner: ZnodeOwner,
    },
    CreateIfNotExists {
        data: usize,
        owner: ZnodeOwner,
    },
    CheckNotExists {
        version: i32,
    },
    Delete {
        version: i32,
    },
    Set {
        data: usize,
        version: i32,
    },
    Check {
        version: i32,
    },
    /// A session ends or a container is reaped, which deletes the znode if it has this owner.
    Ends(ZnodeOwner),
    /// A read that observed this version and, if requested, this data. `None` means that the znode
    /// was missing.
    Read(Option<(i32, Option<usize>)>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ActionOutcome {
    Unknown,
    /// The action succeeded. Contains the resulting version if the reply included one.
    Done(Option<i32>),
    Failed(Code),
    /// The action had no effect and reveals nothing about the state.
    Nothing,
}

/// An operation that spans two indexes of the history. If `to` is `NEVER`, the operation was not
/// answered and may not have taken effect.
#[derive(Clone, Debug)]
pub(super) struct ZnodeOperation {
    pub actions: Vec<(ZnodeAction, ActionOutcome)>,
    pub from: usize,
    pub to: usize,
}

pub(super) const NEVER: usize = usize::MAX;

fn version_matches(version: i32, node: &RegisterValue) -> bool {
    version == -1 || version == node.version
}

/// Returns the state after a successful action, or `None` if the action cannot have succeeded.
fn apply_success(
    state: RegisterState,
    act: ZnodeAction,
    reply_version: Option<i32>,
) -> Option<RegisterState> {
    let next = match (act, state) {
        (ZnodeAction::Create { data, owner }, None) => {
            Some(RegisterValue { data, version: 0, owner })
        }
        (ZnodeAction::Delete { version }, Some(node)) if version_matches(version, &node) => None,
        (ZnodeAction::Set { data, version }, Some(node)) if version_matches(version, &node) => {
            Some(RegisterValue { data, version: node.version.wrapping_add(1), ..node })
        }
        (ZnodeAction::Check { version }, Some(node)) if version_matches(version, &node) => state,
        (ZnodeAction::CreateIfNotExists { data, owner }, _) => {
            state.or(Some(RegisterValue { data, version: 0, owner }))
        }
        (ZnodeAction::CheckNotExists { version }, _)
            if state.is_none_or(|node| !version_matches(version, &node)) =>
        {
            state
        }
        (ZnodeAction::Ends(owner), _) => state.filter(|node| node.owner != owner),
        (ZnodeAction::Read(seen), _) => {
            let same = match (seen, state) {
                (None, None) => true,
                (Some((version, data)), Some(node)) => {
                    version == node.version && data.is_none_or(|data| data == node.data)
                }
                _ => false,
            };
            return same.then_some(state);
        }
        _ => return None,
    };
    let matches_reply = reply_version
        .is_none_or(|reply_version| next.is_some_and(|node| node.version == reply_version));
    matches_reply.then_some(next)
}

/// Returns whether the action can fail with `code` in this state.
fn can_fail(state: RegisterState, act: ZnodeAction, code: Code) -> bool {
    match (code, act) {
        (Code::NODE_EXISTS, _) | (Code::NOT_EMPTY, _) => state.is_some(),
        // For a create, this error means that the parent is missing.
        (Code::NO_NODE, ZnodeAction::Create { .. }) => true,
        (Code::NO_NODE, _) => state.is_none(),
        (Code::BAD_VERSION, ZnodeAction::Delete { version })
        | (Code::BAD_VERSION, ZnodeAction::Set { version, .. })
        | (Code::BAD_VERSION, ZnodeAction::Check { version }) => {
            state.is_some_and(|node| !version_matches(version, &node))
        }
        _ => true,
    }
}

impl ZnodeOperation {
    fn step(&self, state: RegisterState) -> Option<RegisterState> {
        let mut current = state;
        for (act, outcome) in &self.actions {
            match outcome {
                ActionOutcome::Done(reply_version) => {
                    current = apply_success(current, *act, *reply_version)?
                }
                // An operation is atomic, so one failed action discards the earlier ones.
                ActionOutcome::Unknown => match apply_success(current, *act, None) {
                    Some(next) => current = next,
                    None => return Some(state),
                },
                ActionOutcome::Failed(code) if !can_fail(current, *act, *code) => return None,
                ActionOutcome::Failed(_) | ActionOutcome::Nothing => {}
            }
        }
        Some(current)
    }
}

/// A doubly linked list of calls and returns in real-time order. The search unlinks an operation
/// when it places it, and relinks it when it backtracks.
struct CallTimeline {
    entries: Vec<(usize, bool)>,
    next: Vec<usize>,
    previous: Vec<usize>,
    /// The positions of each operation's call and return in `entries`.
    positions: Vec<(usize, Option<usize>)>,
}

impl CallTimeline {
    fn new(operations: &[ZnodeOperation]) -> CallTimeline {
        let mut sorted: Vec<(usize, bool, usize)> = Vec::new();
        for (number, operation) in operations.iter().enumerate() {
            sorted.push((operation.from, true, number));
            if operation.to != NEVER {
                sorted.push((operation.to, false, number));
            }
        }
        sorted.sort_unstable_by_key(|(position, is_call, number)| (*position, !*is_call, *number));

        // Position 0 is the list head, and the position after the last entry marks the end.
        let mut entries = vec![(0, true)];
        let mut positions = vec![(0, None); operations.len()];
        for (_, is_call, number) in sorted {
            if is_call {
                positions[number].0 = entries.len();
            } else {
                positions[number].1 = Some(entries.len());
            }
            entries.push((number, is_call));
        }

        let end = entries.len();
        let next = (1..=end).collect();
        let previous = (0..=end).map(|position| position.saturating_sub(1)).collect();
        CallTimeline { entries, next, previous, positions }
    }

    fn unlink(&mut self, number: usize) {
        let (call, to) = self.positions[number];
        for position in [Some(call), to].into_iter().flatten() {
            let previous = self.previous[position];
            let next = self.next[position];
            self.next[previous] = next;
            self.previous[next] = previous;
        }
    }

    fn relink(&mut self, number: usize) {
        let (call, to) = self.positions[number];
        for position in [to, Some(call)].into_iter().flatten() {
            let previous = self.previous[position];
            let next = self.next[position];
            self.next[previous] = position;
            self.previous[next] = position;
        }
    }
}

/// A set of operations, with one bit per operation.
type OperationSet = Vec<u64>;

fn set_bit(bits: &mut OperationSet, number: usize, on: bool) {
    let bit = 1 << (number % 64);
    if on {
        bits[number / 64] |= bit;
    } else {
        bits[number / 64] &= !bit;
    }
}

/// The visited search states. Each consists of the answered operations placed so far, the znode's
/// state, and the unanswered operations placed so far. A state that has used only a subset of
/// another's unanswered operations can reach everything that the other can.
#[derive(Default)]
struct VisitedStates(HashMap<(OperationSet, RegisterState), Vec<OperationSet>>);

impl VisitedStates {
    /// Records a search state. Returns false if an equal or better state was already visited.
    fn enter(
        &mut self,
        answered: &OperationSet,
        state: RegisterState,
        pending: &OperationSet,
    ) -> bool {
        let known = self.0.entry((answered.clone(), state)).or_default();
        let is_subset = |subset: &OperationSet, superset: &OperationSet| {
            subset.iter().zip(superset).all(|(a, b)| a & !b == 0)
        };
        if known.iter().any(|subset| is_subset(subset, pending)) {
            return false;
        }
        known.retain(|superset| !is_subset(pending, superset));
        known.push(pending.clone());
        true
    }
}

/// One level of the depth-first search.
struct SearchFrame {
    /// The operations that may be placed next.
    candidates: Vec<usize>,
    tried: usize,
    state: RegisterState,
    /// The operation that led to this state.
    reached_by: Option<usize>,
}

impl CallTimeline {
    /// Returns the operations that may be placed next, which were all called before the first
    /// remaining reply. Unanswered operations come last, because placing them is optional.
    fn candidates(&self, operations: &[ZnodeOperation]) -> Vec<usize> {
        let mut answered = Vec::new();
        let mut pending = Vec::new();
        let mut position = self.next[0];
        while let Some((number, true)) = self.entries.get(position).copied() {
            let list = if operations[number].to == NEVER { &mut pending } else { &mut answered };
            list.push(number);
            position = self.next[position];
        }
        answered.append(&mut pending);
        answered
    }
}

/// Returns whether the operations are linearizable, or `None` if undecided after `steps_max` steps.
pub(super) fn is_linearizable(operations: &[ZnodeOperation], steps_max: usize) -> Option<bool> {
    let mut timeline = CallTimeline::new(operations);
    let mut remaining = operations.iter().filter(|operation| operation.to != NEVER).count();
    let words = operations.len().div_ceil(64);
    let mut placed_answered = vec![0u64; words];
    let mut placed_pending = vec![0u64; words];
    let mut visited = VisitedStates::default();
    let mut steps = 0;
    let first = timeline.candidates(operations);
    let mut stack =
        vec![SearchFrame { candidates: first, tried: 0, state: None, reached_by: None }];

    while remaining > 0 {
        steps += 1;
        // An empty stack means that every order has been ruled out.
        let Some(frame) = stack.last_mut() else { return Some(false) };
        let state = frame.state;
        let Some(number) = frame.candidates.get(frame.tried).copied() else {
            if let Some(number) = stack.pop().and_then(|frame| frame.reached_by) {
                let pending = operations[number].to == NEVER;
                let placed = if pending { &mut placed_pending } else { &mut placed_answered };
                set_bit(placed, number, false);
                timeline.relink(number);
                remaining += usize::from(!pending);
            }
            continue;
        };
        if steps > steps_max {
            return None;
        }

        frame.tried += 1;
        let pending = operations[number].to == NEVER;
        // An unanswered operation may never have arrived, so skip it if it has no effect.
        let next = operations[number].step(state).filter(|next| !pending || *next != state);
        let Some(next) = next else { continue };
        let placed = if pending { &mut placed_pending } else { &mut placed_answered };
        set_bit(placed, number, true);
        if !visited.enter(&placed_answered, next, &placed_pending) {
            let placed = if pending { &mut placed_pending } else { &mut placed_answered };
            set_bit(placed, number, false);
            continue;
        }

        timeline.unlink(number);
        remaining -= usize::from(!pending);
        let candidates = timeline.candidates(operations);
        stack.push(SearchFrame { candidates, tried: 0, state: next, reached_by: Some(number) });
    }
    Some(true)
}
