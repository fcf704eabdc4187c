//! `export`: prints the rows of a span, as of one timestamp, in a format that `import` or Redis reads.

use super::at::ReadTime;
use super::export_resp::Commands;
use super::{client, hash, limit_step, span};
use crate::args::{Export, ExportFormat, FileFormat, Formulas, Global};
use crate::failure::{Failure, UNEXPECTED};
use crate::output;
use crate::text::{Encoding, escape_high_controls, is_unsafe};
use isotherm_client::{ScanOptions, Timestamp, ValueKind};
use isotherm_formats::ParquetExport;
use serde_json::{Map, Value};
use std::io::{IsTerminal, Write};
use std::time::Instant;

pub async fn run(global: &Global, args: Export) -> Result<(), Failure> {
    args.formulas.check_format(args.format == ExportFormat::Csv, "--format csv")?;
    if args.strip_prefix && args.format != ExportFormat::Resp {
        return Err(Failure::usage("--strip-prefix needs --format resp"));
    }
    if args.format == ExportFormat::Parquet {
        output::check_takes_parquet()?;
    }
    let (client, started) = (client(global)?, Instant::now());
    let span = span(global, &args.span)?;
    // A scan at a given timestamp protects the history before the first page, because the reader of the
    // output may be slow.
    let read_time = ReadTime::resolve(&client, args.at.clone()).await?;
    let at = match read_time.at() {
        Some(at) => at,
        None => client.timestamp().await?,
    };
    let options = |span| ScanOptions { span, at: Some(at), ..ScanOptions::default() };
    let mut scan = span.map(|span| client.scan(options(span)));
    let mut sink = match args.format.of_file() {
        Some(format) => {
            let mut rows = Rows::new(
                std::io::stdout(),
                format,
                global.encoding(),
                std::io::stdout().is_terminal(),
            );
            rows.formulas = args.formulas;
            rows.begin()?;
            Sink::File(Box::new(rows))
        }
        None if args.format == ExportFormat::Parquet => Sink::Parquet(ParquetExport::new()?),
        None => Sink::Redis(Commands::new(global, &client, &args).await?),
    };
    let mut count = 0u64;
    while let Some(scan) = &mut scan {
        limit_step(global, &client, started);
        let page = match scan.next_entries().await {
            Ok(Some(page)) => page,
            Ok(None) => break,
            Err(error) => return Err(read_time.failure(&client, error).await),
        };
        count += page.entries.len() as u64;
        for (key, mut row) in page.entries {
            row.expires_at = row.expires_at.filter(|_| !args.drop_expiry);
            match &mut sink {
                Sink::File(rows) => {
                    rows.row(&key, (&row.value[..], row.kind), row.ts, row.expires_at)?
                }
                Sink::Parquet(file) => {
                    let fields = (row.kind == ValueKind::Hash)
                        .then(|| hash::fields(Encoding::Text, &row.value).to_string());
                    let value = fields.as_ref().map_or(&row.value[..], String::as_bytes);
                    file.row(&key, value, row.kind, row.ts, row.expires_at)?;
                }
                Sink::Redis(commands) => commands.row(&key, &row)?,
            }
        }
    }
    match sink {
        Sink::File(rows) => rows.end()?,
        Sink::Parquet(file) => file.finish(&mut std::io::stdout())?,
        Sink::Redis(commands) => commands.end()?,
    }
    if output::is_interactive() {
        output::stderr_line(&format!("{count} rows as of {at}"));
    }
    Ok(())
}

enum Sink {
    File(Box<Rows<std::io::Stdout>>),
    Parquet(ParquetExport),
    Redis(Commands),
}

/// Writes rows in a file format.
struct Rows<W: Write> {
    format: FileFormat,
    encoding: Encoding,
    is_terminal: bool,
    formulas: Formulas,
    out: csv::Writer<std::io::BufWriter<W>>,
}

impl<W: Write> Rows<W> {
    fn new(out: W, format: FileFormat, encoding: Encoding, is_terminal: bool) -> Self {
        let out = csv::WriterBuilder::new()
            .delimiter(if format == FileFormat::Csv { b',' } else { b'\t' })
            // Only csv has quoting: in tsv a quote is an ordinary character.
            .quote_style(match format {
                FileFormat::Csv => csv::QuoteStyle::Necessary,
                FileFormat::Tsv | FileFormat::Jsonl => csv::QuoteStyle::Never,
            })
            .from_writer(std::io::BufWriter::new(out));
        Self { format, encoding, is_terminal, formulas: Formulas::default(), out }
    }

    fn begin(&mut self) -> Result<(), Failure> {
        match self.format {
            FileFormat::Csv => self.record(["key", "value"]),
            FileFormat::Tsv | FileFormat::Jsonl => Ok(()),
        }
    }

    fn row(
        &mut self,
        key: &[u8],
        (value, kind): (&[u8], ValueKind),
        ts: Timestamp,
        expires_at: Option<Timestamp>,
    ) -> Result<(), Failure> {
        if self.format == FileFormat::Jsonl {
            let mut object = Map::new();
            self.encoding.field(&mut object, "key", key);
            // A hash has no `value`, which an older `import` would store as a string.
            if kind == ValueKind::String {
                self.encoding.field(&mut object, "value", value);
            }
            hash::describe(&mut object, self.encoding, kind, Some(value));
            object.insert("ts".to_owned(), output::digits(ts.get()));
            object.extend(expires_at.map(|at| ("expires_at".to_owned(), output::digits(at.get()))));
            let mut line = Value::from(object).to_string();
            if self.is_terminal {
                line = escape_high_controls(&line).into_owned();
            }
            return self.record([line]);
        }
        if kind == ValueKind::Hash {
            let why = format!("the row of {} is a hash: use --format jsonl", key.escape_ascii());
            return Err(Failure::new(UNEXPECTED, why));
        }
        let place = || format!("the row of {}", key.escape_ascii());
        if expires_at.is_some() {
            let why =
                "has an expiry time: use --format jsonl, or --drop-expiry for a permanent copy";
            return Err(Failure::new(UNEXPECTED, format!("{} {why}", place())));
        }
        let cell = |bytes: &[u8]| match self.format {
            FileFormat::Csv => self.formulas.cell(self.field(key, bytes)?, place),
            FileFormat::Tsv | FileFormat::Jsonl => self.field(key, bytes),
        };
        let record = [cell(key)?, cell(value)?];
        self.record(record)
    }

    /// Encodes a field of the row of `key`. Refuses a text that the format cannot represent, because `import`
    /// would read different bytes.
    fn field(&self, key: &[u8], bytes: &[u8]) -> Result<String, Failure> {
        let refuse = |what: &str| {
            let key = key.escape_ascii();
            Failure::new(UNEXPECTED, format!("the row of {key} {what}"))
        };
        if self.encoding == Encoding::Text && std::str::from_utf8(bytes).is_err() {
            return Err(refuse("is not UTF-8: use --base64, --hex or --format jsonl"));
        }
        let text = self.encoding.exact(bytes);
        if self.format == FileFormat::Tsv && text.contains(['\t', '\n', '\r']) {
            return Err(refuse(
                "contains a tab or a line break: use --format csv, --format jsonl or --base64",
            ));
        }
        if self.format == FileFormat::Tsv && text.starts_with('\u{feff}') {
            // `import` would skip a byte order mark at the beginning of a file.
            let why = "begins with a byte order mark: use --format csv, --format jsonl or --base64";
            return Err(refuse(why));
        }
        if self.is_terminal && text.contains(is_unsafe) {
            let why =
                "contains a control character: write to a file, or use --format jsonl or --base64";
            return Err(refuse(why));
        }
        Ok(text)
    }

    fn record<const N: usize>(&mut self, fields: [impl AsRef<[u8]>; N]) -> Result<(), Failure> {
        Ok(self.out.write_record(fields)?)
    }

    fn end(mut self) -> Result<(), Failure> {
        Ok(self.out.flush()?)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_formats::{Line, Options, read};

    /// Keys and values.
    type Pairs<'a> = &'a [(&'a [u8], &'a [u8])];

    fn exported(
        format: FileFormat,
        encoding: Encoding,
        rows: Pairs<'_>,
    ) -> Result<Vec<u8>, String> {
        let mut out = Vec::new();
        let mut writer = Rows::new(&mut out, format, encoding, false);
        writer.begin().unwrap();
        for (key, value) in rows {
            writer
                .row(key, (*value, ValueKind::String), Timestamp(7), None)
                .map_err(|failure| failure.message)?;
        }
        writer.end().unwrap();
        Ok(out)
    }

    fn imported(format: FileFormat, encoding: Encoding, text: Vec<u8>) -> Vec<(Vec<u8>, Vec<u8>)> {
        let options =
            Options { format: Some(format.into()), cells: encoding.into(), ..Options::default() };
        let (sender, queue) = std::sync::mpsc::channel();
        read(text.as_slice(), &options, |line| sender.send(line).is_ok(), |_| {}).unwrap();
        drop(sender);
        std::iter::from_fn(|| queue.try_recv().ok())
            .map(|line| match line {
                Line::Row(_, key, value, ..) => (key.to_vec(), value.to_vec()),
                Line::Bad(number, why) => panic!("line {number}: {why}"),
            })
            .collect()
    }

    #[test]
    fn exported_rows_are_imported_unchanged() {
        let plain: [(&[u8], &[u8]); 4] =
            [(b"a", b"{\"a\":1}"), (b"b\"", b"x, y"), (b"c\\", b""), ("\u{e4}".as_bytes(), b" ")];
        let lines: [(&[u8], &[u8]); 1] = [(b"k", b"two\nlines\tand a tab")];
        let bytes: [(&[u8], &[u8]); 1] = [(b"\xff\x00", b"\xfe\n")];
        let (csv, tsv, jsonl) = (FileFormat::Csv, FileFormat::Tsv, FileFormat::Jsonl);
        let (text, base64) = (Encoding::Text, Encoding::Base64);
        let cases: [(FileFormat, Encoding, Pairs<'_>); 8] = [
            (tsv, text, &plain),
            (csv, text, &plain),
            (jsonl, text, &plain),
            (csv, text, &lines),
            (jsonl, text, &lines),
            (jsonl, text, &bytes),
            (tsv, base64, &bytes),
            (csv, Encoding::Hex, &bytes),
        ];
        for (format, encoding, rows) in cases {
            let back = imported(format, encoding, exported(format, encoding, rows).unwrap());
            let expected: Vec<_> = rows.iter().map(|(k, v)| (k.to_vec(), v.to_vec())).collect();
            assert_eq!(back, expected, "{format:?} {encoding:?}");
        }
    }

    #[test]
    fn row_that_format_cannot_represent_is_refused() {
        let refused = |format, key: &[u8], value: &[u8]| {
            exported(format, Encoding::Text, &[(key, value)]).unwrap_err()
        };
        assert!(refused(FileFormat::Tsv, b"k", b"a\tb").contains("of k contains a tab"));
        assert!(refused(FileFormat::Csv, b"k", b"\xff").contains("is not UTF-8"));
    }
}
