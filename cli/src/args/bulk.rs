//! `import` and `export`.

use super::Span;
use crate::numbers::number;
use crate::text::At;
use clap::{Args as ClapArgs, ValueEnum};
use isotherm_types::limits;
use std::path::PathBuf;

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

/// `import`
#[derive(Debug, ClapArgs)]
pub struct Import {
    /// File to read; - is stdin
    pub file: PathBuf,
    /// Format of the file [default: by its extension, else tsv]
    #[arg(long)]
    pub format: Option<FileFormat>,
    /// Column or JSON field of the key: a name, or for columns a number (the first is 1)
    #[arg(long)]
    pub key: Option<String>,
    /// Column or JSON field of the value: a name, or for columns a number (the first is 1)
    #[arg(long)]
    pub value: Option<String>,
    /// Add this prefix to every key
    #[arg(long, default_value = "")]
    pub prefix: String,
    /// Split the keys into this many ranges first, from 1 to 10000, at bounds taken from a sample of the file
    #[arg(long, value_parser = number(1..=limits::BOOTSTRAP_RANGES_MAX))]
    pub presplit: Option<usize>,
    #[command(flatten)]
    pub speed: Speed,
}

/// How fast `import` and `restore` write.
#[derive(Debug, Clone, Copy, ClapArgs)]
pub struct Speed {
    /// Write one small batch at a time, with pauses. This takes much longer, and delays other clients less
    #[arg(long)]
    pub gentle: bool,
    /// With --gentle: write at most this many megabytes of keys and values per second, from 1 to 10000
    #[arg(long, requires = "gentle", value_name = "MB", value_parser = number(1..=10_000_u32))]
    pub max_rate: Option<u32>,
}

/// `export`
#[derive(Debug, ClapArgs)]
pub struct Export {
    #[command(flatten)]
    pub span: Span,
    /// Read as of a past time: a timestamp, an age such as -30s, or an RFC 3339 time
    #[arg(long, allow_hyphen_values = true)]
    pub at: Option<At>,
    /// Format of the output
    #[arg(long, default_value = "jsonl")]
    pub format: FileFormat,
}
