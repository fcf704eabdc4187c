//! `index …`: indexes for aggregates.

use super::{client, span};
use crate::args::{CreateIndex, Global, IndexCommand};
use crate::failure::{Failure, NOT_FOUND};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, Index, RangeIndex};

pub async fn run(global: &Global, command: IndexCommand) -> Result<(), Failure> {
    match command {
        IndexCommand::Create(create) => self::create(global, create).await,
        IndexCommand::List => list(global).await,
        IndexCommand::Show { name } => show(global, &name).await,
        IndexCommand::Drop { name } => Ok(client(global)?.admin().drop_index(&name).await?),
    }
}

async fn create(global: &Global, create: CreateIndex) -> Result<(), Failure> {
    let CreateIndex { name, span: keys, table, functions, value, group_by } = create;
    let span =
        span(global, &keys)?.ok_or_else(|| Failure::usage("the span of the index has no keys"))?;
    let group_by = group_by.unwrap_or_default();
    let (client, mut index) = (client(global)?, Index { name, span, functions, value, group_by });
    if let Some(table) = table {
        index = super::table::index_of(&client, &table, index).await?;
    }
    Ok(client.admin().create_index(&index).await?)
}

/// The index `name`.
pub async fn find(client: &Client, name: &str) -> Result<Index, Failure> {
    let indexes = client.admin().indexes().await?;
    let found = indexes.into_iter().find(|index| index.name == name);
    found.ok_or_else(|| Failure::new(NOT_FOUND, format!("there is no index {name}")))
}

async fn list(global: &Global) -> Result<(), Failure> {
    let client = client(global)?;
    let indexes = client.admin().indexes().await?;
    let ranges = client.admin().index_ranges(&indexes).await?;
    let encoding = global.encoding();
    let all = indexes.into_iter().zip(&ranges);
    let sum =
        |ranges: &[RangeIndex], of: fn(&RangeIndex) -> u64| ranges.iter().map(of).sum::<u64>();
    match global.format() {
        OutputFormat::Json => {
            let index = |(index, ranges): (Index, &Vec<RangeIndex>)| {
                let mut fields = serde_json::Map::new();
                fields.insert("name".to_owned(), index.name.into());
                encoding.field(&mut fields, "from", index.span.start());
                encoding.field(&mut fields, "to", index.span.end());
                fields.insert("fn".to_owned(), index.functions.into());
                fields.insert("value".to_owned(), index.value.into());
                fields.insert("group_by".to_owned(), index.group_by.into());
                fields.insert("state".to_owned(), RangeIndex::summary(ranges).into());
                fields.insert("rows".to_owned(), sum(ranges, |range| range.rows).into());
                fields.insert("bytes".to_owned(), sum(ranges, |range| range.bytes).into());
                serde_json::Value::from(fields)
            };
            output::json(&all.map(index).collect())
        }
        OutputFormat::Table => {
            let row = |(index, ranges): (Index, &Vec<RangeIndex>)| {
                let (from, to) =
                    (encoding.show(index.span.start()), encoding.show(index.span.end()));
                let rows = sum(ranges, |range| range.rows).to_string();
                let Index { name, functions, value, group_by, .. } = index;
                vec![name, from, to, functions, value, group_by, RangeIndex::summary(ranges), rows]
            };
            let header = ["INDEX", "FROM", "TO", "FUNCTIONS", "VALUE", "GROUP BY", "STATE", "ROWS"];
            output::table(&header, all.map(row).collect())
        }
    }
}

async fn show(global: &Global, name: &str) -> Result<(), Failure> {
    let client = client(global)?;
    let index = find(&client, name).await?;
    let ranges = client.admin().index_ranges(&[index]).await?.into_iter().flatten();
    match global.format() {
        OutputFormat::Json => {
            let range = |range: RangeIndex| {
                serde_json::json!({
                    "range": range.range.get(),
                    "leader": range.node.get(),
                    "state": range.state.as_str(),
                    "percent": range.percent,
                    "rows": range.rows,
                    "bytes": range.bytes,
                })
            };
            output::json(&ranges.map(range).collect())
        }
        OutputFormat::Table => {
            let row = |range: RangeIndex| {
                let (rows, bytes) = (range.rows.to_string(), output::bytes(range.bytes));
                let (id, node) = (range.range.to_string(), range.node.to_string());
                vec![id, node, RangeIndex::summary(&[range]), rows, bytes]
            };
            let header = ["RANGE", "LEADER", "STATE", "ROWS", "MEMORY"];
            output::table(&header, ranges.map(row).collect())
        }
    }
}
