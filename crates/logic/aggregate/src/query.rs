//! Queries.

use crate::field_names::FieldNames;
use crate::json_paths::JsonPaths;
use crate::key_shape;
use crate::lowered::Lowered;
use crate::number::Number;
use crate::row::Row;
use crate::value_reader::ValueReader;
use crate::{AggregateError, Decimal, Filter, Functions, GroupBy, Result, Rules, ValueSource};
use isotherm_types::limits::QUERY_TEXT_BYTES_MAX;
use std::borrow::Cow;

/// Default limit of groups.
pub const GROUPS_MAX_DEFAULT: u32 = 10_000;
/// Highest limit of groups that a query can set.
pub const GROUPS_MAX: u32 = 1_000_000;

/// A query as text, as users type it and requests contain it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueryText {
    /// `count,sum,…`
    pub functions: String,
    /// How values become numbers; empty: `text`.
    pub value: String,
    /// Condition on rows; empty: all rows.
    pub filter: String,
    /// Grouping of the rows; empty: no groups.
    pub group_by: String,
    /// Limit of groups; 0: [`GROUPS_MAX_DEFAULT`].
    pub groups_max: u32,
}

/// A parsed query over the rows of a span.
#[derive(Debug, Clone)]
pub struct Query {
    pub(crate) functions: Functions,
    pub(crate) values: ValueReader,
    pub(crate) filter: Option<Filter>,
    /// Rows with keys of another shape are left out. Unlike a filter, an index can have it.
    pub(crate) keys: Option<Vec<u8>>,
    /// Numbers that are no integers of 64 bits also count as skipped.
    pub(crate) needs_integers: bool,
    pub(crate) group_by: Option<GroupBy>,
    pub(crate) groups_max: usize,
    pub(crate) rules: Rules,
    /// Slot of the JSON path that names the groups.
    pub(crate) group_slot: Option<usize>,
    /// Slot of the field that names the groups. Then there is no `group_by`.
    pub(crate) group_field: Option<usize>,
    pub(crate) lowered: Lowered,
}

impl Query {
    /// Parses a query.
    pub fn parse(text: &QueryText) -> Result<Self> {
        if text.groups_max > GROUPS_MAX {
            return Err(AggregateError::query(format!(
                "the limit of groups is {}: at most {GROUPS_MAX} are allowed",
                text.groups_max
            )));
        }
        for (what, text) in [("kind of value", &text.value), ("grouping", &text.group_by)] {
            if text.len() > QUERY_TEXT_BYTES_MAX {
                let why =
                    format!("the {what} is described in more than {QUERY_TEXT_BYTES_MAX} bytes");
                return Err(AggregateError::query(why));
            }
        }
        let some = |text: &String| (!text.trim().is_empty()).then_some(()).is_some();
        let functions: Functions = text.functions.parse()?;
        let mut fields = FieldNames::default();
        let (keys, value) = key_shape::split(&text.value)?;
        let source_field = fields.parse(value)?;
        let source: ValueSource = match source_field {
            None if !value.is_empty() => value.parse()?,
            _ => ValueSource::Text,
        };
        let mut paths = JsonPaths::default();
        let filter =
            some(&text.filter).then(|| Filter::parse(&text.filter, &mut paths, &mut fields));
        let filter = filter.transpose()?;
        let group_field = fields.parse(&text.group_by)?;
        let group_by = (group_field.is_none() && some(&text.group_by))
            .then(|| text.group_by.parse::<GroupBy>())
            .transpose()?;
        let mut values = ValueReader::new(source, paths, fields, source_field);
        let group_slot = match &group_by {
            Some(GroupBy::Json(path, _)) => Some(values.paths.add(path)),
            _ => None,
        };
        let query = Self {
            functions,
            values,
            filter,
            keys,
            needs_integers: false,
            group_by,
            groups_max: match text.groups_max {
                0 => GROUPS_MAX_DEFAULT as usize,
                max => max as usize,
            },
            rules: Rules::default(),
            group_slot,
            group_field,
            lowered: Lowered::default(),
        };
        Ok(query.lower())
    }

    /// Returns the same query, computed by `rules`.
    pub fn under(self, rules: Rules) -> Self {
        if rules == self.rules { self } else { Self { rules, ..self }.lower() }
    }

    pub(crate) fn lower(mut self) -> Self {
        let mut lowered = Lowered::default();
        lowered.condition =
            self.filter.as_ref().map(|filter| lowered.add_condition(&filter.0, &self.values));
        self.keys.iter().for_each(|shape| lowered.require_keys(shape));
        lowered.group = match (&self.group_by, self.group_field) {
            (Some(by), _) => Some(lowered.add_grouping(by, self.rules)),
            (None, slot) => slot.map(|slot| lowered.add_hash_grouping(slot, &self.values)),
        };
        let reads_values = self.functions.any(|f| f.is_numeric() || f == crate::Function::Distinct);
        lowered.value = reads_values.then(|| lowered.add_value(&self.values));
        self.lowered = lowered;
        self
    }

    /// The number that a part of a value represents.
    #[inline]
    pub(crate) fn number(&self, part: &[u8]) -> Option<Number> {
        if self.rules < Rules::Second && self.values.source == ValueSource::Text {
            // The first rules support no exponents.
            return Decimal::parse(part).map(Number::Decimal);
        }
        self.values.source.number(part)
    }

    /// The name of the group of a row; `None` is the group `null`, or the only group.
    #[inline]
    pub(crate) fn group_of<'r>(&self, row: &Row<'_, 'r>) -> Option<Cow<'r, [u8]>> {
        match &self.group_by {
            Some(by) => by.group(row.key, self.rules, || row.json(self.group_slot?)),
            None => row.field_value(self.group_field?).map(Cow::Borrowed),
        }
    }

    /// Whether the query names a field of hashes. Software without hashes refuses to parse such a query.
    pub fn reads_fields(&self) -> bool {
        self.values.fields.count() > 0
    }

    /// The rules that the query is computed by.
    pub fn rules(&self) -> Rules {
        self.rules
    }

    /// The functions to compute.
    pub fn functions(&self) -> &Functions {
        &self.functions
    }

    /// Whether rows are grouped.
    pub fn is_grouped(&self) -> bool {
        self.group_by.is_some() || self.group_field.is_some()
    }

    /// Whether the result is the number of all rows.
    pub fn counts_all_rows(&self) -> bool {
        self.is_keys_only() && self.group_by.is_none() && self.keys.is_none()
    }

    /// Whether the query reads only the keys of rows.
    pub fn is_keys_only(&self) -> bool {
        let keys_group = self.group_slot.is_none() && self.group_field.is_none();
        keys_group && self.filter.is_none() && !self.functions.any(|f| f != crate::Function::Count)
    }
}
