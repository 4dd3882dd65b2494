use proptest::prelude::*;

use super::{Operation, RegOp, RegRet, Register, Verdict, check, reference};

const BUDGET: usize = 100_000;

fn op(called: u64, returned: u64, op: RegOp, result: RegRet) -> Operation {
    Operation { called, returned: Some((returned, result)), op }
}

fn unknown(called: u64, op: RegOp) -> Operation {
    Operation { called, returned: None, op }
}

const fn found(value: u64, modified: u64, at: u64) -> RegRet {
    RegRet::Found { value, modified, at }
}

const fn done(at: u64) -> RegRet {
    RegRet::Done { at, before: None }
}

#[test]
fn stale_read_is_a_violation() {
    let mut history = vec![
        op(0, 1, RegOp::Set(1), done(1)),
        op(2, 3, RegOp::Set(2), done(2)),
        op(4, 5, RegOp::Read, found(1, 1, 1)),
    ];
    assert_eq!(check(&history, BUDGET), Verdict::Violated);
    history[2].called = 1;
    assert_eq!(check(&history, BUDGET), Verdict::Linearizable);
}

#[test]
fn unknown_write_may_or_may_not_take_effect() {
    let write = unknown(0, RegOp::Set(7));
    let absent = op(5, 6, RegOp::Read, found(0, 0, 3));
    let present = op(7, 8, RegOp::Read, found(7, 4, 4));
    assert_eq!(check(&[write, absent], BUDGET), Verdict::Linearizable);
    assert_eq!(check(&[write, present], BUDGET), Verdict::Linearizable);
    assert_eq!(check(&[write, absent, present], BUDGET), Verdict::Linearizable);
    let absent_again = op(9, 10, RegOp::Read, found(0, 0, 5));
    assert_eq!(check(&[write, present, absent_again], BUDGET), Verdict::Violated);
}

#[test]
fn concurrent_creates_cannot_both_succeed() {
    let history = [op(0, 9, RegOp::Create(1), done(1)), op(0, 9, RegOp::Create(2), done(2))];
    assert_eq!(check(&history, BUDGET), Verdict::Violated);
    let history = [
        op(0, 9, RegOp::Create(1), done(1)),
        op(0, 9, RegOp::Create(2), RegRet::ConditionFailed { at: 1 }),
    ];
    assert_eq!(check(&history, BUDGET), Verdict::Linearizable);
}

#[test]
fn lost_write_is_a_violation() {
    let history = [op(0, 1, RegOp::Set(1), done(1)), op(2, 3, RegOp::Read, found(0, 0, 1))];
    assert_eq!(check(&history, BUDGET), Verdict::Violated);
}

#[test]
fn wrong_compare_and_swap_result_is_a_violation() {
    let base = op(0, 1, RegOp::Set(1), done(1));
    let swap = |old| op(2, 3, RegOp::SwapValue(old, 9), done(2));
    assert_eq!(check(&[base, swap(1)], BUDGET), Verdict::Linearizable);
    assert_eq!(check(&[base, swap(5)], BUDGET), Verdict::Violated);
    let failed_swap = op(2, 3, RegOp::SwapValue(1, 9), RegRet::ConditionFailed { at: 1 });
    assert_eq!(check(&[base, failed_swap], BUDGET), Verdict::Violated);
}

#[test]
fn read_must_return_the_index_of_the_write() {
    let history = [op(0, 1, RegOp::Set(1), done(4)), op(2, 3, RegOp::Read, found(1, 5, 6))];
    assert_eq!(check(&history, BUDGET), Verdict::Violated);
}

#[test]
fn long_history_with_unknown_writes_fits_the_budget() {
    let mut history = Vec::new();
    for i in 1..=1000u64 {
        history.push(op(10 * i, 10 * i + 25, RegOp::Set(i), done(i)));
        if i % 10 == 0 {
            history.push(unknown(10 * i, RegOp::Set(100_000 + i)));
        }
    }
    assert_eq!(check(&history, BUDGET), Verdict::Linearizable);
}

/// Tries every order of every subset that contains all completed operations.
fn brute_force(history: &[Operation], used: &mut Vec<bool>, register: &Register) -> bool {
    let open =
        |used: &[bool]| (0..history.len()).any(|i| !used[i] && history[i].returned.is_some());
    if !open(used) {
        return true;
    }
    let horizon = (0..history.len())
        .filter(|i| !used[*i])
        .filter_map(|i| history[i].returned.map(|r| r.0))
        .min()
        .unwrap_or(u64::MAX);
    for i in 0..history.len() {
        if used[i] || history[i].called > horizon {
            continue;
        }
        used[i] = true;
        let mut nexts = steps(register, &history[i]).into_iter();
        if nexts.any(|next| brute_force(history, used, &next)) {
            return true;
        }
        used[i] = false;
    }
    false
}

/// The registers that an operation may lead to. A write of unknown outcome may have any index.
fn steps(register: &Register, operation: &Operation) -> Vec<Register> {
    if operation.returned.is_some() {
        return register.step(operation).into_iter().collect();
    }
    // No result in a test has a higher index.
    let indexes = register.min_index + 1..=register.min_index.max(6) + 1;
    let at = |at| Operation {
        returned: Some((u64::MAX, RegRet::Done { at, before: None })),
        ..*operation
    };
    indexes.filter_map(|index| register.step(&at(index))).collect()
}

/// An operation of a history of at most `MAX_OPS`. `with_unique_values` later gives each write its
/// value.
fn operation() -> impl Strategy<Value = Operation> {
    let op = prop_oneof![
        Just(RegOp::Read),
        Just(RegOp::Set(0)),
        Just(RegOp::Create(0)),
        (1..=MAX_OPS).prop_map(|old| RegOp::SwapValue(old, 0)),
        (1u64..6).prop_map(|index| RegOp::SwapIndex(index, 0)),
        Just(RegOp::Delete),
    ];
    (op, 0u64..12, 1u64..8, 0u8..6, 0..=MAX_OPS, 0u64..6, 0u64..6).prop_map(
        |(op, called, length, kind, value, index, at)| {
            let modified = if value == 0 { 0 } else { index };
            let result = match (op, kind) {
                (_, 0) => None,
                (RegOp::Read, _) => Some(found(value, modified, at)),
                (_, 1) => Some(RegRet::ConditionFailed { at }),
                (_, 2) => Some(RegRet::Done { at, before: Some(value) }),
                _ => Some(done(at)),
            };
            Operation { called, returned: result.map(|a| (called + length, a)), op }
        },
    )
}

const MAX_OPS: u64 = 6;

/// Gives each write its own value.
fn with_unique_values(history: Vec<Operation>) -> Vec<Operation> {
    let with = |(number, o): (usize, Operation)| {
        let value = number as u64 + 1;
        let op = match o.op {
            RegOp::Set(_) => RegOp::Set(value),
            RegOp::Create(_) => RegOp::Create(value),
            RegOp::SwapValue(old, _) => RegOp::SwapValue(old, value),
            RegOp::SwapIndex(index, _) => RegOp::SwapIndex(index, value),
            other => other,
        };
        Operation { op, ..o }
    };
    history.into_iter().enumerate().map(with).collect()
}

/// Runs the operations on a real register. They take effect one after the other, each at a random
/// moment between its call and its return.
fn execute(ops: Vec<(Operation, u64)>) -> Vec<Operation> {
    let mut order: Vec<(u64, Operation)> = ops
        .into_iter()
        .map(|(o, when)| (when + 12, Operation { called: when + 12 - o.called, ..o }))
        .collect();
    order.sort_by_key(|o| o.0);
    let moments: Vec<u64> = order.iter().map(|o| o.0).collect();
    let operations = with_unique_values(order.into_iter().map(|o| o.1).collect());
    let mut value = 0u64;
    let mut modified = 0u64;
    let mut index = 0u64;
    let mut history = Vec::new();
    for (when, o) in moments.into_iter().zip(operations) {
        let new = match o.op {
            RegOp::Read => None,
            RegOp::Set(v) => Some(v),
            RegOp::Create(v) => (value == 0).then_some(v),
            RegOp::SwapValue(old, v) => (value == old && old != 0).then_some(v),
            RegOp::SwapIndex(i, v) => (value != 0 && modified == i).then_some(v),
            RegOp::Delete => (value != 0).then_some(0),
        };
        let result = if let Some(new) = new {
            index += 1;
            let before = Some(std::mem::replace(&mut value, new));
            modified = index;
            RegRet::Done { at: index, before }
        } else if o.op == RegOp::Read {
            found(value, if value == 0 { 0 } else { modified }, index)
        } else {
            RegRet::ConditionFailed { at: index }
        };
        let returned = o.returned.map(|(r, _)| (when + r % 20, result));
        history.push(Operation { returned, ..o });
    }
    history
}

/// The checker gives the same verdict as trying every order, and as stateright.
fn assert_agreement(history: &[Operation]) -> Result<(), TestCaseError> {
    let found = check(history, BUDGET) == Verdict::Linearizable;
    let order = brute_force(history, &mut vec![false; history.len()], &Register::absent());
    prop_assert_eq!(found, order, "brute force disagrees");
    prop_assert_eq!(found, reference::is_linearizable(history), "stateright disagrees");
    Ok(())
}

/// Two comparisons with the index of an unseen write cannot contradict each other.
#[test]
fn unknown_write_has_one_consistent_index() {
    let write = unknown(0, RegOp::Set(7));
    let failed_swap = op(1, 2, RegOp::SwapIndex(1, 8), RegRet::ConditionFailed { at: 3 });
    let swapped = |index| op(3, 4, RegOp::SwapIndex(index, 9), done(4));
    assert_eq!(check(&[write, failed_swap, swapped(2)], BUDGET), Verdict::Linearizable);
    assert_eq!(check(&[write, failed_swap, swapped(1)], BUDGET), Verdict::Violated);
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        // The default profile would take a minute for all cases.
        cases: if cfg!(debug_assertions) { 250 } else { 4000 },
        ..ProptestConfig::default()
    })]

    #[test]
    fn checker_agrees_with_brute_force(
        history in prop::collection::vec(operation(), 0..=MAX_OPS as usize),
    ) {
        assert_agreement(&with_unique_values(history))?;
    }

    #[test]
    fn checker_accepts_valid_histories(
        ops in prop::collection::vec((operation(), 0u64..300), 1..100),
    ) {
        prop_assert_eq!(check(&execute(ops), BUDGET), Verdict::Linearizable);
    }

    #[test]
    fn stateright_accepts_valid_histories(
        ops in prop::collection::vec((operation(), 0u64..200), 1..30),
    ) {
        prop_assert!(reference::is_linearizable(&execute(ops)));
    }

    /// Changes one result of a real register. The checker must still agree with brute force.
    /// Most of these histories are subtle violations.
    #[test]
    fn checker_agrees_with_brute_force_when_one_result_is_wrong(
        ops in prop::collection::vec((operation(), 0u64..20), 1..=MAX_OPS as usize),
        which in 0usize..6,
        wrong in operation(),
    ) {
        let mut history = execute(ops);
        let at = which % history.len();
        if let (Some((when, _)), Some((_, result))) = (history[at].returned, wrong.returned) {
            history[at].returned = Some((when, result));
        }
        assert_agreement(&history)?;
    }
}
