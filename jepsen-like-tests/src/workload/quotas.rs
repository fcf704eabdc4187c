//! Writes by table under quotas that change, while an operator creates, alters and drops a second counter and alters the table.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use isotherm_client::{Client, ClientError, Insert, RowOutcome, Sql, SqlValue};
use isotherm_types::{Key, Timestamp};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::client::{Completion, WorkloadClient};
use crate::cluster_target::op_error;
use crate::history::Function;
use crate::target::{OpError, Target};

pub(super) const PREFIX: &str = "events/";
const CUSTOMERS: [&str; 3] = ["acme", "bolt", "cave"];
const MONTHS: [&str; 2] = ["03", "04"];
/// Few, so that inserts meet duplicates and deletes meet rows.
const IDS: i64 = 24;
/// Far apart, so that most changes decide the next inserts.
const QUOTAS: [i64; 4] = [0, 0, 30, 200];

const DECLARATIONS: [&str; 4] = [
    "CREATE TABLE quotas (customer text PRIMARY KEY, units bigint)",
    "CREATE TABLE events (customer text, month text, id bigint, units bigint, PRIMARY KEY (customer, month, id))",
    "CREATE COUNTER used ON events (customer, month) SUM (units) MAX quotas.units",
    "INSERT INTO quotas VALUES ('acme', 200), ('bolt', 0), ('cave', 0)",
];

const CREATE: &str =
    "CREATE COUNTER IF NOT EXISTS large ON events (month) SUM (units) WHERE units > 2";
const DROP: &str = "DROP COUNTER IF EXISTS large";
/// The operator repeats each until it succeeds.
const CHANGES: [&str; 7] = [
    CREATE,
    "ALTER TABLE events ADD COLUMN IF NOT EXISTS note text CHECK (note <> '')",
    "ALTER COUNTER large COUNT MAX 1000",
    DROP,
    CREATE,
    "ALTER TABLE events DROP COLUMN IF EXISTS note",
    DROP,
];

/// Each counter, with the statements that read it and that group its rows.
pub(crate) const COUNTERS: [(&str, &str, &str); 2] = [
    (
        "used",
        "SELECT customer, month, \"count\", units FROM used ORDER BY 1, 2",
        "SELECT customer, month, count(*), sum(units) FROM events GROUP BY 1, 2 ORDER BY 1, 2",
    ),
    (
        "large",
        "SELECT month, \"count\", units FROM large ORDER BY 1",
        "SELECT month, count(*), sum(units) FROM events WHERE units > 2 GROUP BY 1 ORDER BY 1",
    ),
];

pub(crate) async fn declare(cluster: &Client) -> Result<(), ClientError> {
    for statement in DECLARATIONS {
        cluster.execute_sql(statement).await?;
    }
    Ok(())
}

async fn rows(cluster: &Client, sql: Sql) -> Result<Vec<Vec<String>>, OpError> {
    let rows = cluster.query(sql).await.map_err(op_error)?.rows;
    Ok(rows.iter().map(|row| row.iter().map(ToString::to_string).collect()).collect())
}

async fn number(cluster: &Client, text: &str, at: Timestamp) -> Result<Option<i64>, OpError> {
    let rows = rows(cluster, Sql::new(text).at(at)).await?;
    Ok(rows.first().and_then(|row| row[0].parse().ok()))
}

/// Records a counter beside the groups of its rows at the same timestamp.
async fn compare<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
    counter: usize,
) -> bool {
    let (name, of_counter, of_rows) = COUNTERS[counter];
    let work = async {
        let at = cluster.timestamp().await.map_err(op_error)?;
        let answer = rows(cluster, Sql::new(of_counter).at(at)).await?;
        let scan = rows(cluster, Sql::new(of_rows).at(at).no_index()).await?;
        Ok(Completion::value(json!({"at": at.get(), "answer": answer, "scan": scan})))
    };
    client.perform(Function::Compare, name, Value::Null, work).await.is_some()
}

/// Records the sum of a group as of the commit of an insert, and its quota before and after the log entry of that.
async fn look_back<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
    group: (&str, &str),
    at: Timestamp,
) {
    let (customer, month) = group;
    let sum = format!(
        "SELECT sum(units) FROM events WHERE customer = '{customer}' AND month = '{month}'"
    );
    let quota = format!("SELECT units FROM quotas WHERE customer = '{customer}'");
    let work = async {
        let quotas = [
            number(cluster, &quota, Timestamp(at.get() - 1)).await?,
            number(cluster, &quota, at).await?,
        ];
        Ok(Completion::value(
            json!({"at": at.get(), "sum": number(cluster, &sum, at).await?, "quotas": quotas}),
        ))
    };
    client.perform(Function::Read, format!("{customer}/{month}"), Value::Null, work).await;
}

async fn insert<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
    (customer, month): (&str, &str),
) {
    let mut batch = Insert::new("events", ["customer", "month", "id", "units"]);
    for _ in 0..client.rng.usize(1..4) {
        let (id, units) = (client.rng.i64(0..IDS), client.rng.i64(1..10));
        batch = batch.row([SqlValue::from(customer), month.into(), id.into(), units.into()]);
    }
    let mut stored = None;
    let work = async {
        let mut words = Vec::new();
        for outcome in cluster.insert(batch).await.map_err(op_error)? {
            words.push(match outcome {
                RowOutcome::Stored { ts, .. } => {
                    stored = Some(ts);
                    "stored"
                }
                RowOutcome::Duplicate => "duplicate",
                RowOutcome::OverLimit { .. } => "over limit",
                RowOutcome::Failed(error) => return Err(OpError::Unknown(error.to_string())),
                _ => "invalid",
            });
        }
        Ok(Completion { result: Some(json!(words)), ..Completion::default() })
    };
    client.perform(Function::Pipeline, format!("{customer}/{month}"), Value::Null, work).await;
    if let Some(at) = stored {
        look_back(client, cluster, (customer, month), at).await;
    }
}

pub(super) async fn step<T: Target>(client: &mut WorkloadClient<T>) {
    let Some(cluster) = client.target.native().cloned() else { return };
    if client.is_reader() {
        let counter = client.rng.usize(..COUNTERS.len());
        compare(client, &cluster, counter).await;
        return;
    }
    let rng = &mut client.rng;
    let (customer, month, id) = (
        CUSTOMERS[rng.usize(..CUSTOMERS.len())],
        MONTHS[rng.usize(..MONTHS.len())],
        rng.i64(0..IDS),
    );
    let text = match rng.u8(..20) {
        0..10 => return insert(client, &cluster, (customer, month)).await,
        10..13 => format!(
            "DELETE FROM events WHERE customer = '{customer}' AND month = '{month}' AND id BETWEEN {id} AND {id} + 5"
        ),
        13 | 14 => format!(
            "UPDATE events SET units = nullif(units - 1, 0) WHERE month = '{month}' AND id = {id}"
        ),
        15..19 => {
            format!(
                "UPDATE quotas SET units = {} WHERE customer = '{customer}'",
                QUOTAS[rng.usize(..QUOTAS.len())]
            )
        }
        _ => {
            let key = format!("{PREFIX}{customer}/{month}/{id}");
            let put = cluster.put(key.clone(), r#"{"units":5}"#);
            let work = async { put.await.map(|_| Completion::default()).map_err(op_error) };
            client.perform(Function::Write, key, Value::Null, work).await;
            return;
        }
    };
    let work = async {
        cluster.execute_sql(text.as_str()).await.map(|_| Completion::default()).map_err(op_error)
    };
    client.perform(Function::Execute, text.as_str(), Value::Null, work).await;
}

/// Whether the statement has succeeded within this `time`. Otherwise it is cancelled.
async fn change<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
    text: &str,
    time: Duration,
) -> bool {
    let work = async {
        let done = timeout(time, cluster.execute_sql(text)).await;
        done.map_err(|_| OpError::Unknown("cancelled".to_owned()))?.map_err(op_error)?;
        Ok(Completion::default())
    };
    client.perform(Function::Operate, text, Value::Null, work).await.is_some()
}

pub(super) async fn keep_operating<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
) -> Infallible {
    loop {
        for text in CHANGES {
            // A third is first cancelled, at any of its steps.
            let mut time = Duration::from_millis(if client.rng.u8(..3) == 0 {
                client.rng.u64(1..40)
            } else {
                10_000
            });
            // A cancelled statement can take effect after later ones, and leave a state that this one does not fit.
            for _ in 0..5 {
                if change(
                    client,
                    cluster,
                    text,
                    std::mem::replace(&mut time, Duration::from_secs(10)),
                )
                .await
                {
                    break;
                }
                client.pause_before_retry().await;
            }
            sleep(Duration::from_millis(client.rng.u64(20..150))).await;
        }
        // Between rows and their counter, so that transactions span ranges.
        let (customer, id) = (CUSTOMERS[client.rng.usize(..CUSTOMERS.len())], client.rng.u8(1..3));
        let _ =
            cluster.admin().split_at(vec![Key::from(format!("{PREFIX}{customer}/03/{id}"))]).await;
    }
}

/// Whatever the operator has left unfinished, the second counter can be built once more.
pub(super) async fn finish<T: Target>(
    client: &mut WorkloadClient<T>,
    deadline: Instant,
) -> Result<(), String> {
    let cluster = client.target.native().cloned().ok_or("the workload needs a cluster")?;
    let time = deadline.saturating_duration_since(Instant::now());
    while !(change(client, &cluster, DROP, time).await
        && change(client, &cluster, CREATE, time).await
        && compare(client, &cluster, 0).await
        && compare(client, &cluster, 1).await)
    {
        if Instant::now() >= deadline {
            return Err("the final build and reads of the counters do not succeed".to_owned());
        }
        client.pause_before_retry().await;
    }
    Ok(())
}
