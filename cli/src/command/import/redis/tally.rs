//! What an import from Redis has copied, and what it has left out.

use super::server::Content;
use crate::args::Global;
use crate::failure::{Failure, UNEXPECTED};
use crate::output::{self, OutputFormat};
use crate::text::Encoding;
use isotherm_types::ValueKind;
use isotherm_types::limits::SHOWN_KEY_BYTES_MAX;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// Most reasons that are told apart. Modules of Redis bring their own types.
const REASONS_MAX: usize = 32;

/// Redis stores a HyperLogLog as a string, whose header of 16 bytes begins with a mark, an encoding and three unused bytes.
fn is_hyperloglog(value: &[u8]) -> bool {
    value.len() >= 16 && matches!(value.strip_prefix(b"HYLL"), Some([0 | 1, 0, 0, 0, ..]))
}

pub struct RedisTally {
    encoding: Encoding,
    strings: u64,
    hashes: u64,
    expiring: u64,
    /// The number of HyperLogLogs, and the first key of one.
    hyperloglogs: Option<(u64, String)>,
    /// For each reason, the number of keys and the first one.
    left_out: BTreeMap<String, (u64, String)>,
}

impl RedisTally {
    pub fn new(encoding: Encoding) -> Self {
        Self {
            encoding,
            strings: 0,
            hashes: 0,
            expiring: 0,
            hyperloglogs: None,
            left_out: BTreeMap::new(),
        }
    }

    /// Counts a key, and returns the number of rows so far.
    pub fn add(&mut self, key: &[u8], content: &Content) -> u64 {
        let first = || (0, self.encoding.show(&key[..key.len().min(SHOWN_KEY_BYTES_MAX)]));
        match content {
            Content::Row { value, kind, expires_ms } => {
                *if *kind == ValueKind::Hash { &mut self.hashes } else { &mut self.strings } += 1;
                self.expiring += u64::from(expires_ms.is_some());
                if *kind == ValueKind::String && is_hyperloglog(value) {
                    self.hyperloglogs.get_or_insert_with(first).0 += 1;
                }
            }
            Content::LeftOut(why) => {
                let has_capacity =
                    self.left_out.len() < REASONS_MAX || self.left_out.contains_key(why);
                self.left_out
                    .entry(if has_capacity { why.clone() } else { "other".to_owned() })
                    .or_insert_with(first)
                    .0 += 1;
            }
            Content::Gone => {}
        }
        self.strings + self.hashes
    }

    /// Prints the summary. Fails if keys were left out.
    pub fn report(
        &self,
        global: &Global,
        prefix: &[u8],
        took: Duration,
        is_dry_run: bool,
    ) -> Result<(), Failure> {
        if let Some((count, first)) = &self.hyperloglogs {
            output::stderr_line(&format!(
                "warning: {count} × HyperLogLog, such as {first}: only the bytes are copied, because Isotherm has no PFADD, PFCOUNT \
                 or PFMERGE. Keep such keys in Redis, or store a key for each member and count those in SQL"
            ));
        }
        let Self { strings, hashes, expiring, .. } = self;
        let (rows, seconds) = (strings + hashes, took.as_secs_f64());
        match global.format() {
            OutputFormat::Json => {
                let left_out: Map<_, _> = self
                    .left_out
                    .iter()
                    .map(|(why, (count, _))| (why.clone(), Value::from(*count)))
                    .collect();
                let mut summary = json!({
                    "rows": rows, "strings": strings, "hashes": hashes, "expiring": expiring, "left_out": left_out,
                    "seconds": seconds, "dry_run": is_dry_run,
                });
                summary
                    .as_object_mut()
                    .into_iter()
                    .for_each(|object| self.encoding.field(object, "prefix", prefix));
                output::json(&summary)?;
            }
            OutputFormat::Table => {
                let how = if is_dry_run {
                    "dry run, nothing was written".to_owned()
                } else {
                    format!("in {seconds:.1} s")
                };
                let place = if prefix.is_empty() {
                    String::new()
                } else {
                    format!(" under {}", self.encoding.show(prefix))
                };
                let (strings, hashes) = (
                    output::count(*strings as usize, "string"),
                    output::count(*hashes as usize, "hash"),
                );
                output::line(&format!(
                    "{strings} and {hashes}{place}, {expiring} with an expiry time; {how}"
                ))?;
            }
        }
        let reason = |(why, (count, first)): (&String, &(u64, String))| {
            format!("{count} × {why}, such as {first}")
        };
        let reasons: Vec<_> = self.left_out.iter().map(reason).collect();
        let count =
            output::count(self.left_out.values().map(|(count, _)| *count as usize).sum(), "key");
        match reasons.is_empty() {
            true => Ok(()),
            false => Err(Failure::new(
                UNEXPECTED,
                format!("left out {count} that cannot be copied: {}", reasons.join("; ")),
            )),
        }
    }
}
