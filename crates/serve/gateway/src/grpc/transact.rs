//! Conversion of transactions and of their outcomes.

use super::call::Malformed;
use super::kv_convert::{request_id, write_outcome};
use super::refusal::{invalid, refused};
use crate::request::{Access, Transact, UsesData, with_ttl};
use isotherm_client::{Action, ActionResult, GuardReason, Seen, TransactOutcome, Write};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::check_operation::Expected;
use isotherm_proto::v1::transact_operation::Kind as Operation;
use isotherm_proto::v1::transact_result::Kind;
use isotherm_proto::v1::write_outcome::Kind as Written;
use isotherm_types::limits::{OUTCOMES_BYTES_MAX, TRANSACTION_OPS_MAX};
use isotherm_types::{KeyRange, Timestamp};
use std::time::Duration;
use tonic::Status;

pub(super) fn check_operations(count: usize) -> Result<(), Status> {
    let max = TRANSACTION_OPS_MAX;
    if count > max {
        let why = format!("the transaction has {count} operations, the limit is {max}");
        return Err(refused(pb::Reason::TooLarge, why));
    }
    Ok(())
}

/// The client checks the remaining limits.
pub(super) fn request(r: pb::TransactRequest) -> Result<Transact, Malformed> {
    let (count, max) = (r.operations.len(), TRANSACTION_OPS_MAX);
    let mut problem = check_operations(count).err();
    let (mut actions, mut uses) = (Vec::with_capacity(count.min(max)), Vec::new());
    for (position, operation) in r.operations.into_iter().take(max).enumerate() {
        match action(position, operation) {
            Ok(action) => actions.push(action),
            Err(malformed) => {
                uses.extend(malformed.uses);
                problem = problem.or(Some(malformed.why));
            }
        }
    }
    let transact = Transact { actions, id: None, skip_results: r.skip_results };
    match (problem, request_id(&r.request_id, r.request_since)) {
        (None, Ok(id)) => Ok(Transact { id, ..transact }),
        (Some(why), _) | (None, Err(why)) => {
            uses.extend(transact.uses());
            Err(Malformed { uses, why })
        }
    }
}

fn action(position: usize, operation: pb::TransactOperation) -> Result<Action, Malformed> {
    let malformed = |access: Access, keys: KeyRange, why: &str| Malformed {
        uses: vec![(access, keys)],
        why: invalid(format!("operations[{position}] {why}")),
    };
    let Some(kind) = operation.kind else {
        return Err(malformed(Access::Write, KeyRange::all(), "is of an unknown kind"));
    };
    let (action, ttl_ms) = match kind {
        Operation::Put(put) => (Action::put(put.key, put.value), put.ttl_ms),
        Operation::Remove(delete) => (Action::from(Write::from(delete)), None),
        Operation::CompareAndSet(mut cas) => {
            let ttl_ms = cas.ttl_ms.take();
            (Action::from(Write::from(cas)), ttl_ms)
        }
        Operation::Increment(incr) => (Action::incr(incr.key, incr.amount), incr.ttl_ms),
        Operation::Get(get) => (Action::get(get.key), None),
        Operation::Check(pb::CheckOperation { key, expected }) => match expected {
            Some(Expected::Absent(true)) => (Action::check_absent(key), None),
            Some(Expected::WrittenAt(ts)) => (Action::check_written_at(key, Timestamp(ts)), None),
            Some(Expected::Value(value)) => (Action::check_value(key, value), None),
            Some(Expected::Absent(false)) | None => {
                let why = "checks nothing: set value, written_at, or absent to true";
                return Err(malformed(Access::Read, KeyRange::point(&key), why));
            }
        },
        Operation::Add(pb::AddOperation { key, amount, min, max, ttl_ms }) => {
            let mut add = Action::add(key, amount);
            if let Some(min) = min {
                add = add.min(min);
            }
            if let Some(max) = max {
                add = add.max(max);
            }
            (add, ttl_ms)
        }
        Operation::Expire(expire) => {
            (Action::expire(expire.key, Duration::from_millis(expire.ttl_ms)), None)
        }
        Operation::Persist(persist) => (Action::persist(persist.key), None),
    };
    Ok(with_ttl(action, ttl_ms.map(Duration::from_millis)))
}

pub(super) fn response(
    outcome: TransactOutcome,
    skip_results: bool,
) -> Result<pb::TransactResponse, Status> {
    match outcome {
        TransactOutcome::Committed { ts, results, .. } => Ok(pb::TransactResponse {
            committed: true,
            ts: ts.get(),
            results: if skip_results { Vec::new() } else { bounded(results) },
            failed_guard: None,
        }),
        TransactOutcome::GuardFailed(failed) => {
            let (position, reason) = (failed.position as u32, guard_reason(failed.reason).into());
            let seen = match failed.seen {
                Seen::Value(value) => Some(pb::failed_guard::Seen::Value(value)),
                Seen::Absent => Some(pb::failed_guard::Seen::Absent(true)),
                _ => None,
            };
            let failed_guard = Some(pb::FailedGuard { position, key: failed.key, reason, seen });
            Ok(pb::TransactResponse { failed_guard, ..pb::TransactResponse::default() })
        }
        _ => Err(refused(pb::Reason::OutcomeUnknown, "an outcome of an unknown kind")),
    }
}

/// Omits the values beyond `OUTCOMES_BYTES_MAX`: a client that refused the response for its size would not learn of
/// the commit.
fn bounded(results: Vec<ActionResult>) -> Vec<pb::TransactResult> {
    let mut all = Vec::from_iter(
        results.into_iter().map(|own| pb::TransactResult { kind: Some(result(own)) }),
    );
    ResponseBudget::default().bound(&mut all);
    all
}

/// What a response can still take of values and texts, in bytes.
pub(super) struct ResponseBudget(usize);

impl Default for ResponseBudget {
    fn default() -> Self {
        Self(OUTCOMES_BYTES_MAX)
    }
}

impl ResponseBudget {
    pub fn takes(&mut self, bytes: usize) -> bool {
        self.0.checked_sub(bytes).inspect(|rest| self.0 = *rest).is_some()
    }

    /// Leaves out what it cannot take.
    pub fn bound(&mut self, results: &mut [pb::TransactResult]) {
        for kind in results.iter_mut().filter_map(|result| result.kind.as_mut()) {
            if matches!(kind, Kind::Get(got) if !self.takes(got.value.len())) {
                *kind = Kind::Forgotten(true);
            }
        }
    }
}

fn result(result: ActionResult) -> Kind {
    match result {
        ActionResult::Written(written) => match write_outcome(Ok(written)).kind {
            Some(Written::Put(put)) => Kind::Put(put),
            Some(Written::Remove(delete)) => Kind::Remove(delete),
            Some(Written::CompareAndSet(cas)) => Kind::CompareAndSet(cas),
            Some(Written::Increment(sum)) => Kind::Increment(sum),
            Some(Written::Failure(failure)) => Kind::Failure(failure),
            None => Kind::Forgotten(true),
        },
        ActionResult::Got(value) => {
            Kind::Get(pb::GetResult { found: value.is_some(), value: value.unwrap_or_default() })
        }
        ActionResult::Checked => Kind::Checked(true),
        ActionResult::ExpirySet { ts, existed, had_expiry, .. } => {
            Kind::Expiry(pb::ExpiryResponse { ts: ts.get(), existed, had_deadline: had_expiry })
        }
        _ => Kind::Forgotten(true),
    }
}

fn guard_reason(reason: GuardReason) -> pb::GuardReason {
    match reason {
        GuardReason::Exists => pb::GuardReason::Exists,
        GuardReason::Absent => pb::GuardReason::Absent,
        GuardReason::Changed => pb::GuardReason::Changed,
        GuardReason::NotANumber => pb::GuardReason::NotANumber,
        GuardReason::Overflow => pb::GuardReason::Overflow,
        GuardReason::BelowMin => pb::GuardReason::BelowMin,
        GuardReason::AboveMax => pb::GuardReason::AboveMax,
        _ => pb::GuardReason::Unspecified,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_beyond_the_response_limit_are_forgotten() {
        let half = OUTCOMES_BYTES_MAX / 2;
        let got = [half, half, 1, 0].map(|bytes| ActionResult::Got(Some(vec![7_u8; bytes].into())));
        let results = bounded(got.into());
        let forgotten: Vec<_> =
            results.iter().map(|result| result.kind == Some(Kind::Forgotten(true))).collect();
        assert_eq!(forgotten, [false, false, true, false]);
    }
}
