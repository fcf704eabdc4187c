//! The keys, rows and calls of one usage event that is written by key, as in "A metering transaction" of `ARCHITECTURE.md`.

use crate::link::{Ending, transact_many};
use crate::{CallError, Link, Operation, RequestIds};
use isotherm_client::{BoxFuture, Bytes, RequestId};
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_sample_events::{Event, MONTH, Outcome};
use isotherm_transport::Channel;

/// A table of counters and one of events.
#[derive(Debug, Clone)]
pub struct Recipe {
    /// Of both tables.
    pub prefix: String,
    /// Whether each counter lies beside its events, and so mostly in their range.
    pub is_together: bool,
}

impl Recipe {
    /// What follows the prefix in the keys of counters.
    pub const COUNTERS: &str = "used/";
    /// What follows the prefix in the keys of events.
    pub const EVENTS: &str = "usage/";

    /// The key of a customer's counter.
    pub fn counter_key(&self, customer: u32) -> Bytes {
        match self.is_together {
            true => format!("{}{}{customer:06}/{MONTH}/used", self.prefix, Self::EVENTS).into(),
            false => format!("{}{}{customer:06}/{MONTH}", self.prefix, Self::COUNTERS).into(),
        }
    }

    /// The key of an event.
    pub fn event_key(&self, Event { customer, id, .. }: &Event) -> Bytes {
        let folder = if self.is_together { "event/" } else { "" };
        format!("{}{}{customer:06}/{MONTH}/{folder}{id}", self.prefix, Self::EVENTS).into()
    }

    /// The value of an event.
    pub fn row(Event { feature, units, time, .. }: &Event, is_counted: bool) -> Bytes {
        format!(
            r#"{{"feature":"{feature}","units":{units},"time":"{time}","counted":{is_counted}}}"#
        )
        .into()
    }

    /// What the `stored` value of an event says about it.
    pub(crate) fn outcome(event: &Event, stored: &[u8]) -> Outcome {
        match stored {
            _ if Self::row(event, true) == stored => Outcome::Counted,
            _ if Self::row(event, false) == stored => Outcome::Refused,
            _ => Outcome::Lost,
        }
    }

    fn counting(&self, event: &Event) -> Vec<Operation> {
        let (counter, key) = (self.counter_key(event.customer), self.event_key(event));
        vec![
            Operation::Add(counter, event.units, None, Some(event.quota())),
            Operation::Absent(key.clone()),
            Operation::Put(key, Self::row(event, true)),
        ]
    }

    fn refusing(&self, event: &Event) -> Vec<Operation> {
        let key = self.event_key(event);
        vec![Operation::Absent(key.clone()), Operation::Put(key, Self::row(event, false))]
    }

    /// Records all `events` with one call, and their refusals with another. Safe to repeat after an error.
    pub fn record_batch<'a>(
        &'a self,
        node: KvClient<Channel>,
        events: &'a [&Event],
        ids: &'a RequestIds,
    ) -> BoxFuture<'a, Result<Vec<Outcome>, CallError>> {
        Box::pin(async move {
            let (mut outcomes, mut open) =
                (vec![Outcome::Lost; events.len()], Vec::from_iter(0..events.len()));
            for (operations, committed) in [
                (Self::counting as fn(&Self, &Event) -> _, Outcome::Counted),
                (Self::refusing, Outcome::Refused),
            ] {
                let endings = transact_many(
                    node.clone(),
                    open.iter().map(|at| operations(self, events[*at])),
                    ids,
                )
                .await?;
                for (at, ending) in std::mem::take(&mut open).into_iter().zip(endings) {
                    match ending {
                        Ending::Committed => outcomes[at] = committed,
                        Ending::Exists(Some(stored)) => {
                            outcomes[at] = Self::outcome(events[at], &stored)
                        }
                        Ending::Exists(None) | Ending::Refused => open.push(at),
                    }
                }
            }
            let link = Link::Grpc(node.into(), None);
            for at in open {
                let stored = link.get(self.event_key(events[at])).await?;
                outcomes[at] = Self::outcome(events[at], &stored.unwrap_or_default());
            }
            Ok(outcomes)
        })
    }

    /// Safe to repeat after an error, with the same request `id` or another.
    pub fn record<'a>(
        &'a self,
        link: &'a Link,
        event: &'a Event,
        id: RequestId,
    ) -> BoxFuture<'a, Result<Outcome, CallError>> {
        Box::pin(async move {
            let key = self.event_key(event);
            if link.transact(self.counting(event), id).await? {
                return Ok(Outcome::Counted);
            }
            // If both guards fail, the response can name either. So store the refusal, unless the id has an outcome.
            link.put_if_absent(key.clone(), Self::row(event, false)).await?;
            let stored = link
                .get(key)
                .await
                .map_err(|error| CallError { may_have_written: true, ..error })?;
            Ok(Self::outcome(event, &stored.unwrap_or_default()))
        })
    }
}
