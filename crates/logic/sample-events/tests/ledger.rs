//! The generator and the check, against a store in memory that can be made to fail.

#![allow(clippy::unwrap_used)]

use isotherm_sample_events::{Event, Events, Ledger, MONTH, Mix, Outcome, Sender, Usage, Usages};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
struct Store {
    usages: Usages,
    is_counted: BTreeMap<String, bool>,
}

impl Store {
    fn usage(&mut self, event: &Event) -> &mut Usage {
        self.usages.entry(event.customer).or_default()
    }

    fn record(&mut self, event: &Event) -> Outcome {
        let usage = self.usages.entry(event.customer).or_default();
        match self.is_counted.entry(event.id.clone()).or_insert_with(|| usage.record(event)) {
            true => Outcome::Counted,
            false => Outcome::Refused,
        }
    }
}

/// Makes 5,000 deliveries, of which `answer` can leave some without an answer.
fn run(
    mix: Mix,
    mut answer: impl FnMut(&mut Store, &Event) -> Option<Outcome>,
) -> (Ledger, Usages) {
    let (mut store, mut ledger) = (Store::default(), Ledger::default());
    let (mut sender, mut deliveries) = (Sender::new(mix, 1, 0), 0);
    while deliveries < 5000 || sender.is_waiting() {
        deliveries += 1;
        if let Some(outcome) = answer(&mut store, sender.begin()) {
            sender.acknowledge(outcome, &mut ledger);
        }
    }
    (ledger, store.usages)
}

#[track_caller]
fn assert_fails(mix: Mix, why: &str, answer: fn(&mut Store, &Event) -> Outcome) {
    let (ledger, stored) = run(mix, |store, event| Some(answer(store, event)));
    let wrong = ledger.check(&stored).unwrap_err();
    assert!(wrong.contains(why), "{wrong}");
}

#[test]
fn correct_store_passes_with_the_shares_of_the_mix() {
    let mix = Mix { customers: 200, duplicate_percent: 20, refused_percent: 10 };
    let (ledger, stored) = run(mix, |store, event| Some(store.record(event)));
    let answers = ledger.check(&stored).unwrap();
    assert!((900..1100).contains(&answers.duplicates), "{answers:?}");
    assert!((330..470).contains(&answers.refused), "{answers:?}");
    assert_eq!(answers.counted + answers.refused + answers.duplicates, 5000);
}

#[test]
fn lost_requests_and_responses_keep_the_check_exact() {
    let mut attempt = 0;
    let (ledger, stored) = run(Mix::DEFAULT, |store, event| {
        attempt += 1;
        let outcome = (attempt % 7 != 0).then(|| store.record(event));
        outcome.filter(|_| attempt % 5 != 0)
    });
    ledger.check(&stored).unwrap();
}

#[test]
fn check_finds_every_kind_of_wrong_content() {
    let (ledger, stored) = run(Mix::DEFAULT, |store, event| Some(store.record(event)));
    let right = stored[&1];
    for (customer, usage, why) in [
        (1, Some(Usage { counter: right.counter + 1, ..right }), "has a counter of"),
        (1, Some(Usage { counter: 1, units: 1, ..right }), "of 1 units"),
        (1, Some(Usage { counted: 1, ..right }), "has 1 counted events"),
        (1, Some(Usage { refused: 1, ..right }), "and 1 refused events instead"),
        (1, None, "has 0 counted events"),
        (9999, Some(right), "instead of 0 counted events"),
    ] {
        let mut stored = stored.clone();
        stored.remove(&customer);
        stored.extend(usage.map(|usage| (customer, usage)));
        let wrong = ledger.check(&stored).unwrap_err();
        assert!(wrong.contains(why), "{wrong}");
    }
}

#[test]
fn check_finds_wrong_handling_of_ids() {
    let mix = Mix { refused_percent: 0, ..Mix::DEFAULT };
    assert_fails(mix, "instead of", |store, event| {
        store.is_counted.clear();
        store.record(event)
    });
    assert_fails(mix, "another answer", |store, event| {
        if store.is_counted.contains_key(&event.id) {
            Outcome::Refused
        } else {
            store.record(event)
        }
    });
    assert_fails(mix, "has no row", |_, _| Outcome::Lost);
}

#[test]
fn check_finds_wrong_handling_of_quotas() {
    let mix = Mix { duplicate_percent: 0, ..Mix::DEFAULT };
    assert_fails(mix, "above its quota", |store, event| {
        store.usage(event).record(&Event { customer: 1, ..event.clone() });
        Outcome::Counted
    });
    assert_fails(mix, "but has used only 0", |store, event| {
        store.usage(event).refused += 1;
        Outcome::Refused
    });
}

#[test]
fn seed_repeats_the_choices_but_not_the_ids() {
    let [one, other] = [1, 1].map(|seed| Events::new(Mix::DEFAULT, seed).generate());
    assert_eq!((one.customer, one.units), (other.customer, other.units));
    assert_ne!(one.id, other.id);
    assert_eq!(one.id.split('-').map(str::len).collect::<Vec<_>>(), [8, 4, 4, 4, 12]);
    assert!(one.time.starts_with(MONTH), "{one:?}");
}

#[test]
fn events_have_exactly_the_customers_of_the_mix() {
    for customers in [2, 100, 101, 102] {
        let mut events = Events::new(Mix { customers, ..Mix::DEFAULT }, 1);
        let seen: BTreeSet<u32> = (0..10_000).map(|_| events.generate().customer).collect();
        assert_eq!(seen, (0..customers).collect());
    }
}

#[test]
fn boundaries_give_similar_loads() {
    for parts in [4, 6] {
        let (boundaries, mut loads) = (Mix::DEFAULT.boundaries(parts), vec![0; parts]);
        let mut events = Events::new(Mix::DEFAULT, 1);
        for _ in 0..parts * 2000 {
            let customer = events.generate().customer;
            loads[boundaries.partition_point(|first| *first <= customer)] += 1;
        }
        assert!(loads.iter().all(|load| (1700..2300).contains(load)), "{loads:?}");
    }
}
