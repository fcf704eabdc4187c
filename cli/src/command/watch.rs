//! `watch`: prints the changes of a span as they happen.

use super::at::timestamp_of;
use super::outages::Outages;
use super::signals::stop_signal;
use super::{client, hash, scan, span};
use crate::args::{Global, Watch};
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use isotherm_client::{
    Change, ChangeKind, Changes, Client, ClientError, Entry, ErrorKind, Timestamp, ValueKind,
    WatchOptions,
};
use serde_json::{Map, Value, json};

pub async fn run(global: &Global, args: Watch) -> Result<(), Failure> {
    let Some(span) = span(global, &args.span)? else {
        return Err(Failure::usage("--from and --to are the same key, so no key can change"));
    };
    let client = client(global)?;
    let now = client.timestamp().await?;
    let after = args.after.as_ref().map(|after| timestamp_of(after, now));
    let mut options = match (after, WatchOptions::new(span)) {
        (Some(after), options) => options.after(after),
        (None, options) if args.snapshot => options.snapshot(),
        (None, options) => options,
    };
    options.until = args.until.as_ref().map(|until| timestamp_of(until, now));
    options.coalesce = args.coalesce;
    options.with_previous = args.previous;
    options.keys_only = args.keys_only;

    let mut printer = Printer { global, args: &args, after, resolved: None };
    let stop = stop_signal()?;
    let ended = stop.run_until_cancelled(follow(&client, options, &mut printer)).await;
    let advice = printer.resolved.map(|resolved| format!("To continue, use --after {resolved}"));
    match (ended, advice) {
        (Some(Ok(())), _) | (None, None) => Ok(()),
        (None, Some(advice)) => {
            output::stderr_line(&advice);
            Ok(())
        }
        (Some(Err(Ended::Output(failure))), _) => Err(failure),
        (Some(Err(Ended::Cluster(error))), advice) => Err(explained(error, advice)),
    }
}

/// Why a watch has failed. After a failed output, it is unknown which changes have arrived.
enum Ended {
    Cluster(ClientError),
    Output(Failure),
}

async fn follow(
    client: &Client,
    options: WatchOptions,
    printer: &mut Printer<'_>,
) -> Result<(), Ended> {
    let (mut watch, mut outages) = (client.watch(options), Outages::default());
    loop {
        match watch.next().await {
            Ok(Some(message)) => {
                outages.note_result();
                printer.print(&message).map_err(Ended::Output)?;
            }
            Ok(None) => return Ok(()),
            Err(error) => outages.wait(error).await.map_err(Ended::Cluster)?,
        }
    }
}

fn explained(error: ClientError, advice: Option<String>) -> Failure {
    let advice = match error.kind {
        ErrorKind::SnapshotTooOld => Some("--snapshot begins with all current rows".to_owned()),
        _ => advice,
    };
    let mut failure = Failure::from(error);
    failure.message.extend(advice.map(|advice| format!("\n{advice}")));
    failure
}

struct Printer<'a> {
    global: &'a Global,
    args: &'a Watch,
    /// Where the watch begins, if that was given.
    after: Option<Timestamp>,
    /// All changes up to this timestamp were printed.
    resolved: Option<Timestamp>,
}

impl Printer<'_> {
    /// Prints a message with one write, which its last line break flushes.
    fn print(&mut self, message: &Changes) -> Result<(), Failure> {
        let changes = message.changes.iter();
        let lines: Vec<String> = match self.global.plain() {
            OutputFormat::Table => changes.map(|change| self.text(change)).collect(),
            OutputFormat::Json => {
                let resolved =
                    message.resolved.map(|ts| json!({"resolved": output::digits(ts.get())}));
                let changes = changes.map(|change| self.json(change, message.is_snapshot));
                changes.chain(resolved).map(|line| line.to_string()).collect()
            }
        };
        if !lines.is_empty() {
            output::line(&lines.join("\n"))?;
        }
        self.resolved = message.resolved.or(self.resolved).or(self.after);
        Ok(())
    }

    /// Timestamp, kind, key, value and previous value, separated by tabs. Line breaks and tabs in them are escaped.
    fn text(&self, change: &Change) -> String {
        let encoding = self.global.encoding();
        let mut cells =
            vec![change.ts.to_string(), name(change.kind).to_owned(), encoding.show(&change.key)];
        if !self.args.keys_only {
            let show = |row: &Entry| match row.kind {
                ValueKind::String => encoding.show(&row.value),
                ValueKind::Hash => hash::shown(encoding, &row.value),
            };
            let (value, previous) =
                (change.entry.as_ref().map(show), change.previous.as_ref().map(show));
            // An empty cell keeps the previous value of a delete in its column.
            cells.extend(value.or_else(|| previous.is_some().then(String::new)));
            cells.extend(previous);
        }
        cells.join("\t")
    }

    fn json(&self, change: &Change, is_snapshot: bool) -> Value {
        let encoding = self.global.encoding();
        let describe = |row: &Entry| scan::describe(encoding, row, self.args.keys_only);
        let mut object: Map<String, Value> =
            change.entry.as_ref().map(describe).unwrap_or_default();
        encoding.field(&mut object, "key", &change.key);
        object.insert("kind".to_owned(), name(change.kind).into());
        object.insert("ts".to_owned(), output::digits(change.ts.get()));
        if let Some(previous) = &change.previous {
            object.insert("previous".to_owned(), describe(previous).into());
        }
        if is_snapshot {
            object.insert("snapshot".to_owned(), true.into());
        }
        object.into()
    }
}

fn name(kind: ChangeKind) -> &'static str {
    match kind {
        ChangeKind::Put => "put",
        ChangeKind::Delete => "delete",
        ChangeKind::Expire => "expire",
    }
}
