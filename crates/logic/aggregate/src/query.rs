//! Queries.

use crate::input::{Input, Place, split_try};
use crate::item_reader::ItemReader;
use crate::key_shape;
use crate::layout::Layout;
use crate::lowered::Lowered;
use crate::{AggregateError, Filter, Functions, GroupBy, Result, ValueSource};
use isotherm_plan::batch::Cell;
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
    /// How values become numbers; empty: `text`. With `try:` before it, other values are skipped instead of being an error.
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
    pub(crate) value: Input,
    pub(crate) source: ValueSource,
    pub(crate) filter: Option<Filter>,
    /// Rows with keys of another shape are left out. Unlike a filter, an index can have it.
    pub(crate) keys: Option<Vec<u8>>,
    /// Numbers that are no integers of 64 bits also count as skipped.
    pub(crate) needs_integers: bool,
    /// An index does not answer it where a number is a JSON string, because SQL takes that for text in some places.
    pub(crate) needs_bare_numbers: bool,
    /// What names the groups; the key if rows are not grouped.
    pub(crate) group: Input,
    /// `None` also for the field of a hash.
    pub(crate) group_by: Option<GroupBy>,
    pub(crate) groups_max: usize,
    pub(crate) items: ItemReader,
    pub(crate) layout: Layout,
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
        let some = |text: &String| !text.trim().is_empty();
        let functions: Functions = text.functions.parse()?;
        let (keys, value) = key_shape::split(&text.value)?;
        let (value, source) = Input::of_value(value)?;
        let filter = some(&text.filter).then(|| Filter::parse(&text.filter)).transpose()?;
        let (is_tried, name) = split_try(&text.group_by);
        let (place, group_by) = match Place::of_hash(name)? {
            Some(place) => (place, None),
            None if !some(&text.group_by) => (Place::Key, None),
            None => match name.parse()? {
                GroupBy::Json(path, text) => {
                    (Place::Json(path.clone()), Some(GroupBy::Json(path, text)))
                }
                of_key => (Place::Key, Some(of_key)),
            },
        };
        let group = Input { place, name: name.to_owned(), is_tried };
        let query = Self {
            items: ItemReader::new(&functions, &value.place, &group.place),
            layout: Layout::new(&functions, source.is_float()),
            functions,
            value,
            source,
            filter,
            keys,
            needs_integers: false,
            needs_bare_numbers: false,
            group,
            group_by,
            groups_max: match text.groups_max {
                0 => GROUPS_MAX_DEFAULT as usize,
                max => max as usize,
            },
            lowered: Lowered::default(),
        };
        Ok(query.lower())
    }

    pub(crate) fn lower(self) -> Self {
        let lowered = Lowered::new(
            self.filter.as_ref(),
            self.keys.as_deref(),
            self.is_grouped().then_some(&self.group),
            (&self.value, &self.source),
            self.layout.has_numbers() || self.layout.distinct.is_some(),
        );
        Self { lowered, ..self }
    }

    /// The name of the group of a row that has this `cell` in [`Self::group`]; `None` is the group `null`.
    #[inline]
    pub(crate) fn group_name<'c>(&self, cell: Cell<'c>) -> Option<Cow<'c, [u8]>> {
        let bytes = cell.bytes()?;
        self.group_by.as_ref().map_or(Some(bytes.into()), |by| by.group(bytes))
    }

    /// The functions to compute.
    pub fn functions(&self) -> &Functions {
        &self.functions
    }

    /// Whether rows are grouped.
    pub fn is_grouped(&self) -> bool {
        self.group_by.is_some() || self.group.place.is_field()
    }

    /// Whether the result is the number of all rows.
    pub fn counts_all_rows(&self) -> bool {
        self.is_keys_only() && self.group_by.is_none() && self.keys.is_none()
    }

    /// Whether the query reads only the keys of rows.
    pub fn is_keys_only(&self) -> bool {
        let keys_group = !self.group.place.is_field();
        keys_group && self.filter.is_none() && !self.functions.any(|f| f != crate::Function::Count)
    }
}
