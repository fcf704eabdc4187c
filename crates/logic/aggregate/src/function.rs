//! Functions of a query.

use crate::error::excerpt;
use crate::{AggregateError, Result};
use isotherm_plan::value::Exact;
use isotherm_types::limits::{FUNCTIONS_MAX, KEY_BYTES_MAX, QUERY_TEXT_BYTES_MAX};
use std::fmt;
use std::str::FromStr;

/// An aggregate function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Function {
    /// Number of rows.
    Count,
    /// Sum of the values.
    Sum,
    /// Mean of the values.
    Avg,
    /// Smallest value.
    Min,
    /// Largest value.
    Max,
    /// Standard deviation of the values as a sample.
    Stddev,
    /// Approximate number of different values.
    Distinct,
    /// A checksum of the rows, without the first bytes of their keys. See [`crate::Digest`].
    Digest(u32),
    /// A quantile, in millionths: p50 is 500,000.
    Quantile(u32),
}

impl Function {
    /// Whether the function needs numbers.
    pub fn is_numeric(self) -> bool {
        !matches!(self, Self::Count | Self::Distinct | Self::Digest(_))
    }
}

impl FromStr for Function {
    type Err = AggregateError;

    fn from_str(text: &str) -> Result<Self> {
        Ok(match text {
            "count" => Self::Count,
            "sum" => Self::Sum,
            "avg" => Self::Avg,
            "min" => Self::Min,
            "max" => Self::Max,
            "stddev" => Self::Stddev,
            "distinct" => Self::Distinct,
            "digest" => Self::Digest(0),
            _ => {
                let skipped = text.strip_prefix("digest:").and_then(|n| n.parse::<u32>().ok());
                if let Some(skipped) = skipped.filter(|n| *n as usize <= KEY_BYTES_MAX) {
                    return Ok(Self::Digest(skipped));
                }
                let percent =
                    text.strip_prefix('p').filter(|percent| !percent.contains(['e', 'E']));
                let millionths =
                    percent.and_then(|percent| Exact::parse(percent.as_bytes())?.small_units(4));
                let Some(millionths @ 0..=1_000_000) = millionths else {
                    let text = excerpt(text);
                    return Err(AggregateError::query(format!(
                        "{text:?} is no function: use count, sum, avg, min, max, stddev, distinct, digest, or a \
                         quantile such as p50 or p99.9"
                    )));
                };
                Self::Quantile(millionths as u32)
            }
        })
    }
}

impl fmt::Display for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Count => "count",
            Self::Sum => "sum",
            Self::Avg => "avg",
            Self::Min => "min",
            Self::Max => "max",
            Self::Stddev => "stddev",
            Self::Distinct => "distinct",
            Self::Digest(0) => "digest",
            Self::Digest(skipped) => return write!(f, "digest:{skipped}"),
            Self::Quantile(millionths) => {
                let percent = Exact::new((*millionths).into(), 4);
                return write!(f, "p{percent}");
            }
        })
    }
}

/// The functions of one query: at least one, each once, in the requested order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Functions(Vec<Function>);

impl Functions {
    /// The functions in order.
    pub fn iter(&self) -> impl Iterator<Item = Function> + '_ {
        self.0.iter().copied()
    }

    pub(crate) fn any(&self, wanted: impl Fn(Function) -> bool) -> bool {
        self.iter().any(wanted)
    }
}

impl FromStr for Functions {
    type Err = AggregateError;

    fn from_str(text: &str) -> Result<Self> {
        // Checked first, so that a long list is not parsed.
        if text.len() > QUERY_TEXT_BYTES_MAX {
            let max = QUERY_TEXT_BYTES_MAX;
            return Err(AggregateError::query(format!("the functions have more than {max} bytes")));
        }
        let mut functions = Vec::new();
        for name in text.split(',') {
            let function = name.trim().parse()?;
            if functions.contains(&function) {
                continue;
            }
            if functions.len() == FUNCTIONS_MAX {
                let why = format!("more than {FUNCTIONS_MAX} functions in one pass");
                return Err(AggregateError::query(why));
            }
            let is_digest = |f: &Function| matches!(f, Function::Digest(_));
            if is_digest(&function) && functions.iter().any(is_digest) {
                return Err(AggregateError::query("only one digest can be computed at once"));
            }
            functions.push(function);
        }
        Ok(Self(functions))
    }
}

impl fmt::Display for Functions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, function) in self.iter().enumerate() {
            let comma = if i == 0 { "" } else { "," };
            write!(f, "{comma}{function}")?;
        }
        Ok(())
    }
}
