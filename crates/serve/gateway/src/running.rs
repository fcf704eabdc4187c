//! The queries that run on a node: the statements that it coordinates, and its parts of all statements and aggregates.
//!
//! They are stopped with a failed condition, because no client of any release repeats a request after that.

use crate::error::GatewayError;
use crate::statement_costs::{StatementCost, StatementCosts};
use isotherm_client::{ErrorKind, QueryId, QueryTag};
use isotherm_net::Role;
use isotherm_sql::without_constants;
use isotherm_transport::Principal;
use isotherm_types::activity::Activity;
use isotherm_types::limits::{QUERIES_LISTED_MAX, QUERY_TAG_BYTES_MAX, cut_to};
use isotherm_types::settings::{QUERY_LOG_AFTER, QUERY_TIME_MAX, QUERY_USER_SHARE, Values};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Most cancellations that are kept for parts and retries that arrive after them.
const CANCELLED_MAX: usize = 256;
/// Most slow queries that are logged in one period.
const LOGGED_MAX: usize = 60;
const LOG_PERIOD: Duration = Duration::from_secs(60);

struct Entry {
    tag: QueryTag,
    arrived: Instant,
    is_cancelled: watch::Sender<bool>,
}

impl Entry {
    fn age_ms(&self) -> u64 {
        self.tag.age_ms.saturating_add(self.arrived.elapsed().as_millis() as u64)
    }

    fn tag(&self) -> QueryTag {
        QueryTag { age_ms: self.age_ms(), ..self.tag.clone() }
    }

    /// `None` stands for all users.
    fn is_of(&self, user: Option<&str>) -> bool {
        user.is_none_or(|user| user == self.tag.user)
    }
}

#[derive(Default)]
struct State {
    entries: BTreeMap<u64, Arc<Entry>>,
    registered: u64,
    cancelled: VecDeque<(u64, Option<String>)>,
    time_max: Option<Duration>,
    user_share: Option<f64>,
    log_after: Option<Duration>,
    log: Option<fn(&QueryTag, u64)>,
    period_began: Option<Instant>,
    /// The ids that were logged in this period.
    logged: BTreeSet<u64>,
    unlogged: u64,
    costs: StatementCosts,
}

impl State {
    /// If a query that took `age_ms` is to be logged: the number of slow ones that were left out before it.
    fn admit_to_log(&mut self, id: u64, age_ms: u64) -> Option<u64> {
        if Duration::from_millis(age_ms) < self.log_after? {
            return None;
        }
        if self.period_began.is_none_or(|began| began.elapsed() >= LOG_PERIOD) {
            (self.period_began, self.logged) = (Some(Instant::now()), BTreeSet::new());
        }
        // An aggregate that waits for a range arrives again with each attempt.
        if self.logged.contains(&id) {
            return None;
        }
        if self.logged.len() == LOGGED_MAX {
            self.unlogged += 1;
            return None;
        }
        self.logged.insert(id);
        Some(std::mem::take(&mut self.unlogged))
    }
}

/// The running queries of a node. Clones share them.
#[derive(Clone, Default)]
pub struct RunningQueries(Arc<Mutex<State>>);

fn bounded(mut text: String) -> String {
    cut_to(&mut text, QUERY_TAG_BYTES_MAX);
    text.shrink_to_fit();
    text
}

/// A constant can be personal data, and nothing erases a log.
fn logged_text(text: &str) -> String {
    match text.strip_prefix("aggregate ").map(|rest| rest.split_once(" where ")) {
        None => without_constants(text),
        Some(Some((before, _))) => format!("aggregate {before} where …"),
        Some(None) => text.to_owned(),
    }
}

/// The user that a request is about. Only a sender with at least the role `trusted` can name another one.
fn user_of(sender: &Principal, trusted: Role, named: Option<String>) -> Option<String> {
    let own = sender.peer().filter(|peer| peer.role < trusted).map(|peer| peer.name.to_string());
    own.or(named).map(bounded)
}

impl RunningQueries {
    /// Passes each slow query to `log` when it ends, without its constants, and with the number of those that were left out before it.
    pub fn log_with(&self, log: fn(&QueryTag, u64)) {
        self.0.lock().log = Some(log);
    }

    /// Applies the settings of the cluster. Running queries keep their limits.
    pub fn learn(&self, settings: &impl Values) {
        let mut state = self.0.lock();
        state.time_max = QUERY_TIME_MAX.get(settings);
        state.log_after = QUERY_LOG_AFTER.get(settings);
        state.user_share = Some(QUERY_USER_SHARE.get(settings)).filter(|share| *share < 1.0);
    }

    /// Lists a query of `sender` until the result is dropped. A `tag` without an id gets one. `is_logged`: if it is slow.
    pub fn register(&self, mut tag: QueryTag, sender: &Principal, is_logged: bool) -> Running {
        if tag.id == 0 {
            tag.id = RandomState::new().hash_one(0_u8);
        }
        tag.user = user_of(sender, Role::Node, Some(tag.user)).unwrap_or_default();
        tag.text = bounded(tag.text);
        let is_cancelled = watch::Sender::new(false);
        let entry = Arc::new(Entry { tag, arrived: Instant::now(), is_cancelled });
        let mut state = self.0.lock();
        if state
            .cancelled
            .iter()
            .any(|(id, user)| *id == entry.tag.id && entry.is_of(user.as_deref()))
        {
            entry.is_cancelled.send_replace(true);
        }
        state.registered += 1;
        let (number, time_max, user_share) = (state.registered, state.time_max, state.user_share);
        state.entries.insert(number, entry.clone());
        Running {
            all: self.clone(),
            number,
            entry,
            time_max,
            user_share,
            is_logged,
            rows_read: Mutex::new(None),
        }
    }

    /// The queries of `user`, or of all, as far as `sender` may see them, and whether there are more.
    pub fn list(&self, sender: &Principal, user: Option<String>) -> (Vec<QueryTag>, bool) {
        let user = user_of(sender, Role::Admin, user);
        let mut entries: Vec<_> = self.0.lock().entries.values().cloned().collect();
        entries.retain(|entry| entry.is_of(user.as_deref()));
        entries.sort_by_cached_key(|entry| Reverse(entry.age_ms()));
        let mut seen = BTreeSet::new();
        entries.retain(|entry| seen.insert((entry.tag.id, entry.tag.user.clone())));
        let queries = entries.iter().take(QUERIES_LISTED_MAX).map(|entry| entry.tag()).collect();
        (queries, entries.len() > QUERIES_LISTED_MAX)
    }

    /// The costs of the ended statements of `user`, or of all, as far as `sender` may see them.
    pub fn costs(&self, sender: &Principal, user: Option<String>) -> Vec<StatementCost> {
        self.0.lock().costs.of(user_of(sender, Role::Admin, user).as_deref())
    }

    /// Cancels a query that [`Self::list`] would show, now or later. Returns whether it was running here.
    pub fn cancel(&self, id: u64, sender: &Principal, user: Option<String>) -> bool {
        let user = user_of(sender, Role::Admin, user);
        let (mut state, mut was_running) = (self.0.lock(), false);
        for entry in
            state.entries.values().filter(|of| of.tag.id == id && of.is_of(user.as_deref()))
        {
            entry.is_cancelled.send_replace(true);
            was_running = true;
        }
        state.cancelled.push_front((id, user));
        state.cancelled.truncate(CANCELLED_MAX);
        was_running
    }

    /// The number of queries that are older than [`Activity::LONG_QUERY_MS`].
    pub fn long_count(&self) -> u64 {
        let state = self.0.lock();
        let long = state.entries.values().filter(|entry| entry.age_ms() > Activity::LONG_QUERY_MS);
        long.map(|entry| entry.tag.id).collect::<BTreeSet<_>>().len() as u64
    }
}

/// A query that is listed until this is dropped.
pub struct Running {
    all: RunningQueries,
    number: u64,
    entry: Arc<Entry>,
    time_max: Option<Duration>,
    user_share: Option<f64>,
    is_logged: bool,
    /// `None` for a part of a query, and for a statement that was refused.
    rows_read: Mutex<Option<u64>>,
}

impl Running {
    /// Its tag, with its present age.
    pub(crate) fn tag(&self) -> QueryTag {
        self.entry.tag()
    }

    /// Notes the rows that a statement has read so far. From the first call on, its cost is counted however it ends.
    pub(crate) fn note_rows_read(&self, rows: u64) {
        *self.rows_read.lock() = Some(rows);
    }

    /// Its user; empty without certificates.
    pub fn user(&self) -> &str {
        &self.entry.tag.user
    }

    /// Its user and that user's share of the permits, if there is a limit.
    pub fn share(&self) -> Option<(String, f64)> {
        let user = &self.entry.tag.user;
        self.user_share.filter(|_| !user.is_empty()).map(|share| (user.clone(), share))
    }

    /// Waits until the query is cancelled or out of time, and returns the error for its caller.
    pub async fn stopped(&self) -> GatewayError {
        let cancelled = async {
            let _ =
                self.entry.is_cancelled.subscribe().wait_for(|is_cancelled| *is_cancelled).await;
        };
        let id = QueryId(self.entry.tag.id);
        let why = tokio::select! {
            biased;
            () = cancelled => format!("the query {id} was cancelled by its user or by an administrator"),
            limit = self.out_of_time() => format!(
                "the query {id} took more than {limit:?}: check `isotherm status`, read fewer rows, create an index, or raise the setting query.time_max"
            ),
        };
        GatewayError::new(ErrorKind::Condition, why)
    }

    async fn out_of_time(&self) -> Duration {
        let Some(limit) = self.time_max else { return std::future::pending().await };
        // Even a sleep of no time waits for the next tick, and each quick step of a long statement would be faster.
        if let Some(left) = limit.checked_sub(Duration::from_millis(self.entry.age_ms())) {
            sleep(left).await;
        }
        limit
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut state = self.all.0.lock();
        state.entries.remove(&self.number);
        if let Some(rows) = *self.rows_read.get_mut() {
            let Entry { tag, arrived, .. } = &*self.entry;
            state.costs.add(&tag.user, &tag.text, arrived.elapsed(), rows);
        }
        let Some(log) = state.log.filter(|_| self.is_logged) else { return };
        let Some(unlogged) = state.admit_to_log(self.entry.tag.id, self.entry.age_ms()) else {
            return;
        };
        drop(state);
        let tag = self.tag();
        log(&QueryTag { text: logged_text(&tag.text), ..tag }, unlogged);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use isotherm_net::Peer;

    fn sender(role: Role, name: &str) -> Principal {
        Principal::new(Peer { role, name: name.into(), grants: None }, ([127, 0, 0, 1], 1).into())
    }

    fn of_ada(id: u64) -> QueryTag {
        QueryTag { id, user: "ada".to_owned(), text: "ß".repeat(5000), age_ms: 10_000 / id }
    }

    fn is_stopped(running: &Running) -> bool {
        running.stopped().now_or_never().is_some()
    }

    #[test]
    fn users_see_and_cancel_only_their_own_queries() {
        let all = RunningQueries::default();
        let [ada, bob] = ["ada", "bob"].map(|name| sender(Role::Client, name));
        let (admin, node) = (sender(Role::Admin, "root"), sender(Role::Node, "node"));
        // Only a node can run a query for someone else.
        let running =
            [(1, &ada), (1, &node), (2, &bob)].map(|(id, by)| all.register(of_ada(id), by, true));
        let ids = |by: &Principal, user: Option<&str>| -> Vec<u64> {
            all.list(by, user.map(str::to_owned)).0.iter().map(|tag| tag.id).collect()
        };
        assert_eq!((ids(&ada, None), ids(&bob, Some("ada"))), (vec![1], vec![2]));
        assert_eq!((ids(&admin, None), ids(&node, Some("bob"))), (vec![1, 2], vec![2]));
        assert!(running[0].tag().text.len() <= QUERY_TAG_BYTES_MAX);
        assert_eq!(all.long_count(), 2);

        assert!(!all.cancel(1, &bob, Some("ada".to_owned())));
        assert!(!is_stopped(&running[0]) && !is_stopped(&all.register(of_ada(1), &ada, true)));
        assert!(all.cancel(1, &ada, None));
        assert_eq!(running.each_ref().map(is_stopped), [true, true, false]);
        assert!(all.cancel(2, &admin, None));
        running[0].note_rows_read(5);
        drop(running);
        let runs = |by: &Principal| -> u64 {
            all.costs(by, Some("ada".to_owned())).iter().map(|cost| cost.runs).sum()
        };
        assert_eq!([&ada, &admin, &bob].map(runs), [1, 1, 0]);
        assert!(ids(&admin, None).is_empty());
        assert!(is_stopped(&all.register(of_ada(1), &ada, true)), "a retry");
    }

    #[tokio::test]
    async fn time_limit_includes_the_time_before_a_part_arrived() {
        let all = RunningQueries::default();
        all.learn(&BTreeMap::from([("query.time_max".to_owned(), "9s".to_owned())]));
        let running = [1, 100].map(|id| all.register(of_ada(id), &Principal::default(), true));
        assert_eq!(running.each_ref().map(is_stopped), [true, false]);
    }

    #[test]
    fn slow_query_is_logged_without_its_constants() {
        static LOGGED: Mutex<Vec<String>> = Mutex::new(Vec::new());
        let all = RunningQueries::default();
        all.learn(&BTreeMap::from([("query.log_after".to_owned(), "1s".to_owned())]));
        all.log_with(|tag, _| LOGGED.lock().push(tag.text.clone()));
        let texts = ["SELECT n FROM t WHERE mail = 'ada'", "aggregate count where json:mail = ada"];
        for (id, text) in (1..).zip(texts) {
            let tag = QueryTag { text: text.to_owned(), ..of_ada(id) };
            drop(all.register(tag, &Principal::default(), true));
        }
        assert_eq!(*LOGGED.lock(), ["SELECT n FROM t WHERE mail = ?", "aggregate count where …"]);
    }

    #[test]
    fn log_of_slow_queries_is_bounded_and_counts_the_rest() {
        let mut state = State { log_after: Some(Duration::from_secs(1)), ..State::default() };
        assert_eq!(state.admit_to_log(1, 999), None);
        assert_eq!((0..100).filter_map(|id| state.admit_to_log(id, 1000)).count(), 60);
        assert_eq!(state.admit_to_log(1, 2000), None, "a retry");
        state.period_began = None;
        assert_eq!(state.admit_to_log(1, 1000), Some(40));
    }
}
