//! A request and its repetition, of which only one has a coordinator. The keys `a`, `b` and `c` begin in different ranges.

use super::cluster::Cluster;
use super::node::{Node, Response, clean_up};
use crate::{Finished, Transaction};
use isotherm_proto::internal::error::Code;
use isotherm_rangestate::command::WriteReply;
use isotherm_rangestate::ops::{Check, Expected, Op, OpResult};
use isotherm_types::TRANSACTION_SEQ;
use isotherm_types::request::Write;

/// A usage event with an id from its caller.
fn event(cluster: &mut Cluster, counter: &'static str, key: &'static str) -> Transaction {
    let absent = Op::Check(Check { key: key.into(), expected: Expected::Absent });
    let ops = vec![Write::incr(counter, 1).into(), absent, Write::put(key, "row").into()];
    let mut transaction = cluster.transaction(ops);
    transaction.request.seq = TRANSACTION_SEQ;
    transaction
}

fn alone(cluster: &mut Cluster, transaction: &Transaction) -> Option<Response> {
    let WriteReply::Done(mut outcome) = cluster.step(transaction.lone_commit()) else {
        panic!("it was refused")
    };
    let OpResult::Txn(reply) = outcome.results.remove(0) else { panic!("{outcome:?}") };
    transaction.finished_by(*reply)
}

fn coordinated(cluster: &mut Cluster, transaction: &Transaction) -> Finished {
    Node::coordinating(cluster, transaction).finish(cluster).unwrap().unwrap()
}

fn results(finished: &Finished) -> &[OpResult] {
    let Finished::Committed { results, .. } = finished else { panic!("{finished:?}") };
    results
}

#[test]
fn repetition_after_a_split_gets_the_outcome_of_the_lone_commit() {
    let cluster = &mut Cluster::new(None);
    let transaction = event(cluster, "a", "ax");
    let first = alone(cluster, &transaction).unwrap().unwrap();
    assert_eq!(results(&first), [OpResult::Incr { value: 1 }, OpResult::Checked, OpResult::Put]);
    assert_eq!(alone(cluster, &transaction).unwrap().unwrap(), first);
    cluster.split_or_merge_at(&"ax".into());
    assert_eq!(coordinated(cluster, &transaction), first);
    clean_up(cluster);
    assert_eq!(cluster.rows(), "a=1 ax=row");
}

#[test]
fn repetition_after_a_merge_gets_the_outcome_of_the_coordinator() {
    let cluster = &mut Cluster::new(None);
    let transaction = event(cluster, "a", "b");
    let first = coordinated(cluster, &transaction);
    cluster.split_or_merge_at(&"b".into());
    assert_eq!(alone(cluster, &transaction).unwrap().unwrap(), first);
    let other = Transaction { request: transaction.request, ..event(cluster, "a", "bx") };
    assert_eq!(alone(cluster, &other).unwrap().unwrap_err().code(), Code::Invalid);
    assert_eq!(cluster.rows(), "a=1 b=row");
}

#[test]
fn results_of_absorbed_intents_need_a_coordinator() {
    let cluster = &mut Cluster::new(None);
    let transaction =
        cluster.transaction(vec![Write::incr("a", 1).into(), Write::incr("b", 2).into()]);
    Node::coordinating(cluster, &transaction).pass_until(cluster, "Resolve");
    cluster.split_or_merge_at(&"b".into());
    assert!(alone(cluster, &transaction).is_none());
    let sums = [1, 2].map(|value| OpResult::Incr { value });
    assert_eq!(results(&coordinated(cluster, &transaction)), sums);
    clean_up(cluster);
    assert_eq!(cluster.rows(), "a=1 b=2");
}

#[test]
fn event_leaves_its_outcome_and_its_sum_in_the_primary_and_nothing_elsewhere() {
    let cluster = &mut Cluster::new(None);
    let (within, across) = (event(cluster, "a", "ax"), event(cluster, "b", "c"));
    alone(cluster, &within).unwrap().unwrap();
    coordinated(cluster, &across);
    assert_eq!([b"a", b"b", b"c"].map(|key| cluster.range_of(key).sessions.count()), [2, 2, 0]);
}
