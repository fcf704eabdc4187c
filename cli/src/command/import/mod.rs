//! `import`: writes the rows of files.
//!
//! One thread reads the lines (`isotherm_tables`), and several batches are written concurrently. A bad line is reported with its
//! number and skipped; the command fails at the end. If several lines have the same key, the last one wins
//! (`isotherm_copier::bulk::Lanes`).

mod bad_lines;
mod declaration;
mod dry_run;
mod files;
mod first_query;
mod line_writer;
mod presplit;
mod redis;
mod repeated;
mod resume;
mod source;
mod warm_up;

pub use presplit::presplit;

use super::client;
use super::signals::stop_signal;
use crate::args::{Global, Import};
use crate::failure::{Failure, INTERRUPTED, UNEXPECTED};
use crate::output::{self, Format};
use bad_lines::BadLines;
use declaration::Declaration;
use files::Files;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use isotherm_copier::bulk::row_queue;
use isotherm_tables::{Line, Summary};
use line_writer::LineWriter;
use serde_json::json;
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The sample of a pipe ends at this size: its rows wait in memory until the ranges are split.
const SAMPLE_BYTES_MAX: usize = 32 << 20;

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

pub async fn run(global: &Global, mut args: Import) -> Result<(), Failure> {
    if let Some(url) = redis::url(&args.file) {
        return redis::run(global, &args, url).await;
    }
    declaration::complete(global, &mut args)?;
    let files = Files::open(&args, global.encoding())?;
    if args.dry_run {
        return dry_run::run(global, files.map_err(|error| source::failure(&error))?);
    }
    let client = client(global)?;
    let mut files = match files {
        Ok(files) => files,
        Err(error) => return stop_for(global, &error, Written::default()),
    };
    let prefix = first_query::prefix(global, &args);
    let mut table = Declaration::new(&client, &args, &prefix).await?;
    let import_id = match args.resume {
        _ if !files.may_number_rows() => None,
        Some(id) => Some(id.get()),
        // The cluster issues each timestamp once, so no earlier or concurrent import has these keys.
        None => Some(client.timestamp().await?.get()),
    };
    import_id.into_iter().for_each(|id| files.set_import_id(id));
    let (again, has_lines) = (files.again(), !files.are_several());
    let is_pipe = again.is_none();
    if let Some((pieces, again)) = args.presplit.zip(again) {
        presplit(&client, presplit::sample(again).await?, pieces).await?;
    }
    let (lines, mut queue) = row_queue::channel(Line::bytes);
    let shares_lines = Arc::new(AtomicBool::new(false));
    let shares = shares_lines.clone();
    let reader = std::thread::spawn(move || {
        let (mut bad, mut previous) = (BadLines::default(), 0_u64);
        let send = |line: Line| {
            match &line {
                Line::Row(number, ..) if *number == previous => {
                    shares.store(true, Ordering::Relaxed)
                }
                Line::Row(number, ..) => previous = *number,
                Line::Bad(number, why) => bad.add(*number, why),
            }
            table.iter_mut().for_each(|table| table.add(&line));
            lines.send(line)
        };
        files.read(send, source::note).map(|keys| (bad, keys, table))
    });
    let mut sample = Vec::new();
    if let Some(id) = args.resume.and(import_id) {
        read_ahead(&mut queue, &mut sample, resume::LINES).await;
        resume::check(&client, id, &sample).await?;
    }
    // A pipe can be read only once: the sample consists of its first rows.
    if let Some(pieces) = args.presplit.filter(|_| is_pipe) {
        read_ahead(&mut queue, &mut sample, presplit::SAMPLE_ROWS).await;
        let keys = sample.iter().filter_map(|line| match line {
            Line::Row(_, key, ..) => Some(key.clone()),
            Line::Bad(..) => None,
        });
        presplit(&client, keys.collect(), pieces).await?;
    }
    let started = std::time::Instant::now();
    let writer = LineWriter::new(client.clone(), args.speed, args.ttl);
    let written =
        write_all(writer, sample, &mut queue, has_lines.then_some(&*shares_lines), import_id)
            .await?;
    if let Some(line) = written.interrupted {
        // The reader thread is not joined: it may be blocked on its input, and ends with the process.
        return Err(Failure::new(
            INTERRUPTED,
            format!(
                "interrupted; {}",
                resume_advice(written.rows, has_lines.then_some(line), import_id)
            ),
        ));
    }
    let read = reader.join().map_err(|_| Failure::new(UNEXPECTED, "reading the file failed"))?;
    match read {
        Ok((bad, keys, table)) => {
            print(global, &written, keys.clone())?;
            if let Some(table) = table.filter(|_| written.rows > 0) {
                table.store(&client, &keys).await?;
            }
            if args.record && written.rows > 0 {
                if written.rows >= warm_up::ROWS_MIN {
                    warm_up::run(&client, &prefix, started.elapsed()).await;
                }
                first_query::suggest(global, &prefix, args.table.as_deref());
            }
            bad.result()
        }
        Err(error) => stop_for(global, &error, written),
    }
}

/// Moves lines to `sample`, until it has `count` of them or is too large.
async fn read_ahead(queue: &mut row_queue::Receiver<Line>, sample: &mut Vec<Line>, count: usize) {
    let mut bytes: usize = sample.iter().map(Line::bytes).sum();
    while sample.len() < count
        && bytes < SAMPLE_BYTES_MAX
        && let Some(line) = queue.recv().await
    {
        bytes += line.bytes();
        sample.push(line);
    }
}

/// Ends an import for a problem of the whole file, whose cause is the last line of the message.
fn stop_for(global: &Global, error: &io::Error, written: Written) -> Result<(), Failure> {
    match written.rows {
        0 => output::stderr_line("nothing was written"),
        rows => output::stderr_line(&format!("{rows} rows were written before this problem")),
    }
    // Scripts get the summary, in which the problem counts as a bad line.
    if global.format() == Format::Json {
        let has_rows = written.rows > 0;
        let keys =
            Summary { may_repeat_more: has_rows, is_numbered: has_rows, ..Summary::default() };
        print(global, &Written { bad: written.bad + 1, ..written }, keys)?;
    }
    Err(source::failure(error))
}

fn print(global: &Global, written: &Written, keys: Summary) -> Result<(), Failure> {
    let (rows, seconds) = (written.rows, written.elapsed.as_secs_f64());
    let per_s = rows as f64 / seconds.max(1e-6);
    match global.format() {
        Format::Json => {
            let mut summary = json!({
                "rows": rows, "bad_lines": written.bad, "seconds": seconds, "rows_per_s": per_s,
                "rows_repeated": keys.repeated, "rows_repeated_exact": !keys.may_repeat_more,
            });
            if let Some(id) = written.import_id.filter(|_| keys.is_numbered) {
                summary["import_id"] = output::digits(id);
            }
            if !keys.columns.is_empty() {
                summary["columns"] = json!(keys.columns);
            }
            output::json(&summary)
        }
        Format::Table => {
            let repeated = repeated::clause(&keys);
            source::show_types(&keys);
            output::line(&format!("{rows} rows in {seconds:.1} s, {per_s:.0} rows/s{repeated}"))
        }
    }
}

/// The result of an import.
#[derive(Default)]
struct Written {
    rows: u64,
    /// Number of bad lines.
    bad: u64,
    elapsed: Duration,
    /// After an interruption: the last line up to which all rows are written.
    interrupted: Option<u64>,
    /// `None` if the options let no row be numbered.
    import_id: Option<u64>,
}

/// Part of the error of an import that ended early: what was written, and how to continue.
fn resume_advice(rows: u64, line: Option<u64>, import_id: Option<u64>) -> String {
    let all = line.map(|line| format!(", including all up to line {line}")).unwrap_or_default();
    let flag = import_id.map(|id| format!(" with --resume {id}")).unwrap_or_default();
    format!(
        "{rows} rows were written{all}. Run the same import again{flag}: its result \
         is the same as without the interruption"
    )
}

/// Writes the rows of `first` and `queue`, until the queue ends or the user interrupts. `shares_lines` says whether a
/// line has several rows, as in a JSON array. It is `None` for several files, whose lines have no common order.
async fn write_all(
    mut writer: LineWriter,
    first: Vec<Line>,
    queue: &mut row_queue::Receiver<Line>,
    shares_lines: Option<&AtomicBool>,
    import_id: Option<u64>,
) -> Result<Written, Failure> {
    let started = Instant::now();
    let stop = stop_signal()?;
    let added = stop.run_until_cancelled(writer.add_all(first, queue)).await;
    let finished = writer.finish(matches!(added, Some(Ok(())))).await;
    let (rows, line) = (writer.lanes.rows(), writer.lanes.written_up_to());
    // More rows of the last line may follow.
    let line =
        line.saturating_sub(u64::from(shares_lines.is_some_and(|own| own.load(Ordering::Relaxed))));
    let interrupted = added.is_none().then_some(line);
    if let Err(error) = added.unwrap_or(Ok(())).and(finished) {
        let mut failure = Failure::from(error);
        failure.message = format!(
            "{}\n{}",
            failure.message,
            resume_advice(rows, shares_lines.map(|_| line), import_id)
        );
        return Err(failure);
    }
    Ok(Written { rows, bad: writer.bad, elapsed: started.elapsed(), interrupted, import_id })
}
