//! What a store has acknowledged, and the comparison with what it contains.

use crate::events::{Event, quota};
use std::collections::BTreeMap;
use std::fmt;

/// The answer to a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The event is stored, and its units are in the counter.
    Counted,
    /// The event is stored as one that would have exceeded the quota.
    Refused,
    /// Its id has no row, or that of another event. This is always wrong.
    Lost,
}

/// What a store contains for one customer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// The value of the counter.
    pub counter: i64,
    /// Number of counted events.
    pub counted: i64,
    /// The sum of their units.
    pub units: i64,
    /// Number of refused events.
    pub refused: i64,
}

/// By the number of the customer.
pub type Usages = BTreeMap<u32, Usage>;

impl Usage {
    /// Adds an event as a correct store does, and returns whether it was counted.
    pub fn record(&mut self, event: &Event) -> bool {
        let fits = self.counter + event.units <= event.quota();
        if fits {
            self.count(event);
        } else {
            self.refused += 1;
        }
        fits
    }

    fn count(&mut self, event: &Event) {
        self.counter += event.units;
        self.counted += 1;
        self.units += event.units;
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { counted, units, refused, .. } = self;
        write!(f, "{counted} counted events of {units} units and {refused} refused events")
    }
}

/// Numbers of answered deliveries.
#[derive(Debug, Clone, Copy, Default)]
pub struct Answers {
    /// New events that were counted.
    pub counted: u64,
    /// New events that were refused.
    pub refused: u64,
    /// Deliveries of events that had an answer.
    pub duplicates: u64,
}

/// What a store must contain according to its answers. Its size depends only on the number of customers.
#[derive(Default)]
pub struct Ledger {
    expected: Usages,
    /// The units of each customer's smallest refused event.
    least_refused: BTreeMap<u32, i64>,
    first_wrong_answer: Option<String>,
    answers: Answers,
}

impl Ledger {
    /// Begins with what the store contains before the load.
    pub fn new(opening: Usages) -> Self {
        Self { expected: opening, ..Self::default() }
    }

    pub(crate) fn enter(&mut self, event: &Event, outcome: Outcome) {
        let usage = self.expected.entry(event.customer).or_default();
        match outcome {
            Outcome::Counted => {
                usage.count(event);
                self.answers.counted += 1;
            }
            Outcome::Refused => {
                usage.refused += 1;
                self.answers.refused += 1;
                let least = self.least_refused.entry(event.customer).or_insert(event.units);
                *least = event.units.min(*least);
            }
            Outcome::Lost => self.note_wrong(event, "has no row with its content"),
        }
    }

    pub(crate) fn enter_duplicate(&mut self, event: &Event, first: Outcome, again: Outcome) {
        self.answers.duplicates += 1;
        if first != again {
            self.note_wrong(event, "got another answer when it was repeated");
        }
    }

    fn note_wrong(&mut self, Event { id, customer, .. }: &Event, what: &str) {
        self.first_wrong_answer
            .get_or_insert_with(|| format!("the event {id} of customer {customer} {what}"));
    }

    /// Fails with the first disagreement between counters, events, quotas and answers.
    pub fn check(&self, stored: &Usages) -> Result<Answers, String> {
        if let Some(wrong) = &self.first_wrong_answer {
            return Err(wrong.clone());
        }
        for &customer in self.expected.keys().chain(stored.keys()) {
            self.check_customer(customer, stored.get(&customer).copied().unwrap_or_default())
                .map_err(|wrong| format!("customer {customer} {wrong}"))?;
        }
        Ok(self.answers)
    }

    fn check_customer(&self, customer: u32, found: Usage) -> Result<(), String> {
        let expected = self.expected.get(&customer).copied().unwrap_or_default();
        let (Usage { counter, units, .. }, quota) = (found, quota(customer));
        if counter != units {
            return Err(format!("has a counter of {counter}, but events of {units} units"));
        }
        if found != expected {
            return Err(format!("has {found} instead of {expected}"));
        }
        if counter > quota {
            return Err(format!("has used {counter} units, above its quota of {quota}"));
        }
        // Counters only rise, so an event that fits now did fit when it was refused.
        match self.least_refused.get(&customer) {
            Some(least) if counter + least <= quota => {
                Err(format!("was refused {least} units, but has used only {counter} of {quota}"))
            }
            _ => Ok(()),
        }
    }
}
