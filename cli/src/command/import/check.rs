//! Reads all rows before the first is written, and refuses the import if any would be stored wrongly or replace another.

use super::bad_lines::BadLines;
use super::declaration::Declaration;
use super::files::{FileLine, Files};
use super::presplit::Sample;
use super::source;
use super::stored_rows::{ImportedRow, StoredRows};
use crate::args::Import;
use crate::failure::{CONDITION, Failure, UNEXPECTED};
use crate::output;
use crate::text::Encoding;
use isotherm_client::Client;
use isotherm_formats::{Line, Repeated, SeenKeys, Summary};
use std::io;
use std::sync::mpsc::{SyncSender, sync_channel};
use tokio::runtime::Handle;

/// Number of rows that a dry run shows.
const SHOWN_MAX: usize = 20;
/// The progress is shown after this many rows.
const PROGRESS_ROWS: u64 = 4096;
/// Limits of the rows that go from the reading thread to the checking one at a time, and the number of such batches that wait.
const BATCH_ROWS_MAX: usize = 1024;
const BATCH_BYTES_MAX: usize = 1 << 20;
const BATCHES_MAX: usize = 2;
const OTHER_KEYS: &str = "--overwrite replaces it, and --key-template builds keys from more columns, or from {} for the \
                          number of the row";

/// What the check has found, also if it has failed.
#[derive(Default)]
pub struct CheckReport {
    pub rows: u64,
    pub bad: BadLines,
    /// The first rows, which only a dry run keeps.
    pub first_rows: Vec<Line>,
    pub summary: Summary,
    pub repeated: Repeated,
    /// A sample of the keys, for `--presplit`.
    pub sample: Option<Sample>,
    pub table: Option<Declaration>,
}

/// Sends all rows, until the receiver is dropped. Also returns the bad lines.
fn read_in_batches(
    files: &Files,
    sender: &SyncSender<Vec<(Line, FileLine)>>,
    note: impl Fn(&str),
) -> (io::Result<Summary>, BadLines) {
    let (mut batch, mut bytes, mut bad) =
        (Vec::<(Line, FileLine)>::new(), 0_usize, BadLines::default());
    let send = |line: Line, place: FileLine| {
        if let Line::Bad(number, why) = &line {
            bad.add(*number, why, &note);
            return true;
        }
        bytes += line.bytes();
        batch.push((line, place));
        if batch.len() < BATCH_ROWS_MAX && bytes < BATCH_BYTES_MAX {
            return true;
        }
        bytes = 0;
        sender.send(std::mem::take(&mut batch)).is_ok()
    };
    let summary = files.read(send, &note);
    // Sending fails only if the check has ended with an error of its own.
    let _ = sender.send(batch);
    (summary, bad)
}

pub struct Check {
    pub found: CheckReport,
    encoding: Encoding,
    runtime: Handle,
    /// `None` if rows may be replaced and no import is resumed, or a dry run has no cluster.
    stored: Option<StoredRows>,
    keeps_rows: bool,
    stops_at_bad_lines: bool,
    resumed: Option<u64>,
    is_dry_run: bool,
}

impl Check {
    pub fn new(
        args: &Import,
        files: &Files,
        encoding: Encoding,
        client: Option<&Client>,
        table: Option<Declaration>,
    ) -> Self {
        let keeps_rows = !args.overwrite && !files.options().is_list();
        let client = client.filter(|_| keeps_rows || args.resume.is_some());
        Self {
            found: CheckReport {
                table,
                sample: args.presplit.map(|_| Sample::new()),
                ..CheckReport::default()
            },
            encoding,
            runtime: Handle::current(),
            stored: client.map(|client| StoredRows::new(client.clone(), encoding, !keeps_rows)),
            keeps_rows,
            stops_at_bad_lines: args.record && !args.skip_bad_lines,
            resumed: args.resume.map(Into::into),
            is_dry_run: args.dry_run,
        }
    }

    /// Checks all rows of the files. Blocks the thread.
    pub fn run(&mut self, files: &mut Files) -> Result<(), Failure> {
        let bar = super::bar(None, "rows checked");
        let checked = self.read(
            files,
            |rows| bar.set_position(rows),
            |text| {
                bar.suspend(|| output::stderr_line(text));
            },
        );
        bar.finish_and_clear();
        checked
    }

    fn read(
        &mut self,
        files: &mut Files,
        progress: impl Fn(u64),
        note: impl Fn(&str) + Sync,
    ) -> Result<(), Failure> {
        files.profile().map_err(|error| source::failure(&error))?;
        self.found.table.iter_mut().for_each(|table| table.begin(files.options()));
        let (files, mut seen) = (&*files, SeenKeys::new(self.keeps_rows));
        // One thread builds the rows while this one checks them.
        let (added, read) = std::thread::scope(|scope| {
            let (sender, batches) = sync_channel(BATCHES_MAX);
            let note = &note;
            let reader = scope.spawn(move || read_in_batches(files, &sender, note));
            let added =
                batches.into_iter().flatten().try_for_each(|(line, place): (Line, FileLine)| {
                    let is_numbered =
                        matches!(&line, Line::Row(_, key, ..) if files.is_numbered(key));
                    self.add(&line, place, is_numbered, &mut seen)?;
                    if self.found.rows.is_multiple_of(PROGRESS_ROWS) {
                        progress(self.found.rows);
                    }
                    if self.is_dry_run && self.found.first_rows.len() < SHOWN_MAX {
                        self.found.first_rows.push(line);
                    }
                    Ok::<(), Failure>(())
                });
            (added, reader.join())
        });
        let (summary, bad) =
            read.map_err(|_| Failure::new(UNEXPECTED, "reading the file failed"))?;
        self.found.bad = bad;
        added?;
        self.found.summary = summary.map_err(|error| source::failure(&error))?;
        if self.stops_at_bad_lines {
            self.found.bad.refusal()?;
        }
        self.found.table.iter_mut().try_for_each(|table| table.finish(&note))?;
        self.found.repeated = seen.finish()?;
        if let Some(rows) = self.found.repeated.differing.filter(|_| self.keeps_rows) {
            return Err(self.repetition(files, rows));
        }
        self.compare(true)?;
        let is_unknown = self.stored.as_ref().is_some_and(|stored| stored.found == 0);
        match self.resumed.filter(|_| is_unknown && self.found.summary.is_numbered) {
            Some(id) => Err(Failure::new(
                CONDITION,
                format!(
                    "the cluster has no row of the import {id}: correct the id, or leave out --resume to add all rows"
                ),
            )),
            None => Ok(()),
        }
    }

    fn add(
        &mut self,
        line: &Line,
        place: FileLine,
        is_numbered: bool,
        seen: &mut SeenKeys,
    ) -> Result<(), Failure> {
        let Line::Row(_, key, value, kind, _) = line else { return Ok(()) };
        self.found.rows += 1;
        self.found.sample.iter_mut().for_each(|sample| sample.add(key));
        self.found.table.iter_mut().try_for_each(|table| table.add(key, value, &place))?;
        // No other row, and no other import, has the number of this row.
        if !is_numbered {
            seen.add(key, value)?;
        }
        let stored = self.stored.as_mut().filter(|_| !is_numbered || self.resumed.is_some());
        if stored.is_some_and(|own| {
            own.add(ImportedRow { key: key.clone(), value: value.clone(), kind: *kind, place })
        }) {
            self.compare(false)?;
        }
        Ok(())
    }

    fn compare(&mut self, is_last: bool) -> Result<(), Failure> {
        let Some(stored) = &mut self.stored else { return Ok(()) };
        let advice = match self.resumed {
            Some(_) => "--resume needs the same file and flags, and --overwrite replaces the row",
            None => OTHER_KEYS,
        };
        self.runtime.block_on(stored.compare(is_last)).map_err(|failure| match failure.code {
            CONDITION => Failure::new(CONDITION, format!("{}: {advice}", failure.message)),
            _ => failure,
        })
    }

    /// The error for a repeated key. Only hashes were kept of the rows at these positions, so another pass finds their key
    /// and their lines.
    fn repetition(&self, files: &Files, (later, earlier): (u64, u64)) -> Failure {
        let (mut position, mut first, mut why) = (0, String::new(), String::new());
        let send = |line: Line, place: FileLine| {
            let Line::Row(_, key, ..) = line else { return true };
            if position == earlier {
                first = place.to_string();
            } else if position == later {
                let key = self.encoding.show(&key);
                why = format!("{place} has the key {key}, which {first} has with another value");
            }
            position += u64::from(!files.is_numbered(&key));
            position <= later
        };
        match files.read(send, |_| {}) {
            Ok(_) => Failure::new(CONDITION, format!("{why}: {OTHER_KEYS}")),
            Err(error) => source::failure(&error),
        }
    }
}
