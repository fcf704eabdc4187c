//! `hot` and `range explain`: the load of ranges and the decisions of the scheduler.

use super::hot_keys::{hot_key_text, hot_keys_json, show_hot_keys};
use super::transaction_waits::{show_waits, waits_json};
use super::{client, live};
use crate::args::Global;
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, Decision, HotRange, HotReport, RangeLoad, Rule};
use isotherm_console::json as console;
use isotherm_types::RangeId;
use serde_json::{Map, Value, json};
use std::time::Duration;

/// Number of keys that a table shows for a range.
const KEYS_MAX: usize = 3;
/// Keys with a smaller share of the load of their range are not shown.
const SHARE_MIN: f64 = 0.05;

/// Formats a load in cores; `-` if it is negligible.
pub fn cores(cores: f64) -> String {
    if cores < 0.005 { "-".to_owned() } else { format!("{cores:.2}") }
}

/// The name of the rule that made a decision; empty if no rule did.
fn rule_name(decision: &Decision) -> &str {
    decision.rule.as_ref().map_or("", Rule::as_str)
}

fn age_text(decision: &Decision) -> String {
    match decision.age {
        Duration::ZERO => "now".to_owned(),
        age => format!("{:.0} s ago", age.as_secs_f64()),
    }
}

fn decision_text(decision: &Decision) -> String {
    match &decision.action {
        None => decision.reason.clone(),
        Some(action) => {
            let outcome = decision.outcome.as_deref().unwrap_or("under way");
            format!("{action} ({outcome}): {}", decision.reason)
        }
    }
}

fn keys_json(global: &Global, load: &RangeLoad) -> Value {
    let key = |sample: &isotherm_client::KeySample| {
        let mut object = Map::new();
        global.encoding().field(&mut object, "key", &sample.key);
        object.insert("share".to_owned(), sample.share.into());
        Value::from(object)
    };
    load.keys.iter().filter(|k| k.share >= SHARE_MIN).map(key).collect()
}

fn keys_text(global: &Global, load: &RangeLoad) -> String {
    let hot = load.keys.iter().take(KEYS_MAX).filter(|k| k.share >= SHARE_MIN);
    let key = |sample: &isotherm_client::KeySample| {
        format!("{} {:.0} %", global.encoding().show(&sample.key), sample.share * 100.0)
    };
    hot.map(key).collect::<Vec<_>>().join(", ")
}

/// Whether the span from `start` to `end` contains a single key: no key sorts between `start` and `start`
/// followed by a zero byte. Such a range cannot be split further.
fn is_one_key(start: &[u8], end: &[u8]) -> bool {
    end.split_last().is_some_and(|(last, rest)| *last == 0 && rest == start)
}

fn hot_json(global: &Global, range: &HotRange, report: &HotReport) -> Value {
    let mut object = Map::new();
    object.insert("id".to_owned(), range.range.get().into());
    global.encoding().field(&mut object, "start", &range.start);
    global.encoding().field(&mut object, "end", &range.end);
    object.insert("one_key".to_owned(), is_one_key(&range.start, &range.end).into());
    object.insert("leader".to_owned(), range.leader.map(|n| n.get()).into());
    object.insert("load".to_owned(), console::load(&range.load));
    object.insert("keys".to_owned(), keys_json(global, &range.load));
    object.insert("hot_keys".to_owned(), hot_keys_json(global, &report.hot_keys, range.range));
    object.insert("decision".to_owned(), range.decision.as_ref().map(console::decision).into());
    let own = report.waits.iter().find(|waits| waits.range == range.range);
    object.insert("transaction_waits".to_owned(), own.map(|own| waits_json(global, own)).into());
    object.into()
}

fn hot_row(global: &Global, range: &HotRange) -> Vec<String> {
    let fast = &range.load.fast;
    let start = if range.start.is_empty() {
        "-inf".to_owned()
    } else {
        global.encoding().show(&range.start)
    };
    let mark = if is_one_key(&range.start, &range.end) { " (one key)" } else { "" };
    vec![
        range.range.to_string(),
        format!("{start}{mark}"),
        range.leader.map_or("-".to_owned(), |n| n.to_string()),
        cores(fast.cores),
        cores(range.load.slow.cores),
        format!("{:.0}", fast.reads),
        format!("{:.0}", fast.writes),
        keys_text(global, &range.load),
        range
            .decision
            .as_ref()
            .map(|d| format!("{}: {}", age_text(d), decision_text(d)))
            .unwrap_or_default(),
    ]
}

const HOT_HEADER: [&str; 9] = [
    "RANGE",
    "START",
    "LEADER",
    "CORES",
    "OVER 10 s",
    "READS/s",
    "WRITES/s",
    "HOTTEST KEYS",
    "LAST DECISION",
];

/// Prints the hottest ranges, once or every second until Ctrl-C.
pub async fn hot(global: &Global, once: bool, limit: u32) -> Result<(), Failure> {
    let client = client(global)?;
    let is_live = !once;
    live::watch(is_live, || show_hot(global, &client, limit, is_live)).await
}

async fn show_hot(
    global: &Global,
    client: &Client,
    limit: u32,
    is_live: bool,
) -> Result<(), Failure> {
    let report = client.admin().hot_report(limit).await?;
    let hot = &report.ranges;
    match global.format() {
        OutputFormat::Json => {
            output::json(&hot.iter().map(|r| hot_json(global, r, &report)).collect())?
        }
        OutputFormat::Table => {
            if is_live {
                live::clear_screen()?;
            }
            if hot.is_empty() {
                output::line("no range has load")?;
            }
            output::table(&HOT_HEADER, hot.iter().map(|r| hot_row(global, r)).collect())?;
            show_hot_keys(global, &report.hot_keys)?;
            show_waits(global, &report.waits)?;
        }
    }
    Ok(())
}

/// Prints the load and the hot keys of a range, and the recent decisions of the scheduler about it.
pub async fn explain(global: &Global, client: &Client, range: RangeId) -> Result<(), Failure> {
    let (explanation, hot_keys) = client.admin().explain_with_hot_keys(range).await?;
    match global.format() {
        OutputFormat::Json => output::json(&json!({
            "range": range.get(),
            "load": console::load(&explanation.load),
            "keys": keys_json(global, &explanation.load),
            "hot_keys": hot_keys_json(global, &hot_keys, range),
            "decisions": explanation.decisions.iter().map(console::decision).collect::<Vec<_>>(),
        })),
        OutputFormat::Table => {
            let load = &explanation.load;
            output::line(&format!(
                "{range}: {:.2} cores over a second, {:.2} over ten; {:.0} reads/s, {:.0} writes/s",
                load.fast.cores, load.slow.cores, load.fast.reads, load.fast.writes
            ))?;
            let keys = keys_text(global, load);
            if !keys.is_empty() {
                output::line(&format!("hottest keys: {keys}"))?;
            }
            for hot in &hot_keys {
                output::line(&hot_key_text(global, hot))?;
            }
            for decision in &explanation.decisions {
                let age = age_text(decision);
                let rule = rule_name(decision).to_lowercase();
                output::line(&format!("  {age:>10}  {rule}: {}", decision_text(decision)))?;
            }
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_span_of_a_single_key_is_one_key() {
        assert!(is_one_key(b"k", b"k\0"));
        for (start, end) in [(&b"k"[..], &b"l"[..]), (b"k", b"k\x01"), (b"k", b""), (b"", b"k\0")] {
            assert!(!is_one_key(start, end), "{start:?} {end:?}");
        }
    }
}
