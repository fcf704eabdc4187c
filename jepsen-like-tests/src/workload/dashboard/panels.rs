//! The repeated statements. Each is asked as usual and as a scan, at one timestamp and with one declaration.

use std::time::Duration;

use fastrand::Rng;
use isotherm_client::{Client, ClientError, ErrorKind, QueryResult, Sql};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::table::{FEATURES, SENT_MAX, pin_declaration};
use crate::cluster_target::op_error;
use crate::history::Function;
use crate::target::{OpError, Target};
use crate::workload::client::{Completion, WorkloadClient};

pub(super) const GROUPED: &str =
    r#"SELECT feature, count(*), sum(units) FROM "dashboard/" GROUP BY 1"#;
/// An odd weight is an error here.
pub(super) const DECLARED: &str = "SELECT customer, count(*), sum(weight) FROM events GROUP BY 1";
/// A price that is an array causes a warning.
pub(super) const WARNED: &str =
    r#"SELECT sum(TRY_CAST(weight AS DECIMAL)), sum(length(_value.price)) FROM "dashboard/""#;
const SLIDING: &str = r#"SELECT count(*), sum(units) FROM "dashboard/" WHERE sent >= "#;
const OF_FEATURE: &str = r#"SELECT count(*), sum(units) FROM "dashboard/" WHERE feature = "#;

/// Outlasts a failover, and the intents of a coordinator that has stopped. A replaced declaration would be waited for in vain.
const COMPARISON_MAX: Duration = Duration::from_secs(5);

/// The statement of the refresh with this `number`.
pub(super) fn statement(number: u64, rng: &mut Rng) -> String {
    match number % 5 {
        0 => GROUPED.to_owned(),
        1 => DECLARED.to_owned(),
        2 => WARNED.to_owned(),
        3 => format!("{SLIDING}{}", number % SENT_MAX),
        _ => format!("{OF_FEATURE}'{}'", FEATURES[rng.usize(..FEATURES.len())]),
    }
}

/// Records both answers to a statement.
pub(super) async fn compare<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
    text: &str,
) {
    client.perform(Function::Compare, text, Value::Null, in_time(cluster, text, false)).await;
}

/// As [`compare`]. Returns whether a kept total has answered in some range; `None` if the statement has failed.
pub(super) async fn compare_kept<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
    text: &str,
) -> Option<bool> {
    let work = in_time(cluster, text, true);
    client.perform(Function::Compare, text, Value::Null, work).await?.result?.as_bool()
}

async fn in_time(cluster: &Client, text: &str, explains: bool) -> Result<Completion, OpError> {
    match timeout(COMPARISON_MAX, Box::pin(ask(cluster, text, explains))).await {
        Ok(asked) => asked.map_err(op_error),
        Err(_) => Err(OpError::Unknown("the queries did not end in time".to_owned())),
    }
}

async fn ask(cluster: &Client, text: &str, explains: bool) -> Result<Completion, ClientError> {
    let cluster = if text == DECLARED { pin_declaration(cluster).await? } else { cluster.clone() };
    // An error does not tell its timestamp.
    let at = cluster.timestamp().await?;
    let mut result = None;
    if explains {
        // First, because a total that exists only afterwards has not given the answer.
        let plan = cluster.query(Sql::new(format!("EXPLAIN ANALYZE {text}")).at(at)).await?;
        result = Some(json!(is_kept(&plan)));
    }
    let answer = outcome(cluster.query(Sql::new(text).at(at)).await)?;
    let scan = outcome(cluster.query(Sql::new(text).at(at).no_index()).await)?;
    let value = json!({"at": at.get(), "answer": answer, "scan": scan});
    Ok(Completion { value, result, ..Completion::default() })
}

fn is_kept(plan: &QueryResult) -> bool {
    plan.rows
        .iter()
        .any(|line| line.first().and_then(|topic| topic.as_bytes()) == Some(b"kept".as_slice()))
}

/// All that a statement says about the rows. Fails if a fault has kept it from reading them.
///
/// The texts are included: the example in a warning or an error is the least one, in whichever order the rows were read.
fn outcome(asked: Result<QueryResult, ClientError>) -> Result<Value, ClientError> {
    match asked {
        Ok(result) => {
            let rows = Vec::from_iter(result.rows.iter().map(|row| format!("{row:?}")));
            let warnings = result.summary.warnings.iter();
            let warnings =
                Vec::from_iter(warnings.map(|own| json!([own.code, own.count, own.message])));
            Ok(json!({"rows": rows, "warnings": warnings}))
        }
        Err(error) if error.kind == ErrorKind::Invalid => Ok(json!({"error": error.message})),
        Err(error) => Err(error),
    }
}
