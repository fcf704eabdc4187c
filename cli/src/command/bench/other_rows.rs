//! Keeps a load from writing among the rows of users.

use super::keys::is_generated;
use crate::args::{Global, LoadOptions, Workload};
use crate::command::edge_keys::{Edge, edge_keys, quoted};
use crate::command::table::declared;
use crate::failure::{CONDITION, Failure};
use isotherm_client::Client;
use isotherm_types::KeyRange;

/// Keys that are checked at each edge of the prefix. Earlier loads can have left billions.
const CHECKED: u64 = 100;

/// Fails if the load writes, and its prefix is empty, has a key that no load has written, or overlaps a declared table.
pub async fn refuse(
    global: &Global,
    client: &Client,
    workload: Workload,
    options: &LoadOptions,
) -> Result<(), Failure> {
    let only_reads =
        matches!(workload, Workload::Get | Workload::Scan | Workload::Aggregate | Workload::YcsbC);
    if options.overwrite || (only_reads && options.no_load) {
        return Ok(());
    }
    if options.prefix.is_empty() {
        return Err(Failure::usage(
            "with an empty prefix, random keys would lie all over the cluster: omit --prefix, or accept that with --overwrite",
        ));
    }
    let span = KeyRange::prefix(options.prefix.as_bytes());
    let (first, last) = tokio::try_join!(
        edge_keys(client, &span, Edge::First, CHECKED),
        edge_keys(client, &span, Edge::Last, CHECKED)
    )?;
    let Some(other) = first.iter().chain(&last).find(|key| !is_generated(key)) else {
        return refuse_table(client, options.prefix.as_bytes()).await;
    };
    let why = format!(
        "the prefix has other rows, such as {}: choose an unused --prefix, or let --overwrite put random keys among them",
        quoted(global, other)
    );
    Err(Failure::new(CONDITION, why))
}

/// Refuses a prefix that overlaps a declared table, which can still be empty, or have its rows beside the prefix.
async fn refuse_table(client: &Client, prefix: &[u8]) -> Result<(), Failure> {
    let tables = match declared(client).await {
        // Only administrators may list the tables.
        Err(failure) if failure.code == CONDITION => return Ok(()),
        tables => tables?,
    };
    for (name, table) in tables.within(b"") {
        // A pattern that begins with a part has no prefix of its own.
        let own = table.key().prefix();
        if !own.is_empty() && (own.starts_with(prefix) || prefix.starts_with(&own)) {
            let why = format!(
                "the prefix overlaps the table {name}: choose an unused --prefix, or let --overwrite put random keys into it"
            );
            return Err(Failure::new(CONDITION, why));
        }
    }
    Ok(())
}
