//! `table …`: declared tables.

mod change;
mod check;
mod counters;
mod index;
mod suggest;

pub use change::{check_hides_nothing, create, wait_for_nodes};
pub use index::index_of;

use super::client;
use crate::args::{Global, TableCommand};
use crate::failure::{Failure, NOT_FOUND};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, Setting};
use isotherm_schema::{Check, Declaration, Table, Tables};
use serde_json::{Value, json};

pub async fn run(global: &Global, command: TableCommand) -> Result<(), Failure> {
    let client = &client(global)?;
    match command {
        TableCommand::Create { name, key, column } => {
            create(client, &name, Table::new(key, column).map_err(Failure::usage)?).await
        }
        TableCommand::Alter { name, key, column, drop_column } => {
            change::alter(client, &name, key, column, &drop_column).await
        }
        TableCommand::Drop { name } => change::drop(client, &name).await,
        TableCommand::Suggest { prefix, column } => {
            suggest::run(global, client, &prefix, column).await
        }
        TableCommand::Check { name, limit, repair } => {
            let tables = declared(client).await?;
            let counters = counters::check(client, &tables, &name, (repair, limit)).await?;
            match tables.counter(&name) {
                Some(_) => check::report_counters(global, &counters),
                None => {
                    check::run(
                        global,
                        client,
                        &find(client, &name).await?.0,
                        limit,
                        (&tables, &counters),
                    )
                    .await
                }
            }
        }
        TableCommand::List => list(global, &declared(client).await?),
        TableCommand::Show { name } => show(global, &name, &find(client, &name).await?.0),
    }
}

fn tables_of(settings: &[Setting]) -> Tables {
    Tables::of_settings(settings.iter().map(|own| (&own.name, &own.value)))
}

pub async fn declared(client: &Client) -> Result<Tables, Failure> {
    Ok(tables_of(&client.admin().settings_without_users().await?))
}

fn setting_of(name: &str) -> String {
    format!("{}{name}", Table::SETTING)
}

/// A table, and the text of its setting.
async fn find(client: &Client, name: &str) -> Result<(Table, String), Failure> {
    let mut settings = client.admin().settings_without_users().await?.into_iter();
    let Some(Setting { value, .. }) = settings.find(|own| own.name == setting_of(name)) else {
        return Err(Failure::new(NOT_FOUND, format!("there is no declared table {name}")));
    };
    let unknown =
        |_| Failure::usage(format!("the table {name} needs a newer version of this command"));
    Ok((value.parse().map_err(unknown)?, value))
}

fn describe(name: &str, table: &Table) -> Value {
    let columns = table.columns().map(|(column, part)| {
        let mut shown =
            json!({"name": column.name, "type": column.kind.to_string(), "in_key": part.is_some()});
        if !table.is_plain() {
            shown["not_null"] = column.not_null.into();
            shown["default"] = column.default_text().into();
            shown["field"] = part.is_none().then(|| column.stored_name()).into();
        }
        shown
    });
    let mut shown =
        json!({"name": name, "key": table.key().to_string(), "columns": Value::from_iter(columns)});
    if !table.is_plain() {
        let Declaration { checks, counters, .. } = table.declaration();
        let check = |own: &Check| json!({"name": own.name, "condition": own.predicate.text});
        shown["checks"] = checks.iter().map(check).collect();
        shown["counters"] = counters.iter().map(|own| own.name.as_str()).collect();
    }
    shown
}

fn list(global: &Global, tables: &Tables) -> Result<(), Failure> {
    let all = tables.within(b"");
    match global.format() {
        OutputFormat::Json => {
            output::json(&all.map(|(name, table)| describe(name, &table)).collect())
        }
        OutputFormat::Table => {
            let row = |(name, table): (&String, Table)| {
                vec![name.clone(), table.key().to_string(), table.columns().count().to_string()]
            };
            output::table(&["TABLE", "KEY", "COLUMNS"], all.map(row).collect())
        }
    }
}

fn show(global: &Global, name: &str, table: &Table) -> Result<(), Failure> {
    if global.format() == OutputFormat::Json {
        return output::json(&describe(name, table));
    }
    let rows = table.columns().map(|(column, part)| {
        let mut kind = column.kind.to_string();
        kind.extend((column.not_null && part.is_none()).then_some(" NOT NULL"));
        kind.extend(column.default_text().map(|text| format!(" DEFAULT {text}")));
        let source = match (part, &column.stored_as) {
            (Some(_), _) => table.key().to_string(),
            (None, Some(field)) => format!("the field {field}"),
            (None, None) => "the value".to_owned(),
        };
        vec![column.name.clone(), kind, source]
    });
    output::table(&["COLUMN", "TYPE", "FROM"], rows.collect())?;
    let Declaration { checks, counters, .. } = table.declaration();
    let checks =
        checks.iter().map(|own| vec![own.name.clone(), format!("CHECK ({})", own.predicate.text)]);
    let counters = counters
        .iter()
        .map(|own| vec![own.name.clone(), format!("COUNTER by ({})", own.group_by.join(", "))]);
    let rules = Vec::from_iter(checks.chain(counters));
    if rules.is_empty() {
        return Ok(());
    }
    output::line("")?;
    output::table(&["NAME", "RULE"], rules)
}
