//! `query`: lists and cancels running SQL statements and aggregates.

use super::client;
use crate::args::{Global, QueryCommand};
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use crate::text::{escape_chars, is_control};
use isotherm_client::RunningQuery;
use isotherm_console::json;

const HEADER: [&str; 5] = ["QUERY", "USER", "AGE", "NODES", "TEXT"];

pub async fn run(global: &Global, command: QueryCommand) -> Result<(), Failure> {
    let client = client(global)?;
    match command {
        QueryCommand::List => {
            let list = client.admin().queries(None).await?;
            for (node, why) in &list.missing {
                output::stderr_line(&format!("queries of {node} may be missing: {why}"));
            }
            match global.format() {
                OutputFormat::Json => output::json(&json::queries(&list)),
                OutputFormat::Table => {
                    output::table(&HEADER, list.queries.iter().map(row).collect())
                }
            }
        }
        QueryCommand::Cancel { id } => {
            client.admin().cancel_query(id, None).await?;
            match global.format() {
                OutputFormat::Json => {
                    output::json(&serde_json::json!({"cancelled": id.to_string()}))
                }
                OutputFormat::Table => output::line(&format!("cancelled the query {id}")),
            }
        }
    }
}

fn row(query: &RunningQuery) -> Vec<String> {
    vec![
        query.id.to_string(),
        one_line(query.user.as_deref().unwrap_or("-")),
        format!("{:.1} s", query.age.as_secs_f64()),
        query.nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
        one_line(&query.text),
    ]
}

/// A text on one line without control characters, so that a user can neither forge a row nor command the terminal of an
/// administrator.
fn one_line(text: &str) -> String {
    escape_chars(&text.split_whitespace().collect::<Vec<_>>().join(" "), is_control).into_owned()
}
