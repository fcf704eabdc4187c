//! Lua scripts. A script is an optimistic transaction: it reads a snapshot, buffers its writes, and runs again after
//! a conflict. It never runs in apply, so it need not be deterministic and cannot hold up a range.
//!
//! | module | what |
//! |---|---|
//! | `sandbox` | the interpreter and its limits |
//! | `rights`, `refusals` | who may run a script, and reports about those who may not |
//! | `shares` | limits for each user and key |
//! | `task`, `threads` | an accepted script, and where it runs |
//! | `commands` | executes `redis.call` |
//! | `stalls` | takes a script that waits for a row off its thread |
//! | `group` | commits the scripts of one key together |
//! | `message` | forwards scripts to the leader of that key |
//! | `cache` | sources for `EVALSHA` |

mod cache;
mod commands;
#[cfg(test)]
mod fuzz_tests;
mod group;
mod message;
mod refusals;
mod rights;
mod sandbox;
mod shares;
mod stalls;
mod task;
mod threads;

use crate::command::{Eval, Script, Source};
use crate::data::{Database, Draft, Snapshots, TIMEOUT};
use crate::host::{CallError, Host, Topic};
use crate::metrics as names;
use crate::resp::Reply;
use bytes::Bytes;
use cache::Cache;
use group::{Groups, outcome_unknown};
use isotherm_codec::{decode, encode};
use isotherm_gateway::Gateway;
use isotherm_memory::Pool;
use message::{Messages, Request, Response, Sender};
use parking_lot::Mutex;
use refusals::Refusals;
use rights::{authorize, check_setting};
use sandbox::{CPU_TIME_MAX, CUT_OFF, Call};
use shares::{User, user_of};
use stalls::{Run, Stall, Stalls};
use std::convert::identity;
use std::sync::Arc;
use std::time::{Duration, Instant};
use task::{RUN_TIMEOUT, Task, first_row};
use threads::{Threads, not_applied};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{timeout, timeout_at};

pub use task::declared_rows;

/// Time to find the leader, and again for the way there and back.
const FORWARD_TIME: Duration = Duration::from_millis(400);

/// Most scripts of a connection that travel and run together, and their size beyond that of the first.
const CHAIN_MAX: usize = 256;
const CHAIN_BYTES_MAX: usize = 512 << 10;

/// `Err`: the script is unknown or does not compile. As in Redis, the rest of its `MULTI` still runs.
type Checked<T> = Result<T, Reply>;

/// The scripts of a node.
pub struct Scripts {
    host: Arc<dyn Host>,
    gateway: Gateway,
    snapshots: Snapshots,
    cache: Mutex<Cache>,
    threads: Threads,
    stalls: Arc<Stalls>,
    groups: Arc<Groups>,
    refusals: Mutex<Refusals>,
}

impl Scripts {
    /// Starts no thread and no task.
    pub fn new(host: Arc<dyn Host>, gateway: Gateway, snapshots: Snapshots) -> Self {
        let plan = gateway.memory_plan();
        let [cached, queued, prefetched, stalled] = [1, 2, 2, 2]
            .map(|sevenths| Pool::Scripts.budget(plan.bytes(Pool::Scripts) / 7 * sevenths));
        let (threads, stalls) =
            (Threads::new(plan.bytes(Pool::Interpreters)), Arc::new(Stalls::new(stalled)));
        let groups = Groups::new(threads.clone(), stalls.clone(), queued, prefetched);
        Self {
            host,
            gateway,
            snapshots,
            cache: Mutex::new(Cache::new(&cached)),
            threads,
            stalls,
            groups,
            refusals: Mutex::default(),
        }
    }

    /// How many scripts the setting `redis.scripts` has refused lately.
    pub fn refused(&self) -> u64 {
        self.refusals.lock().recent(self.host.settings().scripts, Instant::now())
    }

    /// Executes a command, and commits what it writes.
    pub async fn run(&self, database: &Database, script: &Script) -> Reply {
        self.run_chain(database, &[script]).await.swap_remove(0)
    }

    /// Executes the first of `scripts`, and in their order as many of the others as can share its commit. Returns their replies.
    /// They should have the same first key.
    pub async fn run_chain(&self, database: &Database, scripts: &[&Script]) -> Vec<Reply> {
        let replies = match self.prepare(database, scripts[0]).await {
            Ok(Ok(first)) => {
                self.run_calls(database, self.chain(database, first, &scripts[1..]).await).await
            }
            Ok(Err(reply)) | Err(reply) => vec![reply],
        };
        replies.iter().for_each(count_failure);
        replies
    }

    /// The `first` call, and the `others` up to one that needs a reply of its own.
    async fn chain(&self, database: &Database, first: Call, others: &[&Script]) -> Vec<Call> {
        let (mut calls, mut bytes) = (vec![first], 0);
        let evals = others.iter().take_while(|script| matches!(script, Script::Eval(_)));
        for script in evals.take(CHAIN_MAX - 1) {
            let Ok(Ok(call)) = self.prepare(database, script).await else { break };
            bytes += call.size_bytes();
            if bytes > CHAIN_BYTES_MAX {
                break;
            }
            calls.push(call);
        }
        calls
    }

    async fn run_calls(&self, database: &Database, calls: Vec<Call>) -> Vec<Reply> {
        match self.forward(database, &calls).await {
            Some(replies) => replies,
            None => self.groups.run(database, calls).await,
        }
    }

    /// Executes a command inside of `MULTI`. `Err`: it was refused or cut off, and `draft` must not be committed.
    ///
    /// All scripts and attempts of the transaction share the time since it `started`.
    pub async fn run_in(
        &self,
        draft: &mut Draft,
        database: &Database,
        script: &Script,
        started: tokio::time::Instant,
    ) -> Result<Reply, Reply> {
        let execute = async {
            match self.prepare(database, script).await? {
                Ok(call) => self.evaluate_in(draft, Task::new(database.clone(), call)).await,
                Err(reply) => Ok(reply),
            }
        };
        timeout_at(started + RUN_TIMEOUT, execute)
            .await
            .unwrap_or_else(|_| Err(not_applied("its transaction did not end in time")))
            .inspect_err(count_failure)
    }

    /// Runs scripts for another node. They are not forwarded again: any node can run them correctly.
    pub async fn answer(&self, body: Bytes) -> Bytes {
        let response = match decode::<Request, Messages>(&body) {
            Ok(Request::Run { sender, number, prefix, call }) => {
                let replies = self.run_forwarded(sender, number, prefix, vec![call]).await;
                replies.and_then(|mut replies| replies.pop()).map(Response::Done)
            }
            Ok(Request::RunAll { sender, number, prefix, calls }) => {
                self.run_forwarded(sender, number, prefix, calls).await.map(Response::DoneAll)
            }
            Err(_) => None,
        };
        encode(&response.unwrap_or(Response::Declined)).into()
    }

    /// `None`: they are declined.
    async fn run_forwarded(
        &self,
        sender: Option<Sender>,
        number: u8,
        prefix: Bytes,
        calls: Vec<Call>,
    ) -> Option<Vec<Reply>> {
        let sender = sender.map(Sender::into_principal).unwrap_or_default();
        check_setting(self.host.settings().scripts, &sender).ok()?;
        if !(1..=CHAIN_MAX).contains(&calls.len()) {
            return None;
        }
        let (gateway, host) = (self.gateway.clone(), self.host.clone());
        Some(
            self.groups
                .run(
                    &Database {
                        gateway,
                        host,
                        snapshots: self.snapshots.clone(),
                        sender,
                        number,
                        prefix,
                    },
                    calls,
                )
                .await,
        )
    }

    /// Checks a command, and returns the call that it makes. A command that makes none has run then, and the result is its reply.
    /// `Err`: it was refused.
    async fn prepare(
        &self,
        database: &Database,
        script: &Script,
    ) -> Result<Result<Call, Reply>, Reply> {
        let (setting, user) = (self.host.settings().scripts, &user_of(database));
        check_setting(setting, &database.sender).inspect_err(|_| {
            self.refusals.lock().note(setting, &database.sender, Instant::now())
        })?;
        authorize(database, script)?;
        Ok(Err(match script {
            Script::Eval(eval) => return self.resolve(user, eval.clone()).await,
            Script::Load(source) => {
                self.load(user, source).await?.map_or_else(identity, Reply::bulk)
            }
            Script::Exists(digests) => {
                let known =
                    |digest: &Bytes| Reply::Integer(self.cached(user, digest).is_some().into());
                Reply::Array(digests.iter().map(known).collect())
            }
            Script::Flush => {
                self.cache.lock().clear();
                Reply::ok()
            }
        }))
    }

    fn cached(&self, user: &User, digest: &[u8]) -> Option<Bytes> {
        self.cache.lock().get(user, digest)
    }

    /// Caches a script if it compiles, and returns its digest.
    async fn load(&self, user: &User, source: &Bytes) -> Result<Checked<String>, Reply> {
        let digest = sandbox::digest(source);
        if self.cached(user, digest.as_bytes()).is_none() {
            let (text, thread) = (source.clone(), self.threads.reserve(user).await?);
            if let Err(error) = thread.run(move || sandbox::check(&text)).await? {
                return Ok(Err(error));
            }
            self.cache.lock().insert(user, digest.as_bytes(), source);
        }
        Ok(Ok(digest))
    }

    async fn resolve(&self, user: &User, eval: Eval) -> Result<Checked<Call>, Reply> {
        let Eval { source, keys, args, read_only } = eval;
        let source = match source {
            Source::Text(source) => {
                let loaded = self.load(user, &source).await?;
                loaded.map(|_| source)
            }
            Source::Digest(digest) => self
                .cached(user, &digest)
                .ok_or_else(|| Reply::error("NOSCRIPT No matching script. Please use EVAL.")),
        };
        Ok(source.map(|source| Call { source, keys, args, read_only }))
    }

    /// Has the leader of the first key run `calls`. `None`: they have certainly not run, and are to run here.
    async fn forward(&self, database: &Database, calls: &[Call]) -> Option<Vec<Reply>> {
        let row = first_row(database, &calls[0])?;
        let leader = timeout(FORWARD_TIME, self.host.leader_of(&row)).await.ok()??;
        if leader == self.host.id() {
            return None;
        }
        let request = Request::new(database, calls)?;
        let sent = if matches!(request, Request::Run { .. }) { 1 } else { calls.len() };
        let body = Bytes::from(encode(&request));
        let reason = match self.host.call(leader, Topic::Script, body, TIMEOUT + FORWARD_TIME).await
        {
            Ok(response) => match decode::<Response, Messages>(&response) {
                Ok(Response::Done(reply)) => return Some(vec![reply]),
                Ok(Response::DoneAll(replies)) if (1..=sent).contains(&replies.len()) => {
                    return Some(replies);
                }
                Ok(Response::DoneAll(_)) => "the response has a wrong number of replies".to_owned(),
                Ok(Response::Declined) => return None,
                Err(error) => error.to_string(),
            },
            Err(CallError::NotSent(_)) => return None,
            Err(CallError::Unknown(reason)) => reason,
        };
        Some(vec![outcome_unknown(&reason); sent])
    }

    async fn evaluate_in(&self, draft: &mut Draft, task: Arc<Task>) -> Result<Reply, Reply> {
        if let Some(row) = first_row(&task.database, &task.call).filter(|row| !draft.has_row(row)) {
            self.stalls.wait_for_first_row(&task, row, Some(draft.at())).await?;
        }
        let mut granted = Duration::ZERO;
        loop {
            let (savepoint, mut stalled) = (draft.savepoint(), None);
            let outcome = self.attempt_in(draft, &task, granted, &mut stalled).await;
            let Some(stall) = stalled else { return outcome };
            draft.rollback(savepoint);
            granted = self.stalls.wait_out(&task, stall).await?;
        }
    }

    /// A borrowed draft cannot move to the thread of the script, so the thread sends its commands here.
    async fn attempt_in(
        &self,
        draft: &mut Draft,
        task: &Arc<Task>,
        granted: Duration,
        stalled: &mut Option<Stall>,
    ) -> Result<Reply, Reply> {
        let (requests, mut requested) =
            mpsc::channel::<(Vec<Bytes>, oneshot::Sender<Result<Reply, String>>)>(1);
        let on_thread = task.clone();
        let script = self.threads.reserve(&task.user).await?.run(move || {
            sandbox::run(
                &on_thread.user,
                &on_thread.call,
                CPU_TIME_MAX,
                on_thread.deadline,
                &mut |words| {
                    let (reply, replied) = oneshot::channel();
                    requests.blocking_send((words, reply)).map_err(|error| error.to_string())?;
                    replied.blocking_recv().map_err(|error| error.to_string())?
                },
            )
        });
        let run = Run::start(granted);
        let serve = async {
            while let Some((words, reply)) = requested.recv().await {
                let is_in_the_way = || self.threads.are_wanted();
                let outcome = self.stalls.execute(draft, task, words, run, is_in_the_way).await;
                let _ = reply.send(outcome.unwrap_or_else(|stall| stall.interrupt(stalled)));
            }
        };
        let (outcome, ()) = tokio::join!(script, serve);
        outcome.and_then(identity)
    }
}

/// The errors that a script raises itself are not counted.
fn count_failure(reply: &Reply) {
    let reason = match reply {
        Reply::NotApplied(text) if text.starts_with(CUT_OFF.as_bytes()) => "cut_off",
        Reply::NotApplied(_) => "not_applied",
        Reply::Unconfirmed(_) => "unconfirmed",
        _ => return,
    };
    metrics::counter!(names::SCRIPTS_FAILED, "reason" => reason).increment(1);
}
