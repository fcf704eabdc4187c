//! The orders of steps for which the commit protocol has a rule. Each runs with the rule, and with the fault switch that
//! breaks it. The keys `a`, `b` and `c` are in different ranges, and the first key of a transaction names its primary range.

use super::cluster::{Cluster, RETENTION_MS};
use super::node::{Node, Response, clean_up, recover};
use crate::Finished;
use isotherm_rangestate::ops::{Add, Check, Expected, Op, OpResult, Put, SetExpiry};
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::request::Write;
use isotherm_types::{Expiry, Fault};

/// What users see with the rule, and without it.
fn with_and_without(fault: Fault, scenario: impl Fn(&mut Cluster) -> String) -> [String; 2] {
    [None, Some(fault)].map(|fault| scenario(&mut Cluster::new(fault)))
}

fn put(key: &'static str, value: &'static str) -> Op {
    Write::put(key, value).into()
}

fn put_for_5_ms(key: &'static str, value: &'static str) -> Op {
    Op::Put(Put { key: key.into(), value: value.into(), expiry: Some(Expiry::AfterMs(5)) })
}

fn incr(key: &'static str, by: i64) -> Op {
    Write::incr(key, by).into()
}

fn debit(key: &'static str, amount: i64) -> Op {
    Op::Add(Add { key: key.into(), by: -amount, min: Some(0), max: None, expiry: None })
}

fn absent(key: &'static str) -> Op {
    Op::Check(Check { key: key.into(), expected: Expected::Absent })
}

/// A new transaction whose next step is its Commit.
fn prepared(cluster: &mut Cluster, ops: Vec<Op>) -> Node {
    let transaction = cluster.transaction(ops);
    let mut node = Node::coordinating(cluster, &transaction);
    node.pass_until(cluster, "Commit");
    node
}

fn both_counters() -> Vec<Op> {
    vec![incr("a", 1), incr("b", 1)]
}

/// Lets `ms` pass. The range of `a` then forgets old results, which takes a write.
fn age_primary(cluster: &mut Cluster, ms: u64) {
    cluster.wait(ms);
    cluster.write(Write::delete("another").into()).unwrap();
}

fn final_rows(cluster: &mut Cluster) -> String {
    clean_up(cluster);
    cluster.rows()
}

/// Describes a response. For a commit it shows only the sums.
fn show(response: Response) -> String {
    let sum = |result: OpResult| match result {
        OpResult::Incr { value } => Some(value),
        _ => None,
    };
    match response {
        Ok(Finished::Committed { results, .. }) => {
            format!("committed {:?}", results.into_iter().filter_map(sum).collect::<Vec<_>>())
        }
        Ok(Finished::GuardFailed(failure, _)) => format!("{:?}", failure.reason),
        Err(error) => format!("{:?}", error.code()),
    }
}

/// Finishes a transaction. Returns its response and the final rows.
fn ending(cluster: &mut Cluster, node: Node) -> String {
    let response = show(node.finish(cluster).unwrap());
    format!("{response}: {}", final_rows(cluster))
}

#[test]
fn duplicate_of_a_blocked_commit_fails_after_its_intents_are_removed() {
    let seen = with_and_without(Fault::AbortWithoutPrimary, |cluster| {
        let older = prepared(cluster, vec![incr("c", 1), absent("a")]);
        let mut node = prepared(cluster, both_counters());
        let commit = node.duplicate(0);
        // The Commit yields, and the coordinator ends before its second attempt.
        node.pass_until(cluster, "Prepare");
        drop(node);
        older.finish(cluster);
        cluster.step(commit);
        final_rows(cluster)
    });
    assert_eq!(seen, ["c=1", "a=1 c=1"]);
}

#[test]
fn delayed_commit_fails_before_and_after_its_aborted_record_is_deleted() {
    let seen = with_and_without(Fault::NoTimeLimit, |cluster| {
        let commit = prepared(cluster, both_counters()).duplicate(0);
        recover(cluster);
        // This one tries to delete the record too early.
        recover(cluster);
        cluster.step(commit.clone());
        assert_eq!(final_rows(cluster), "");
        cluster.step(commit);
        final_rows(cluster)
    });
    assert_eq!(seen, ["", "a=1"]);
}

#[test]
fn duplicate_prepare_after_resolve_is_not_executed() {
    let seen = with_and_without(Fault::ResolveLatePrepare, |cluster| {
        let transaction = cluster.transaction(both_counters());
        let mut node = Node::coordinating(cluster, &transaction);
        let prepare = node.duplicate(0);
        node.pass_until(cluster, "Forget");
        cluster.step(prepare);
        final_rows(cluster)
    });
    assert_eq!(seen, ["a=1 b=1", "a=1 b=2"]);
}

#[test]
fn participant_that_was_away_for_an_hour_still_commits() {
    let seen = with_and_without(Fault::ForgetUnconfirmed, |cluster| {
        let mut node = prepared(cluster, both_counters());
        node.pass_until(cluster, "Resolve");
        while !node.calls.is_empty() {
            node.time_out(0);
        }
        node.finish(cluster);
        age_primary(cluster, 3_600_000);
        let mut at_primary = cluster.abandoned(cluster.now());
        at_primary.undecided.clear();
        let mut resolver = Node::resolving(cluster, at_primary);
        while !resolver.calls.is_empty() {
            resolver.time_out(0);
        }
        resolver.finish(cluster);
        final_rows(cluster)
    });
    assert_eq!(seen, ["a=1 b=1", "a=1"]);
}

#[test]
fn retry_of_a_transfer_that_emptied_the_account_reports_the_commit() {
    let seen = with_and_without(Fault::UnsettledFailure, |cluster| {
        cluster.write(put("b", "10")).unwrap();
        let transfer = cluster.transaction(vec![incr("a", 10), debit("b", 10)]);
        Node::coordinating(cluster, &transfer).finish(cluster);
        let retry = Node::coordinating(cluster, &transfer);
        ending(cluster, retry)
    });
    assert_eq!(seen, ["committed [10, 0]: a=10 b=0", "BelowMin: a=10 b=0"]);
}

#[test]
fn coordinator_that_pauses_until_its_record_is_deleted_commits_once() {
    for (pause_ms, expected) in
        [(1, "committed [1, 1]: a=1 b=1"), (RETENTION_MS, "Indeterminate: a=1 b=1")]
    {
        let seen = with_and_without(Fault::MissingRecordAborts, |cluster| {
            let mut node = prepared(cluster, both_counters());
            cluster.step(node.duplicate(0));
            clean_up(cluster);
            age_primary(cluster, pause_ms);
            ending(cluster, node)
        });
        assert_eq!(seen, [expected, "committed [2, 2]: a=2 b=2"]);
    }
}

#[test]
fn plain_increment_respects_the_minimum_of_a_prepared_debit() {
    let seen = with_and_without(Fault::IncrIgnoresBounds, |cluster| {
        cluster.write(put("b", "10")).unwrap();
        let node = prepared(cluster, vec![incr("a", 8), debit("b", 8)]);
        cluster.write(incr("b", -2)).expect("the debit leaves enough for it");
        cluster.write(incr("b", -1));
        ending(cluster, node)
    });
    assert_eq!(seen, ["committed [8, 0]: a=8 b=0", "committed [8, -1]: a=8 b=-1"]);
}

#[test]
fn only_the_older_of_two_transactions_that_check_each_others_key_commits() {
    let seen = with_and_without(Fault::CheckWithoutIntent, |cluster| {
        let mut older = prepared(cluster, vec![put("a", "1"), absent("b")]);
        let mut younger = prepared(cluster, vec![put("b", "1"), absent("a")]);
        older.pass(cluster);
        younger.pass_until(cluster, "Prepare");
        assert_eq!(show(older.finish(cluster).unwrap()), "committed []");
        ending(cluster, younger)
    });
    assert_eq!(seen, ["Exists: a=1", "committed []: a=1 b=1"]);
}

#[test]
fn commit_fails_from_the_deadline_of_a_guarded_row_on() {
    let seen = with_and_without(Fault::CommitAfterExpiry, |cluster| {
        cluster.write(put_for_5_ms("b", "10")).unwrap();
        let node = prepared(cluster, vec![incr("a", 8), debit("b", 8)]);
        cluster.wait(5);
        ending(cluster, node)
    });
    assert_eq!(seen, ["BelowMin: ", "committed [8, -8]: a=8 b=-8"]);
}

#[test]
fn sweep_spares_a_row_whose_renewal_is_committed_but_not_resolved() {
    let seen = with_and_without(Fault::SweepIgnoresIntents, |cluster| {
        cluster.write(put_for_5_ms("b", "1")).unwrap();
        let renewal = SetExpiry { key: "b".into(), expiry: Some(Expiry::AfterMs(3_600_000)) };
        let mut node = prepared(cluster, vec![incr("a", 1), Op::SetExpiry(renewal)]);
        node.pass_until(cluster, "Resolve");
        cluster.wait(10);
        cluster.step(TxnStep::Sweep { keys: vec!["b".into()] });
        ending(cluster, node)
    });
    assert_eq!(seen, ["committed [1]: a=1 b=1", "committed [1]: a=1"]);
}

#[test]
fn guard_holds_when_a_ttl_happens_to_keep_the_deadline_at_the_commit() {
    let cluster = &mut Cluster::new(None);
    let ts = cluster.write(put_for_5_ms("b", "10")).unwrap().ts;
    let renewal = Op::SetExpiry(SetExpiry { key: "b".into(), expiry: Some(Expiry::AfterMs(4)) });
    let removal = Op::from(Write::RemoveVersion { key: "b".into(), ts });
    let node = prepared(cluster, vec![incr("a", 8), renewal, removal, debit("b", 8)]);
    cluster.wait(1);
    assert_eq!(ending(cluster, node), "committed [8, 2]: a=8");
}

/// Drops the coordinator of a transfer from `a` and `c` to `b` after it has sent `steps` steps, recovers, and repeats the
/// request.
/// Returns whether the coordinator had more to send.
fn drop_coordinator(
    cluster: &mut Cluster,
    (from_a, from_c): (i64, i64),
    steps: usize,
    is_reversed: bool,
) -> bool {
    const BEFORE: &str = "a=5 b=5 c=5";
    let case = format!("debits {from_a} and {from_c}, {steps} steps, reversed: {is_reversed}");
    let (response, after) = match from_a.max(from_c) {
        5 => ("committed [0, 15, 0]", "a=0 b=15 c=0"),
        _ => ("BelowMin", BEFORE),
    };
    for key in ["a", "b", "c"] {
        cluster.write(put(key, "5")).unwrap();
    }
    let transfer = cluster.transaction(vec![
        debit("a", from_a),
        incr("b", from_a + from_c),
        debit("c", from_c),
    ]);
    let (mut node, mut expected) = (Node::coordinating(cluster, &transfer), BEFORE);
    for _ in 0..steps {
        if is_reversed {
            node.calls.reverse();
        }
        if matches!(node.pass(cluster), TxnStep::Commit { .. }) {
            expected = after;
        }
    }
    let under_way: Vec<TxnStep> = node.calls.iter().map(|call| call.step.clone()).collect();
    drop(node);
    recover(cluster);
    assert_eq!(cluster.rows(), expected, "{case}");
    for step in &under_way {
        cluster.step(step.clone());
    }
    assert_eq!(final_rows(cluster), expected, "{case}");
    let retry = Node::coordinating(cluster, &transfer);
    assert_eq!(ending(cluster, retry), format!("{response}: {after}"), "{case}");
    !under_way.is_empty()
}

#[test]
fn transaction_is_atomic_and_repeatable_wherever_its_coordinator_ends() {
    let mut cluster = Cluster::new(None);
    // It commits, fails at the primary range, or fails in a Prepare, which then needs no Resolve.
    for (debits, all_steps) in [((5, 5), 5), ((6, 5), 5), ((5, 6), 4)] {
        for is_reversed in [false, true] {
            for steps in 0..=all_steps {
                let had_more = drop_coordinator(&mut cluster, debits, steps, is_reversed);
                assert_eq!(had_more, steps < all_steps, "{debits:?} after {steps} steps");
            }
        }
    }
}
