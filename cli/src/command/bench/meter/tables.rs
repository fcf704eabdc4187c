//! The counters and events of `bench meter`: their preparation, and the queries of them.

use crate::args::Meter;
use crate::failure::{CONDITION, Failure, UNEXPECTED};
use futures::{StreamExt, TryStreamExt};
use isotherm_client::{Client, ClientError, ScanOptions, Sql, SqlValue, Write};
use isotherm_loadgen::Recipe;
use isotherm_sample_events::{Events, Mix, Usages};
use isotherm_types::{KeyRange, Timestamp};
use std::str::FromStr;

const COUNTERS: &str = Recipe::COUNTERS;
const EVENTS: &str = Recipe::EVENTS;
/// The key that tells these tables from those of a user who follows the same recipe.
const MARK: &str = "made-by-bench-meter";
const FILL_BATCH: usize = 500;
const FILLS_AT_ONCE: usize = 16;

pub struct Tables {
    client: Client,
    pub recipe: Recipe,
}

impl Tables {
    pub fn new(client: Client, args: &Meter) -> Self {
        Self { client, recipe: Recipe { prefix: args.prefix.clone(), is_together: args.one_range } }
    }

    /// Prepares the tables, and returns their content. Changes nothing if the prefix has keys that it may not use.
    pub async fn open(&self, args: &Meter) -> Result<Usages, Failure> {
        let mark = format!("{}{MARK}", self.recipe.prefix);
        let layout = if self.recipe.is_together { "one-range" } else { "" };
        let earlier = if args.resume { self.client.get(mark.clone()).await? } else { None };
        if earlier.as_ref().is_some_and(|row| row.value != layout) {
            return Err(Failure::new(
                CONDITION,
                "the earlier run had another layout: give --one-range to both or to neither",
            ));
        }
        let is_resumed = earlier.is_some();
        if !is_resumed {
            self.require_unused().await?;
        }
        if let Some(ranges) = args.presplit {
            self.split(args.mix(), ranges).await?;
        }
        if is_resumed {
            return Ok(self.usages().await?.1);
        }
        let earlier = self.fill(args).await?;
        // Last, because the counters of an interrupted fill disagree with its events.
        self.client.put(mark, layout).await?;
        Ok(earlier)
    }

    async fn require_unused(&self) -> Result<(), Failure> {
        let span = KeyRange::prefix(self.recipe.prefix.as_bytes());
        let first = ScanOptions { span, limit: Some(1), keys_only: true, ..ScanOptions::default() };
        let Some((key, _)) = self.client.scan(first).collect().await?.pop() else { return Ok(()) };
        let why = format!(
            "the key {} exists: choose an unused --prefix. With --resume, it can be one on which this command has measured before",
            key.escape_ascii()
        );
        Err(Failure::new(CONDITION, why))
    }

    /// Gives each table half of the ranges, if there are two.
    async fn split(&self, mix: Mix, ranges: usize) -> Result<(), ClientError> {
        let within = |table: &'static str, parts: usize| {
            mix.boundaries(parts).into_iter().map(move |customer| format!("{table}{customer:06}/"))
        };
        let starts: Vec<_> = match self.recipe.is_together {
            true => within(EVENTS, ranges).collect(),
            false => within(EVENTS, ranges.div_ceil(2))
                .chain([COUNTERS.to_owned()])
                .chain(within(COUNTERS, ranges / 2))
                .collect(),
        };
        let keys = starts
            .into_iter()
            .map(|start| format!("{}{start}", self.recipe.prefix).into())
            .collect();
        self.client.admin().split_at(keys).await.map(drop)
    }

    /// Writes the earlier events in batches, which is far faster than the recipe.
    async fn fill(&self, args: &Meter) -> Result<Usages, ClientError> {
        let (mut events, mut usages) = (Events::new(args.mix(), args.seed), Usages::new());
        let rows = (0..args.earlier_events.unwrap_or(0)).map(|_| {
            let event = events.generate();
            let is_counted = usages.entry(event.customer).or_default().record(&event);
            Write::put(self.recipe.event_key(&event), Recipe::row(&event, is_counted))
        });
        self.write(rows).await?;
        let counters = usages.iter().map(|(customer, usage)| {
            Write::put(self.recipe.counter_key(*customer), usage.counter.to_string())
        });
        self.write(counters).await?;
        Ok(usages)
    }

    async fn write(&self, writes: impl Iterator<Item = Write>) -> Result<(), ClientError> {
        let batches = futures::stream::iter(writes).chunks(FILL_BATCH);
        let mut running =
            batches.map(|batch| self.client.write_all(batch)).buffer_unordered(FILLS_AT_ONCE);
        while running.try_next().await?.is_some() {}
        Ok(())
    }

    /// The query of the dashboard.
    pub async fn total(&self) -> Result<(), ClientError> {
        let sql = self.select("feature, sum(units)", EVENTS, "AND counted GROUP BY feature");
        self.client.query(sql).await.map(drop)
    }

    /// Reads both tables at one timestamp. It caches no columns, which would cost later writes and influence the scheduler.
    pub async fn usages(&self) -> Result<(Timestamp, Usages), Failure> {
        const TOTALS: &str = "counted, count(*), sum(units)";
        let (counters, events) = match self.recipe.is_together {
            true => (
                self.select("split_part(_key, '/', -3), _value", EVENTS, "AND _key LIKE '%/used'"),
                self.select(
                    &format!("split_part(_key, '/', -4), {TOTALS}"),
                    EVENTS,
                    "AND _key NOT LIKE '%/used' GROUP BY 1, 2",
                ),
            ),
            false => (
                self.select("split_part(_key, '/', -2), _value", COUNTERS, ""),
                self.select(
                    &format!("split_part(_key, '/', -3), {TOTALS}"),
                    EVENTS,
                    "GROUP BY 1, 2",
                ),
            ),
        };
        let counters = self.client.query(counters.no_index()).await?;
        let events = self.client.query(events.no_index().at(counters.at)).await?;
        let mut usages = Usages::new();
        for row in &counters.rows {
            usages.entry(cell(row, 0)?).or_default().counter = cell(row, 1)?;
        }
        for row in &events.rows {
            let usage = usages.entry(cell(row, 0)?).or_default();
            if cell::<bool>(row, 1)? {
                (usage.counted, usage.units) = (cell(row, 2)?, cell(row, 3)?);
            } else {
                usage.refused = cell(row, 2)?;
            }
        }
        Ok((counters.at, usages))
    }

    /// A query of one table. A condition selects the keys, because a table without any would be an error.
    fn select(&self, columns: &str, table: &str, rest: &str) -> Sql {
        let sql =
            Sql::new(format!("SELECT {columns} FROM \"\" WHERE starts_with(_key, $1) {rest}"));
        sql.bind(SqlValue::Text(format!("{}{table}", self.recipe.prefix)))
    }
}

fn cell<T: FromStr>(row: &[SqlValue], column: usize) -> Result<T, Failure> {
    row.get(column).and_then(|value| value.to_string().parse().ok()).ok_or_else(|| {
        let why = format!("the prefix has rows that this command does not write: {row:?}");
        Failure::new(UNEXPECTED, why)
    })
}
