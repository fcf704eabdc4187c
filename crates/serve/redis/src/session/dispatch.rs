//! From requests to replies.

use super::block::{Block, NOT_IN_MULTI};
use super::client::Client;
use super::exec::{plan_block, run_block};
use super::group::{Groups, Step};
use super::halt::{halts, may_write, skipped};
use super::login::NOT_AUTHENTICATED;
use super::shared::Shared;
use super::unit::{Unit, Work, aborted};
use crate::command::{Command, Script, SessionCommand, Span, lookup};
use crate::data::Plan;
use crate::resp::{Reply, Version};
use bytes::Bytes;
use isotherm_admission::{AdmittedBatch, Backlog};
use isotherm_net::Caller;
use isotherm_types::Origin;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::Instant;

/// No further request is checked once the replies that need no data have this many bytes.
const KNOWN_BYTES_MAX: usize = 256 << 10;
/// Steps for which an idle connection keeps room.
const IDLE_STEPS: usize = 4;
const DEPARTED: &str = "ERR the query was ended: keep the connection open until the reply arrives";

/// The state of one connection.
pub struct Session {
    client: Client,
    block: Block,
    /// One for each of the first requests without a reply. They are kept so that each is audited only once.
    steps: VecDeque<Step>,
    groups: Groups,
    backlog: Backlog,
}

impl Session {
    pub fn new(shared: Arc<Shared>, caller: Caller) -> Self {
        let client = Client::new(shared, caller);
        Self {
            client,
            block: Block::default(),
            steps: VecDeque::new(),
            groups: Groups::default(),
            backlog: Backlog::default(),
        }
    }

    pub fn is_authenticated(&self) -> bool {
        self.client.login.sender().is_some()
    }

    /// Whose share of the nodes its commands use.
    pub fn origin(&self) -> Origin {
        let login = &self.client.login;
        let user = login.sender().and_then(|sender| Some(sender.peer()?.name.clone()));
        Origin::new(user, login.address())
    }

    /// The protocol for the replies of the last group.
    pub fn version(&self) -> Version {
        self.client.version
    }

    /// Whether the client has sent `QUIT`.
    pub fn is_closed(&self) -> bool {
        self.client.is_closed
    }

    /// Notes that the client has left without some of its replies.
    pub fn note_departure(&self) {
        self.client.shared.admission.note_departure(Instant::now().into_std());
    }

    /// Takes at least one of the first `requests`, and appends a reply for each. The next call must get the others again.
    /// If the future is dropped, the session must be, too. A query ends early when `departure` does.
    ///
    /// Returns whether a write was not confirmed. The rest of its pipeline must then come with `is_halted`.
    pub async fn run_group(
        &mut self,
        requests: &mut VecDeque<Vec<Bytes>>,
        is_halted: bool,
        departure: impl Future<Output = ()>,
        replies: &mut Vec<Reply>,
    ) -> bool {
        let shared = self.client.shared.clone();
        let mut batch = self.admit(&shared, requests, is_halted).await;
        let (before, started) = (replies.len(), Instant::now());
        let barrier = self.steps.pop_front_if(|step| matches!(step, Step::Barrier(_)));
        if let Some(Step::Barrier(command)) = barrier {
            // Its time says nothing about the load, because it can be a long query.
            batch = None;
            replies.push(
                Box::pin(self.run(command, is_halted, departure))
                    .await
                    .unwrap_or_else(|error| error),
            );
        } else {
            let results = self.run_units(is_halted).await;
            self.finish(results, replies);
        }
        requests.drain(..replies.len() - before);
        self.client.shared.answered.fetch_add(replies.len() - before, Relaxed);
        if self.steps.is_empty() {
            self.groups = Groups::default();
            self.steps.shrink_to(IDLE_STEPS);
        }
        let halts = replies[before..].iter().any(|reply| halts(reply, || started.elapsed()));
        if halts {
            // It has waited for a range, and not for its share.
            self.backlog = Backlog::default();
        } else if let Some(batch) = batch {
            let succeeded = replies[before..]
                .iter()
                .filter(|reply| !matches!(reply, Reply::Error(_) | Reply::NotApplied(_)))
                .count();
            batch.finish(succeeded, Instant::now().into_std());
        }
        halts
    }

    /// Makes steps of as many `requests` as the node has room for, unless some are left.
    async fn admit<'a>(
        &mut self,
        shared: &'a Shared,
        requests: &VecDeque<Vec<Bytes>>,
        is_halted: bool,
    ) -> Option<AdmittedBatch<'a>> {
        let round = || shared.host.unloaded_round();
        if !self.steps.is_empty() {
            return shared.admission.resume(self.steps.len(), round);
        }
        // Halted requests need no data.
        let waiting = if is_halted { 0 } else { requests.len() };
        let mut batch = shared.admission.take(&mut self.backlog, waiting, round).await;
        self.prepare(requests.iter().take(batch.as_ref().map_or(usize::MAX, AdmittedBatch::size)));
        if let Some(batch) = &mut batch {
            batch.shrink_to(self.steps.len());
        }
        batch
    }

    /// Makes steps of `requests`, up to the first barrier.
    fn prepare<'a>(&mut self, requests: impl Iterator<Item = &'a Vec<Bytes>>) {
        let mut bytes = 0;
        for request in requests {
            let step =
                self.check(request).unwrap_or_else(|error| Step::Done(self.refuse(request, error)));
            if let Step::Done(reply) = &step {
                bytes += reply.size_bytes();
            }
            let is_last = bytes >= KNOWN_BYTES_MAX || matches!(step, Step::Barrier(_));
            self.steps.push_back(step);
            if is_last {
                break;
            }
        }
    }

    /// Its errors discard an open `MULTI`.
    fn check(&mut self, request: &[Bytes]) -> Result<Step, Reply> {
        use SessionCommand::{Discard, Exec, Multi, Quit, Reset, Watch};
        let spec = lookup(request)?;
        if !spec.before_auth {
            self.client.login.require(NOT_AUTHENTICATED)?;
        }
        let command = match spec.parse_for(request, self.client.version) {
            // The rest of a block must not run without its guard.
            Err(error) if spec.name == "iso.add" => return Err(error),
            parsed => parsed.unwrap_or_else(Command::Reply),
        };
        match command {
            Command::Session(Multi) if !self.block.is_open => {
                self.block.is_open = true;
                Ok(Step::Done(Reply::ok()))
            }
            Command::Session(Exec) if self.block.is_open && self.block.may_join_group() => {
                let planned = plan_block(&self.client, &mut std::mem::take(&mut self.block));
                Ok(planned.map_or_else(Step::Done, |(work, elements)| {
                    Step::Unit(Unit::Block(work, elements))
                }))
            }
            Command::Session(Discard | Exec | Multi | Quit | Reset | Watch(_)) => {
                Ok(Step::Barrier(command))
            }
            _ if self.block.is_open && !spec.in_multi => Err(Reply::error(NOT_IN_MULTI)),
            _ if self.block.is_open => {
                self.block.queue(&self.client, request, command)?;
                Ok(Step::Done(Reply::status("QUEUED")))
            }
            Command::Reply(reply) => Ok(Step::Done(reply)),
            Command::Data(data) => {
                let plan = Plan::new(&self.client.database(self.client.selected)?, data)?;
                Ok(Step::Unit(Unit::Command(Work::Plan(plan))))
            }
            Command::Script(eval @ Script::Eval(_)) => {
                Ok(Step::Unit(Unit::Command(Work::Script(self.client.selected, eval))))
            }
            _ => Ok(Step::Barrier(command)),
        }
    }

    fn refuse(&mut self, request: &[Bytes], error: Reply) -> Reply {
        if request.first().is_some_and(|name| name.eq_ignore_ascii_case(b"exec")) {
            self.block = Block::default();
            return aborted(&error);
        }
        if self.block.is_open {
            self.block.fail();
        }
        error
    }

    async fn run_units(&mut self, is_halted: bool) -> Vec<Reply> {
        let Some(Step::Unit(first)) = self.steps.front() else { return Vec::new() };
        if is_halted {
            return vec![skipped(first.is_block() || !first.only_reads())];
        }
        match self.client.database(self.client.selected) {
            Ok(database) => self.groups.run(&self.client, &database, first, &self.steps).await,
            Err(error) => vec![error],
        }
    }

    /// Removes the first steps, as far as they have a reply or get one of `results`.
    fn finish(&mut self, results: Vec<Reply>, replies: &mut Vec<Reply>) {
        let mut results = results.into_iter().peekable();
        while let Some(step) = self.steps.pop_front() {
            match step {
                Step::Done(reply) => replies.push(reply),
                Step::Unit(_) if results.peek().is_some() => replies.extend(results.next()),
                waiting => {
                    self.steps.push_front(waiting);
                    break;
                }
            }
        }
    }

    async fn run(
        &mut self,
        command: Command,
        is_halted: bool,
        departure: impl Future<Output = ()>,
    ) -> Result<Reply, Reply> {
        if is_halted && may_write(&command) {
            // Only `EXEC` gets here with an open block.
            if self.block.is_open {
                self.block = Block::default();
            }
            return Err(skipped(true));
        }
        let database = self.client.database(self.client.selected);
        match command {
            Command::Reply(reply) => Ok(reply),
            Command::Data(_) => unreachable!("a command on keys is a unit"),
            Command::Span(query @ Span::Query { .. }) => {
                let database = database?;
                tokio::select! {
                    biased;
                    reply = self.client.shared.spans.run(&database, query) => Ok(reply),
                    () = departure => Err(Reply::error(DEPARTED)),
                }
            }
            Command::Span(span) => Ok(self.client.shared.spans.run(&database?, span).await),
            Command::Script(script) => {
                Ok(self.client.shared.scripts.run(&database?, &script).await)
            }
            Command::Session(command) => self.run_session(command).await,
        }
    }

    async fn run_session(&mut self, command: SessionCommand) -> Result<Reply, Reply> {
        use SessionCommand::{Discard, Exec, Multi, Reset, Unwatch, Watch};
        match (&command, self.block.is_open) {
            (Multi, true) => return Err(Reply::error("ERR MULTI calls can not be nested")),
            (Watch(_), true) => return Err(Reply::error("ERR WATCH inside MULTI is not allowed")),
            (Exec, false) => return Err(Reply::error("ERR EXEC without MULTI")),
            (Discard, false) => return Err(Reply::error("ERR DISCARD without MULTI")),
            (Exec, true) => {
                return run_block(&mut self.client, std::mem::take(&mut self.block)).await;
            }
            (Watch(keys), false) => {
                let watched = self.block.watch(&self.client, keys).await;
                // A client that has not waited for this reply must not commit without its guard.
                watched.inspect_err(|_| self.block.fail())?;
            }
            (Discard | Reset | Unwatch, _) => self.block = Block::default(),
            _ => {}
        }
        self.client.run(command).await
    }
}
