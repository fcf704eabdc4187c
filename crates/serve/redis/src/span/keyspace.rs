//! The section Keyspace of `INFO`. Clients ask for it on every new connection, so all of them share one recent count.

use crate::host::{Host, KeyCount};
use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_net::Grant;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// Shortest interval between two counts. A count starts only when a client asks.
const COUNT_EVERY: Duration = Duration::from_secs(5);
/// Shorter than the interval, so that only one count runs at a time.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);
/// Commands wait for a count until it has run for this long, and then use the one before.
const WAIT_MAX: Duration = Duration::from_millis(100);
/// An older count is not shown. Exporters that ask only every few minutes still get the one that they caused last.
const AGE_MAX: Duration = Duration::from_secs(10 * 60);

/// The recent numbers of keys in the databases.
#[derive(Default)]
pub(super) struct Keyspace(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// When the last count began, and a token that is cancelled at its end.
    last: Option<(Instant, CancellationToken)>,
    /// When each database was counted, its keys, and those that expire. By prefix, because a database can get another one.
    known: BTreeMap<Bytes, (Instant, u64, u64)>,
}

impl Keyspace {
    /// A line for each database that has keys, and whose `DBSIZE` the `grants` allow. `None` allows all.
    pub async fn lines(&self, host: &Arc<dyn Host>, grants: Option<&[Grant]>) -> String {
        let (settings, host, now) = (host.settings(), host.clone(), Instant::now());
        self.refresh(now, Box::pin(async move { host.count_keys(COUNT_TIMEOUT).await })).await;
        self.known_lines(now, &settings.prefixes, grants)
    }

    /// Starts `count` if one is due, and waits a moment for the one that runs.
    async fn refresh(&self, now: Instant, count: BoxFuture<'static, Vec<KeyCount>>) {
        let (began, ended) = self.start_if_due(now, count);
        let left = WAIT_MAX.saturating_sub(now.duration_since(began));
        if !left.is_zero() {
            let _ = timeout(left, ended.cancelled()).await;
        }
    }

    fn start_if_due(
        &self,
        now: Instant,
        count: BoxFuture<'static, Vec<KeyCount>>,
    ) -> (Instant, CancellationToken) {
        let mut state = self.0.lock();
        if let Some((began, ended)) = &state.last
            && now.duration_since(*began) < COUNT_EVERY
        {
            return (*began, ended.clone());
        }
        let ended = CancellationToken::new();
        state.last = Some((now, ended.clone()));
        state.known.retain(|_, (at, ..)| now.duration_since(*at) < AGE_MAX);
        drop(state);
        let (shared, end) = (self.0.clone(), ended.clone());
        // A task, so that the count outlasts the wait and the connection.
        isotherm_task::spawn(async move {
            for (prefix, keys, expiring) in count.await {
                shared.lock().known.insert(prefix, (now, keys, expiring));
            }
            end.cancel();
        });
        (now, ended)
    }

    fn known_lines(&self, now: Instant, prefixes: &[Bytes], grants: Option<&[Grant]>) -> String {
        let (state, mut lines) = (self.0.lock(), String::new());
        for (number, prefix) in prefixes.iter().enumerate() {
            if grants
                .is_none_or(|grants| grants.iter().any(|grant| prefix.starts_with(&grant.prefix)))
                && let Some((at, keys, expiring)) = state.known.get(prefix)
                && now.duration_since(*at) < AGE_MAX
                && *keys > 0
            {
                // Parsers require `avg_ttl`. Redis, too, reports 0 while it has no estimate.
                lines += &format!("db{number}:keys={keys},expires={expiring},avg_ttl=0\r\n");
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PREFIXES: [&str; 3] = ["a/", "b/", "c/"];
    const FIRST: &str = "db0:keys=5,expires=1,avg_ttl=0\r\n";

    /// A count that finds `keys` in the first databases, and cannot tell about the others.
    fn finding(keys: &[u64]) -> BoxFuture<'static, Vec<KeyCount>> {
        let mut counts = Vec::new();
        for (prefix, keys) in PREFIXES.into_iter().zip(keys) {
            counts.push((Bytes::from(prefix), *keys, keys / 5));
        }
        Box::pin(std::future::ready(counts))
    }

    fn shown(keyspace: &Keyspace, now: Instant, grants: Option<&[Grant]>) -> String {
        keyspace.known_lines(now, &PREFIXES.map(Bytes::from), grants)
    }

    #[tokio::test]
    async fn count_is_shared_and_outlasts_failures_for_a_limited_time() {
        let (keyspace, start) = (Keyspace::default(), Instant::now());
        keyspace.refresh(start, finding(&[5, 0])).await;
        keyspace.refresh(start + COUNT_EVERY / 2, finding(&[6, 6])).await;
        keyspace.refresh(start + COUNT_EVERY, finding(&[])).await;
        keyspace.refresh(start + COUNT_EVERY * 2, Box::pin(std::future::pending())).await;
        assert_eq!(shown(&keyspace, start + COUNT_EVERY * 2, None), FIRST);
        assert_eq!(shown(&keyspace, start + AGE_MAX, None), "");
        keyspace.refresh(start + AGE_MAX, finding(&[0, 2])).await;
        assert_eq!(shown(&keyspace, start + AGE_MAX, None), "db1:keys=2,expires=0,avg_ttl=0\r\n");
    }

    #[tokio::test]
    async fn database_is_shown_only_with_a_grant_for_all_of_it() {
        let (keyspace, now) = (Keyspace::default(), Instant::now());
        keyspace.refresh(now, finding(&[5, 6, 7])).await;
        let grants = ["a", "b/x"].map(|prefix| Grant { prefix: prefix.into(), may_write: false });
        assert_eq!(shown(&keyspace, now, Some(&grants[..])), FIRST);
        assert_eq!(shown(&keyspace, now, Some(&grants[..0])), "");
    }
}
