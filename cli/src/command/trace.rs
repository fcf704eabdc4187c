//! `--trace`: where the time of an operation went.

use crate::output;
use isotherm_client::{Aggregated, Client, RangeWork, Trace, Tracer};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// Number of ranges that the trace of an aggregate lists.
const SLOWEST: usize = 5;

/// The client of a command, and its tracer if `--trace` is given.
pub struct Traced {
    pub client: Client,
    tracer: Option<Arc<Tracer>>,
}

impl Traced {
    /// Traces from now on if `is_wanted`.
    pub fn new(client: Client, is_wanted: bool) -> Self {
        if !is_wanted {
            return Self { client, tracer: None };
        }
        let (client, tracer) = client.traced();
        Self { client, tracer: Some(tracer) }
    }

    /// The trace for a JSON object; `None` if it is not wanted.
    pub fn json(&self) -> Option<Value> {
        self.tracer.as_ref().map(|tracer| trace_json(&tracer.trace()))
    }

    /// Prints the trace to stderr if it is wanted.
    pub fn print(&self) {
        if let Some(tracer) = &self.tracer {
            print(&tracer.trace());
        }
    }

    /// Like [`Self::json`] for an aggregate, with its slowest ranges.
    pub fn json_of(&self, done: &Aggregated) -> Option<Value> {
        let mut trace = self.json()?;
        let range = |work: &RangeWork| {
            json!({
                "range": work.range.get(),
                "node": work.node.get(),
                "rows": work.rows,
                "ms": ms(work.took),
            })
        };
        trace["slowest"] = slowest(done).iter().map(range).collect();
        Some(trace)
    }

    /// Like [`Self::print`] for an aggregate, with its slowest ranges.
    pub fn print_with(&self, done: &Aggregated) {
        self.print();
        if self.tracer.is_none() {
            return;
        }
        for RangeWork { range, node, rows, took, .. } in slowest(done) {
            let took = ms(took);
            output::stderr_line(&format!("  {range} on {node}: {rows} rows in {took:.1} ms"));
        }
    }
}

/// The ranges that took the longest to read, the slowest first.
fn slowest(done: &Aggregated) -> Vec<RangeWork> {
    let mut work = done.work.clone();
    work.sort_by_key(|work| std::cmp::Reverse(work.took));
    work.truncate(SLOWEST);
    work
}

fn ms(took: Duration) -> f64 {
    took.as_micros() as f64 / 1000.0
}

fn trace_json(trace: &Trace) -> Value {
    let parts = trace.parts.iter();
    let parts = parts.map(|(part, took)| json!({"part": part.name(), "ms": took.map(ms)}));
    json!({"ms": ms(trace.total), "parts": parts.collect::<Vec<_>>()})
}

fn print(trace: &Trace) {
    output::stderr_line(&format!("trace: {:.3} ms", ms(trace.total)));
    for (part, took) in &trace.parts {
        let took = match took {
            Some(took) => format!("{:>9.3} ms", ms(*took)),
            None => "  unknown: the node did not measure it".to_owned(),
        };
        output::stderr_line(&format!("  {:<14}{took}", part.name()));
    }
}
