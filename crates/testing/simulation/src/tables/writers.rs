//! The writers of a life. They ignore their failures, because only what is stored counts.

use super::audit;
use super::schema::{CUSTOMERS, IDS, Shared, UNITS_MAX, WRITTEN, row};
use anyhow::ensure;
use fastrand::Rng;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use isotherm_client::values::ValueOp;
use isotherm_client::{Action, Client, ClientError, Insert, RowOutcome, SqlValue, ValueKind};
use isotherm_schema::Tables;
use isotherm_table_writer::{Commit, Refusal, RowChange, TableWriter};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// Most writes of one writer in flight. A cut holds up some of them, and the others go on.
const IN_FLIGHT_MAX: usize = 4;
/// Mean time between two writes of a writer.
const PERIOD_MS: u64 = 150;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriterKind {
    /// Writes rows of `checked`, of which some do not fit.
    Misfits,
    /// Puts and deletes events, as a program that knows no tables.
    Plain,
    /// The same in transactions that begin in another range.
    Spanning,
    Statements,
    Batches,
    /// Lowers its writes itself, as `import` does, and learns declarations only when it is refused.
    Lowering,
    Quotas,
}

impl WriterKind {
    pub const ALL: [Self; 7] = [
        Self::Misfits,
        Self::Plain,
        Self::Spanning,
        Self::Statements,
        Self::Batches,
        Self::Lowering,
        Self::Quotas,
    ];
}

pub struct Writer {
    kind: WriterKind,
    client: Client,
    rng: RefCell<Rng>,
    shared: Rc<Shared>,
    table_writer: TableWriter,
    tables: RefCell<Option<Tables>>,
}

impl Writer {
    pub fn new(kind: WriterKind, client: Client, rng: Rng, shared: Rc<Shared>) -> Self {
        let table_writer = TableWriter::new(client.clone());
        Self { kind, client, rng: rng.into(), shared, table_writer, tables: None.into() }
    }

    /// Writes until the life stops.
    pub async fn run(self) -> anyhow::Result<()> {
        // The audit of a bound counts on one change of a quota at a timestamp.
        let (in_flight_max, period_ms) = if self.kind == WriterKind::Quotas {
            (1, 3 * PERIOD_MS)
        } else {
            (IN_FLIGHT_MAX, PERIOD_MS)
        };
        let mut writes = FuturesUnordered::new();
        while !self.shared.stop.is_cancelled() {
            if writes.len() < in_flight_max {
                writes.push(Box::pin(self.write()));
            }
            let pause = Duration::from_millis(self.rng.borrow_mut().u64(..2 * period_ms));
            let mut paused = std::pin::pin!(sleep(pause));
            loop {
                tokio::select! {
                    biased;
                    Some(written) = writes.next() => written?,
                    () = &mut paused => break,
                }
            }
        }
        Ok(())
    }

    async fn write(&self) -> anyhow::Result<()> {
        let mut rng = self.rng.borrow_mut().fork();
        let (customer, id) = (format!("c{}", rng.u8(..CUSTOMERS)), format!("e{}", rng.u8(..IDS)));
        let (key, units) = (format!("events/{customer}/{id}"), rng.i64(1..=UNITS_MAX));
        let plain = match rng.u8(..3) {
            0 => Action::delete(key.clone()),
            _ => Action::put(key.clone(), row(units)),
        };
        let written = match self.kind {
            WriterKind::Misfits => return self.write_checked(&id, &mut rng).await,
            WriterKind::Plain => self.client.execute(plain, None).await.map(drop),
            WriterKind::Spanning => self.spanning(plain, &mut rng).await,
            WriterKind::Statements => {
                let row = format!("customer = '{customer}' AND id = '{id}'");
                let statement = match rng.u8(..4) {
                    0 => format!(
                        "INSERT INTO events (customer, id, units) VALUES ('{customer}', '{id}', {units})"
                    ),
                    1 => format!("UPDATE events SET units = {units} WHERE id = '{id}'"),
                    2 => format!("DELETE FROM events WHERE {row}"),
                    _ => format!("DELETE FROM events WHERE id = '{id}'"),
                };
                self.client.execute_sql(statement.as_str()).await.map(drop)
            }
            WriterKind::Batches => return self.insert_batch(&customer, &mut rng).await,
            WriterKind::Lowering => return self.insert_lowered(&customer, key, units).await,
            WriterKind::Quotas => {
                let statement = format!(
                    "UPDATE quotas SET units = {} WHERE customer = '{customer}'",
                    rng.i64(5..40)
                );
                self.client.execute_sql(statement.as_str()).await.map(drop)
            }
        };
        self.note(&written);
        Ok(())
    }

    fn note(&self, written: &Result<(), ClientError>) {
        match written {
            Ok(()) => self.shared.count(WRITTEN),
            Err(error) if error.violation().is_some() => self.shared.count("refusal by a table"),
            Err(_) => {}
        }
    }

    /// Writes `action` in a transaction whose primary range is probably another one, so that it is prepared.
    async fn spanning(&self, action: Action, rng: &mut Rng) -> Result<(), ClientError> {
        let first = format!("{}/{}", if rng.bool() { "a" } else { "z" }, rng.u8(..));
        self.client.transact(vec![Action::put(first, ""), action]).await.map(drop)
    }

    async fn write_checked(&self, id: &str, rng: &mut Rng) -> anyhow::Result<()> {
        let key = format!("checked/{id}");
        let (action, fits_types) = match rng.u8(..10) {
            0 => (Action::put(key, r#"{"units":0.5}"#), false),
            1 => (Action::put(key, r#"{"other":1}"#), false),
            2 => (Action::value_op(key, ValueOp::Append("x".into())), false),
            3 | 4 => (Action::put(key, row(-1)), true),
            _ => (Action::put(key, row(1)), true),
        };
        let written = match rng.bool() {
            true => self.client.execute(action.clone(), None).await.map(drop),
            false => self.spanning(action.clone(), rng).await,
        };
        ensure!(fits_types || written.is_err(), "a misfit is stored: {action:?} was acknowledged");
        self.note(&written);
        Ok(())
    }

    async fn insert_batch(&self, customer: &str, rng: &mut Rng) -> anyhow::Result<()> {
        let mut batch = Insert::new("events", ["customer", "id", "units"]);
        for _ in 0..3 {
            let (id, units) = (format!("e{}", rng.u8(..IDS)), rng.i64(1..=UNITS_MAX));
            batch = batch.row([SqlValue::from(customer), id.into(), units.into()]);
        }
        for outcome in self.client.insert(batch).await.unwrap_or_default() {
            match outcome {
                RowOutcome::Stored { ts } => {
                    self.shared.count(WRITTEN);
                    audit::bound(&self.client, &self.shared, customer, ts).await?;
                }
                RowOutcome::OverLimit { .. } => self.shared.count("refusal by a bound"),
                _ => {}
            }
        }
        Ok(())
    }

    async fn insert_lowered(&self, customer: &str, key: String, units: i64) -> anyhow::Result<()> {
        let known = self.tables.borrow().clone();
        let Some(tables) = known else {
            let tables = self.table_writer.tables().await;
            self.tables.replace(tables.ok());
            return Ok(());
        };
        let new = Some((row(units).into(), ValueKind::String));
        let changes = vec![RowChange { table: "events".into(), key: key.into(), old: None, new }];
        match self.table_writer.commit(&tables, &Commit { changes, ..Commit::default() }).await {
            Ok(Ok(ts)) => {
                self.shared.count(WRITTEN);
                audit::bound(&self.client, &self.shared, customer, ts).await?;
            }
            Ok(Err(Refusal::DeclarationsChanged)) => {
                self.shared.count("outdated write");
                self.tables.replace(None);
            }
            Ok(Err(_)) | Err(_) => {}
        }
        Ok(())
    }
}
