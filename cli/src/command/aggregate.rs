//! `aggregate`: computes functions over the rows of a span, as of one timestamp.

use super::at::ReadTime;
use super::outages::Outages;
use super::trace::Traced;
use super::{client, live, span};
use crate::args::{Aggregate, Global};
use crate::failure::{Failure, UNEXPECTED};
use crate::output::{self, OutputFormat};
use indicatif::{ProgressBar, ProgressStyle};
use isotherm_client::aggregate::{Figure, Function, GroupResult, QueryText};
use isotherm_client::{AggregateOptions, AggregateProgress, Aggregated, Client, ColumnWork};
use isotherm_types::{KeyRange, limits};
use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Time after which a running aggregate shows its progress.
const PROGRESS_AFTER: Duration = Duration::from_millis(500);

pub async fn run(global: &Global, mut args: Aggregate) -> Result<(), Failure> {
    if args.functions.split(',').any(|name| name.trim().eq_ignore_ascii_case("median")) {
        return Err(Failure::usage(
            "\"median\" is no function of aggregate: p50 estimates it, and SQL has the exact one, as in \
             `isotherm sql 'SELECT median(amount) FROM orders'`",
        ));
    }
    let client = client(global)?;
    let span = span(global, &args.span)?;
    let read_time = ReadTime::resolve(&client, args.at.take()).await?;
    let options = AggregateOptions {
        // An empty span is replaced by the span of a key that cannot exist, because it is too long. It begins
        // with the bound, so that it needs the same rights.
        span: match span {
            Some(span) => span,
            None => {
                let bound = args.span.from.as_deref().unwrap_or_default();
                let mut key = global.encoding().parse(bound)?.to_vec();
                key.resize(limits::KEY_BYTES_MAX + 1, 0);
                KeyRange::point(&key)
            }
        },
        query: QueryText {
            functions: args.functions.clone(),
            value: args.value.clone(),
            filter: args.filter.clone().unwrap_or_default(),
            group_by: args.group_by.clone().unwrap_or_default(),
            groups_max: args.max_groups,
        },
        at: read_time.at(),
        no_index: args.no_index,
    };
    if args.watch {
        return live::until_stopped(Box::pin(watch(global, &args, &client, options))).await;
    }
    let started = Instant::now();
    let mut bar = None;
    let traced = Traced::new(client.clone(), args.trace);
    let progress = |progress| show_progress(&mut bar, started, progress);
    let done = traced.client.aggregate_explained(options, progress).await;
    if let Some(bar) = bar {
        bar.finish_and_clear();
    }
    let (done, columns) = match done {
        Ok(done) => done,
        Err(error) => {
            traced.print();
            return Err(read_time.failure(&client, error).await);
        }
    };
    let took = started.elapsed();
    if global.format() == OutputFormat::Table {
        traced.print_with(&done);
    }
    print(global, &args, &done, &columns, took, traced.json_of(&done))
}

/// Prints each new result.
async fn watch(
    global: &Global,
    args: &Aggregate,
    client: &Client,
    options: AggregateOptions,
) -> Result<(), Failure> {
    let (mut results, mut outages) = (client.watch_aggregate(options), Outages::default());
    loop {
        let done = match results.next().await {
            Ok(done) => done,
            Err(error) if let Some(at) = error.unusable_rows_at() => {
                live::show_error(global.format(), at, &error.message, outages.note_result())?;
                continue;
            }
            Err(error) => {
                outages.wait(error).await?;
                continue;
            }
        };
        let is_first = outages.note_result();
        if global.format() == OutputFormat::Table {
            live::begin_table(done.at, is_first)?;
        }
        // Only `--explain` shows columns and the duration.
        print(global, args, &done, &[], Duration::ZERO, None)?;
    }
}

/// Prints a result. `trace` is only for JSON.
pub fn print(
    global: &Global,
    args: &Aggregate,
    done: &Aggregated,
    columns: &[ColumnWork],
    took: Duration,
    trace: Option<serde_json::Value>,
) -> Result<(), Failure> {
    match global.format() {
        OutputFormat::Json => json(global, args, done, columns, took, trace),
        OutputFormat::Table => table(global, args, done, columns, took),
    }
}

fn show_progress(bar: &mut Option<ProgressBar>, started: Instant, progress: AggregateProgress) {
    if !output::is_interactive() || started.elapsed() < PROGRESS_AFTER {
        return;
    }
    let bar = bar.get_or_insert_with(|| {
        let style = "{wide_bar} {pos}/{len} ranges, {msg}";
        let style = ProgressStyle::with_template(style).expect("a valid template");
        ProgressBar::new(progress.ranges_all).with_style(style)
    });
    bar.set_length(progress.ranges_all);
    bar.set_position(progress.ranges);
    bar.set_message(format!("{} rows, {}", progress.rows, output::bytes(progress.bytes)));
}

/// A JSON object that keeps the order of its fields and all digits of its numbers.
#[derive(Default)]
struct OrderedObject {
    fields: Vec<(String, Box<RawValue>)>,
    /// `--number-strings`: print numbers as strings of digits.
    has_number_strings: bool,
}

impl OrderedObject {
    fn set(&mut self, name: &str, value: impl Serialize) -> Result<(), Failure> {
        let value = to_raw_value(&value).map_err(|e| Failure::new(UNEXPECTED, e))?;
        self.fields.push((name.to_owned(), value));
        Ok(())
    }

    fn set_figure(&mut self, function: Function, figure: &Figure) -> Result<(), Failure> {
        let name = function.to_string();
        match figure {
            Figure::None => self.set(&name, ()),
            // NaN and infinities are strings, because JSON has no such numbers.
            Figure::Special(special) => self.set(&name, special),
            Figure::Number(digits) if self.has_number_strings => self.set(&name, digits),
            Figure::Number(digits) => {
                let digits = RawValue::from_string(digits.clone());
                self.set(&name, digits.map_err(|e| Failure::new(UNEXPECTED, e))?)
            }
        }
    }
}

impl Serialize for OrderedObject {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.fields.len()))?;
        for (name, value) in &self.fields {
            map.serialize_entry(name, value)?;
        }
        map.end()
    }
}

fn json(
    global: &Global,
    args: &Aggregate,
    done: &Aggregated,
    columns: &[ColumnWork],
    took: Duration,
    trace: Option<serde_json::Value>,
) -> Result<(), Failure> {
    let new =
        || OrderedObject { has_number_strings: args.number_strings, ..OrderedObject::default() };
    let mut object = new();
    object.set("at", output::digits(done.at.get()))?;
    object.set("ranges", done.ranges())?;
    object.set("rows", done.response.rows)?;
    object.set("skipped", done.response.skipped)?;
    let is_grouped = args.group_by.is_some();
    if let (false, Some(total)) = (is_grouped, done.response.groups.first()) {
        for (function, figure) in &total.figures {
            object.set_figure(*function, figure)?;
        }
    }
    let groups = done.response.groups.iter().map(|group| {
        let mut object = new();
        match &group.name {
            Some(name) => {
                let mut field = serde_json::Map::new();
                global.encoding().field(&mut field, "key", name);
                for (name, value) in field {
                    object.set(&name, value)?;
                }
            }
            None => object.set("key", ())?,
        }
        object.set("rows", group.rows)?;
        object.set("skipped", group.skipped)?;
        for (function, figure) in &group.figures {
            object.set_figure(*function, figure)?;
        }
        Ok(object)
    });
    object.set("groups", groups.collect::<Result<Vec<_>, Failure>>()?)?;
    if args.explain {
        let work = done.work.iter().zip(columns).map(|(work, columns)| {
            serde_json::json!({
                "range": work.range.get(),
                "leader": work.node.get(),
                "by": way(work),
                "why": work.why,
                "rows_read": work.rows,
                "rows_cached": columns.rows,
                "rows_from_disk": columns.disk_rows,
                "why_not_cached": columns.why_not,
                "bytes": work.bytes,
                "ms": work.took.as_secs_f64() * 1000.0,
            })
        });
        object.set("parts", work.collect::<Vec<_>>())?;
        object.set("ms", took.as_secs_f64() * 1000.0)?;
        object.set("repeated", done.repeated)?;
    }
    if let Some(trace) = trace {
        object.set("trace", trace)?;
    }
    let line = serde_json::to_string(&object).map_err(|e| Failure::new(UNEXPECTED, e))?;
    output::line(&line)
}

/// How the result of a range was computed.
fn way(work: &isotherm_client::RangeWork) -> &'static str {
    match (work.indexed, work.rows) {
        (false, _) => "scan",
        (true, 0) => "index",
        // The rows at the ends of the span, mostly.
        (true, _) => "edge",
    }
}

fn is_estimate(function: Function) -> bool {
    matches!(function, Function::Distinct | Function::Quantile(_))
}

fn table(
    global: &Global,
    args: &Aggregate,
    done: &Aggregated,
    columns: &[ColumnWork],
    took: Duration,
) -> Result<(), Failure> {
    let shown = |function: Function, figure: &Figure| match figure {
        Figure::None => "-".to_owned(),
        Figure::Number(digits) if is_estimate(function) => format!("~{digits}"),
        Figure::Number(digits) => digits.clone(),
        Figure::Special(special) => (*special).to_owned(),
    };
    // The number of skipped rows is a column of its own, if any rows were skipped.
    let has_skipped = done.response.skipped > 0;
    let skipped = |count: u64| has_skipped.then(|| count.to_string());
    if args.group_by.is_some() {
        let functions: Vec<String> = match done.response.groups.first() {
            Some(group) => {
                group.figures.iter().map(|(f, _)| f.to_string().to_uppercase()).collect()
            }
            None => Vec::new(),
        };
        let header = ["GROUP"].into_iter().chain(functions.iter().map(String::as_str));
        let header: Vec<&str> = header.chain(has_skipped.then_some("SKIPPED")).collect();
        let row = |group: &GroupResult| {
            let name = group.name.as_ref();
            let name = name.map_or_else(|| "null".to_owned(), |name| global.encoding().show(name));
            let figures = group.figures.iter().map(|(function, figure)| shown(*function, figure));
            [name].into_iter().chain(figures).chain(skipped(group.skipped)).collect()
        };
        output::table(&header, done.response.groups.iter().map(row).collect())?;
    } else if let Some(total) = done.response.groups.first() {
        let row = |(function, figure): &(Function, Figure)| {
            vec![function.to_string(), shown(*function, figure)]
        };
        let skipped = skipped(total.skipped).map(|count| vec!["skipped".to_owned(), count]);
        let rows = total.figures.iter().map(row).chain(skipped).collect();
        output::table(&["FUNCTION", "VALUE"], rows)?;
    }
    let mut figures = done.response.groups.iter().flat_map(|group| &group.figures);
    if figures
        .any(|(function, figure)| is_estimate(*function) && matches!(figure, Figure::Number(_)))
    {
        output::line("~ marks an estimate")?;
    }
    if args.explain {
        let row = |(work, columns): (&isotherm_client::RangeWork, &ColumnWork)| {
            vec![
                work.range.to_string(),
                work.node.to_string(),
                way(work).to_owned(),
                work.why.clone(),
                work.rows.to_string(),
                output::bytes(work.bytes),
                format!("{:.1}", work.took.as_secs_f64() * 1000.0),
                columns.rows.to_string(),
                columns.why_not.clone(),
                columns.disk_rows.to_string(),
            ]
        };
        output::line("")?;
        let header = [
            "RANGE",
            "LEADER",
            "BY",
            "WHY",
            "ROWS",
            "READ",
            "MS",
            "CACHED",
            "WHY NOT CACHED",
            "FROM DISK",
        ];
        output::table(&header, done.work.iter().zip(columns).map(row).collect())?;
        let nodes: BTreeSet<_> = done.work.iter().map(|w| w.node).collect();
        output::line(&format!(
            "as of {}: {} on {}, {} rows, {} read, {:.1} ms, {} retries",
            done.at.get(),
            output::count(done.ranges() as usize, "range"),
            output::count(nodes.len(), "node"),
            done.work.iter().map(|w| w.rows).sum::<u64>(),
            output::bytes(done.work.iter().map(|w| w.bytes).sum()),
            took.as_secs_f64() * 1000.0,
            done.repeated,
        ))?;
    }
    Ok(())
}
