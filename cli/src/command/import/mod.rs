//! `import`: writes the rows of files.
//!
//! All files are read before the first write: once for the types of their columns, and once for the `check`. Then one thread reads
//! the lines again (`isotherm_formats`), and several batches are written concurrently. If several lines may have the same key, the
//! last one wins (`isotherm_copier::bulk::BulkWriter`).

mod bad_lines;
mod check;
mod declaration;
mod dry_run;
mod files;
mod first_query;
mod folder;
mod line_writer;
mod presplit;
mod redis;
mod repeated;
mod source;
mod stored_rows;
mod table_rules;
mod warm_up;

pub use presplit::presplit;

use super::bulk_client;
use super::signals::stop_signal;
use crate::args::{Global, Import};
use crate::failure::{CONDITION, Failure, INTERRUPTED, UNEXPECTED, UNREACHABLE};
use crate::output::{self, OutputFormat};
use check::{Check, CheckReport};
use declaration::Declaration;
use files::Files;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use isotherm_client::Client;
use isotherm_copier::bulk::row_queue;
use isotherm_formats::Line;
use line_writer::LineWriter;
use serde_json::json;
use std::io::IsTerminal;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use table_rules::TableRules;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// After this time, the user hears why a pipe has not been imported yet.
const PIPE_PATIENCE: Duration = Duration::from_secs(10);

/// A progress bar on stderr; hidden if stderr is not a terminal.
pub fn bar(total: Option<u64>, what: &'static str) -> ProgressBar {
    let bar = match total {
        Some(total) => ProgressBar::new(total),
        None => ProgressBar::new_spinner(),
    };
    if !std::io::stderr().is_terminal() {
        bar.set_draw_target(ProgressDrawTarget::hidden());
    }
    let template = match total {
        Some(_) => "{bar:30} {percent}% {msg} ({per_sec})",
        None => "{spinner} {human_pos} {msg} ({per_sec})",
    };
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar.set_message(what);
    bar
}

pub async fn run(global: &Global, args: Import) -> Result<(), Failure> {
    if let Some(url) = redis::url(&args.file) {
        return redis::run(global, &args, url).await;
    }
    if args.partial {
        return Err(Failure::usage("--partial is for an import from Redis: leave it out"));
    }
    let (started, stop) = (Instant::now(), stop_signal()?);
    let prepared = stop.run_until_cancelled(prepare(global, args)).await;
    let interrupted = || Failure::new(INTERRUPTED, "interrupted; nothing was written");
    let Some(Prepared { args, files, mut found, import_id }) =
        prepared.ok_or_else(interrupted)??
    else {
        return Ok(());
    };
    let client = bulk_client(global)?;
    let import_id = import_id.filter(|_| found.summary.is_numbered);
    // Said before the first row is written: a killed import prints no summary.
    if let Some(id) = import_id {
        output::stderr_line(&format!(
            "the rows are numbered: importing them again adds them again, except with --resume {id}"
        ));
    }
    let set_up = set_up(&client, &args, &mut found);
    stop.run_until_cancelled(set_up).await.ok_or_else(interrupted)??;
    let writer = LineWriter::new(client.clone(), args.speed, args.ttl);
    let rows = write_all(writer, files, &stop, import_id).await?;
    print(global, &found, rows, started.elapsed(), import_id)?;
    if args.record && rows > 0 {
        let prefix = first_query::prefix(global, &args);
        if rows >= warm_up::ROWS_MIN {
            warm_up::run(&client, &prefix, started.elapsed()).await;
        }
        first_query::suggest(global, &prefix, args.table.as_deref());
    }
    found.bad.result()
}

/// An import that has passed its check.
struct Prepared {
    args: Import,
    files: Files,
    found: CheckReport,
    /// `None` if the options let no row be numbered.
    import_id: Option<u64>,
}

/// Runs `work` on a thread that is not joined: after an interruption it may be blocked on its input, and ends with the process.
fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, Failure>> {
    let (done, result) = oneshot::channel();
    std::thread::spawn(move || done.send(work()).is_ok());
    async { result.await.map_err(|_| Failure::new(UNEXPECTED, "reading the file failed")) }
}

/// The cluster of a dry run, if the rows have to be compared with one and it answers.
async fn dry_run_client(global: &Global, compares: bool) -> Result<Option<Client>, Failure> {
    if !compares {
        return Ok(None);
    }
    let client = bulk_client(global)?;
    match client.timestamp().await.map_err(Failure::from) {
        Ok(_) => Ok(Some(client)),
        Err(failure) if failure.code == UNREACHABLE => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// Does all that comes before the first write. `None` after a dry run.
async fn prepare(global: &Global, mut args: Import) -> Result<Option<Prepared>, Failure> {
    let is_list =
        !args.record && args.key.is_none() && args.value.is_none() && args.key_template.is_none();
    let compares = args.table.is_some() || args.resume.is_some() || !(is_list || args.overwrite);
    let client = match args.dry_run {
        true => dry_run_client(global, compares).await?,
        false => Some(bulk_client(global)?),
    };
    let table = Declaration::new(global, client.as_ref(), &mut args).await?;
    let (encoding, declared) = (global.encoding(), table.as_ref().map(Declaration::profile));
    let mut opening = std::pin::pin!(on_thread(move || {
        Files::open(&args, encoding, declared.unwrap_or_default()).map(|files| (args, files))
    }));
    let (args, mut files) = match tokio::time::timeout(PIPE_PATIENCE, &mut opening).await {
        Ok(opened) => opened??,
        Err(_) => {
            output::stderr_line(
                "waiting for the end of the input, which is checked before any row is written",
            );
            opening.await??
        }
    };
    let import_id = match (args.resume, &client) {
        _ if !files.options().may_number_rows() => None,
        (Some(id), _) => Some(id.get()),
        // The cluster issues each timestamp once, so no earlier or concurrent import has these keys.
        (None, Some(client)) if !args.dry_run => Some(client.timestamp().await?.get()),
        (None, _) => None,
    };
    import_id.into_iter().for_each(|id| files.set_import_id(id));
    if let Some(client) = &client {
        files.set_rules(TableRules::read(client, &args).await?);
    }
    let mut check = Check::new(&args, &files, encoding, client.as_ref(), table);
    let (checked, found, files) =
        on_thread(move || (check.run(&mut files), check.found, files)).await?;
    if args.dry_run {
        return dry_run::report(global, &found, checked, compares && client.is_none())
            .map(|()| None);
    }
    if checked.as_ref().is_err_and(|failure| matches!(failure.code, UNEXPECTED | CONDITION)) {
        output::stderr_line("nothing was written");
        // Scripts get the summary, in which the problem counts as a bad line.
        if global.format() == OutputFormat::Json {
            let mut refused = CheckReport::default();
            refused.bad.count = found.bad.count.max(1);
            print(global, &refused, 0, Duration::ZERO, None)?;
        }
    }
    checked.map(|()| Some(Prepared { args, files, found, import_id }))
}

/// Declares the table, and splits the ranges.
async fn set_up(client: &Client, args: &Import, found: &mut CheckReport) -> Result<(), Failure> {
    if let Some(table) = found.table.take() {
        table.store(client).await?;
    }
    match args.presplit.zip(found.sample.take()) {
        Some((pieces, sample)) => presplit(client, sample.keys, pieces).await,
        None => Ok(()),
    }
}

fn print(
    global: &Global,
    found: &CheckReport,
    rows: u64,
    elapsed: Duration,
    import_id: Option<u64>,
) -> Result<(), Failure> {
    let (seconds, CheckReport { bad, summary, repeated, .. }) = (elapsed.as_secs_f64(), found);
    let per_s = rows as f64 / seconds.max(1e-6);
    match global.format() {
        OutputFormat::Json => {
            let mut object = json!({
                "rows": rows, "bad_lines": bad.count, "seconds": seconds, "rows_per_s": per_s,
                "rows_repeated": repeated.count, "rows_repeated_exact": !repeated.may_be_more,
            });
            if let Some(id) = import_id {
                object["import_id"] = output::digits(id);
            }
            if !summary.columns.is_empty() {
                object["columns"] = json!(summary.columns);
            }
            output::json(&object)
        }
        OutputFormat::Table => {
            let repeated = repeated::clause(repeated);
            source::show_types(summary);
            output::line(&format!("{rows} rows in {seconds:.1} s, {per_s:.0} rows/s{repeated}"))
        }
    }
}

/// Part of the error of an import that ended early: what was written, and how to continue.
fn resume_advice(rows: u64, line: Option<u64>, import_id: Option<u64>, code: u8) -> String {
    let run = if code == CONDITION { "Remove the cause, and run" } else { "Run" };
    let all = line.map(|line| format!(", including all up to line {line}")).unwrap_or_default();
    let flag = import_id.map(|id| format!(" with --resume {id}")).unwrap_or_default();
    format!(
        "{rows} rows were written{all}. {run} the same import again{flag}: its result \
         is the same as without the interruption"
    )
}

/// Writes all rows, unless the user interrupts, and returns their number.
async fn write_all(
    mut writer: LineWriter,
    files: Files,
    stop: &CancellationToken,
    import_id: Option<u64>,
) -> Result<u64, Failure> {
    let (lines, mut queue) = row_queue::channel(Line::bytes);
    // The lines of several files have no common order.
    let has_lines = !files.are_several();
    // Whether a line has several rows, as in a JSON array.
    let shares_lines = Arc::new(AtomicBool::new(false));
    let shares = shares_lines.clone();
    let reader = on_thread(move || {
        let mut previous = 0;
        let send = |line: Line, _| {
            if let Line::Row(number, ..) = line
                && std::mem::replace(&mut previous, number) == number
            {
                shares.store(true, Ordering::Relaxed);
            }
            lines.send(line)
        };
        // The check has shown the notes.
        files.read(send, |_| {})
    });
    let added = stop.run_until_cancelled(writer.add_all(&mut queue)).await;
    let finished = writer.finish(matches!(added, Some(Ok(())))).await;
    let rows = writer.bulk_writer.rows();
    // More rows of the last line may follow.
    let line = writer
        .bulk_writer
        .written_up_to()
        .saturating_sub(shares_lines.load(Ordering::Relaxed).into());
    let advice = |code| resume_advice(rows, has_lines.then_some(line), import_id, code);
    let is_interrupted = added.is_none();
    if let Err(error) = added.unwrap_or(Ok(())).and(finished) {
        let Failure { code, message } = error.into();
        return Err(Failure::new(code, format!("{message}\n{}", advice(code))));
    }
    if is_interrupted {
        return Err(Failure::new(INTERRUPTED, format!("interrupted; {}", advice(INTERRUPTED))));
    }
    reader.await?.map(|_| rows).map_err(|error| {
        output::stderr_line(&format!(
            "{rows} rows were written before this problem, which the check has not met"
        ));
        source::failure(&error)
    })
}
