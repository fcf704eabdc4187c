//! The tables of a life, and what its clients know about their declarations.

use isotherm_client::Timestamp;
use isotherm_jepsen::lives::Counts;
use std::cell::RefCell;
use tokio_util::sync::CancellationToken;

pub const CUSTOMERS: u8 = 3;
/// The events of a customer have this many ids, so that writers meet.
pub const IDS: u8 = 8;
/// Most units of an event. A negative number breaks the constraint, while there is one.
pub const UNITS_MAX: i64 = 9;
/// The name of the count of acknowledged writes.
pub const WRITTEN: &str = "write";

/// The statements that begin a life. Each can be repeated.
pub fn definitions() -> [String; 4] {
    let quotas = Vec::from_iter((0..CUSTOMERS).map(|number| format!("('c{number}', 20)")));
    [
        "CREATE TABLE IF NOT EXISTS checked (id text PRIMARY KEY, units bigint NOT NULL)".to_owned(),
        "CREATE TABLE IF NOT EXISTS quotas (customer text PRIMARY KEY, units bigint NOT NULL)".to_owned(),
        "CREATE TABLE IF NOT EXISTS events (customer text, id text, units bigint NOT NULL, PRIMARY KEY (customer, id))".to_owned(),
        format!("INSERT INTO quotas VALUES {} ON CONFLICT DO NOTHING", quotas.join(", ")),
    ]
}

/// The value of a row of any table.
pub fn row(units: i64) -> String {
    format!(r#"{{"units":{units}}}"#)
}

/// A counter of the events that a statement has created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Counter {
    pub name: String,
    /// Otherwise it has one group.
    pub is_by_customer: bool,
}

/// The most units of a customer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    Quota,
    Constant(i64),
}

/// What holds for certain. Each part is set after its statement has returned, and cleared before the next one begins.
#[derive(Debug, Clone, Default)]
pub struct InForce {
    /// It may be unreadable or dropped, but never wrong.
    pub counter: Option<Counter>,
    /// With a timestamp from which it holds.
    pub bound: Option<(Timestamp, Bound)>,
    /// From this timestamp on, no row of `checked` has negative units.
    pub constraint: Option<Timestamp>,
}

/// What the clients of a life share.
#[derive(Default)]
pub struct Shared {
    pub in_force: RefCell<InForce>,
    pub counts: RefCell<Counts>,
    pub stop: CancellationToken,
}

impl Shared {
    pub fn count(&self, name: &str) {
        *self.counts.borrow_mut().entry(name.to_owned()).or_default() += 1;
    }

    pub fn count_of(&self, name: &str) -> u64 {
        self.counts.borrow().get(name).copied().unwrap_or(0)
    }

    pub fn in_force(&self) -> InForce {
        self.in_force.borrow().clone()
    }
}
