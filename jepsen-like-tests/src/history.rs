//! The history: one JSON line per event, so that any checker can read it.
//!
//! `{"process":1,"type":"invoke","f":"write","key":"k","value":7,"time":12}`, with times in
//! nanoseconds since the start. The first line has type `meta` and describes the run. A completion
//! may also have `result` (of `cas` and `incr`), `current` (the value that a refused `cas` found),
//! `rows` (the number of rows of a `scan` or a `sum`, including duplicates), `groups` (of a `sum` by
//! the first bytes of the key: `{"a":[rows,total]}`) and `error`. A `fail` with the `result` `"rejected"` was
//! refused because the request itself is invalid or too large. A `read` with `issued` is one in the past.
//!
//! The key of a `scan` or a `sum` is `""` for all keys or `{"from":a,"to":b}`, its value is the total. A `txn`
//! is a list of `["incr",key,by]` that take effect together. In the workloads `comments` and `append` the value at
//! key number n is n. To save memory, its many scans of all keys are not written out: a `scan` lists
//! the numbers as runs, `{"numbers":[[0,41],[43,50]]}`, other rows as `"others":{key:value}`, and the first two rows that were not in order as
//! `"unordered":[key,key]`.
//!
//! The workloads about transactions and expiry record the types of the module `transaction`.

use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, bail};
use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// Invocation of an operation, or one of its three completions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventType {
    /// The operation starts.
    Invoke,
    /// It was applied, and the result is known.
    Ok,
    /// It was certainly not applied.
    Fail,
    /// Unknown: it may have been applied, or may be applied at any later time.
    Info,
}

/// Kind of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Function {
    /// Reads a key.
    Read,
    /// Writes a key.
    Write,
    /// Removes a key.
    Delete,
    /// Compare and set; the value is `[expected, new]`.
    Cas,
    /// Adds the value to a number.
    Incr,
    /// Reads the rows of a span at one timestamp.
    Scan,
    /// Counts and sums the rows of a span at one timestamp.
    Sum,
    /// Joins the two tables of accounts of a branch at one timestamp.
    Join,
    /// Several increments that take effect together.
    Txn,
    /// A transaction in one request.
    Transact,
    /// One write of the kinds that transactions have, outside of a transaction.
    Execute,
    /// An interactive transaction that writes.
    Update,
    /// An interactive transaction that only reads.
    View,
    /// Reads a key with its deadline.
    Entry,
    /// Scans and totals all keys at one timestamp.
    Snapshot,
    /// Reads and writes that are sent together, each with an outcome of its own.
    Pipeline,
    /// Asks a statement as usual and as a scan, at one timestamp.
    Compare,
    /// A step of an operator, such as an undo.
    Operate,
}

impl Function {
    /// Name in histories.
    pub fn name(self) -> &'static str {
        match self {
            Function::Read => "read",
            Function::Write => "write",
            Function::Delete => "delete",
            Function::Cas => "cas",
            Function::Incr => "incr",
            Function::Scan => "scan",
            Function::Sum => "sum",
            Function::Join => "join",
            Function::Txn => "txn",
            Function::Transact => "transact",
            Function::Execute => "execute",
            Function::Update => "update",
            Function::View => "view",
            Function::Entry => "entry",
            Function::Snapshot => "snapshot",
            Function::Pipeline => "pipeline",
            Function::Compare => "compare",
            Function::Operate => "operate",
        }
    }

    /// Whether the operation changes nothing.
    pub fn is_read(self) -> bool {
        matches!(self, Function::Read | Function::Scan | Function::Sum | Function::Join)
            || matches!(self, Function::View | Function::Entry | Function::Snapshot)
            || self == Function::Compare
    }
}

/// The `result` of an operation that was refused because the request itself is invalid or too large.
pub const REJECTED: &str = "rejected";

/// One line of a history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Id of the client process. It has at most one open operation, and no more operations after an
    /// `info`.
    pub process: u64,
    /// Invocation or completion.
    #[serde(rename = "type")]
    pub kind: EventType,
    /// Kind of the operation.
    pub f: Function,
    /// Key, or span of a `scan` or a `sum`.
    pub key: Value,
    /// Argument of the invocation, or result of a read.
    #[serde(default)]
    pub value: Value,
    /// Nanoseconds since the start of the run.
    pub time: u64,
    /// Whether a `cas` was applied (bool), the value after an `incr`, or `"rejected"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<Value>,
    /// Value that a refused `cas` found; `null` for an absent key.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    pub current: Option<Value>,
    /// Number of rows of a `sum` or a `scan`, including duplicates, which the map in `value` cannot hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rows: Option<u64>,
    /// Groups of a `sum`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Value>,
    /// For a `read` in the past, the times between which its timestamp was issued. It returns what a read between them could have
    /// returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issued: Option<(u64, u64)>,
    /// Error of a completion that is not `ok`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Deserializes a field with `null` to `Some(Value::Null)`, unlike an absent field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// Settings of a run: the first line of its history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meta {
    /// Name of the workload.
    pub workload: String,
    /// Names of the faults, separated by commas.
    pub nemesis: String,
    /// Seed of the fault schedule and of the clients.
    pub seed: u64,
    /// Duration of the run under faults, in seconds.
    pub seconds: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename = "meta")]
struct MetaLine {
    #[serde(flatten)]
    meta: Meta,
}

/// Records events; shared by all clients of a run.
#[derive(Debug)]
pub struct Recorder {
    start: Instant,
    /// The last result of [`Self::now`].
    latest: Mutex<u64>,
    events: Mutex<Vec<Event>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self { start: Instant::now(), latest: Mutex::new(0), events: Mutex::new(Vec::new()) }
    }
}

impl Recorder {
    /// Start of the run, from which all times are counted.
    pub fn start(&self) -> Instant {
        self.start
    }

    /// Records `event` with the current time.
    pub fn record(&self, mut event: Event) {
        let mut events = self.events.lock();
        // The clock is read under the lock, so that events are ordered by time.
        event.time = self.now();
        events.push(event);
    }

    /// Nanoseconds since the start of the run; always more than at the previous call.
    ///
    /// A simulated clock stands still while a host has its turn. The checkers treat operations with equal times as
    /// concurrent, so they would accept a read that misses the write that its client has just completed.
    pub fn now(&self) -> u64 {
        let elapsed = u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX);
        let mut latest = self.latest.lock();
        *latest = elapsed.max(latest.saturating_add(1));
        *latest
    }

    /// Number of events recorded so far.
    pub fn count(&self) -> usize {
        self.events.lock().len()
    }

    /// Whether a write was acknowledged at `time` or later, in nanoseconds since the start of the run.
    pub fn has_write_since(&self, time: u64) -> bool {
        let events = self.events.lock();
        let mut recent = events.iter().rev().take_while(|event| event.time >= time);
        recent.any(|event| event.kind == EventType::Ok && !event.f.is_read())
    }

    /// All events recorded so far.
    pub fn events(&self) -> Vec<Event> {
        self.events.lock().clone()
    }
}

/// Writes a history to `path`.
pub fn save(path: &Path, meta: &Meta, events: &[Event]) -> anyhow::Result<()> {
    let file = File::create(path).with_context(|| format!("create {}", path.display()))?;
    let mut out = BufWriter::new(file);
    write_line(&mut out, &MetaLine { meta: meta.clone() })?;
    for event in events {
        write_line(&mut out, event)?;
    }
    out.flush().with_context(|| format!("write {}", path.display()))
}

/// Reads the events of a history and skips its `meta` line.
pub fn load(path: &Path) -> anyhow::Result<Vec<Event>> {
    let file = File::open(path).with_context(|| format!("open {}", path.display()))?;
    let mut events = Vec::new();
    for (number, line) in BufReader::new(file).lines().enumerate() {
        let line = line?;
        if line.trim().is_empty() {
            continue;
        }
        let at = || format!("{}:{}", path.display(), number + 1);
        let value: Value = serde_json::from_str(&line).with_context(at)?;
        if value.get("type").and_then(Value::as_str) == Some("meta") {
            continue;
        }
        events.push(serde_json::from_value(value).with_context(at)?);
    }
    if events.is_empty() {
        bail!("{} has no events", path.display());
    }
    Ok(events)
}

fn write_line(out: &mut impl Write, line: &impl Serialize) -> anyhow::Result<()> {
    serde_json::to_writer(&mut *out, line)?;
    Ok(out.write_all(b"\n")?)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    fn event(line: &Value) -> Event {
        serde_json::from_value(line.clone()).unwrap()
    }

    #[test]
    fn lines_have_the_documented_form() {
        let line = json!({"process":3,"type":"ok","f":"cas","key":"k","value":[1,2],
            "time":9,"result":false,"current":null});
        let parsed = event(&line);
        assert_eq!(parsed.current, Some(Value::Null));
        assert_eq!(serde_json::to_value(&parsed).unwrap(), line);
        let bare = json!({"process":0,"type":"invoke","f":"read","key":"k","value":null,"time":1});
        assert_eq!(event(&bare).current, None);
        assert_eq!(serde_json::to_value(event(&bare)).unwrap(), bare);
    }

    #[test]
    fn a_saved_history_is_read_back() {
        let recorder = Recorder::default();
        let line = json!({"process":0,"type":"invoke","f":"write","key":"k","value":7,"time":0});
        recorder.record(event(&line));
        recorder.record(event(&line));
        let events = recorder.events();
        assert!(events[0].time < events[1].time);
        let file = tempfile::NamedTempFile::new().unwrap();
        let meta = Meta { workload: "set".into(), nemesis: "kill".into(), seed: 1, seconds: 2 };
        save(file.path(), &meta, &events).unwrap();
        assert_eq!(load(file.path()).unwrap(), events);
        let text = std::fs::read_to_string(file.path()).unwrap();
        assert!(text.starts_with(r#"{"type":"meta","workload":"set""#), "{text}");
    }

    #[test]
    fn events_keep_their_order_while_the_clock_stands_still() {
        // No time elapses before a start in the future.
        let start = Instant::now() + std::time::Duration::from_secs(3600);
        let recorder = Recorder { start, ..Recorder::default() };
        let line = json!({"process":0,"type":"invoke","f":"write","key":"k","value":7,"time":0});
        recorder.record(event(&line));
        recorder.record(event(&line));
        let between = recorder.now();
        recorder.record(event(&line));
        let events = recorder.events();
        let times = [events[0].time, events[1].time, between, events[2].time];
        assert!(times.is_sorted_by(|earlier, later| earlier < later), "{times:?}");
    }

    #[test]
    fn an_empty_history_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(load(file.path()).is_err());
    }
}
