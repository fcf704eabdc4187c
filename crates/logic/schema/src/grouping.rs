//! What each row adds to a counter, and under which key.
//!
//! The key of a group is that of its rows up to the last leading part that they all share, then `~//` and the name of the counter,
//! and then its other columns: `events/acme/2026-03/~//used/search`. No part of a table is empty, so none has such a key. It sorts
//! behind the rows, where the newest of them arrive.

use crate::column::Column;
use crate::column_type::ColumnType;
use crate::counter::{Bound, Counter, CounterState, Limit};
use crate::declaration::Declaration;
use crate::pattern::{KeyPattern, NULL_PART};
use crate::predicate::Predicate;
use crate::table::Table;
use isotherm_pgtypes::{ErrorField, PgError, SqlState};
use isotherm_plan::expr::key_shape;
use isotherm_plan::value::{Exact, Rounding, Value};
use isotherm_types::Key;
use isotherm_types::limits::KEY_BYTES_MAX;
use isotherm_values::{Addend, Tally, Total};

/// Most digits after the point in a sum or a bound. That leaves 20 before it.
const SCALE_MAX: u16 = 18;

fn column<'t>(table: &'t Table, name: &str) -> Result<(usize, &'t Column), PgError> {
    let at = table.position(name).ok_or_else(|| {
        let why = format!("column \"{name}\" of relation \"{}\" does not exist", table.name());
        SqlState::UNDEFINED_COLUMN.error(why)
    })?;
    Ok((at, &table.declaration().columns[at]))
}

/// The keys of groups, and the columns of a row that spell them.
#[derive(Debug, Clone)]
pub struct GroupKeys {
    pattern: KeyPattern,
    shape: Vec<u8>,
    /// The position and the type of each part.
    parts: Vec<(usize, ColumnType)>,
    /// The number of parts that precede the name.
    shared: usize,
}

impl GroupKeys {
    /// The keys beside the rows of `counted` for the groups by `columns`, whose values come from rows of `source`.
    fn new(counted: &Table, name: &str, columns: &[&str], source: &Table) -> Result<Self, PgError> {
        let leading =
            counted.key().parts().map(|(part, _)| part).take_while(|part| columns.contains(part));
        let leading = Vec::from_iter(leading);
        let others = Vec::from_iter(columns.iter().copied().filter(|own| !leading.contains(own)));
        let pattern = counted.key().of_groups(leading.len(), name, &others);
        let part = |(name, _)| column(source, name).map(|(at, column)| (at, column.kind));
        let parts = pattern.parts().map(part).collect::<Result<_, _>>()?;
        Ok(Self { shape: pattern.shape(), pattern, parts, shared: leading.len() })
    }

    fn key(&self, row: &[Value]) -> Vec<u8> {
        let (mut key, mut parts) = (Vec::with_capacity(self.shape.len() + 48), self.parts.iter());
        for literal in self.shape.split(|byte| *byte == key_shape::PART) {
            key.extend_from_slice(literal);
            match parts.next().map(|(at, kind)| kind.spell(&row[*at])) {
                Some(Some(text)) => key.extend(key_shape::escaped(&text)),
                Some(None) => key.extend_from_slice(NULL_PART.as_bytes()),
                None => {}
            }
        }
        key
    }

    /// The start of the keys, and the number of slashes in the prefix that a group shares with its rows.
    pub(crate) fn shared_prefix(&self) -> Option<(Vec<u8>, usize)> {
        let (last, _) = self.pattern.parts().nth(self.shared.checked_sub(1)?)?;
        Some((self.pattern.prefix(), self.pattern.position(last)? + 1))
    }
}

/// The value of a bound.
#[derive(Debug, Clone)]
pub enum GroupLimit {
    /// In units of the last digit of its sum.
    Constant(i128),
    /// The one sum in the copy of a column.
    Copy {
        /// The keys of the copies, by the columns of a counted row.
        keys: GroupKeys,
        /// A tally of a copy that changes nothing.
        form: Tally,
        /// The name of the table with the column.
        table: String,
    },
}

/// A bound that is in force.
#[derive(Debug, Clone)]
pub struct GroupBound {
    /// 0 is the count, and the sums follow.
    pub measure: usize,
    /// Whether it is the upper bound.
    pub is_max: bool,
    /// Its value.
    pub limit: GroupLimit,
}

impl GroupBound {
    /// The key of the copy with the limit for the group of a `row`. `None` for a constant.
    pub fn key_of_copy(&self, row: &[Value]) -> Option<Key> {
        let GroupLimit::Copy { keys, .. } = &self.limit else { return None };
        Some(keys.key(row).into())
    }
}

/// A column that is summed.
#[derive(Debug, Clone)]
struct Summed {
    at: usize,
    name: String,
    /// `None` for integers.
    scale: Option<u8>,
}

impl Summed {
    fn new(table: &Table, name: &str) -> Result<Self, PgError> {
        let (at, Column { kind, .. }) = column(table, name)?;
        let scale = kind.scale().filter(|scale| *scale <= SCALE_MAX).ok_or_else(|| {
            SqlState::DATATYPE_MISMATCH.error(format!(
                "column \"{name}\" has the type {kind}: the sums and bounds of a counter need an integer, or a numeric(p,s) with s up to {SCALE_MAX}"
            ))
        })?;
        let scale = matches!(kind, ColumnType::Decimal { .. }).then_some(scale as u8);
        Ok(Self { at, name: name.to_owned(), scale })
    }
}

/// The groups of a table that writes keep current: those of a counter, or the copies of a bound, which group its table by the
/// primary key.
#[derive(Debug, Clone)]
pub struct Grouping {
    /// The name of its counter.
    pub counter: String,
    /// Whether its groups are the copies of a bound.
    pub is_copy: bool,
    /// Whether statements and bounds depend on its groups.
    pub is_in_force: bool,
    /// The bounds that hold.
    pub bounds: Vec<GroupBound>,
    pub(crate) keys: GroupKeys,
    sums: Vec<Summed>,
    filter: Option<Predicate>,
}

/// Whether equal values of these types have the same spelling.
fn are_spelled_alike(a: ColumnType, b: ColumnType) -> bool {
    let is_text = |kind| matches!(kind, ColumnType::Text | ColumnType::Varchar(_));
    a == b || (is_text(a) && is_text(b)) || (a.scale().is_some() && a.scale() == b.scale())
}

impl Grouping {
    /// The groups of a `counter` of `table`, without their bounds.
    pub(crate) fn of_counter(table: &Table, counter: &Counter) -> Result<Self, PgError> {
        let columns = Vec::from_iter(counter.group_by.iter().map(String::as_str));
        for name in &columns {
            if column(table, name)?.1.kind.is_json() || name.contains(['{', '}', '/']) {
                return Err(SqlState::FEATURE_NOT_SUPPORTED.error(format!(
                    "a counter cannot group by \"{name}\": choose a column that is not JSON, and has no brace or slash in its name"
                )));
            }
        }
        let sums = counter.sums.iter().map(|name| Summed::new(table, name));
        Ok(Self {
            counter: counter.name.clone(),
            is_copy: false,
            is_in_force: counter.state == CounterState::Ready,
            bounds: Vec::new(),
            keys: GroupKeys::new(table, &counter.name, &columns, table)?,
            sums: sums.collect::<Result<_, _>>()?,
            filter: counter.filter.clone(),
        })
    }

    /// A `bound` of these groups of `counted`. For a column of the table `source`, also the grouping of its copies.
    pub(crate) fn bound(
        &self,
        counted: &Table,
        bound: &Bound,
        source: Option<&Table>,
    ) -> Result<(GroupBound, Option<Self>), PgError> {
        let Bound { measure, is_max, ref limit, copy } = *bound;
        let invalid = |why: String| SqlState::INVALID_TABLE_DEFINITION.error(why);
        let scale = self.tally(&[]).0.get(measure).map(|own| own.scale.unwrap_or(0));
        let scale = scale.ok_or_else(|| invalid("a bound has no sum".to_owned()))?;
        let (source, name) = match (limit, source) {
            (Limit::Constant(text), _) => {
                let number = Exact::parse(text.as_bytes());
                let exact = number.filter(|own| own.rounded(scale.into(), Rounding::Floor) == *own);
                let units = exact.and_then(|own| units_of(&own, scale)).ok_or_else(|| {
                    let name = self.measure_name(measure);
                    SqlState::NUMERIC_VALUE_OUT_OF_RANGE
                        .error(format!("the bound {text} is no value that {name} can have"))
                })?;
                return Ok((
                    GroupBound { measure, is_max, limit: GroupLimit::Constant(units) },
                    None,
                ));
            }
            (Limit::Column { table, .. }, None) => {
                return Err(
                    SqlState::UNDEFINED_TABLE.error(format!("relation \"{table}\" does not exist"))
                );
            }
            (Limit::Column { column, .. }, Some(source)) => (source, column),
        };
        let columns = Vec::from_iter(source.key().parts().map(|(part, _)| part));
        for part in &columns {
            let is_grouped = self.keys.pattern.position(part).is_some();
            if !is_grouped
                || !are_spelled_alike(column(counted, part)?.1.kind, column(source, part)?.1.kind)
            {
                return Err(invalid(format!(
                    "the primary key of {} has the column \"{part}\", so the counter has to group by a column of that name and type",
                    source.name()
                )));
            }
        }
        let own_name = format!("{}.{copy}", self.counter);
        let copies = Self {
            counter: self.counter.clone(),
            is_copy: true,
            is_in_force: false,
            bounds: Vec::new(),
            keys: GroupKeys::new(counted, &own_name, &columns, source)?,
            sums: vec![Summed::new(source, name)?],
            filter: None,
        };
        let keys = GroupKeys::new(counted, &own_name, &columns, counted)?;
        let limit =
            GroupLimit::Copy { keys, form: copies.tally(&[]), table: source.name().to_owned() };
        Ok((GroupBound { measure, is_max, limit }, Some(copies)))
    }

    /// The declaration of the table as which statements read these groups of `table`. It has the columns `group_by` in that order.
    pub(crate) fn declaration(
        &self,
        table: &Table,
        group_by: &[String],
    ) -> Result<Declaration, PgError> {
        let mut columns = Vec::new();
        for name in group_by {
            let (_, own) = column(table, name)?;
            columns.push(Column { not_null: own.not_null, ..Column::new(name.clone(), own.kind) });
        }
        columns
            .push(Column { not_null: true, ..Column::new(Tally::COUNT_FIELD, ColumnType::Bigint) });
        for (at, sum) in self.sums.iter().enumerate() {
            let kind = sum.scale.map_or(ColumnType::Bigint, |scale| ColumnType::Decimal {
                precision: 39,
                scale: scale.into(),
            });
            columns.push(Column {
                stored_as: Some(Tally::sum_field(at + 1)),
                ..Column::new(sum.name.clone(), kind)
            });
        }
        Ok(Declaration {
            columns,
            is_strict: true,
            ..Declaration::new(self.keys.pattern.clone(), Vec::new())
        })
    }

    pub(crate) fn pattern(&self) -> &KeyPattern {
        &self.keys.pattern
    }

    /// Whether a group can have this key.
    pub fn has_key(&self, key: &[u8]) -> bool {
        key_shape::matches(key, &self.keys.shape)
    }

    /// The number of leading parts that the key of a group shares with those of its rows.
    pub fn shared_parts(&self) -> usize {
        self.keys.shared
    }

    /// The tally without bounds that adds `by`: the count first, and 0 for what it lacks.
    pub fn tally(&self, by: &[Total]) -> Tally {
        let scales = std::iter::once(None).chain(self.sums.iter().map(|sum| sum.scale));
        let addend = |(at, scale): (usize, Option<u8>)| Addend {
            by: by.get(at).copied().unwrap_or_default(),
            scale,
            min: None,
            max: None,
        };
        Tally(scales.enumerate().map(addend).collect())
    }

    /// The key of the group of a `row` of `table`, and what the row `adds` to it or else takes from it. `None` if it is left out.
    pub fn share_of(
        &self,
        table: &Table,
        row: &[Value],
        adds: bool,
    ) -> Result<Option<(Key, Vec<Total>)>, PgError> {
        let refused = |state: SqlState, why: &str| {
            self.named_in(state.error(format!(
                "counter \"{}\" cannot count a row of {}: {why}",
                self.counter,
                table.name()
            )))
        };
        match self.filter.as_ref().map(|filter| table.evaluate(filter, row)) {
            None | Some(Value::Bool(true)) => {}
            Some(Value::Invalid) => {
                return Err(refused(SqlState::DATA_EXCEPTION, "its condition cannot be computed"));
            }
            Some(_) => return Ok(None),
        }
        let mut read =
            self.keys.parts.iter().map(|(at, _)| *at).chain(self.sums.iter().map(|sum| sum.at));
        if let Some(at) = read.find(|at| row[*at] == Value::Invalid) {
            let Column { name, kind, .. } = &table.declaration().columns[at];
            return Err(refused(
                SqlState::INVALID_TEXT_REPRESENTATION,
                &format!("its \"{name}\" is no {kind}"),
            ));
        }
        let sign: i64 = if adds { 1 } else { -1 };
        let mut by = Vec::with_capacity(1 + self.sums.len());
        by.push(Total { values: 0, sum: sign.into() });
        for sum in &self.sums {
            let Value::Number(number) = &row[sum.at] else {
                by.push(Total::default());
                continue;
            };
            let units = units_of(number, sum.scale.unwrap_or(0))
                .and_then(|units| units.checked_mul(sign.into()));
            let sum = units.ok_or_else(|| self.overflow(by.len()))?;
            by.push(Total { values: sign, sum });
        }
        let key = self.keys.key(row);
        // The key of a copy has the number of its bound beside parts of this one.
        if key.len() > KEY_BYTES_MAX - 16 {
            return Err(refused(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                "the values of its group are too long for a key",
            ));
        }
        Ok(Some((key.into(), by)))
    }

    fn named_in(&self, error: PgError) -> PgError {
        error.with(ErrorField::Constraint, &self.counter)
    }

    /// What messages call the count, which is 0, or a sum.
    pub fn measure_name(&self, measure: usize) -> &str {
        measure
            .checked_sub(1)
            .and_then(|at| self.sums.get(at))
            .map_or(Tally::COUNT_FIELD, |sum| &sum.name)
    }

    /// The words for the group with this `key`, such as ` for (customer)=(acme)`. Empty if there is only one group.
    pub fn describe(&self, key: &[u8]) -> String {
        let (whole, mut names, mut values) = ([Value::text(key)], Vec::new(), Vec::new());
        for (name, part) in self.keys.pattern.parts() {
            let is_null = key_shape::matches(key, &self.keys.pattern.shape_with_null(name));
            let text = part.apply(&whole).to_text().filter(|_| !is_null);
            names.push(name);
            values.push(
                text.map_or("null".to_owned(), |text| String::from_utf8_lossy(&text).into_owned()),
            );
        }
        match names.is_empty() {
            true => String::new(),
            false => format!(" for ({})=({})", names.join(", "), values.join(", ")),
        }
    }

    /// The error for a sum that no longer fits its type.
    pub fn overflow(&self, measure: usize) -> PgError {
        let why = format!(
            "the sum of \"{}\" in counter \"{}\" would be out of range",
            self.measure_name(measure),
            self.counter
        );
        self.named_in(SqlState::NUMERIC_VALUE_OUT_OF_RANGE.error(why))
    }

    /// The error for the `key` of a group that has another value.
    pub fn damaged(&self, key: &[u8]) -> PgError {
        let (key, name) = (key.escape_ascii(), &self.counter);
        let why = format!(
            "the key {key} of counter \"{name}\" holds no group: run `isotherm table check {name} --repair`"
        );
        self.named_in(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE.error(why))
    }
}

/// A number with at most `scale` digits after the point, in units of the last.
fn units_of(number: &Exact, scale: u8) -> Option<i128> {
    number.small_units(scale.into()).or_else(|| number.units(scale.into())?.try_into().ok())
}
