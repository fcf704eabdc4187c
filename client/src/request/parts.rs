//! Sends the transactions of a batch that have one primary range as one request, a *part* (ADR 0076).
//!
//! A part is only their first attempt. A transaction that gets no outcome from it goes on alone, with the same identity and by the
//! rules of `write.rs`.

use super::action::Action;
use super::identity::write_id;
use super::part_attempt::{Answer, no_outcome};
use super::transact::{Checked, TransactOptions, TransactOutcome};
use super::write::RangeWrites;
use crate::ClientError;
use crate::caller_deadline::{apart, note_overload};
use crate::client::Client;
use crate::connection::{Connection, Failed};
use crate::retry::{Attempts, Next};
use crate::route::Route;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use isotherm_proto::internal::part_outcome::Kind;
use isotherm_proto::internal::{Transact, TransactPart, range_request, range_response};
use isotherm_types::limits::{PART_BYTES_MAX, PART_OPS_MAX, PART_TRANSACTIONS_MAX};
use isotherm_types::{RangeId, WriteId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Takes the position of a transaction in its batch, and its outcome.
type Ended<'a> = &'a (dyn Fn(usize, Result<TransactOutcome, ClientError>) + Sync);

/// A transaction in a part.
struct Member<'a> {
    /// Its position in the batch.
    at: usize,
    transaction: &'a Checked,
    sending: RangeWrites<'a>,
}

struct Part<'a> {
    route: Arc<Route>,
    members: Vec<Member<'a>>,
    ops: usize,
    bytes: usize,
}

/// The parts of a batch.
#[derive(Default)]
struct Parts<'a> {
    full: Vec<Part<'a>>,
    /// By primary range, and by whether their transactions stay within it. The others take longer, and can wait for a range that is down.
    open: BTreeMap<(RangeId, bool), Part<'a>>,
}

impl<'a> Parts<'a> {
    fn add(&mut self, route: Arc<Route>, member: Member<'a>) {
        let (actions, range) = (member.transaction.actions(), &route.descriptor);
        let is_inside = actions.iter().all(|action| range.span.contains(action.key()));
        let (ops, bytes) = (actions.len(), bytes_of(actions));
        let new = || Part { route: route.clone(), members: Vec::new(), ops: 0, bytes: 0 };
        let part = self.open.entry((range.id, is_inside)).or_insert_with(new);
        if part.members.len() == PART_TRANSACTIONS_MAX
            || part.ops + ops > PART_OPS_MAX
            || part.bytes + bytes > PART_BYTES_MAX
            || !Arc::ptr_eq(&part.route, &route)
        {
            self.full.push(std::mem::replace(part, new()));
        }
        part.members.push(member);
        (part.ops, part.bytes) = (part.ops + ops, part.bytes + bytes);
    }
}

fn bytes_of(actions: &[Action]) -> usize {
    actions.iter().map(Action::size_bytes).sum()
}

impl Client {
    /// Runs independent transactions, and passes the position and the outcome of each to `ended` as soon as it is known. For the
    /// gateway of a node; not a stable API.
    #[doc(hidden)]
    pub fn transact_each<'a>(
        &'a self,
        transactions: Vec<(Vec<Action>, TransactOptions)>,
        ended: &'a (dyn Fn(usize, Result<TransactOutcome, ClientError>) + Sync),
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut attempts = self.attempts();
            let requests = transactions.iter().filter_map(|(_, options)| options.request);
            let newest = requests.max_by_key(|request| request.since);
            // So that not each of them asks for a timestamp. Those that are concerned report a failure.
            let _ = self.check_request(newest, &attempts).await;
            let mut checked = Vec::with_capacity(transactions.len());
            for (at, (actions, options)) in transactions.into_iter().enumerate() {
                match Checked::new(actions, options) {
                    Ok(transaction) => checked.push((at, transaction)),
                    Err(error) => ended(at, Err(error)),
                }
            }
            let (mut parts, mut running) = (Parts::default(), FuturesUnordered::new());
            for (at, transaction) in &checked {
                let at = *at;
                let Some((route, request)) = self.place_in_part(transaction) else {
                    let alone = async move { ended(at, self.send_transaction(transaction).await) };
                    running.push(apart(alone).boxed());
                    continue;
                };
                let named = transaction.named(request);
                match self.identify(transaction.actions(), named, &mut attempts).await {
                    Ok(sending) => parts.add(route, Member { at, transaction, sending }),
                    Err(error) => ended(at, Err(error)),
                }
            }
            let connection = &*self.connection;
            for part in parts.full.into_iter().chain(parts.open.into_values()) {
                running.push(apart(part.send(connection, attempts.for_member(), ended)).boxed());
            }
            while running.next().await.is_some() {}
        })
    }

    /// The primary range of `transaction`, and its id from the caller. `None`: it goes alone, because it or its results can be
    /// large, or because it has to wait for a route or a timestamp first.
    fn place_in_part(&self, transaction: &Checked) -> Option<(Arc<Route>, Option<WriteId>)> {
        let (actions, connection) = (transaction.actions(), &*self.connection);
        let request = transaction.options.request.map(write_id).transpose().ok()?;
        let fits = actions.len() <= PART_OPS_MAX
            && bytes_of(actions) <= PART_BYTES_MAX
            && !actions.iter().any(Action::may_return_value)
            && request.is_none_or(|request| request.issued_at <= connection.newest_ts());
        Some((connection.router.cached(actions[0].key()).filter(|_| fits)?, request))
    }
}

impl<'a> Member<'a> {
    fn request(&mut self) -> Transact {
        let range_request::Body::Transact(request) = self.sending.next_request() else {
            unreachable!("a member is a transaction")
        };
        request
    }

    /// Makes its further attempts alone, after the one that has `failed`, if that counts.
    fn go_on(
        self,
        failed: Option<Failed>,
        attempts: Attempts<'a>,
        ended: Ended<'a>,
    ) -> BoxFuture<'a, ()> {
        let Self { at, transaction, sending } = self;
        Box::pin(apart(async move {
            if let Some(Failed::Definite { next: Next::WithBudget(_), .. }) = &failed {
                note_overload();
            }
            let sent = sending.send(failed, attempts).await;
            ended(at, sent.and_then(|sent| transaction.outcome(sent)));
        }))
    }
}

impl<'a> Part<'a> {
    /// Ends when all its transactions have.
    async fn send(self, connection: &'a Connection, attempts: Attempts<'a>, ended: Ended<'a>) {
        let Self { route, mut members, .. } = self;
        if members.len() == 1 {
            return members.remove(0).go_on(None, attempts, ended).await;
        }
        let transactions = members.iter_mut().map(Member::request).collect();
        let request = range_request::Body::TransactPart(TransactPart { transactions });
        let answered = |member: Member<'a>, answer: Answer| {
            let failed = match answer.map(|outcome| outcome.kind) {
                Ok(Some(Kind::Result(result))) => {
                    let sent = member.sending.finish(range_response::Body::Transact(result));
                    ended(member.at, member.transaction.outcome(sent));
                    return None;
                }
                Ok(_) => Some(no_outcome()),
                Err(failed) => failed,
            };
            Some(member.go_on(failed, attempts.for_member(), ended))
        };
        connection.attempt_part(&route, attempts.for_member(), request, members, answered).await;
    }
}
