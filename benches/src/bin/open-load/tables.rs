//! Events in batches by table and by key, and as single rows. `benches/harness/benchmarks/tables.py` declares their tables.

use crate::keys::require;
use isotherm_client::BoxFuture;
use isotherm_loadgen::{CallError, Link, Links, Recipe, RequestIds, Tries, Work};
use isotherm_proto::v1::insert_outcome::Kind as Outcome;
use isotherm_proto::v1::sql_value::Kind;
use isotherm_proto::v1::{InsertRequest, InsertRow, SqlValue};
use isotherm_sample_events::{Event, Events, MONTH, Mix};
use std::sync::{Mutex, PoisonError};

/// The number of events in a call.
pub const BATCH: usize = 250;
/// Without refusals, so that both kinds of batch take one call.
const MIX: Mix = Mix { refused_percent: 0, ..Mix::DEFAULT };
const COLUMNS: [&str; 7] = ["customer", "month", "id", "feature", "units", "time", "counted"];

/// How events are written.
pub enum Way {
    /// `Insert` into the table `events`.
    Insert,
    /// `TransactMany`, with the counter of each event beside it.
    TransactMany(RequestIds),
    /// A put of one row, without a counter.
    Put,
}

pub struct Writes {
    links: Links,
    way: Way,
    recipe: Recipe,
    events: Mutex<Events>,
}

impl Writes {
    pub fn new(links: Links, way: Way, prefix: String) -> Self {
        let events = Mutex::new(Events::new(MIX, rand::random()));
        Self { links, way, recipe: Recipe { prefix, is_together: true }, events }
    }

    async fn write(&self, link: &Link, events: &[Event]) -> Result<(), CallError> {
        match (&self.way, link) {
            (Way::Put, _) => {
                let (key, row) = (self.recipe.event_key(&events[0]), Recipe::row(&events[0], true));
                link.put(key, row, self.links.request_id()).await
            }
            (Way::TransactMany(ids), Link::Grpc(node, _)) => {
                let events = Vec::from_iter(events);
                self.recipe.record_batch((**node).clone(), &events, ids).await.map(drop)
            }
            (Way::Insert, Link::Grpc(node, _)) => {
                let request = InsertRequest {
                    table: "events".to_owned(),
                    columns: COLUMNS.map(str::to_owned).into(),
                    rows: events.iter().map(row).collect(),
                };
                let outcomes = (**node).clone().insert(request).await?.into_inner().outcomes;
                let are_stored = outcomes.iter().all(|one| {
                    matches!(one.kind, Some(Outcome::Stored(_) | Outcome::Duplicate(_)))
                });
                require(are_stored, "a row was not stored")
            }
            _ => require(false, "batches use gRPC: leave out --rust-client"),
        }
    }
}

impl Work for Writes {
    fn operate<'a>(&'a self, tries: &'a mut Tries) -> BoxFuture<'a, Result<(), CallError>> {
        let count = if matches!(self.way, Way::Put) { 1 } else { BATCH };
        let mut source = self.events.lock().unwrap_or_else(PoisonError::into_inner);
        let events = Vec::from_iter((0..count).map(|_| source.generate()));
        Box::pin(async move {
            let events = &events;
            tries.run(|turn| Box::pin(self.write(self.links.at(turn), events))).await
        })
    }
}

fn row(event: &Event) -> InsertRow {
    let values = [
        Kind::Text(format!("{:06}", event.customer)),
        Kind::Text(MONTH.to_owned()),
        Kind::Text(event.id.clone()),
        Kind::Text(event.feature.to_owned()),
        Kind::Number(event.units.to_string()),
        Kind::Timestamp(event.time.clone()),
        Kind::Boolean(true),
    ];
    InsertRow {
        values: values.map(|kind| SqlValue { kind: Some(kind) }).into(),
        defaults: Vec::new(),
    }
}
