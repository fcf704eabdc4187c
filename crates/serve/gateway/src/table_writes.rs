//! Authorizes writes by table, and charges them to the memory of this node.

use crate::authorize::Authorized;
use crate::declarations::may_read_any;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::request::{Access, Now, Searched, UsesData};
use isotherm_pgtypes::{PgError, SqlState, Zone};
use isotherm_plan::value::{Time, Value};
use isotherm_schema::{ColumnDefault, Encoded, Table, Tables};
use isotherm_table_writer::{Commit, NewRow, OverLimit, Refusal};
use isotherm_transport::Principal;
use isotherm_types::{Key, KeyRange, Timestamp};

/// Approximate memory of the operations for one row or one of its groups, without keys and values.
const STEP_BYTES: usize = 512;
/// Most times that rows are lowered. Only a change of the declarations in between causes another.
const LOWERINGS_MAX: usize = 16;
/// Rows that are converted before the task yields.
const ROWS_AT_ONCE: usize = 256;

/// What has become of one row of a batch.
#[derive(Debug)]
pub enum Inserted {
    /// It was written at this timestamp.
    Stored(Timestamp),
    /// Its key exists.
    Duplicate,
    /// A counter would pass a bound.
    OverLimit(OverLimit),
    /// It does not fit its table.
    Invalid(PgError),
    /// Only after an indeterminate error may it have been written.
    Failed(GatewayError),
}

/// The keys of counters need no rights, because only their rows decide what they become.
impl UsesData for &Commit {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        let written = self.changes.iter().map(|own| (Access::Write, KeyRange::point(&own.key)));
        written
            .chain(self.guards.iter().map(|own| (Access::Read, KeyRange::point(&own.key))))
            .collect()
    }
}

struct RowKey<'a>(&'a Key);

impl UsesData for RowKey<'_> {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![(Access::Write, KeyRange::point(self.0))]
    }
}

/// A writer chooses the group of its row, which can be that of another customer.
fn as_shown_to(sender: &Principal, mut refusal: Refusal) -> Refusal {
    if let Refusal::OverLimit(limit) = &mut refusal
        && !may_read_any(sender, &KeyRange::point(&limit.group))
    {
        limit.conceal();
    }
    refusal
}

fn step_bytes(tables: &Tables, table: &str, key: &Key) -> usize {
    (1 + tables.groupings(table).len()) * (STEP_BYTES + key.len())
}

/// The time of day of a timestamp.
pub(crate) fn time_of(at: Timestamp) -> Result<Time, PgError> {
    let time = Time::of_micros(at.physical_ms() as i64 * 1000);
    time.ok_or_else(|| {
        SqlState::DATETIME_FIELD_OVERFLOW.error("the clock of the cluster is out of range")
    })
}

/// Makes rows of a table from the values of a batch.
struct RowMaker<'t> {
    table: &'t Table,
    /// For each column of the table, its position in the batch.
    places: Vec<Option<usize>>,
    width: usize,
    zone: Zone,
}

impl<'t> RowMaker<'t> {
    fn new(
        tables: &'t Tables,
        name: &str,
        columns: &[String],
        sender: &Principal,
    ) -> Result<Self, GatewayError> {
        let prefix =
            tables.readable(name).map_or(format!("{name}/").into_bytes(), |own| own.key().prefix());
        if !may_read_any(sender, &KeyRange::prefix(&prefix)) {
            // The same error whether or not the table exists.
            Authorized::new(
                Searched(vec![KeyRange::prefix(format!("{name}/").as_bytes())]),
                sender,
            )?;
            return Err(GatewayError::Denied(format!("you may not write the table {name}")));
        }
        let table = tables.writable(name).map_err(GatewayError::Statement)?;
        let mut places = vec![None; table.declaration().columns.len()];
        for (place, column) in columns.iter().enumerate() {
            let error = match table.position(column).map(|at| places[at].replace(place)) {
                Some(None) => continue,
                Some(Some(_)) => SqlState::DUPLICATE_COLUMN
                    .error(format!("column \"{column}\" specified more than once")),
                None => SqlState::UNDEFINED_COLUMN
                    .error(format!("column \"{column}\" of relation \"{name}\" does not exist")),
            };
            return Err(GatewayError::Statement(error));
        }
        Ok(Self { table, places, width: columns.len(), zone: Zone::default() })
    }

    fn needs_time(&self) -> bool {
        self.table.columns().any(|(column, _)| column.default == Some(ColumnDefault::Now))
    }

    fn row(&self, values: &[Option<Value>], now: Time) -> Result<NewRow, PgError> {
        if values.len() != self.width {
            let why = format!("the row has {} values for {} columns", values.len(), self.width);
            return Err(SqlState::SYNTAX_ERROR.error(why));
        }
        let mut row = Vec::with_capacity(self.places.len());
        for ((column, part), place) in self.table.columns().zip(&self.places) {
            row.push(match (place.and_then(|at| values[at].as_ref()), &column.default) {
                (Some(value), _) => column.assign(value, &self.zone)?,
                (None, Some(ColumnDefault::Now | ColumnDefault::RandomUuid)) if part.is_some() => {
                    return Err(SqlState::NOT_NULL_VIOLATION.error(format!(
                        "give a value for \"{}\": with the default in its key, a repeated batch would store the row twice",
                        column.name
                    )));
                }
                (None, _) => column.default_value(now, &self.zone, rand::random)?,
            });
        }
        let Encoded { key, value, .. } = self.table.encode(&row, None)?;
        Ok(NewRow { key, value, row })
    }
}

impl Gateway {
    /// Writes all changes with their counters, or nothing. `tables` are the declarations by which the changes were made.
    pub async fn commit_rows(
        &self,
        tables: &Tables,
        commit: &Commit,
        sender: &Principal,
    ) -> Result<Result<Timestamp, Refusal>, GatewayError> {
        self.pacer().note_foreground();
        Authorized::new(commit, sender)?;
        let changes = commit.changes.iter().map(|own| step_bytes(tables, &own.table, &own.key));
        let _memory =
            self.try_reserve(changes.sum::<usize>() + commit.guards.len() * STEP_BYTES, 0)?;
        let outcome = self.writer.commit(tables, commit).await?;
        // A bound that lacks its row is refused without a transaction, but after a timestamp, which has brought the declarations.
        if matches!(outcome, Err(Refusal::OverLimit(_)))
            && self.tables_for_writes().await?.digest() != tables.digest()
        {
            return Ok(Err(Refusal::DeclarationsChanged));
        }
        Ok(outcome.map_err(|refusal| as_shown_to(sender, refusal)))
    }

    /// Inserts independent rows, which have a value for each of the `columns`, or `None` for its default. After an error nothing
    /// is stored.
    pub async fn insert(
        &self,
        table: &str,
        columns: &[String],
        rows: Vec<Vec<Option<Value>>>,
        sender: &Principal,
    ) -> Result<Vec<Inserted>, GatewayError> {
        self.pacer().note_foreground();
        Authorized::precheck(&Now, sender)?;
        let mut outcomes = Vec::from_iter(rows.iter().map(|_| None));
        let (mut tables, mut waiting) =
            (self.tables_for_writes().await?, Vec::from_iter(0..rows.len()));
        for _ in 0..LOWERINGS_MAX {
            let mut failure = None;
            match self.insert_by(&tables, (table, columns), &rows, &waiting, sender).await {
                Ok(ended) => ended.into_iter().for_each(|(at, outcome)| outcomes[at] = outcome),
                Err(error) => failure = Some(error),
            }
            // Newer declarations may take what these refuse.
            let is_open = |own: &Option<Inserted>| {
                matches!(own, None | Some(Inserted::Invalid(_) | Inserted::OverLimit(_)))
            };
            let is_outdated = failure.is_none() && outcomes.iter().any(Option::is_none);
            waiting.retain(|at| is_open(&outcomes[*at]));
            if waiting.is_empty() && failure.is_none() {
                break;
            }
            match self.newest_tables().await {
                Ok(newest) if is_outdated || newest.digest() != tables.digest() => tables = newest,
                _ => match failure {
                    Some(error) if waiting.len() == rows.len() => return Err(error),
                    _ => break,
                },
            }
        }
        let unsent = || {
            Inserted::Failed(GatewayError::busy(
                "the table has just changed, and the row was not stored: try again",
            ))
        };
        Ok(outcomes.into_iter().map(|outcome| outcome.unwrap_or_else(unsent)).collect())
    }

    /// The outcomes of the rows at the `waiting` positions. `None` for one that has met other declarations than `tables`.
    async fn insert_by(
        &self,
        tables: &Tables,
        (table, columns): (&str, &[String]),
        rows: &[Vec<Option<Value>>],
        waiting: &[usize],
        sender: &Principal,
    ) -> Result<Vec<(usize, Option<Inserted>)>, GatewayError> {
        let maker = RowMaker::new(tables, table, columns, sender)?;
        let now = if maker.needs_time() { self.client.timestamp().await? } else { Timestamp::ZERO };
        let now = time_of(now).map_err(GatewayError::Statement)?;
        let (mut ended, mut positions, mut made) =
            (Vec::new(), Vec::new(), Vec::with_capacity(waiting.len()));
        let (mut memory, mut bytes) = (self.read_memory(), 0);
        for part in waiting.chunks(ROWS_AT_ONCE) {
            for at in part {
                let row = maker.row(&rows[*at], now).map_err(Inserted::Invalid).and_then(|row| {
                    Authorized::new(RowKey(&row.key), sender).map_err(Inserted::Failed)?;
                    Ok(row)
                });
                match row {
                    Ok(row) => {
                        bytes += step_bytes(tables, table, &row.key) + row.value.len();
                        positions.push(*at);
                        made.push(row);
                    }
                    Err(outcome) => ended.push((*at, Some(outcome))),
                }
            }
            memory.grow_to(bytes)?;
            if waiting.len() > ROWS_AT_ONCE {
                tokio::task::yield_now().await;
            }
        }
        let outcomes =
            self.writer.insert(tables, table, made).await.into_iter().map(|outcome| match outcome
                .map(|own| own.map_err(|why| as_shown_to(sender, why)))
            {
                Ok(Ok(at)) => Some(Inserted::Stored(at)),
                Ok(Err(Refusal::Duplicate(_))) => Some(Inserted::Duplicate),
                Ok(Err(Refusal::OverLimit(limit))) => Some(Inserted::OverLimit(limit)),
                Ok(Err(Refusal::Invalid(_, error))) => Some(Inserted::Invalid(error)),
                Ok(Err(
                    Refusal::Changed(_) | Refusal::GuardChanged(_) | Refusal::DeclarationsChanged,
                )) => None,
                Err(error) => Some(Inserted::Failed(error.into())),
            });
        ended.extend(positions.into_iter().zip(outcomes));
        Ok(ended)
    }
}
