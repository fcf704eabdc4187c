//! Compares snapshots with the declarations. It reads rows by their keys, and sums them itself.
//!
//! A check returns `false` if it could not read, and an error only for a broken promise.

use super::schema::{Bound, Counter, Shared};
use crate::operator::wait_for;
use anyhow::{Context, ensure};
use isotherm_client::{Client, KeyRange, ScanOptions, Sql, Timestamp};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_millis(400);

/// The number of rows and their units, by group.
type Groups = BTreeMap<String, (i64, i64)>;

/// The keys and units of the rows with this `prefix`; `None` if they cannot be read now. Fails if a row does not fit its table.
async fn rows(
    client: &Client,
    prefix: &str,
    at: Timestamp,
) -> anyhow::Result<Option<Vec<(String, i64)>>> {
    let options = ScanOptions {
        span: KeyRange::prefix(prefix.as_bytes()),
        at: Some(at),
        ..ScanOptions::default()
    };
    let Ok(stored) = client.scan(options).collect().await else { return Ok(None) };
    let mut rows = Vec::new();
    for (key, row) in stored {
        let key = String::from_utf8_lossy(&key).into_owned();
        // Only the keys of counters have an empty part.
        if !key.contains("//") {
            let record =
                serde_json::from_slice::<serde_json::Value>(&row.value).unwrap_or_default();
            let units = record["units"].as_i64();
            let units =
                units.with_context(|| format!("a misfit is stored: {key} is {:?}", row.value))?;
            rows.push((key, units));
        }
    }
    Ok(Some(rows))
}

fn grouped(events: Vec<(String, i64)>, counter: &Counter) -> Groups {
    let mut groups = Groups::new();
    for (key, units) in events {
        let customer = key.split('/').nth(1).filter(|_| counter.is_by_customer).unwrap_or_default();
        let group = groups.entry(customer.to_owned()).or_default();
        *group = (group.0 + 1, group.1 + units);
    }
    groups
}

/// The groups of `counter`, if it can be read at `at`.
async fn counted(
    client: &Client,
    counter: &Counter,
    at: Timestamp,
) -> anyhow::Result<Option<Groups>> {
    let customer = if counter.is_by_customer { "customer" } else { "''" };
    let statement = format!(r#"SELECT {customer}, "count", units FROM {}"#, counter.name);
    let Ok(result) = client.query(Sql::new(statement).at(at)).await else { return Ok(None) };
    let mut groups = Groups::new();
    for row in result.rows {
        groups
            .insert(row[0].to_string(), (row[1].to_string().parse()?, row[2].to_string().parse()?));
    }
    Ok(Some(groups))
}

/// Compares the counter with its rows as of now.
pub async fn counter(client: &Client, shared: &Shared) -> anyhow::Result<bool> {
    let (Some(counter), Ok(at)) = (shared.in_force().counter, client.timestamp().await) else {
        return Ok(false);
    };
    let Some(events) = rows(client, "events/", at).await? else { return Ok(false) };
    let Some(counted) = counted(client, &counter, at).await? else { return Ok(false) };
    // After its drop, the name stands for a prefix without keys.
    if counted.is_empty() && shared.in_force().counter.as_ref() != Some(&counter) {
        return Ok(false);
    }
    let summed = grouped(events, &counter);
    ensure!(
        counted == summed,
        "the counter {} differs from its rows at {at}: {counted:?}, and they have {summed:?}",
        counter.name
    );
    shared.count("audit of a counter");
    Ok(true)
}

/// Checks the rows of `checked` as of now.
pub async fn constraint(client: &Client, shared: &Shared) -> anyhow::Result<bool> {
    let since = shared.in_force().constraint;
    let Ok(at) = client.timestamp().await else { return Ok(false) };
    let Some(rows) = rows(client, "checked/", at).await? else { return Ok(false) };
    if since.is_some() && since == shared.in_force().constraint {
        let broken = rows.iter().find(|(_, units)| *units < 0);
        ensure!(broken.is_none(), "a misfit is stored: {broken:?} breaks the constraint at {at}");
        shared.count("audit of a constraint");
    }
    Ok(true)
}

/// Checks the units of a `customer` at the timestamp of one of its inserts.
pub async fn bound(
    client: &Client,
    shared: &Shared,
    customer: &str,
    at: Timestamp,
) -> anyhow::Result<()> {
    let Some((_, bound)) = shared.in_force().bound.filter(|(since, _)| *since < at) else {
        return Ok(());
    };
    let Some(events) = rows(client, &format!("events/{customer}/"), at).await? else {
        return Ok(());
    };
    let mut limit = match bound {
        Bound::Constant(limit) => limit,
        Bound::Quota => i64::MIN,
    };
    // The quota can have been lowered at the same timestamp, after the insert.
    for at in [at, Timestamp(at.get() - 1)].into_iter().filter(|_| bound == Bound::Quota) {
        let Some(quota) = rows(client, &format!("quotas/{customer}"), at).await? else {
            return Ok(());
        };
        limit = quota.iter().map(|(_, units)| *units).fold(limit, i64::max);
    }
    let units: i64 = events.iter().map(|(_, units)| units).sum();
    ensure!(
        units <= limit,
        "an insert has passed its bound: {customer} has {units} of {limit} at {at}"
    );
    shared.count("audit of a bound");
    Ok(())
}

/// Audits until the life stops.
pub async fn repeatedly(client: &Client, shared: &Shared) -> anyhow::Result<()> {
    while !shared.stop.is_cancelled() {
        counter(client, shared).await?;
        constraint(client, shared).await?;
        sleep(PAUSE).await;
    }
    Ok(())
}

/// Audits the counter and the rows, and waits until they can be read.
pub async fn finally(client: &Client, shared: &Shared) -> anyhow::Result<()> {
    let audited = wait_for("a readable counter", async || {
        let audits = async {
            anyhow::Ok(counter(client, shared).await? && constraint(client, shared).await?)
        };
        match audits.await {
            Ok(false) => Err(anyhow::anyhow!("it cannot be read")),
            ended => Ok(ended),
        }
    });
    audited.await?.map(drop)
}
