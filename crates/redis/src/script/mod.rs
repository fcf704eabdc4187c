//! Lua scripts. A script is an optimistic transaction: it reads a snapshot, buffers its writes, and runs again after
//! a conflict. It never runs in apply, so it need not be deterministic and cannot hold up a range.
//!
//! | module | what |
//! |---|---|
//! | `sandbox` | the interpreter and its limits |
//! | `threads` | where it runs |
//! | `commands` | executes `redis.call` |
//! | `group` | commits the scripts of one key together |
//! | `message` | forwards a script to the leader of that key |
//! | `cache` | sources for `EVALSHA` |

mod cache;
mod commands;
#[cfg(test)]
mod fuzz_tests;
mod group;
mod message;
mod sandbox;
mod threads;

use crate::command::{Eval, Script, Source};
use crate::data::{Database, Draft, TIMEOUT, error_reply};
use crate::host::{CallError, Host, Topic};
use crate::resp::Reply;
use bytes::Bytes;
use cache::Cache;
use group::{Groups, RUN_TIMEOUT, first_row, outcome_unknown};
use isotherm_codec::{decode, encode};
use isotherm_gateway::request::GetMany;
use isotherm_gateway::{Authorized, Gateway};
use isotherm_types::ClusterVersion;
use message::{Messages, Request, Response, Sender};
use parking_lot::Mutex;
use sandbox::{CPU_TIME_MAX, Call};
use std::convert::identity;
use std::sync::Arc;
use std::time::{Duration, Instant};
use threads::{Threads, not_applied, wait_for_row};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{timeout, timeout_at};

/// Time to find the leader, and again for the way there and back.
const FORWARD_TIME: Duration = Duration::from_millis(400);

/// `Err`: the script is unknown or does not compile. As in Redis, the rest of its `MULTI` still runs.
type Checked<T> = Result<T, Reply>;

/// The scripts of a node.
pub struct Scripts {
    host: Arc<dyn Host>,
    gateway: Gateway,
    cache: Mutex<Cache>,
    threads: Threads,
    groups: Arc<Groups>,
}

impl Scripts {
    /// Starts no thread and no task.
    pub fn new(host: Arc<dyn Host>, gateway: Gateway) -> Self {
        let threads = Threads::new();
        let groups = Groups::new(threads.clone());
        Self { host, gateway, cache: Mutex::default(), threads, groups }
    }

    /// Executes a command, and commits what it writes.
    pub async fn run(&self, database: &Database, script: Script) -> Reply {
        self.execute(None, database, script).await.unwrap_or_else(identity)
    }

    /// Executes a command inside of `MULTI`. `Err`: it was refused or cut off, and `draft` must not be committed.
    ///
    /// All scripts and attempts of the transaction share the time since it `started`.
    pub async fn run_in(
        &self,
        draft: &mut Draft,
        database: &Database,
        script: Script,
        started: tokio::time::Instant,
    ) -> Result<Reply, Reply> {
        timeout_at(started + RUN_TIMEOUT, self.execute(Some(draft), database, script))
            .await
            .map_err(|_| not_applied("its transaction did not end in time"))?
    }

    /// Runs a script for another node. It is not forwarded again: any node can run it correctly.
    pub async fn answer(&self, body: Bytes) -> Bytes {
        let response = match decode::<Request, Messages>(&body) {
            Ok(Request::Run { sender, number, prefix, call }) if self.check_enabled().is_ok() => {
                let sender = sender.map(Sender::into_principal).unwrap_or_default();
                let (gateway, host) = (self.gateway.clone(), self.host.clone());
                let database = Database { gateway, host, sender, number, prefix };
                Response::Done(self.groups.run(database, call).await)
            }
            _ => Response::Declined,
        };
        encode(&response).into()
    }

    fn check_enabled(&self) -> Result<(), Reply> {
        if self.host.cluster_version() < ClusterVersion::VALUE_OPS {
            return Err(Reply::error(
                "ERR scripts need a newer cluster version: run `isotherm upgrade finalize`",
            ));
        }
        if !self.host.settings().scripts {
            return Err(Reply::error(
                "ERR scripts are turned off: run `isotherm config set redis.scripts true`",
            ));
        }
        Ok(())
    }

    async fn execute(
        &self,
        draft: Option<&mut Draft>,
        database: &Database,
        script: Script,
    ) -> Result<Reply, Reply> {
        self.check_enabled()?;
        authorize(database, &script)?;
        match script {
            Script::Eval(eval) => {
                let call = match self.resolve(eval).await? {
                    Ok(call) => call,
                    Err(error) => return Ok(error),
                };
                if let Some(draft) = draft {
                    return self.evaluate_in(draft, database, call).await;
                }
                if let Some(reply) = self.forward(database, &call).await {
                    return Ok(reply);
                }
                Ok(self.groups.run(database.clone(), call).await)
            }
            Script::Load(source) => {
                Ok(self.load(&source).await?.map_or_else(identity, Reply::bulk))
            }
            Script::Exists(digests) => {
                let known = |digest: &Bytes| Reply::Integer(self.cached(digest).is_some().into());
                Ok(Reply::Array(digests.iter().map(known).collect()))
            }
            Script::Flush => {
                *self.cache.lock() = Cache::default();
                Ok(Reply::ok())
            }
        }
    }

    fn cached(&self, digest: &[u8]) -> Option<Bytes> {
        self.cache.lock().get(digest)
    }

    /// Caches a script if it compiles, and returns its digest.
    async fn load(&self, source: &Bytes) -> Result<Checked<String>, Reply> {
        let digest = sandbox::digest(source);
        if self.cached(digest.as_bytes()).is_none() {
            let (text, thread) = (source.clone(), self.threads.reserve().await?);
            if let Err(error) = thread.run(move || sandbox::check(&text)).await? {
                return Ok(Err(error));
            }
            self.cache.lock().insert(digest.as_bytes(), source);
        }
        Ok(Ok(digest))
    }

    async fn resolve(&self, eval: Eval) -> Result<Checked<Call>, Reply> {
        let Eval { source, keys, args, read_only } = eval;
        let source = match source {
            Source::Text(source) => {
                let loaded = self.load(&source).await?;
                loaded.map(|_| source)
            }
            Source::Digest(digest) => self
                .cached(&digest)
                .ok_or_else(|| Reply::error("NOSCRIPT No matching script. Please use EVAL.")),
        };
        Ok(source.map(|source| Call { source, keys, args, read_only }))
    }

    /// Has the leader of the first key run a script. `None`: it has certainly not run, and is to run here.
    async fn forward(&self, database: &Database, call: &Call) -> Option<Reply> {
        let row = first_row(database, call)?;
        let leader = timeout(FORWARD_TIME, self.host.leader_of(&row)).await.ok()??;
        if leader == self.host.id() {
            return None;
        }
        let body = Bytes::from(encode(&Request::new(database, call)?));
        match self.host.call(leader, Topic::Script, body, TIMEOUT + FORWARD_TIME).await {
            Ok(response) => match decode::<Response, Messages>(&response) {
                Ok(Response::Done(reply)) => Some(reply),
                Ok(Response::Declined) => None,
                Err(error) => Some(outcome_unknown(&error.to_string())),
            },
            Err(CallError::NotSent(_)) => None,
            Err(CallError::Unknown(reason)) => Some(outcome_unknown(&reason)),
        }
    }

    /// A borrowed draft cannot move to the thread of the script, so the thread sends its commands here.
    async fn evaluate_in(
        &self,
        draft: &mut Draft,
        database: &Database,
        call: Call,
    ) -> Result<Reply, Reply> {
        let (deadline, read_only) = (Instant::now() + RUN_TIMEOUT, call.read_only);
        if let Some(row) = first_row(database, &call).filter(|row| !draft.has_read(row)) {
            wait_for_row(database, row, Some(draft.at()), deadline).await?;
        }
        let (requests, mut requested) =
            mpsc::channel::<(Vec<Bytes>, oneshot::Sender<Result<Reply, String>>)>(1);
        let script = self.threads.reserve().await?.run(move || {
            sandbox::run(&call, CPU_TIME_MAX, deadline, &mut |words| {
                let (reply, replied) = oneshot::channel();
                requests.blocking_send((words, reply)).map_err(|error| error.to_string())?;
                replied.blocking_recv().map_err(|error| error.to_string())?
            })
        });
        let serve = async {
            while let Some((words, reply)) = requested.recv().await {
                let _ = reply
                    .send(commands::execute(draft, database, read_only, deadline, words).await);
            }
        };
        let (outcome, ()) = tokio::join!(script, serve);
        outcome.and_then(identity)
    }
}

/// Keeps a user with grants out of the queues of other users' keys, and from dropping their scripts. The commands
/// inside of a script are checked when they run.
fn authorize(database: &Database, script: &Script) -> Result<(), Reply> {
    if database.sender.grants().is_none() {
        return Ok(());
    }
    let keys = match script {
        Script::Eval(eval) => {
            eval.keys.iter().map(|key| database.row_key(key)).collect::<Result<Vec<_>, _>>()?
        }
        Script::Flush => {
            return Err(Reply::error(
                "NOPERM only a user with rights to all data may flush the scripts",
            ));
        }
        Script::Load(_) | Script::Exists(_) => Vec::new(),
    };
    let allowed = Authorized::new(GetMany { keys, at: None }, &database.sender);
    allowed.map(drop).map_err(|error| error_reply(error, false))
}
