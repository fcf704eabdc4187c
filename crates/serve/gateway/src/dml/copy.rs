//! `COPY FROM`: rows that a front end has decoded.

use super::block::Block;
use super::call::{Call, Setback, after_parts};
use super::draft::{Candidates, Draft, Reading, Run};
use super::options::{WriteOptions, Written};
use super::parts::{PART_BYTES, PART_ROWS, Parts};
use super::prepared::{Planned, Visibility};
use super::statement::clock;
use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::{Gateway, ReadMemory};
use crate::request::Now;
use crate::table_writes::time_of;
use futures::future::BoxFuture;
use isotherm_client::with_deadline;
use isotherm_pgtypes::{Column, SqlState};
use isotherm_plan::value::Value;
use isotherm_sql::dml::{Candidate, Rights, WritePlan};
use isotherm_task::AbortOnDropHandle;
use isotherm_transport::Principal;
use std::mem::take;
use std::sync::Arc;

/// A running `COPY FROM`. It writes one part while it takes the rows of the next. Dropping it leaves only the parts that it has
/// committed, and the one whose commit is on its way.
pub struct CopyIn {
    gateway: Gateway,
    options: WriteOptions,
    sender: Principal,
    columns: Vec<Column>,
    run: Arc<Run>,
    parts: Parts,
    /// Writes a part, and returns what replaces `parts`.
    in_flight: Option<AbortOnDropHandle<Result<Parts, Setback>>>,
    in_flight_bytes: usize,
    waiting: Vec<(u64, Candidate)>,
    waiting_bytes: usize,
    memory: ReadMemory,
}

impl Gateway {
    /// Begins to copy rows into these `columns` of a table, or into all.
    pub fn begin_copy<'a>(
        &'a self,
        table: &'a str,
        columns: &'a [String],
        options: &'a WriteOptions,
        sender: &'a Principal,
    ) -> BoxFuture<'a, Result<CopyIn, GatewayError>> {
        Box::pin(async move {
            Authorized::precheck(&Now, sender)?;
            let call = Call { gateway: self, options, sender };
            let context = call.context(self.newest_tables().await?, Vec::new(), None);
            let names = Vec::from_iter(columns.iter().map(String::as_str));
            let begin = || {
                Visibility { context: &context, sender }.check_table(table)?;
                let planned = Planned::new(WritePlan::of_copy(table, &names, &context)?, &context)?;
                Ok(Run::new(planned, Vec::new(), time_of(options.began.unwrap_or_else(clock))?))
            };
            let run: Arc<Run> = begin().map_err(GatewayError::Statement)?;
            Ok(CopyIn {
                gateway: self.clone(),
                options: options.clone(),
                sender: sender.clone(),
                columns: run.planned.plan.copied_columns(),
                parts: Parts::new(run.clone(), None),
                run,
                in_flight: None,
                in_flight_bytes: 0,
                waiting: Vec::new(),
                waiting_bytes: 0,
                memory: self.read_memory(),
            })
        })
    }
}

impl CopyIn {
    /// The columns of each row.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Takes a few rows, each with its line. After an error the copy has ended.
    pub fn push(
        &mut self,
        rows: Vec<(u64, Vec<Value>)>,
    ) -> BoxFuture<'_, Result<(), GatewayError>> {
        Box::pin(async move {
            let outcome = match self.take_rows(rows).await {
                // The part in flight has earlier lines, so its error comes first.
                Err(setback) => self.await_part().await.and(Err(setback)),
                taken => taken,
            };
            outcome.map_err(|own| after_parts(own, &self.options.progress))
        })
    }

    /// Waits for the part in flight. Only then does its progress say what stays of a copy that has failed.
    pub async fn settle(&mut self) -> Result<(), GatewayError> {
        self.await_part().await.map_err(|own| after_parts(own, &self.options.progress))
    }

    /// Cancel-safe.
    async fn await_part(&mut self) -> Result<(), Setback> {
        let Some(task) = &mut self.in_flight else { return Ok(()) };
        let ended = task.await;
        self.in_flight = None;
        let why = "it is unknown whether the last part was written: see the log of the node";
        self.parts = ended.map_err(|_| SqlState::STATEMENT_COMPLETION_UNKNOWN.error(why))??;
        Ok(())
    }

    fn begin_part(&mut self) {
        self.in_flight_bytes = self.waiting_bytes;
        let (all, mut parts) = (self.take_waiting(), self.parts.clone());
        let (gateway, options, sender) =
            (self.gateway.clone(), self.options.clone(), self.sender.clone());
        let writing = async move {
            let call = Call { gateway: &gateway, options: &options, sender: &sender };
            parts.write(call, &all).await?;
            Ok(parts)
        };
        let task = isotherm_task::spawn(with_deadline(None, writing));
        self.in_flight = Some(AbortOnDropHandle::new(task));
    }

    async fn take_rows(&mut self, rows: Vec<(u64, Vec<Value>)>) -> Result<(), Setback> {
        for (line, row) in rows {
            let candidate = self.run.planned.plan.candidate(row, &self.run.arguments);
            let candidate = candidate.map_err(|error| self.run.at_line(error, line))?;
            self.waiting_bytes += candidate.size_bytes();
            self.waiting.push((line, candidate));
            self.run.check_size(self.waiting.len(), self.waiting_bytes)?;
            self.memory.grow_to(self.waiting_bytes + self.in_flight_bytes)?;
            let is_full = self.waiting.len() >= PART_ROWS || self.waiting_bytes >= PART_BYTES;
            if self.options.in_parts && is_full {
                self.await_part().await?;
                self.begin_part();
            }
        }
        Ok(())
    }

    fn take_waiting(&mut self) -> Candidates {
        self.waiting_bytes = 0;
        take(&mut self.waiting).into()
    }

    /// Commits the rows that are left, or adds them to a block.
    pub fn finish<'a>(
        &'a mut self,
        block: Option<&'a mut Block>,
    ) -> BoxFuture<'a, Result<Written, GatewayError>> {
        Box::pin(async move {
            let outcome = self.write_rest(block).await;
            outcome.map_err(|own| after_parts(own, &self.options.progress))
        })
    }

    async fn write_rest(&mut self, block: Option<&mut Block>) -> Result<Written, Setback> {
        self.await_part().await?;
        let all = self.take_waiting();
        let Self { gateway, options, sender, parts, run, .. } = self;
        let (call, rows) = (Call { gateway, options, sender }, (&all, 0..all.len()));
        match block {
            Some(block) => {
                let (at, _) = block.take_snapshot(gateway, options.at).await?;
                let draft = Draft::new(gateway, run.clone(), Some(block.rows()));
                let (draft, _) = call.fill(draft, rows, Reading::At(at), usize::MAX).await?;
                return Ok(block.add(gateway, draft)?);
            }
            None if options.in_parts => parts.write(call, &all).await?,
            None => _ = parts.write_part(call, rows, usize::MAX).await?,
        }
        Ok(parts.written())
    }
}
