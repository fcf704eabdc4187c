//! Which transactions a recovery reports. Keys with `c` continue on node 1, those with `e` have no copy, and all others
//! are in an intact range with its latest log on node 2.

use super::plan::{InDoubtTransaction, LostPart, Piece, Plan, Survivor};
use super::transactions::{Attempts, lower_times};
use isotherm_proto::internal::{AttemptCopy, AttemptPlace};
use isotherm_types::{ClusterId, Key, KeyRange, NodeId, RangeId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

fn pieces() -> Vec<Piece> {
    let complete_until = Timestamp::from_physical_ms(100);
    let survivor = Some(Survivor { node: NodeId(1), range: RangeId(1), complete_until });
    vec![
        Piece { span: KeyRange::prefix(b"c"), survivor },
        Piece { span: KeyRange::prefix(b"e"), survivor: None },
    ]
}

fn intent(primary: &'static str, key: &'static str) -> AttemptCopy {
    let first_ts = Timestamp::from_physical_ms(50).get() + 1;
    AttemptCopy {
        home: primary.into(),
        first_ts,
        undecided: vec![key.into()],
        ..Default::default()
    }
}

fn record(primary: &'static str, other: &'static str, ms: u64) -> AttemptCopy {
    let (ts, others) = (Timestamp::from_physical_ms(ms).get(), vec![other.into()]);
    AttemptCopy {
        home: primary.into(),
        first_ts: ts,
        commit_ts: ts,
        others,
        has_record: true,
        ..Default::default()
    }
}

/// Each copy is of the same attempt, and comes with the number of its node and range.
fn in_doubt(copies: &[(u64, AttemptCopy)]) -> Vec<InDoubtTransaction> {
    let (pieces, intact) = (pieces(), BTreeMap::from([(RangeId(2), NodeId(2))]));
    let mut attempts = Attempts::new(&pieces, &intact);
    for (node, copy) in copies {
        let place = Some(AttemptPlace { range_id: *node, high: 1, low: 2 });
        attempts.add(NodeId(*node), &AttemptCopy { place, ..copy.clone() });
    }
    attempts.in_doubt()
}

#[track_caller]
fn expect(copies: &[(u64, AttemptCopy)], expected: Option<(LostPart, &'static str)>) {
    let found = in_doubt(copies).pop().map(|found| (found.lost, found.keys));
    assert_eq!(found, expected.map(|(lost, key)| (lost, vec![Key::from(key)])));
}

#[test]
fn intent_with_a_lost_primary_is_reported_unless_the_survivor_has_its_record() {
    let lost = Some((LostPart::Primary, "x"));
    expect(&[(2, intent("e", "x"))], lost);
    expect(&[(2, intent("c", "x"))], lost);
    expect(&[(2, intent("c", "x")), (3, record("c", "x", 60))], lost);
    expect(&[(2, intent("c", "x")), (1, record("c", "x", 60))], None);
    expect(&[(3, intent("c", "x"))], None);
    expect(&[(2, intent("y", "x"))], None);
}

#[test]
fn lost_participant_is_reported_if_it_lacks_the_intent_or_cannot_learn_the_decision() {
    expect(&[(2, record("x", "e", 60))], Some((LostPart::Participant, "e")));
    expect(&[(2, record("x", "c", 200))], Some((LostPart::Participant, "c")));
    expect(&[(1, intent("x", "c"))], Some((LostPart::Participant, "c")));
    expect(&[(2, record("x", "c", 60))], None);
    expect(&[(2, record("x", "c", 200)), (1, intent("x", "c"))], None);
}

#[test]
fn survivor_is_complete_only_until_its_first_intent_in_doubt() {
    let mut pieces = pieces();
    lower_times(&mut pieces, &in_doubt(&[(1, intent("e", "c"))]));
    assert_eq!(pieces[0].survivor.map(|survivor| survivor.complete_until.physical_ms()), Some(50));
}

#[test]
fn transactions_are_in_the_file_of_a_plan_but_not_in_its_id() {
    let plan = Plan {
        cluster: ClusterId(7),
        follows: 0,
        lost: BTreeSet::new(),
        pieces: pieces(),
        damaged: BTreeSet::new(),
        transactions: in_doubt(&[(2, intent("e", "x"))]),
        omits_transactions: true,
    };
    let without = Plan { transactions: Vec::new(), omits_transactions: false, ..plan.clone() };
    assert_eq!((without.id(), without.check_includes(&plan)), (plan.id(), Ok(())));
    assert_eq!(Plan::from_json(plan.to_json().as_bytes()), Ok(plan));
}
