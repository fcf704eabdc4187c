//! The declaration of a counter: the count and the sums of each group of a table, and their bounds (ADR 0079).

use crate::predicate::Predicate;
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_types::Timestamp;
use serde::{Deserialize, Serialize};

/// What a bound is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    /// A number, as it was written.
    Constant(String),
    /// A column of the row of another table whose primary key has the values of the group.
    Column {
        /// The name of that table.
        table: String,
        /// The name of the column.
        column: String,
    },
}

/// The count or a sum as a statement names it, with its bounds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Measure {
    /// The column of the sum. `None`: the count.
    pub sum: Option<String>,
    /// Its lower bound.
    pub min: Option<Limit>,
    /// Its upper bound.
    pub max: Option<Limit>,
}

/// A bound of a counter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bound {
    /// 0 is the count, and the sums follow.
    pub measure: usize,
    /// Whether it is the upper bound.
    pub is_max: bool,
    /// Its value.
    pub limit: Limit,
    /// The number in the keys of the copies of a column. 0 for a constant.
    pub copy: u32,
}

/// How far a counter can be relied on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CounterState {
    /// Writers add their changes, but it lacks older rows. It cannot be read, and its bounds do not hold.
    Building,
    /// It equals the groups of its table.
    Ready,
    /// Rows were restored past it. Writers leave it alone until it is built anew.
    Stale,
    /// Its keys are being deleted.
    Dropping,
}

/// A counter, which is a part of the declaration of its table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Counter {
    /// Its name, which no table has. Its keys contain it.
    pub name: String,
    /// The columns that form its groups.
    pub group_by: Vec<String>,
    /// The columns that it sums.
    pub sums: Vec<String>,
    /// It counts only the rows for which this is true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<Predicate>,
    /// The bounds that hold while it is ready.
    pub bounds: Vec<Bound>,
    /// The bounds that replace those once their copies are built.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_bounds: Option<Vec<Bound>>,
    /// Its state.
    pub state: CounterState,
    /// The digest of the statement that has not finished changing it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statement: Option<u64>,
    /// A number that the last build or `DROP` has chosen, so that no other one has the same declarations.
    pub builder: u64,
    /// The timestamp from which its groups are complete. 0 until it is first built.
    pub built_at: u64,
}

fn has_copy(bounds: &[Bound], wanted: &Bound) -> bool {
    wanted.copy == 0 || bounds.iter().any(|own| own.copy == wanted.copy)
}

impl Counter {
    /// A counter that still has to be built. [`Tables::check_counter`](crate::Tables::check_counter) tells whether it can be.
    pub fn new(
        name: String,
        group_by: Vec<String>,
        measures: &[Measure],
        filter: Option<Predicate>,
    ) -> Result<Self, PgError> {
        let sums = measures.iter().filter_map(|own| own.sum.clone()).collect();
        let (bounds, state) = (Vec::new(), CounterState::Building);
        let (next_bounds, statement, builder, built_at) = (None, None, 0, 0);
        let mut counter = Self {
            name,
            group_by,
            sums,
            filter,
            bounds,
            next_bounds,
            state,
            statement,
            builder,
            built_at,
        };
        counter.next_bounds = Some(counter.bounds_with(measures)?);
        Ok(counter)
    }

    /// The error for a name that no counter has.
    pub fn undefined(name: &str) -> PgError {
        SqlState::UNDEFINED_TABLE.error(format!("counter \"{name}\" does not exist"))
    }

    /// Replaces the bounds of these `measures`: at once, or else when the copies of their columns are built.
    pub fn set_bounds(&mut self, measures: &[Measure]) -> Result<(), PgError> {
        self.check_readable(Timestamp::MAX)?;
        let next = self.bounds_with(measures)?;
        let has_same_copies = self.all_bounds().all(|own| has_copy(&next, own))
            && next.iter().all(|own| has_copy(&self.bounds, own));
        match has_same_copies {
            true => (self.bounds, self.next_bounds) = (next, None),
            false => self.next_bounds = Some(next),
        }
        Ok(())
    }

    fn bounds_with(&self, measures: &[Measure]) -> Result<Vec<Bound>, PgError> {
        let (mut bounds, mut named) = (self.bounds.clone(), Vec::new());
        for Measure { sum, min, max } in measures {
            let position = |column: &String| {
                self.sums.iter().position(|own| own == column).map(|at| at + 1).ok_or_else(|| {
                    let why = format!(
                        "counter \"{}\" has no sum of \"{column}\": create another counter for it",
                        self.name
                    );
                    SqlState::UNDEFINED_COLUMN.error(why)
                })
            };
            let measure = sum.as_ref().map_or(Ok(0), position)?;
            if named.contains(&measure) {
                let why = format!(
                    "\"{}\" is named twice: give MIN and MAX together",
                    sum.as_deref().unwrap_or("count")
                );
                return Err(SqlState::DUPLICATE_COLUMN.error(why));
            }
            named.push(measure);
            bounds.retain(|own| own.measure != measure);
            for (is_max, limit) in [(false, min), (true, max)] {
                let Some(limit) = limit.clone() else { continue };
                let known = || self.all_bounds().chain(&bounds);
                let copy = match known().find(|own| own.limit == limit) {
                    _ if matches!(limit, Limit::Constant(_)) => 0,
                    Some(same) => same.copy,
                    None => 1 + known().map(|own| own.copy).max().unwrap_or(0),
                };
                bounds.push(Bound { measure, is_max, limit, copy });
            }
        }
        Ok(bounds)
    }

    /// Its bounds, and then its next ones.
    pub fn all_bounds(&self) -> impl Iterator<Item = &Bound> {
        self.bounds.iter().chain(self.next_bounds.iter().flatten())
    }

    /// The tables and columns that give it bounds.
    pub fn bound_columns(&self) -> impl Iterator<Item = (&str, &str)> {
        self.all_bounds().filter_map(|own| match &own.limit {
            Limit::Column { table, column } => Some((table.as_str(), column.as_str())),
            Limit::Constant(_) => None,
        })
    }

    /// Whether it depends on this column of its own table.
    pub fn uses_column(&self, name: &str) -> bool {
        let filtered = self.filter.iter().flat_map(|own| &own.columns);
        self.group_by.iter().chain(&self.sums).chain(filtered).any(|own| own == name)
    }

    /// Whether writers change its groups.
    pub fn is_maintained(&self) -> bool {
        matches!(self.state, CounterState::Building | CounterState::Ready)
    }

    /// Whether it waits for the build of its groups, or of the copies of its next bounds.
    pub fn needs_build(&self) -> bool {
        self.state == CounterState::Building || (self.is_maintained() && self.next_bounds.is_some())
    }

    /// Whether the build with this number may still add to it.
    pub fn is_built_by(&self, builder: u64) -> bool {
        self.is_maintained() && self.builder == builder
    }

    /// Records that its groups and copies are complete from `at` on.
    pub fn finish_build(&mut self, at: Timestamp) {
        if self.state == CounterState::Building {
            (self.state, self.built_at) = (CounterState::Ready, at.get());
        }
        let Some(next) = self.next_bounds.take() else { return };
        // The statement goes on with deleting the copies that are left over. Only a first build cannot have any.
        self.statement = self.statement.filter(|_| self.built_at != at.get());
        self.bounds = next;
    }

    /// Gives up what was being built. The work of deleting it belongs to `statement`.
    pub fn take_back(&mut self, statement: u64) {
        if self.built_at == 0 {
            self.state = CounterState::Dropping;
        }
        (self.next_bounds, self.statement) = (None, Some(statement));
    }

    /// Refuses a read as of `at` unless the counter equals its table then.
    pub fn check_readable(&self, at: Timestamp) -> Result<(), PgError> {
        let name = &self.name;
        let why = match self.state {
            CounterState::Ready if at.get() >= self.built_at => return Ok(()),
            CounterState::Ready => {
                "was not built yet at that time: group the rows of its table".to_owned()
            }
            CounterState::Dropping => {
                "is being dropped: if that was interrupted, repeat DROP COUNTER".to_owned()
            }
            CounterState::Stale => format!(
                "is not built since a restore began: if that was interrupted, repeat it with --resume, and if it has ended, run `isotherm table check {name} --repair`"
            ),
            CounterState::Building => {
                format!(
                    "is not built yet: if nothing is building it, run `isotherm table check {name} --repair`"
                )
            }
        };
        Err(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE.error(format!("counter \"{name}\" {why}")))
    }
}
