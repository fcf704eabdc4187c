//! Gives each part of the workload `redis` to its checker.

use super::{Verdict, bank, counter, pipeline, register};
use crate::operation::Operation;
use crate::workload::PIPELINES;

pub(super) fn check(operations: &[Operation]) -> Verdict {
    let mut rest = operations.to_vec();
    let mut take =
        |name: &str| -> Vec<Operation> { rest.extract_if(.., |o| o.key.contains(name)).collect() };
    let (registers, counters, pipelines) = (take("-register-"), take("-counter-"), take(PIPELINES));
    let verdicts = [
        register::check(&registers),
        counter::check(&counters),
        pipeline::check(&pipelines),
        bank::check(&rest),
    ];
    // A violation takes precedence over a part that is undecided.
    let failures = verdicts.into_iter().filter(|verdict| !verdict.is_valid());
    failures
        .min_by_key(|verdict| matches!(verdict, Verdict::Undecided(_)))
        .unwrap_or(Verdict::Valid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{End, HistoryBuilder, assert_invalid};
    use crate::history::Function;
    use crate::workload::Workload;
    use serde_json::{Value, json};

    /// One write of each part, and final reads that return these values.
    fn verdict(register: i64, counter: i64, balance: i64, pipelined: Option<&str>) -> Verdict {
        let (early, late) = ((1, 2), (3, 4));
        let moves = json!([["incr", "a", -1], ["incr", "b", 1]]);
        HistoryBuilder::default()
            .op(Function::Write, "a-register-0", json!(1), early, End::Ok(json!(1)))
            .op(Function::Read, "a-register-0", Value::Null, late, End::Ok(json!(register)))
            .op(Function::Incr, "a-counter-0", json!(1), early, End::Result(json!(1)))
            .op(Function::Read, "a-counter-0", Value::Null, late, End::Ok(json!(counter)))
            .op(Function::Txn, "bank/", moves, early, End::Ok(Value::Null))
            .op(Function::Scan, "", Value::Null, late, End::Ok(json!({"a": -1, "b": balance})))
            .op(
                Function::Pipeline,
                PIPELINES,
                json!([["set", "k"]]),
                early,
                End::Result(json!([["ok", null]])),
            )
            .op(Function::Scan, PIPELINES, json!(["k"]), late, End::Ok(json!([pipelined])))
            .verdict(Workload::Redis)
    }

    #[test]
    fn violation_in_any_part_is_rejected() {
        assert_eq!(verdict(1, 1, 1, Some("k")), Verdict::Valid);
        assert_invalid(verdict(2, 1, 1, Some("k")), "a-register-0");
        assert_invalid(verdict(1, 2, 1, Some("k")), "a-counter-0");
        assert_invalid(verdict(1, 1, 2, Some("k")), "add up to 1");
        assert_invalid(verdict(1, 1, 1, None), "is missing");
    }
}
