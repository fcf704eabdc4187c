//! Transactions and expiry on the real store.

use std::time::Duration;

use futures::future::try_join;
use isotherm_client::aggregate::{Figure, Function, QueryText};
use isotherm_client::{
    Action, ActionResult, AggregateOptions, Client, ClientError, Entry, ErrorKind, RequestId,
    ScanOptions, TransactOptions, TransactOutcome, Transaction, WriteResult,
};
use isotherm_types::Timestamp;

use crate::cluster_batches;
use crate::cluster_target::{ClusterTarget, op_error, text};
use crate::target::{OpError, TransactionTarget};
use crate::transaction::{ABSENT, Change, Decision, Effect, Method, Row, Sending, Snapshot, Step};

impl TransactionTarget for ClusterTarget {
    async fn transact(&self, steps: Vec<Step>, sending: Sending) -> Result<Decision, OpError> {
        let request = sending
            .request
            .map(|(id, since)| RequestId { id: id.to_be_bytes(), since: Some(Timestamp(since)) });
        let mut options = TransactOptions::default().with_request(request);
        options.skip_results = sending.skip_results;
        let actions = steps.into_iter().map(action).collect();
        match self.client().transact_with(actions, options).await.map_err(transact_error)? {
            TransactOutcome::Committed { ts, results } => {
                Ok(Decision::Committed(ts.get(), results.iter().map(result_text).collect()))
            }
            TransactOutcome::GuardFailed(guard) => Ok(Decision::GuardFailed(guard.position)),
            other => Err(OpError::Unknown(format!("unexpected outcome: {other:?}"))),
        }
    }

    async fn transact_all(
        &self,
        all: Vec<(Vec<Step>, Sending)>,
        choice: usize,
    ) -> Vec<Result<Decision, OpError>> {
        Box::pin(cluster_batches::send(self.client(), all, choice)).await
    }

    async fn execute(&self, step: Step) -> Result<Decision, OpError> {
        let result = self.client().execute(action(step), None).await.map_err(op_error)?;
        let ts = match &result {
            ActionResult::Written(WriteResult::Put { ts }) | ActionResult::ExpirySet { ts, .. } => {
                *ts
            }
            ActionResult::Written(WriteResult::Incremented(sum)) => sum.ts,
            other => return Err(OpError::Unknown(format!("unexpected result: {other:?}"))),
        };
        Ok(Decision::Committed(ts.get(), vec![result_text(&result)]))
    }

    async fn update(&self, changes: Vec<(String, Change)>) -> Result<Vec<Option<String>>, OpError> {
        let done = self.client().transaction(move |txn| read_and_change(txn, changes.clone()));
        Ok(done.await.map_err(op_error)?.value)
    }

    async fn entry(&self, key: String, at: Option<u64>) -> Result<Option<Row>, OpError> {
        let at = at.map(Timestamp);
        let entry = self.client().get_entry(key, at).await.map_err(op_error)?;
        Ok(entry.as_ref().map(row))
    }

    async fn snapshot(&self, method: Method, at: Option<u64>) -> Result<Snapshot, OpError> {
        let client = self.client();
        let at = match at {
            Some(at) => Timestamp(at),
            None => client.timestamp().await.map_err(op_error)?,
        };
        // At the same time, so that neither finds the intents resolved and the rows swept for the other.
        let both = try_join(scan(client, at), client.aggregate(total_options(method, at)));
        let (rows, total) = both.await.map_err(op_error)?;
        let groups = &total.response.groups;
        let figures = groups.iter().flat_map(|group| &group.figures);
        let sums = figures.filter_map(|(function, figure)| match figure {
            Figure::Number(digits) if *function == Function::Sum => digits.parse::<i64>().ok(),
            _ => None,
        });
        let sum: i64 = sums.sum();
        let count: u64 = groups.iter().map(|group| group.rows).sum();
        let indexed = total.work.iter().any(|work| work.indexed);
        let sum = (method != Method::Count).then_some(sum);
        Ok(Snapshot { at: at.get(), rows, count, sum, indexed })
    }
}

/// If the cluster has forgotten a request, an earlier attempt may have committed.
fn transact_error(error: ClientError) -> OpError {
    if error.kind == ErrorKind::Expired {
        OpError::Unknown(error.to_string())
    } else {
        op_error(error)
    }
}

fn action((key, effect): Step) -> Action {
    let with_ttl = |action: Action, ttl: Option<u64>| match ttl {
        Some(ms) => action.ttl(Duration::from_millis(ms)),
        None => action,
    };
    match effect {
        Effect::Get => Action::get(key),
        Effect::Check(Some(value)) => Action::check_value(key, value),
        Effect::Check(None) => Action::check_absent(key),
        Effect::Put(value, ttl) => with_ttl(Action::put(key, value), ttl),
        Effect::Add(by, Some(min)) => Action::add(key, by).min(min),
        Effect::Add(by, None) => Action::add(key, by),
        Effect::Incr(by, ttl) => with_ttl(Action::incr(key, by), ttl),
        Effect::Expire(Some(ms)) => Action::expire(key, Duration::from_millis(ms)),
        Effect::Expire(None) => Action::persist(key),
    }
}

fn result_text(result: &ActionResult) -> Option<String> {
    match result {
        ActionResult::Written(WriteResult::Put { .. })
        | ActionResult::Checked
        | ActionResult::Forgotten => None,
        ActionResult::Written(WriteResult::Incremented(sum)) => Some(sum.value.to_string()),
        ActionResult::Got(Some(value)) => Some(text(value)),
        ActionResult::Got(None) => Some(ABSENT.to_owned()),
        ActionResult::ExpirySet { existed, .. } => Some(existed.to_string()),
        // No step has such a result, so the checker reports it.
        other => Some(format!("{other:?}")),
    }
}

fn row(entry: &Entry) -> Row {
    let deadline = entry.expires_at.map(Timestamp::get);
    Row { value: text(&entry.value), ts: entry.ts.get(), deadline }
}

async fn read_and_change(
    txn: Transaction,
    changes: Vec<(String, Change)>,
) -> Result<Vec<Option<String>>, ClientError> {
    let mut values = Vec::new();
    for (key, change) in changes {
        let old = txn.get(key.clone()).await?.as_ref().map(text);
        if let Some(new) = change.apply(old.as_deref()) {
            txn.put(key, new);
        }
        values.push(old);
    }
    Ok(values)
}

async fn scan(client: &Client, at: Timestamp) -> Result<Vec<(String, Row)>, ClientError> {
    let mut scan = client.scan(ScanOptions { at: Some(at), ..ScanOptions::default() });
    let mut rows = Vec::new();
    while let Some(page) = scan.next_entries().await? {
        rows.extend(page.entries.iter().map(|(key, entry)| (text(key), row(entry))));
    }
    Ok(rows)
}

fn total_options(method: Method, at: Timestamp) -> AggregateOptions {
    let (functions, value) = match method {
        Method::Count => ("count", ""),
        // No index has this kind of value. Receipts are no numbers.
        Method::Columns => ("sum,count", "try:i64"),
        Method::Index | Method::Scan => ("sum,count", "try:text"),
    };
    let query = QueryText {
        functions: functions.to_owned(),
        value: value.to_owned(),
        ..Default::default()
    };
    AggregateOptions { query, at: Some(at), no_index: method == Method::Scan, ..Default::default() }
}
