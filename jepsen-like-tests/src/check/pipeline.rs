//! The order of pipelines. Every key is set once, with itself as the value.
//!
//! * A reader that sees a write also sees the acknowledged writes before it in its pipeline. A write without an
//!   acknowledgement orders nothing, because a pipeline goes on after an error.
//! * A read inside of a pipeline sees the acknowledged writes before it, and none after it.
//! * No acknowledged write is lost, and no refused one is seen. Every key must be read after its pipeline.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Verdict;
use crate::history::{EventType, Function};
use crate::operation::{Operation, Outcome};

struct Write {
    end: EventType,
    invoked: u64,
    completed: u64,
    /// The key of the last acknowledged write before it in its pipeline.
    after: Option<String>,
    is_read_later: bool,
}

type Writes = BTreeMap<String, Write>;

pub(super) fn check(operations: &[Operation]) -> Verdict {
    check_all(operations).err().map_or(Verdict::Valid, Verdict::Invalid)
}

fn check_all(operations: &[Operation]) -> Result<(), String> {
    let at =
        |o: &Operation, why: String| format!("{} started at {} ns: {why}", o.f.name(), o.invoked);
    let mut writes = Writes::new();
    for pipeline in operations.iter().filter(|o| o.f == Function::Pipeline) {
        add_pipeline(pipeline, &mut writes).map_err(|why| at(pipeline, why))?;
    }
    for read in operations.iter().filter(|o| o.f == Function::Scan && o.outcome == Outcome::Ok) {
        check_read(read, &mut writes).map_err(|why| at(read, why))?;
    }
    if !writes.values().any(|write| write.end == EventType::Ok) {
        return Err("no write of a pipeline was acknowledged".to_owned());
    }
    match writes.iter().find(|(_, write)| write.end != EventType::Info && !write.is_read_later) {
        Some((key, _)) => Err(format!("no read of {key:?} after its pipeline")),
        None => Ok(()),
    }
}

/// Notes the writes of `pipeline`, and checks its own reads.
fn add_pipeline(pipeline: &Operation, writes: &mut Writes) -> Result<(), String> {
    let steps: Vec<(String, String)> = list(&pipeline.input)?;
    let ends: Vec<(EventType, Option<String>)> = match pipeline.outcome {
        Outcome::Ok => list(&pipeline.result.clone().unwrap_or_default())?,
        Outcome::Fail => vec![(EventType::Fail, None); steps.len()],
        Outcome::Info => vec![(EventType::Info, None); steps.len()],
    };
    if ends.len() != steps.len() {
        return Err(format!("{} replies to {} commands", ends.len(), steps.len()));
    }
    let Operation { invoked, completed, .. } = *pipeline;
    let mut last: Option<String> = None;
    for ((command, key), (end, value)) in steps.into_iter().zip(ends) {
        if command == "set" {
            writes.insert(
                key.clone(),
                Write { end, invoked, completed, after: last.clone(), is_read_later: false },
            );
            if end == EventType::Ok {
                last = Some(key);
            }
        } else if end == EventType::Ok {
            check_value(&key, value.as_deref(), writes.get(&key).map(|write| write.end), true)?;
        }
    }
    Ok(())
}

fn check_read(read: &Operation, writes: &mut Writes) -> Result<(), String> {
    let keys: Vec<String> = list(&read.input)?;
    let values: Vec<Option<String>> = list(&read.output)?;
    if keys.len() != values.len() {
        return Err(format!("{} values of {} keys", values.len(), keys.len()));
    }
    let seen: BTreeMap<String, Option<String>> = keys.into_iter().zip(values).collect();
    for (key, value) in &seen {
        let Some(write) = writes.get_mut(key).filter(|write| write.invoked <= read.completed)
        else {
            check_value(key, value.as_deref(), None, false)?;
            continue;
        };
        let is_later = write.completed < read.invoked;
        write.is_read_later |= is_later;
        check_value(key, value.as_deref(), Some(write.end), is_later)?;
        if let Some(earlier) = &write.after
            && value.is_some()
            && matches!(seen.get(earlier), Some(None))
        {
            return Err(format!(
                "{key:?} is visible without {earlier:?}, which is before it in its pipeline"
            ));
        }
    }
    Ok(())
}

/// `end` is that of the write of `key`, if it can precede the read; `is_later` says that it must.
fn check_value(
    key: &str,
    value: Option<&str>,
    end: Option<EventType>,
    is_later: bool,
) -> Result<(), String> {
    match (value, end) {
        (Some(value), _) if value != key => Err(format!("{key:?} has the value {value:?}")),
        (Some(_), None) => Err(format!("{key:?} is visible before its write")),
        (Some(_), Some(EventType::Fail)) => {
            Err(format!("{key:?} is visible though its write was refused"))
        }
        (None, Some(EventType::Ok)) if is_later => {
            Err(format!("{key:?} is missing after its write"))
        }
        _ => Ok(()),
    }
}

fn list<T: DeserializeOwned>(value: &Value) -> Result<Vec<T>, String> {
    serde_json::from_value(value.clone())
        .map_err(|error| format!("malformed list {value}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{End, HistoryBuilder, assert_invalid};
    use crate::workload::Workload::RedisPipeline;
    use serde_json::json;

    /// Sets a, which ends as `first`, reads a and b with the results `own`, and sets b.
    fn sent(first: &str, own: [Option<&str>; 2]) -> HistoryBuilder {
        let steps = json!([["set", "a"], ["get", "a"], ["get", "b"], ["set", "b"]]);
        let ends = json!([[first, null], ["ok", own[0]], ["ok", own[1]], ["ok", null]]);
        HistoryBuilder::default().op(Function::Pipeline, "", steps, (10, 20), End::Result(ends))
    }

    fn acknowledged() -> HistoryBuilder {
        sent("ok", [Some("a"), None])
    }

    fn read(builder: HistoryBuilder, values: Value, at: u64) -> HistoryBuilder {
        builder.op(Function::Scan, "", json!(["a", "b"]), (at, at + 1), End::Ok(values))
    }

    fn finished(builder: HistoryBuilder) -> Verdict {
        read(builder, json!(["a", "b"]), 90).verdict(RedisPipeline)
    }

    #[test]
    fn reader_may_see_only_a_beginning_of_a_pipeline() {
        for values in [json!([null, null]), json!(["a", null]), json!(["a", "b"])] {
            assert_eq!(finished(read(acknowledged(), values, 15)), Verdict::Valid);
        }
        assert_invalid(finished(read(acknowledged(), json!([null, "b"]), 15)), "visible without");
    }

    #[test]
    fn read_that_leaves_its_place_in_the_pipeline_is_rejected() {
        assert_invalid(finished(sent("ok", [None, None])), "is missing");
        assert_invalid(finished(sent("ok", [Some("a"), Some("b")])), "before its write");
    }

    #[test]
    fn unknown_write_may_appear_late_but_a_refused_one_never() {
        let without_first = |end: &str| read(sent(end, [None, None]), json!([null, "b"]), 30);
        assert_eq!(finished(without_first("info")), Verdict::Valid);
        assert_eq!(without_first("fail").verdict(RedisPipeline), Verdict::Valid);
        assert_invalid(finished(without_first("fail")), "was refused");
    }

    #[test]
    fn lost_early_and_swapped_values_are_rejected() {
        assert_invalid(finished(read(acknowledged(), json!(["a", null]), 30)), "is missing");
        assert_invalid(finished(read(acknowledged(), json!(["a", null]), 1)), "before its write");
        assert_invalid(finished(read(acknowledged(), json!(["b", "a"]), 30)), "has the value");
    }

    #[test]
    fn history_without_final_reads_or_writes_does_not_pass() {
        assert_invalid(acknowledged().verdict(RedisPipeline), "no read of");
        let only_read = read(HistoryBuilder::default(), json!([null, null]), 1);
        assert_invalid(only_read.verdict(RedisPipeline), "no write");
    }
}
