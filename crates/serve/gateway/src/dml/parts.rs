//! Commits the rows of a large statement part by part.
//!
//! Each candidate belongs to one part, and a part is repeated only if it is known not to have committed. So no row is changed
//! twice.

use super::call::{Attempts, Call, Setback, has_same_rows};
use super::draft::{Candidates, Draft, Reading, Run};
use super::options::Written;
use isotherm_schema::Tables;
use isotherm_sql::dml::Verb;
use isotherm_types::Timestamp;
use std::ops::Range;
use std::sync::Arc;

/// Most candidates of a part. Other writers of their rows wait for it, and each of them can make it begin again.
pub(super) const PART_ROWS: usize = 2000;
/// A part ends with the step that reaches this memory.
pub(super) const PART_BYTES: usize = 2 << 20;

#[derive(Clone)]
pub(super) struct Parts {
    run: Arc<Run>,
    /// The newest declarations. The rows of the table mean by them what they did for the plan.
    tables: Arc<Tables>,
    /// The timestamp of the source.
    snapshot: Option<Timestamp>,
    count: u64,
    at: Option<Timestamp>,
}

impl Parts {
    pub fn new(run: Arc<Run>, snapshot: Option<Timestamp>) -> Self {
        Self { tables: run.planned.tables.clone(), run, snapshot, count: 0, at: None }
    }

    /// Commits the candidates in their order.
    pub async fn write(&mut self, call: Call<'_>, all: &Candidates) -> Result<(), Setback> {
        let mut next = 0;
        while next < all.len() {
            let (places, before) = (next..all.len().min(next + PART_ROWS), self.count);
            next = self.write_part(call, (all, places), PART_BYTES).await?;
            let (line, last) = &all[next - 1];
            let place = match self.run.planned.plan.verb() {
                Verb::Insert => String::new(),
                Verb::Copy => format!(", up to the row that begins in line {line}"),
                Verb::Update | Verb::Delete => {
                    let key = last.key.get(call.options.namespace.len()..).unwrap_or_default();
                    let key = String::from_utf8_lossy(key).replace('\'', "''");
                    format!(": the rows that are left have _key > '{key}'")
                }
            };
            call.options.progress.add_part(self.count - before, place);
        }
        Ok(())
    }

    /// Commits as many of the first candidates as have about `bytes_max` in one transaction. Returns the place of the next.
    pub async fn write_part(
        &mut self,
        call: Call<'_>,
        (all, mut places): (&Candidates, Range<usize>),
        bytes_max: usize,
    ) -> Result<usize, Setback> {
        let planned = self.run.planned.clone();
        // A row that has changed since the snapshot is tested and computed anew.
        let is_blind = planned.plan.fails_at_duplicates();
        let reading = if is_blind { Reading::Nothing } else { Reading::Newest };
        let mut attempts = Attempts::new(call.gateway);
        loop {
            let mut draft = Draft::new(call.gateway, self.run.clone(), None);
            draft.snapshot = self.snapshot;
            let (draft, next) = call.fill(draft, (all, places.clone()), reading, bytes_max).await?;
            if draft.rows.is_empty() {
                return Ok(next);
            }
            match call.commit(&draft, &self.tables).await {
                Ok(at) => {
                    (self.count, self.at) = (self.count + draft.count(), Some(at));
                    return Ok(next);
                }
                Err(Setback::Outdated) => {
                    attempts.again(call.gateway, Setback::Outdated).await?;
                    self.tables = call.gateway.tables_for_writes().await?;
                    if !has_same_rows(&planned.table, &planned.tables, &self.tables) {
                        return Err(Setback::Outdated);
                    }
                }
                Err(setback @ Setback::Conflict { .. }) => {
                    // Beside steady writers of many rows, only a small part gets through.
                    places.end = places.start + (next - places.start).div_ceil(4);
                    attempts.again(call.gateway, setback).await?;
                }
                Err(setback) => return Err(setback),
            }
        }
    }

    pub fn written(&self) -> Written {
        let (verb, count) = (self.run.planned.plan.verb(), self.count);
        Written {
            command: verb.name(),
            tag: verb.tag(count),
            count,
            at: self.at,
            ..Written::default()
        }
    }
}
