//! Every answer to a statement equals that of a scan at its timestamp: the rows and the warnings, or else the error.

use serde_json::Value;

use super::Verdict;
use crate::history::Function;
use crate::operation::{Operation, Outcome};

pub(super) fn check(operations: &[Operation]) -> Verdict {
    let mut has_kept = false;
    for both in operations.iter().filter(|o| o.f == Function::Compare && o.outcome == Outcome::Ok) {
        let [at, answer, scan] = ["at", "answer", "scan"].map(|name| &both.output[name]);
        if answer != scan {
            let text = &both.key;
            return format!("`{text}` at {at} differs from a scan: {answer} instead of {scan}")
                .into();
        }
        has_kept |= both.result == Some(Value::Bool(true));
    }
    if has_kept { Verdict::Valid } else { "no kept answer was compared".into() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{assert_invalid, history};
    use crate::workload::Workload::Dashboard;
    use serde_json::json;

    fn verdict(answer: &Value, scan: &Value, is_kept: bool) -> Verdict {
        let value = json!({"at": 7, "answer": answer, "scan": scan});
        let invoke = json!({"process": 0, "type": "invoke", "f": "compare", "key": "q", "time": 1});
        let ok = json!({
            "process": 0, "type": "ok", "f": "compare", "key": "q", "time": 2,
            "value": value, "result": is_kept
        });
        crate::check::check(Dashboard, &history(&format!("{invoke}\n{ok}")))
    }

    #[test]
    fn other_rows_warnings_or_errors_than_those_of_the_scan_are_rejected() {
        let outcomes = [
            json!({"rows": ["1"], "warnings": []}),
            json!({"rows": ["2"], "warnings": []}),
            json!({"rows": ["1"], "warnings": [["array_length", 0, "such as '[1]'"]]}),
            json!({"rows": ["1"], "warnings": [["array_length", 1, "such as '[1]'"]]}),
            json!({"rows": ["1"], "warnings": [["array_length", 0, "such as '[2]'"]]}),
            json!({"error": "it fails at the key 'a'"}),
            json!({"error": "it fails at the key 'b'"}),
        ];
        for answer in &outcomes {
            assert_eq!(verdict(answer, answer, true), Verdict::Valid);
            for scan in outcomes.iter().filter(|scan| *scan != answer) {
                assert_invalid(verdict(answer, scan, true), "differs from a scan");
                assert_invalid(verdict(answer, scan, false), "differs from a scan");
            }
        }
    }

    #[test]
    fn history_without_a_kept_answer_is_rejected() {
        let rows = json!({"rows": ["1"], "warnings": []});
        assert_invalid(verdict(&rows, &rows, false), "no kept answer");
    }
}
