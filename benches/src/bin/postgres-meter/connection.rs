//! A connection to PostgreSQL, and the statements of metering.

use anyhow::Result;
use isotherm_sample_events::{Event, Events, MONTH, Mix, Outcome, Usages};
use tokio::task::JoinSet;
use tokio_postgres::{Client, NoTls, Statement};

/// The server plans a prepared statement anew for its first five executions.
const WARM_UP_EVENTS: usize = 6;
const FILL_BATCH: usize = 10_000;
const FILL_EVENTS: &str = "insert into usage select c, $1::text, i::uuid, t::timestamptz, f, u, k
    from unnest($2::int[], $3::text[], $4::text[], $5::text[], $6::bigint[], $7::bool[]) as e (c, i, t, f, u, k)";
const FILL_COUNTERS: &str =
    "insert into used select customer, month, sum(units) from usage where counted group by 1, 2";
/// A batch can only lock the counters that exist.
const FILL_ZEROS: &str = "insert into used select c, $1::text, 0 from generate_series(0, $2::int) c on conflict do nothing";
const TOTAL: &str = "select feature, sum(units) from usage where counted group by feature";
const COUNTERS: &str = "select customer, units from used where units <> 0";
const EVENTS: &str = "select customer, counted, count(*), sum(units) from usage group by 1, 2";

pub struct Connection {
    client: Client,
    /// The task that exchanges messages with the server.
    _exchange: JoinSet<Result<(), tokio_postgres::Error>>,
}

impl Connection {
    pub async fn open(port: u16) -> Result<Self> {
        let address = format!("host=127.0.0.1 port={port} user=postgres");
        let (client, connection) = tokio_postgres::connect(&address, NoTls).await?;
        let mut exchange = JoinSet::new();
        exchange.spawn(connection);
        Ok(Self { client, _exchange: exchange })
    }

    /// Creates the tables with `count` events. Fails if they exist.
    pub async fn create(&self, count: usize, seed: u64) -> Result<()> {
        self.client.batch_execute(include_str!("schema.sql")).await?;
        let (mut source, mut usages) = (Events::new(Mix::DEFAULT, seed), Usages::new());
        for first in (0..count).step_by(FILL_BATCH) {
            let events: Vec<Event> =
                (first..count).take(FILL_BATCH).map(|_| source.generate()).collect();
            let customers: Vec<i32> = events.iter().map(|e| e.customer as i32).collect();
            let ids: Vec<&str> = events.iter().map(|e| e.id.as_str()).collect();
            let times: Vec<&str> = events.iter().map(|e| e.time.as_str()).collect();
            let features: Vec<&str> = events.iter().map(|e| e.feature).collect();
            let units: Vec<i64> = events.iter().map(|e| e.units).collect();
            let counted: Vec<bool> =
                events.iter().map(|e| usages.entry(e.customer).or_default().record(e)).collect();
            self.client
                .execute(
                    FILL_EVENTS,
                    &[&MONTH, &customers, &ids, &times, &features, &units, &counted],
                )
                .await?;
        }
        self.client.batch_execute(FILL_COUNTERS).await?;
        self.client.execute(FILL_ZEROS, &[&MONTH, &(Mix::DEFAULT.customers as i32)]).await?;
        for statement in ["vacuum analyze", "checkpoint"] {
            self.client.batch_execute(statement).await?;
        }
        Ok(())
    }

    /// The query of the dashboard.
    pub async fn total(&self) -> Result<()> {
        Ok(self.client.batch_execute(TOTAL).await?)
    }

    /// Nothing may write meanwhile.
    pub async fn usages(&self) -> Result<Usages> {
        let mut usages = Usages::new();
        for row in self.client.query(COUNTERS, &[]).await? {
            let customer: i32 = row.try_get(0)?;
            usages.entry(customer as u32).or_default().counter = row.try_get(1)?;
        }
        for row in self.client.query(EVENTS, &[]).await? {
            let customer: i32 = row.try_get(0)?;
            let is_counted: bool = row.try_get(1)?;
            let usage = usages.entry(customer as u32).or_default();
            if is_counted {
                usage.counted = row.try_get(2)?;
                usage.units = row.try_get(3)?;
            } else {
                usage.refused = row.try_get(2)?;
            }
        }
        Ok(usages)
    }
}

/// A connection with the prepared statement for events.
pub struct Writer {
    connection: Connection,
    record: Statement,
    record_batch: Statement,
}

impl Writer {
    /// Also fills the caches of the server's process, as they are in a pool that has been open for long.
    pub async fn open(port: u16) -> Result<Self> {
        let connection = Connection::open(port).await?;
        // Otherwise a plan that was made for nearly empty tables would go on scanning them while they grow.
        connection.client.batch_execute("set enable_seqscan = off; set jit = off").await?;
        let record = connection.client.prepare(include_str!("record.sql")).await?;
        let record_batch = connection.client.prepare(include_str!("record_batch.sql")).await?;
        let (writer, mut events) =
            (Self { connection, record, record_batch }, Events::new(Mix::DEFAULT, 0));
        writer.connection.client.batch_execute("begin").await?;
        for _ in 0..WARM_UP_EVENTS {
            writer.record(&events.generate()).await?;
        }
        writer.connection.client.batch_execute("rollback").await?;
        Ok(writer)
    }

    pub async fn record_batch(&self, events: &[&Event]) -> Result<Vec<Outcome>> {
        let customers = Vec::from_iter(events.iter().map(|e| e.customer as i32));
        let ids = Vec::from_iter(events.iter().map(|e| e.id.as_str()));
        let times = Vec::from_iter(events.iter().map(|e| e.time.as_str()));
        let features = Vec::from_iter(events.iter().map(|e| e.feature));
        let units = Vec::from_iter(events.iter().map(|e| e.units));
        let quotas = Vec::from_iter(events.iter().map(|e| e.quota()));
        let (client, mut outcomes) = (&self.connection.client, vec![Outcome::Lost; events.len()]);
        for row in client
            .query(
                &self.record_batch,
                &[&MONTH, &customers, &ids, &times, &features, &units, &quotas],
            )
            .await?
        {
            let (number, is_counted): (i64, bool) = (row.try_get(0)?, row.try_get(1)?);
            outcomes[number as usize - 1] =
                if is_counted { Outcome::Counted } else { Outcome::Refused };
        }
        Ok(outcomes)
    }

    pub async fn record(&self, event: &Event) -> Result<Outcome> {
        let Event { id, time, feature, units, .. } = event;
        let (client, customer, quota) =
            (&self.connection.client, event.customer as i32, event.quota());
        let row = client
            .query_opt(&self.record, &[&customer, &MONTH, id, time, feature, units, &quota])
            .await?;
        let Some(row) = row else { return Ok(Outcome::Lost) };
        let is_counted: bool = row.try_get(0)?;
        Ok(if is_counted { Outcome::Counted } else { Outcome::Refused })
    }
}
