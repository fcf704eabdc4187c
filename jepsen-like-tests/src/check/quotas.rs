//! Every counter equals the groups of its rows at every timestamp, no insert passes the quota that holds at its commit, and no plain
//! put reaches a table with a counter.

use super::Verdict;
use crate::history::Function;
use crate::operation::{Operation, Outcome};
use crate::workload::COUNTERS;

fn violation(operation: &Operation) -> Option<String> {
    let (key, output) = (&operation.key, &operation.output);
    let [at, answer, scan] = ["at", "answer", "scan"].map(|name| &output[name]);
    match operation.f {
        Function::Compare if answer != scan => Some(format!(
            "the counter {key} at {at} differs from its rows: {answer} instead of {scan}"
        )),
        Function::Read => {
            // The quota can change within the log entry of the insert, before or after it.
            let quota = output["quotas"][0].as_i64().max(output["quotas"][1].as_i64());
            let sum = &output["sum"];
            (sum.as_i64() > quota).then(|| format!("an insert into {key} at {at} has passed its quota of {quota:?}: the sum is {sum}"))
        }
        Function::Pipeline if has_outcome(operation, "invalid") => {
            Some(format!("a valid row of {key} was refused as invalid"))
        }
        Function::Write => Some(format!("a plain put of {key} has passed its counter by")),
        _ => None,
    }
}

fn has_outcome(batch: &Operation, word: &str) -> bool {
    batch.result.iter().filter_map(|result| result.as_array()).flatten().any(|own| *own == word)
}

pub(super) fn check(operations: &[Operation]) -> Verdict {
    let done = || operations.iter().filter(|operation| operation.outcome == Outcome::Ok);
    if let Some(reason) = done().find_map(violation) {
        return reason.into();
    }
    for (name, ..) in COUNTERS {
        if !done().any(|own| own.f == Function::Compare && own.key == name) {
            return format!("the counter {name} was never compared").into();
        }
    }
    match done().any(|own| own.f == Function::Read)
        && done().any(|own| has_outcome(own, "over limit"))
    {
        true => Verdict::Valid,
        false => "no insert was stored, or none has met its quota".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{assert_invalid, history};
    use crate::workload::Workload::Quotas;
    use serde_json::{Value, json};

    /// The verdict on a valid history with one more operation, and without the `skipped` first ones.
    fn verdict(skipped: usize, more: (&str, &str, Value)) -> Verdict {
        let equal = json!({"at": 7, "answer": [["03", "1"]], "scan": [["03", "1"]]});
        let valid = [
            ("pipeline", "acme/03", json!(["stored", "over limit"])),
            ("compare", "used", equal.clone()),
            ("compare", "large", equal),
        ];
        let events =
            valid.into_iter().skip(skipped).chain([more]).zip(0..).map(|((f, key, value), n)| {
                let invoke =
                    json!({"process": n, "type": "invoke", "f": f, "key": key, "time": 2 * n});
                let ok = json!({
                    "process": n, "type": "ok", "f": f, "key": key, "time": 2 * n + 1,
                    "value": value, "result": value
                });
                format!("{invoke}\n{ok}")
            });
        crate::check::check(Quotas, &history(&Vec::from_iter(events).join("\n")))
    }

    #[test]
    fn wrong_counters_passed_quotas_and_plain_puts_are_rejected() {
        let insert =
            |sum: i64| ("read", "acme/03", json!({"at": 7, "sum": sum, "quotas": [50, 20]}));
        assert_eq!(verdict(0, insert(50)), Verdict::Valid);
        assert_invalid(verdict(0, insert(51)), "passed its quota");
        let differs = json!({"at": 8, "answer": [["03", "2"]], "scan": [["03", "1"]]});
        assert_invalid(verdict(0, ("compare", "used", differs)), "differs from its rows");
        assert_invalid(verdict(0, ("write", "events/acme/03/1", Value::Null)), "plain put");
        assert_invalid(
            verdict(0, ("pipeline", "acme/03", json!(["invalid"]))),
            "refused as invalid",
        );
        assert_invalid(verdict(1, insert(50)), "none has met its quota");
        assert_invalid(verdict(2, insert(50)), "never compared");
    }
}
