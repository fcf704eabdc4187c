//! Checkers: pure functions from a history to a verdict. The tests of each checker include histories
//! that it must reject.

mod abuse;
mod balances;
mod bank;
mod comments;
mod commits;
mod counter;
mod dashboard;
mod dependencies;
mod expiry;
mod joins;
mod ledger;
mod lists;
mod pipeline;
mod quotas;
mod reading;
mod redis;
mod register;
mod reinsert;
mod replay;
mod set;
mod skew;
mod subset;
mod sums;
mod tallies;
#[cfg(test)]
pub(crate) mod testing;
mod timeline;
mod totals;

use crate::history::Event;
use crate::operation::{Operation, pair};
use crate::workload::Workload;

/// Result of checking a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The history shows no violation of a guarantee.
    Valid,
    /// The history shows a violation, described here.
    Invalid(String),
    /// The checker could not decide, for this reason. The history does not pass.
    Undecided(String),
}

impl Verdict {
    /// Whether the history passed.
    pub fn is_valid(&self) -> bool {
        *self == Verdict::Valid
    }

    /// Why the history did not pass.
    pub fn reason(&self) -> Option<&str> {
        match self {
            Verdict::Valid => None,
            Verdict::Invalid(reason) | Verdict::Undecided(reason) => Some(reason),
        }
    }

    /// The same verdict with another reason.
    fn map(self, with: impl FnOnce(String) -> String) -> Self {
        match self {
            Verdict::Valid => Verdict::Valid,
            Verdict::Invalid(reason) => Verdict::Invalid(with(reason)),
            Verdict::Undecided(reason) => Verdict::Undecided(with(reason)),
        }
    }
}

/// A reason alone describes a violation.
impl From<String> for Verdict {
    fn from(reason: String) -> Self {
        Verdict::Invalid(reason)
    }
}

impl From<&str> for Verdict {
    fn from(reason: &str) -> Self {
        Verdict::Invalid(reason.to_owned())
    }
}

/// Checks the history of a run of `workload`.
pub fn check(workload: Workload, events: &[Event]) -> Verdict {
    match pair(events) {
        Ok(operations) => check_operations(workload, &operations),
        Err(reason) => Verdict::Invalid(format!("malformed history: {reason}")),
    }
}

/// Checks operations, which must be ordered by invocation.
pub fn check_operations(workload: Workload, operations: &[Operation]) -> Verdict {
    if operations.is_empty() {
        return Verdict::Invalid("the history is empty".to_owned());
    }
    match workload {
        Workload::Register | Workload::RedisRegister => register::check(operations),
        Workload::Set => set::check(operations),
        Workload::Reinsert => reinsert::check(operations),
        Workload::Abuse => abuse::check(operations),
        Workload::Counter | Workload::Churn | Workload::RedisCounter => counter::check(operations),
        Workload::Comments | Workload::Append => comments::check(operations),
        Workload::Sums => sums::check(operations),
        Workload::Bank | Workload::RedisBank => bank::check(operations),
        Workload::RedisPipeline => pipeline::check(operations),
        Workload::Dashboard => dashboard::check(operations),
        Workload::Quotas => quotas::check(operations),
        Workload::Redis => redis::check(operations),
        Workload::Skew => skew::check(operations).err().unwrap_or(Verdict::Valid),
        Workload::Ledger => ledger::check(operations).err().unwrap_or(Verdict::Valid),
        Workload::Lists => lists::check(operations).err().unwrap_or(Verdict::Valid),
        Workload::Expiry => expiry::check(operations).err().unwrap_or(Verdict::Valid),
    }
}
