//! `import`: writes the rows of a file.
//!
//! One thread reads the lines, and several batches are written concurrently. A bad line is reported with its
//! number and skipped; the command fails at the end. If several lines have the same key, the last one wins
//! (`isotherm_copier::bulk::Lanes`).

pub(super) mod columns;
mod file_lines;
#[cfg(test)]
mod fuzz_tests;
mod jsonl;
mod line_writer;
pub(super) mod lines;
mod presplit;
mod separated;

pub use presplit::presplit;

use super::client;
use super::signals::stop_signal;
use crate::args::{Global, Import};
use crate::failure::{Failure, INTERRUPTED, UNEXPECTED};
use crate::output::{self, Format};
use columns::{Columns, Line};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use isotherm_copier::bulk::row_queue;
use line_writer::LineWriter;
use lines::{by_name, read};
use serde_json::json;
use std::fs::File;
use std::io::{IsTerminal, Read};
use std::sync::Arc;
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

pub async fn run(global: &Global, args: Import) -> Result<(), Failure> {
    let client = client(global)?;
    let columns = Arc::new(Columns {
        format: args.format.unwrap_or_else(|| by_name(&args.file)),
        key: args.key,
        value: args.value,
        prefix: global.encoding().parse(&args.prefix)?,
        encoding: global.encoding(),
    });
    let is_stdin = args.file.as_os_str() == "-";
    if let Some(pieces) = args.presplit.filter(|_| args.file.is_file()) {
        presplit(&client, presplit::sample(&args.file, &columns).await?, pieces).await?;
    }
    let input: Box<dyn Read + Send> = if is_stdin {
        Box::new(std::io::stdin())
    } else {
        let shown = args.file.display();
        let open = File::open(&args.file);
        Box::new(open.map_err(|e| Failure::usage(format!("cannot read {shown}: {e}")))?)
    };
    let (lines, mut queue) = row_queue::channel(Line::bytes);
    let reader = std::thread::spawn(move || read(input, &columns, |line| lines.send(line)));
    let mut sample = Vec::new();
    // A pipe can be read only once: the sample consists of its first rows.
    if let Some(pieces) = args.presplit.filter(|_| !args.file.is_file()) {
        let mut bytes = 0;
        while sample.len() < presplit::SAMPLE_ROWS
            && bytes < SAMPLE_BYTES_MAX
            && let Some(line) = queue.recv().await
        {
            bytes += line.bytes();
            sample.push(line);
        }
        let keys = sample.iter().filter_map(|line| match line {
            Line::Row(_, key, _) => Some(key.clone()),
            Line::Bad(..) => None,
        });
        presplit(&client, keys.collect(), pieces).await?;
    }
    let Written { rows, bad, elapsed, interrupted } =
        write_all(LineWriter::new(client, args.speed), sample, &mut queue).await?;
    if let Some(line) = interrupted {
        // The reader thread is not joined: it may be blocked on its input, and ends with the process.
        return Err(Failure::new(
            INTERRUPTED,
            format!("interrupted; {}", resume_advice(rows, line)),
        ));
    }
    let read = reader.join().map_err(|_| Failure::new(UNEXPECTED, "reading the file failed"))?;
    read.map_err(|e| Failure::new(UNEXPECTED, format!("reading the file failed: {e}")))?;
    let per_s = rows as f64 / elapsed.as_secs_f64().max(1e-6);
    match global.format() {
        Format::Json => output::json(&json!({
            "rows": rows, "bad_lines": bad, "seconds": elapsed.as_secs_f64(), "rows_per_s": per_s,
        }))?,
        Format::Table => {
            output::line(&format!(
                "{rows} rows in {:.1} s, {per_s:.0} rows/s",
                elapsed.as_secs_f64()
            ))?;
        }
    }
    if bad > 0 {
        return Err(Failure::new(UNEXPECTED, format!("{bad} bad lines were left out")));
    }
    Ok(())
}

/// The result of an import.
struct Written {
    rows: u64,
    /// Number of bad lines.
    bad: u64,
    elapsed: Duration,
    /// After an interruption: the last line up to which all rows are written.
    interrupted: Option<u64>,
}

/// Part of the error of an import that ended early: what was written, and how to continue.
fn resume_advice(rows: u64, line: u64) -> String {
    format!(
        "{rows} rows were written, including all up to line {line}. Run the same import again: its result \
         is the same as without the interruption"
    )
}

/// Writes the rows of `first` and `queue`, until the queue ends or the user interrupts.
async fn write_all(
    mut writer: LineWriter,
    first: Vec<Line>,
    queue: &mut row_queue::Receiver<Line>,
) -> Result<Written, Failure> {
    let started = Instant::now();
    let stop = stop_signal()?;
    let added = stop.run_until_cancelled(writer.add_all(first, queue)).await;
    let finished = writer.finish(matches!(added, Some(Ok(())))).await;
    let (rows, line) = (writer.lanes.rows(), writer.lanes.written_up_to());
    let interrupted = added.is_none().then_some(line);
    if let Err(error) = added.unwrap_or(Ok(())).and(finished) {
        let mut failure = Failure::from(error);
        failure.message = format!("{}\n{}", failure.message, resume_advice(rows, line));
        return Err(failure);
    }
    Ok(Written { rows, bad: writer.bad, elapsed: started.elapsed(), interrupted })
}
