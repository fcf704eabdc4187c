//! The keys, the events and the two declarations of the table.

use anyhow::Context;
use bytes::Bytes;
use fastrand::Rng;
use isotherm_client::{BulkPace, Client, ClientError, Write};
use isotherm_copier::bulk::{BulkWriter, Speed};
use isotherm_schema::Tables;
use serde_json::{Value, json};

use crate::patience::wait_for;

pub(crate) const PREFIX: &str = "dashboard/";
/// Splits are at most two characters behind the prefix, so the rows of a customer stay in one range.
pub(super) const CUSTOMERS: [&str; 4] = ["1st", "Ada", "Zoe", "max"];
/// The keys between the customers.
pub(super) const BOUNDS: [&str; 3] = ["dashboard/A", "dashboard/Z", "dashboard/m"];
/// Rows of a customer. A range keeps totals from five chunks on, which are 20 rows in these tests.
pub(super) const ROWS: u64 = 32;
/// Number of a customer's first rows that are deleted or expire. It leaves 20 even for the narrower declaration.
pub(super) const PASSING_ROWS: u64 = 6;
pub(super) const FEATURES: [&str; 3] = ["api", "mail", "sms"];
/// The field `sent` is below this.
pub(super) const SENT_MAX: u64 = 10_000;

const SETTING: &str = "table.events";
/// They differ in the pattern and in a type, but not in the span, which would tell their totals apart by itself.
const DECLARATIONS: [&str; 2] = [
    r#"{"key":"dashboard/{customer}/{kind}/{id}","columns":["weight:numeric"]}"#,
    r#"{"key":"dashboard/{customer}/event/{id}","columns":["weight:bigint"]}"#,
];

pub(super) fn key(customer: &str, id: u64) -> String {
    let kind = if id.is_multiple_of(4) { "total" } else { "event" };
    format!("{PREFIX}{customer}/{kind}/{id:02}")
}

/// An event that fits both declarations.
pub(super) fn event(feature: &str, rng: &mut Rng) -> Value {
    let (units, weight, sent) = (rng.u8(..), rng.u8(..), rng.u64(..SENT_MAX));
    json!({"feature": feature, "units": units, "weight": weight, "sent": sent})
}

/// Some have a rare feature, whose group comes and goes.
pub(super) fn any_event(rng: &mut Rng) -> String {
    let feature = if rng.u8(..64) == 0 { "rare" } else { FEATURES[rng.usize(..FEATURES.len())] };
    event(feature, rng).to_string()
}

/// Stores a weight that fits only one declaration or none, which only a restore can. A client soon writes over it.
pub(super) async fn store_misfit(cluster: &Client, rng: &mut Rng) -> Result<(), ClientError> {
    let mut row = event(FEATURES[0], rng);
    row["weight"] = if rng.bool() { json!(1.5) } else { json!("heavy") };
    let key = key(CUSTOMERS[rng.usize(..CUSTOMERS.len())], rng.u64(..ROWS));
    let put = Write::put(key, row.to_string());
    cluster.write_bulk(vec![put], &BulkPace::of_restore()).await.map(drop)
}

/// Writes all rows. Only these have a price, and the last one of each customer causes a warning.
pub(super) async fn fill(cluster: &Client) -> Result<(), ClientError> {
    let (mut bulk_writer, mut rng) =
        (BulkWriter::new(cluster.clone(), Speed::Fast), Rng::with_seed(0));
    for customer in CUSTOMERS {
        for id in 0..ROWS {
            let mut row = event(FEATURES[rng.usize(..FEATURES.len())], &mut rng);
            row["price"] = if id == ROWS - 1 { json!([id]) } else { json!(id) };
            bulk_writer.push(id, key(customer, id).into(), Bytes::from(row.to_string())).await?;
        }
    }
    bulk_writer.finish(true).await
}

/// Replaces the declaration by the other one.
pub(super) async fn alter(cluster: &Client) -> Result<(), ClientError> {
    let settings = cluster.admin().settings_without_users().await?;
    let is_first = settings.iter().any(|own| own.name == SETTING && own.value == DECLARATIONS[0]);
    cluster.admin().set_setting(SETTING, DECLARATIONS[usize::from(is_first)]).await
}

/// A client whose statements run with the present declaration or not at all, whichever node gets them.
pub(super) async fn pin_declaration(cluster: &Client) -> Result<Client, ClientError> {
    let settings = cluster.admin().settings_without_users().await?;
    let tables = Tables::of_settings(settings.iter().map(|own| (&own.name, &own.value)));
    Ok(cluster.with_tables(tables.digest()))
}

/// Declares and fills the table of the workload `dashboard`, in two ranges. Call it before the clients start.
pub async fn create_dashboard_table(cluster: &Client) -> anyhow::Result<()> {
    // A new cluster raises its version a moment after its start.
    wait_for("the table of the dashboard", async || {
        cluster.admin().set_setting(SETTING, DECLARATIONS[0]).await.context("declare it")?;
        cluster.admin().split_at(vec![BOUNDS[1].into()]).await.context("split it")?;
        fill(cluster).await.context("fill it")
    })
    .await
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_schema::Table;

    #[test]
    fn each_customer_has_enough_lasting_rows_for_a_total_under_both_declarations() {
        let rows = DECLARATIONS.map(|text| {
            let table: Table = text.parse().unwrap();
            (PASSING_ROWS..ROWS).filter(|id| table.has_key(key("Ada", *id).as_bytes())).count()
        });
        assert_eq!(rows, [26, 20]);
    }
}
