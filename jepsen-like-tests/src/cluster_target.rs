//! The real store as a [`Target`]. Each workload client has its own [`Client`], with its own session,
//! routing cache and connections.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_client::aggregate::{Figure, Function, GroupResult, QueryText};
use isotherm_client::{
    AggregateOptions, Client, ClientError, ClientOptions, ErrorKind, QueryResult, ScanOptions, Sql,
    Write, WriteResult,
};
use isotherm_types::{KeyRange, Timestamp};

use crate::hot_reads::CROWD;
use crate::sql_joins::{self, JoinForm};
use crate::sql_totals;
use crate::target::{CasResult, OpError, Target, Totals};

/// Timeouts of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timeouts {
    /// Short timeouts: many outcomes stay unknown, and attempts may be applied after the timeout.
    Short,
    /// Long enough to retry through most faults; retried writes must be applied only once.
    Long,
    /// For the final reads and checks, after all faults were undone.
    Final,
}

impl Timeouts {
    /// Timeout of an operation and of one attempt.
    fn durations(self) -> (Duration, Duration) {
        match self {
            Timeouts::Short => (Duration::from_millis(1500), Duration::from_millis(500)),
            Timeouts::Long => (Duration::from_secs(15), Duration::from_secs(2)),
            Timeouts::Final => (Duration::from_secs(10), Duration::from_secs(3)),
        }
    }
}

/// How scans and totals read several ranges.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Reading {
    /// All ranges at one timestamp.
    #[default]
    Snapshot,
    /// One range after the other, each at its newest state. The store gives no guarantee for this; the
    /// checks of snapshots must reject it.
    PerRangeNewest,
}

/// A client of a cluster.
#[derive(Clone)]
pub struct ClusterTarget {
    client: Client,
    options: ClientOptions,
    reading: Reading,
}

impl ClusterTarget {
    /// Creates a client of the cluster whose meta service has the addresses `meta`.
    pub fn connect(meta: &[String], timeouts: Timeouts) -> anyhow::Result<Self> {
        let (timeout, attempt_timeout) = timeouts.durations();
        let options = ClientOptions { meta: meta.to_vec(), timeout, attempt_timeout };
        Ok(Self { client: Client::connect(options.clone())?, options, reading: Reading::default() })
    }

    /// Sets how the client reads several ranges.
    #[must_use]
    pub fn reading(self, reading: Reading) -> Self {
        Self { reading, ..self }
    }

    /// The underlying client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    async fn query(&self, sql: Sql) -> Result<QueryResult, OpError> {
        // A node waits for missing replicas by its own time limit, which can be longer than that of this client.
        match tokio::time::timeout(self.options.timeout, self.client.query(sql)).await {
            Ok(result) => result.map_err(op_error),
            Err(_) => Err(OpError::Unknown("the query did not end in time".to_owned())),
        }
    }

    /// The parts of `span` that are read at one timestamp each.
    async fn parts(&self, span: &KeyRange) -> Result<Vec<KeyRange>, OpError> {
        if self.reading == Reading::Snapshot {
            return Ok(vec![span.clone()]);
        }
        let ranges = self.client.admin().ranges(span).await.map_err(op_error)?;
        Ok(ranges.iter().filter_map(|range| range.descriptor.span.intersect(span)).collect())
    }
}

/// Name, number of rows and sum of a group.
fn group(result: &GroupResult) -> Result<(String, (u64, i64)), OpError> {
    let sum = result.figures.iter().find_map(|(function, figure)| match figure {
        Figure::Number(digits) if *function == Function::Sum => digits.parse().ok(),
        _ => None,
    });
    let unreadable = || OpError::Unknown(format!("not a sum of whole numbers: {result:?}"));
    let name = text(&Bytes::from(result.name.clone().unwrap_or_default()));
    Ok((name, (result.rows - result.skipped, sum.ok_or_else(unreadable)?)))
}

/// An internal error may occur before or after a write was applied, so it is not definite.
pub(crate) fn op_error(error: ClientError) -> OpError {
    let text = format!("{:?}: {error}", error.kind);
    if matches!(error.kind, ErrorKind::Invalid | ErrorKind::TooLarge) {
        OpError::Rejected(text)
    } else if error.is_definite() && error.kind != ErrorKind::Internal {
        OpError::Definite(text)
    } else {
        OpError::Unknown(text)
    }
}

/// Workloads write only text; the checkers report anything else as a value that was never written.
pub(crate) fn text(bytes: &Bytes) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

impl Target for ClusterTarget {
    fn another(&self) -> Result<Self, OpError> {
        let client = Client::connect(self.options.clone()).map_err(op_error)?;
        Ok(Self { client, ..self.clone() })
    }

    fn native(&self) -> Option<&Client> {
        Some(&self.client)
    }

    async fn get(&self, key: &str) -> Result<Option<String>, OpError> {
        let row = self.client.get(key.to_owned()).await.map_err(op_error)?;
        Ok(row.map(|row| text(&row.value)))
    }

    fn read_as_crowd(&self, key: &str) -> BoxFuture<'_, ()> {
        let read = self.client.read_for(key.to_owned().into(), CROWD + 1, self.options.timeout);
        Box::pin(async move {
            let _ = read.await;
        })
    }

    async fn timestamp(&self) -> Result<u64, OpError> {
        Ok(self.client.timestamp().await.map_err(op_error)?.get())
    }

    async fn get_at(&self, key: &str, at: u64) -> Result<Option<String>, OpError> {
        let row = self.client.get_at(key.to_owned(), Timestamp(at)).await.map_err(op_error)?;
        Ok(row.map(|row| text(&row.value)))
    }

    async fn put(&self, key: &str, value: &str) -> Result<(), OpError> {
        self.client.put(key.to_owned(), value.to_owned()).await.map_err(op_error)?;
        Ok(())
    }

    async fn put_all(&self, rows: Vec<(String, String)>) -> Result<(), OpError> {
        let writes = rows.into_iter().map(|(key, value)| Write::put(key, value)).collect();
        self.client.batch(writes).await.map_err(op_error)?;
        Ok(())
    }

    async fn delete(&self, key: &str) -> Result<(), OpError> {
        self.client.delete(key.to_owned()).await.map_err(op_error)?;
        Ok(())
    }

    async fn cas(
        &self,
        key: &str,
        expected: Option<&str>,
        new: &str,
    ) -> Result<CasResult, OpError> {
        let expected = expected.map(|value| Bytes::from(value.to_owned()));
        let outcome = self.client.cas(key.to_owned(), expected, new.to_owned()).await;
        let outcome = outcome.map_err(op_error)?;
        Ok(CasResult {
            applied: outcome.applied,
            is_current_known: !outcome.current_forgotten,
            current: outcome.current.as_ref().map(text),
        })
    }

    async fn incr(&self, key: &str, by: i64) -> Result<i64, OpError> {
        Ok(self.client.incr(key.to_owned(), by).await.map_err(op_error)?.value)
    }

    async fn scan(&self, span: &KeyRange) -> Result<Vec<(String, String)>, OpError> {
        let mut rows = Vec::new();
        for span in self.parts(span).await? {
            let options = ScanOptions { span, ..ScanOptions::default() };
            let part = self.client.scan(options).collect().await.map_err(op_error)?;
            rows.extend(part.iter().map(|(key, row)| (text(key), text(&row.value))));
        }
        Ok(rows)
    }

    async fn split(&self, key: &str) {
        // Fails if the range is being changed already.
        let _ = self.client.admin().split(String::from(key)).await;
    }

    async fn transfer(&self, from: &str, to: &str, by: i64) -> Result<(), OpError> {
        let writes = vec![Write::incr(from.to_owned(), -by), Write::incr(to.to_owned(), by)];
        let results = self.client.batch(writes).await.map_err(op_error)?;
        match results.iter().find(|result| !matches!(result, WriteResult::Incremented(_))) {
            None => Ok(()),
            Some(other) => Err(OpError::Unknown(format!("a part was not applied: {other:?}"))),
        }
    }

    async fn sql_totals(
        &self,
        span: &KeyRange,
        group_bytes: Option<usize>,
    ) -> Result<Totals, OpError> {
        if self.reading != Reading::Snapshot {
            return self.totals(span, group_bytes).await;
        }
        let result = self.query(sql_totals::statement(span, group_bytes)).await?;
        sql_totals::read(&result.rows, group_bytes.is_some())
            .ok_or_else(|| OpError::Unknown(format!("not sums of whole numbers: {result:?}")))
    }

    async fn join(&self, branch: &str, form: JoinForm) -> Result<Vec<Vec<String>>, OpError> {
        let result = match self.query(Sql::new(sql_joins::statement(branch, form))).await {
            // A table without keys is an error. The checker accepts no rows only while a table can be empty.
            Err(OpError::Rejected(why)) if why.contains("no key begins with") => return Ok(vec![]),
            result => result?,
        };
        Ok(result.rows.iter().map(|row| row.iter().map(ToString::to_string).collect()).collect())
    }

    async fn totals(&self, span: &KeyRange, group_bytes: Option<usize>) -> Result<Totals, OpError> {
        let query = QueryText {
            functions: "sum,count".to_owned(),
            value: "text".to_owned(),
            group_by: group_bytes.map(|bytes| format!("prefix:{bytes}")).unwrap_or_default(),
            ..QueryText::default()
        };
        let mut totals =
            Totals { groups: group_bytes.map(|_| BTreeMap::new()), ..Totals::default() };
        for span in self.parts(span).await? {
            let options = AggregateOptions { span, query: query.clone(), ..Default::default() };
            let result = self.client.aggregate(options).await.map_err(op_error)?.response;
            for (name, (rows, sum)) in
                result.groups.iter().map(group).collect::<Result<Vec<_>, _>>()?
            {
                totals.rows += rows;
                totals.total += sum;
                if let Some(groups) = &mut totals.groups {
                    let figures = groups.entry(name).or_default();
                    *figures = (figures.0 + rows, figures.1 + sum);
                }
            }
        }
        Ok(totals)
    }
}
