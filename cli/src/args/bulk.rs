//! `import` and `export`.

use super::Span;
use crate::failure::Failure;
use crate::numbers::{number, time_to_live};
use crate::text::{At, Encoding};
use clap::{Args as ClapArgs, ValueEnum};
use isotherm_formats::{self as tables, CellEncoding, Charset, KeyTemplate, Thousands};
use isotherm_types::limits;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Format of an imported or exported file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum FileFormat {
    /// Tab-separated, no header
    Tsv,
    /// Comma-separated, with a header
    Csv,
    /// One JSON object per line
    Jsonl,
}

/// Format of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ExportFormat {
    /// Tab-separated, no header
    Tsv,
    /// Comma-separated, with a header
    Csv,
    /// One JSON object per line
    Jsonl,
    /// Commands for `redis-cli --pipe`, with expiry times
    Resp,
    /// A Parquet file, with hashes and expiry times
    Parquet,
}

impl ExportFormat {
    /// The same format for `import`, if that reads it as text.
    pub fn of_file(self) -> Option<FileFormat> {
        match self {
            Self::Tsv => Some(FileFormat::Tsv),
            Self::Csv => Some(FileFormat::Csv),
            Self::Jsonl => Some(FileFormat::Jsonl),
            Self::Resp | Self::Parquet => None,
        }
    }
}

#[derive(Debug, ClapArgs)]
pub struct Import {
    /// CSV, TSV, JSON, Parquet or xlsx file, also with gzip or zstd, or a folder of them; - is stdin. Or a running Redis: redis://HOST:PORT/DATABASE, or rediss:// with TLS
    pub file: PathBuf,
    /// Further files or folders
    pub more_files: Vec<PathBuf>,
    /// Format of a text file [default: by its extension or first line, else tsv]
    #[arg(long, hide_possible_values = true)]
    pub format: Option<FileFormat>,
    /// Column or JSON field of the key: a name, or for columns a number (the first is 1)
    #[arg(long)]
    pub key: Option<String>,
    /// Column or JSON field of the value: a name, or for columns a number (the first is 1)
    #[arg(long)]
    pub value: Option<String>,
    /// Build the key from columns or JSON fields, such as '{region}/{order_id}'; {} is the number of the row
    #[arg(long, value_name = "TEMPLATE", conflicts_with = "key")]
    pub key_template: Option<Template>,
    /// Store the whole row as the value, as a JSON object. Rows without a key are numbered
    #[arg(long, conflicts_with = "value")]
    pub record: bool,
    /// Store records in this table, with its types and keys. A new table is declared, by default with the prefix NAME/
    #[arg(long, value_name = "NAME", conflicts_with = "value")]
    pub table: Option<String>,
    /// Repeat the import of numbered rows that printed this id: write over its rows instead of adding them again
    #[arg(long, value_name = "ID")]
    pub resume: Option<NonZeroU64>,
    /// Replace a different row with the same key, in the cluster or earlier in the files. Plain keys and values always do
    #[arg(long)]
    pub overwrite: bool,
    /// Import the other records if some lines cannot be stored. The exit code is 1 all the same
    #[arg(long)]
    pub skip_bad_lines: bool,
    /// From Redis: accept one server of a cluster, a replica without its primary, the loss of the expiry times of fields, or a user who may not run INFO
    #[arg(long)]
    pub partial: bool,
    /// Show the first rows as they would be stored, check the others, and write nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Add this prefix to every key. If it is empty, keys from Redis get the prefix of their database
    #[arg(long, default_value = "")]
    pub prefix: String,
    /// Let each row expire this long after it is written, from 1ms to 100years
    #[arg(long, value_parser = time_to_live, allow_hyphen_values = true)]
    pub ttl: Option<Duration>,
    /// Split the keys into this many ranges first, from 1 to 10000, at bounds taken from a sample of the file
    #[arg(long, value_parser = number(1..=limits::BOOTSTRAP_RANGES_MAX))]
    pub presplit: Option<usize>,
    #[command(flatten)]
    pub speed: Speed,
    #[command(flatten)]
    form: Box<FileForm>,
}

/// The argument of `--key-template`.
#[derive(Debug, Clone)]
pub struct Template {
    pub parsed: KeyTemplate,
    /// The text before the first brace, which all keys share.
    pub start: String,
}

impl std::str::FromStr for Template {
    type Err = &'static str;

    fn from_str(typed: &str) -> Result<Self, Self::Err> {
        let start = typed.split(['{', '}']).next().unwrap_or_default().to_owned();
        Ok(Self { parsed: typed.parse()?, start })
    }
}

// No doc comment, which clap could take for the description of the command.
#[derive(Debug, ClapArgs)]
struct FileForm {
    /// Sheet of a workbook: a name, or a number (the first is 1)
    #[arg(long, help_heading = FORM)]
    sheet: Option<String>,
    /// Character between columns, such as ';' or tab
    #[arg(long, help_heading = FORM, value_name = "CHAR", value_parser = separator)]
    separator: Option<u8>,
    /// Character encoding, such as windows-1252 or utf-16le
    #[arg(long, help_heading = FORM, value_name = "NAME")]
    encoding: Option<Charset>,
    /// Compression of the file
    #[arg(long, help_heading = FORM)]
    compression: Option<Compression>,
    /// Whether only LF and CR LF end a line, or also a single CR
    #[arg(long, help_heading = FORM)]
    line_ends: Option<LineEnds>,
    /// Number of lines above the table, from 0 to 1000000
    #[arg(long, help_heading = FORM, value_name = "N", value_parser = number(0..=1_000_000_u64))]
    skip_lines: Option<u64>,
    /// The first row has the names of the columns
    #[arg(long, help_heading = FORM, conflicts_with = "no_header")]
    header: bool,
    /// The first row is data
    #[arg(long, help_heading = FORM)]
    no_header: bool,
    /// Quotes enclose cells, as in csv
    #[arg(long, help_heading = FORM, conflicts_with = "no_quotes")]
    quotes: bool,
    /// Quotes are ordinary characters, as in tsv
    #[arg(long, help_heading = FORM)]
    no_quotes: bool,
    /// Remove spaces around cells
    #[arg(long, help_heading = FORM, conflicts_with = "no_trim")]
    trim: bool,
    /// Keep spaces around cells
    #[arg(long, help_heading = FORM)]
    no_trim: bool,
    /// Decimal mark of numbers: '.' or ','
    #[arg(long, help_heading = FORM, value_name = "MARK", value_parser = decimal)]
    decimal: Option<char>,
    /// Mark between thousands: ',', '.', space, apostrophe or none
    #[arg(long, help_heading = FORM, value_name = "MARK", value_parser = thousands)]
    thousands: Option<Thousands>,
    /// What to do with totals, such as a last row named Total, and with notes below the rows
    #[arg(long, help_heading = FORM)]
    total_row: Option<TotalRow>,
    /// Names in records: as in the header, or in lower case with _ for spaces
    #[arg(long, help_heading = FORM)]
    field_names: Option<FieldNames>,
    /// Type of a column of records, such as zip=text: text, number, boolean, date, timestamp, timestamptz or json. Can be repeated
    #[arg(long, help_heading = FORM, value_name = "COLUMN=TYPE")]
    r#type: Vec<tables::NamedType>,
    /// Format of dates in records, such as '%d/%m/%Y', or 'paid=%d/%m/%Y' for one column. Can be repeated
    #[arg(long, help_heading = FORM, value_name = "FORMAT")]
    date_format: Vec<tables::DateFormat>,
    /// Store cells with exactly this text as null in records, such as '' or NULL. Can be repeated
    #[arg(long, help_heading = FORM, value_name = "TEXT", allow_negative_numbers = true)]
    null: Vec<String>,
    /// Keep other empty cells and placeholders as text, instead of null
    #[arg(long, help_heading = FORM)]
    no_null: bool,
    /// Add empty cells to rows that are shorter than the header, or below a merged cell
    #[arg(long, help_heading = FORM)]
    fill_rows: bool,
    /// JSON field whose array has the rows, such as data.items
    #[arg(long, help_heading = FORM, value_name = "FIELD")]
    rows_at: Option<String>,
}

const FORM: &str = "Form of the file";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Compression {
    None,
    Gzip,
    Zstd,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum LineEnds {
    Lf,
    Cr,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum TotalRow {
    Keep,
    Skip,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FieldNames {
    Keep,
    Lower,
}

fn separator(typed: &str) -> Result<u8, &'static str> {
    match typed.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        b"space" => Ok(b' '),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("use tab, space, or one ASCII character that is no quote or line end"),
    }
}

fn decimal(typed: &str) -> Result<char, &'static str> {
    match typed {
        "." | "point" => Ok('.'),
        "," | "comma" => Ok(','),
        _ => Err("use '.' or ','"),
    }
}

fn thousands(typed: &str) -> Result<Thousands, &'static str> {
    match typed {
        "none" => Ok(Thousands::None),
        " " | "space" => Ok(Thousands::Mark(' ')),
        "'" | "apostrophe" => Ok(Thousands::Mark('\'')),
        _ => decimal(typed)
            .map(Thousands::Mark)
            .map_err(|_| "use ',', '.', space, apostrophe or none"),
    }
}

impl From<FileFormat> for tables::Format {
    fn from(format: FileFormat) -> Self {
        match format {
            FileFormat::Tsv => Self::Tsv,
            FileFormat::Csv => Self::Csv,
            FileFormat::Jsonl => Self::Jsonl,
        }
    }
}

impl From<Encoding> for CellEncoding {
    fn from(encoding: Encoding) -> Self {
        match encoding {
            Encoding::Text => Self::Text,
            Encoding::Hex => Self::Hex,
            Encoding::Base64 => Self::Base64,
        }
    }
}

impl Import {
    /// The first given flag that describes a file.
    pub fn flag_for_files(&self) -> Option<&'static str> {
        let form = &self.form;
        let flags = [
            ("--format", self.format.is_some()),
            ("--key", self.key.is_some()),
            ("--value", self.value.is_some()),
            ("--key-template", self.key_template.is_some()),
            ("--record", self.record),
            ("--table", self.table.is_some()),
            ("a further file", !self.more_files.is_empty()),
            ("--resume", self.resume.is_some()),
            ("--overwrite", self.overwrite),
            ("--skip-bad-lines", self.skip_bad_lines),
            ("--ttl", self.ttl.is_some()),
            ("--presplit", self.presplit.is_some()),
            ("--sheet", form.sheet.is_some()),
            ("--separator", form.separator.is_some()),
            ("--encoding", form.encoding.is_some()),
            ("--compression", form.compression.is_some()),
            ("--line-ends", form.line_ends.is_some()),
            ("--skip-lines", form.skip_lines.is_some()),
            ("--header or --no-header", form.header || form.no_header),
            ("--quotes or --no-quotes", form.quotes || form.no_quotes),
            ("--trim or --no-trim", form.trim || form.no_trim),
            ("--decimal", form.decimal.is_some()),
            ("--thousands", form.thousands.is_some()),
            ("--total-row", form.total_row.is_some()),
            ("--field-names", form.field_names.is_some()),
            ("--type", !form.r#type.is_empty()),
            ("--date-format", !form.date_format.is_empty()),
            ("--null or --no-null", !form.null.is_empty() || form.no_null),
            ("--fill-rows", form.fill_rows),
            ("--rows-at", form.rows_at.is_some()),
        ];
        flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
    }

    /// How to read one of the files.
    pub fn options(&self, file: &Path, encoding: Encoding) -> Result<tables::Options, Failure> {
        let form = &self.form;
        if form.decimal.is_some_and(|mark| form.thousands == Some(Thousands::Mark(mark))) {
            return Err(Failure::usage("--decimal and --thousands need different marks"));
        }
        if encoding != Encoding::Text
            && self.key_template.as_ref().is_some_and(|template| template.parsed.has_row_number())
        {
            return Err(Failure::usage(
                "{} in --key-template is text: leave out --hex and --base64",
            ));
        }
        if !(self.record || (form.r#type.is_empty() && form.date_format.is_empty())) {
            return Err(Failure::usage("--type and --date-format need --record"));
        }
        if !(self.record || form.null.is_empty()) {
            return Err(Failure::usage("--null needs --record"));
        }
        let choice = |yes: bool, no: bool| (yes || no).then_some(yes);
        Ok(tables::Options {
            format: self.format.map(Into::into),
            format_by_name: tables::Format::by_name(file),
            path: (file.as_os_str() != "-" && file.is_file()).then(|| file.to_owned()),
            copy: None,
            partition: None,
            sheet: form.sheet.clone(),
            key: self.key.clone(),
            key_template: self.key_template.as_ref().map(|template| template.parsed.clone()),
            import_id: self.resume.map_or(0, NonZeroU64::get),
            value: self.value.clone(),
            record: self.record,
            lower_names: form.field_names.map(|names| names == FieldNames::Lower),
            prefix: encoding.parse(&self.prefix)?,
            cells: encoding.into(),
            compression: form.compression.map(|compression| match compression {
                Compression::None => tables::Compression::None,
                Compression::Gzip => tables::Compression::Gzip,
                Compression::Zstd => tables::Compression::Zstd,
            }),
            charset: form.encoding,
            line_ends: form.line_ends.map(|ends| match ends {
                LineEnds::Lf => tables::LineEnds::Lf,
                LineEnds::Cr => tables::LineEnds::Cr,
            }),
            skip_lines: form.skip_lines,
            separator: form.separator,
            header: choice(form.header, form.no_header),
            quotes: choice(form.quotes, form.no_quotes),
            trim: choice(form.trim, form.no_trim),
            decimal: form.decimal,
            thousands: form.thousands,
            skip_total: form.total_row.map(|total| total == TotalRow::Skip),
            fill_rows: form.fill_rows,
            replaces_deadlines: self.ttl.is_some(),
            rows_at: form.rows_at.clone(),
            types: form.r#type.clone(),
            date_formats: form.date_format.clone(),
            nulls: form.null.clone(),
            keeps_missing: form.no_null,
            is_for_table: self.table.is_some(),
            profile: Default::default(),
        })
    }
}

// How fast `import` and `restore` write.
#[derive(Debug, Clone, Copy, ClapArgs)]
pub struct Speed {
    /// Write one small batch at a time, with pauses. This takes much longer, and delays other clients less
    #[arg(long)]
    pub gentle: bool,
    /// With --gentle: write at most this many megabytes of keys and values per second, from 1 to 10000
    #[arg(long, requires = "gentle", value_name = "MB", value_parser = number(1..=10_000_u32))]
    pub max_rate: Option<u32>,
}

#[derive(Debug, ClapArgs)]
pub struct Export {
    #[command(flatten)]
    pub span: Span,
    /// Read as of a past time: a timestamp, an age such as -30s, or an RFC 3339 time
    #[arg(long, allow_hyphen_values = true)]
    pub at: Option<At>,
    /// Format of the output
    #[arg(long, default_value = "jsonl", hide_possible_values = true)]
    pub format: ExportFormat,
    /// With --format resp: remove --prefix from the keys, instead of the prefix of their Redis database
    #[arg(long, requires = "prefix")]
    pub strip_prefix: bool,
    /// Leave out expiry times, so that the copies are permanent; CSV and TSV need this for rows that expire
    #[arg(long)]
    pub drop_expiry: bool,
    #[command(flatten)]
    pub formulas: Formulas,
}

// What CSV does with a cell such as =1+1, which is an error without either flag.
#[derive(Debug, Clone, Copy, Default, ClapArgs)]
pub struct Formulas {
    /// In CSV: put ' before cells such as =1+1, so that a spreadsheet keeps them as text
    #[arg(long)]
    pub spreadsheet: bool,
    /// In CSV: write cells such as =1+1 as they are, although a spreadsheet would run them
    #[arg(long, conflicts_with = "spreadsheet")]
    pub verbatim: bool,
}
