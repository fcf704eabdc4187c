//! A real coordinator or resolver whose steps the test delivers. It has a runtime of its own, so it runs only when the
//! test lets it, and dropping it is a crash.

use super::cluster::{Cluster, View};
use crate::{Abandoned, Coordinator, Finished, Ranges, Sent, StepError, Transaction};
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_rangestate::command::WriteReply;
use isotherm_rangestate::ops::OpResult;
use isotherm_rangestate::txn::{AttemptId, StepReply, TxnStep};
use isotherm_types::{Key, KeyRange, Timestamp};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// A time after which every attempt is past its time limit.
pub const PAST_TIME_LIMIT_MS: u64 = 12_000;

pub type Response = Result<Finished, WireError>;

/// A step that waits for its reply.
pub struct Call {
    pub step: TxnStep,
    pub is_in_doubt: bool,
    reply: oneshot::Sender<Sent>,
}

#[derive(Default)]
struct Outbox {
    calls: Vec<Call>,
    /// The records of Forget steps. They are kept apart, because a real timer decides when they are sent.
    records: Vec<(Key, AttemptId)>,
}

struct Link {
    view: Arc<Mutex<View>>,
    outbox: Arc<Mutex<Outbox>>,
}

impl Ranges for Link {
    async fn locate(&self, key: &Key, _: Duration) -> Result<KeyRange, WireError> {
        Ok(self.view.lock().spans.iter().find(|span| span.contains(key)).unwrap().clone())
    }

    async fn send(&self, step: &TxnStep, _: Duration) -> Sent {
        if let TxnStep::Forget { records } = step {
            self.outbox.lock().records.extend_from_slice(records);
            return Sent { reply: Ok(StepReply::Done), is_in_doubt: false };
        }
        let (reply, replied) = oneshot::channel();
        self.outbox.lock().calls.push(Call { step: step.clone(), is_in_doubt: false, reply });
        replied.await.unwrap()
    }

    async fn timestamp(&self) -> Result<Timestamp, WireError> {
        Ok(self.view.lock().now)
    }
}

pub struct Node {
    runtime: Runtime,
    coordinator: Arc<Coordinator<Link>>,
    outbox: Arc<Mutex<Outbox>>,
    caller: Option<JoinHandle<Response>>,
    /// Empty when the node has finished.
    pub calls: Vec<Call>,
    pub attempts: BTreeSet<AttemptId>,
    pub response: Option<Response>,
}

impl Node {
    fn idle(cluster: &Cluster) -> Self {
        let outbox = Arc::new(Mutex::new(Outbox::default()));
        let link = Link { view: cluster.view.clone(), outbox: outbox.clone() };
        let coordinator = Arc::new(Coordinator::new(link, 1 << 20));
        if let Some(fault) = cluster.fault {
            coordinator.faults().set(fault, 1);
        }
        let runtime = Builder::new_current_thread().enable_time().build().unwrap();
        let (calls, attempts) = (Vec::new(), BTreeSet::new());
        Self { runtime, coordinator, outbox, caller: None, calls, attempts, response: None }
    }

    /// Begins `transaction`, which is younger than all earlier ones.
    pub fn coordinating(cluster: &Cluster, transaction: &Transaction) -> Self {
        cluster.tick();
        let mut node = Self::idle(cluster);
        let (coordinator, transaction) = (node.coordinator.clone(), transaction.clone());
        let caller =
            async move { coordinator.transact(transaction, Duration::from_secs(3600)).await };
        node.caller = Some(node.runtime.spawn(caller));
        node.run();
        node
    }

    /// Begins to finish what was `found`.
    pub fn resolving(cluster: &Cluster, found: Abandoned) -> Self {
        let mut node = Self::idle(cluster);
        node.start_resolver(found);
        node
    }

    fn start_resolver(&mut self, found: Abandoned) {
        let (started, has_started) = oneshot::channel();
        let (coordinator, mut first) = (self.coordinator.clone(), Some((started, found)));
        let find = move || {
            let Some((started, found)) = first.take() else { return Abandoned::default() };
            started.send(()).unwrap();
            found
        };
        self.runtime.spawn(async move { coordinator.run_resolver(find).await });
        self.runtime.block_on(has_started).unwrap();
        self.run();
    }

    /// Runs until the node needs a reply, or has finished.
    fn run(&mut self) {
        let began = Instant::now();
        loop {
            self.runtime.block_on(async {
                // Each time all ready tasks run, and a task may yield too.
                for _ in 0..8 {
                    tokio::task::yield_now().await;
                }
            });
            self.calls.append(&mut self.outbox.lock().calls);
            if let Some(caller) = self.caller.take_if(|caller| caller.is_finished()) {
                self.response = Some(self.runtime.block_on(caller).unwrap());
            }
            if !self.calls.is_empty() || self.caller.is_none() {
                break;
            }
            assert!(began.elapsed().as_secs() < 60, "the coordinator hangs");
            // It pauses between two attempts.
            std::thread::sleep(Duration::from_millis(1));
        }
        for call in &self.calls {
            if let TxnStep::Prepare { attempt, .. } | TxnStep::Commit { attempt, .. } = &call.step {
                self.attempts.insert(attempt.id);
            }
        }
    }

    pub fn respond(&mut self, call: usize, reply: Result<StepReply, StepError>) {
        let call = self.calls.remove(call);
        call.reply.send(Sent { reply, is_in_doubt: call.is_in_doubt }).unwrap();
        self.run();
    }

    fn fail(&mut self, call: usize, code: Code) {
        self.respond(call, Err(StepError::Failed(WireError::new(code, "from the test"))));
    }

    pub fn time_out(&mut self, call: usize) {
        self.calls[call].is_in_doubt = true;
        self.fail(call, Code::Indeterminate);
    }

    /// A copy of a step, of which the node gets no reply.
    pub fn duplicate(&mut self, call: usize) -> TxnStep {
        self.calls[call].is_in_doubt = true;
        self.calls[call].step.clone()
    }

    /// Responds as the store does after this `reply` of apply. Where the store would wait, the call stays open.
    pub fn applied(&mut self, call: usize, reply: WriteReply) {
        let spanning = self.calls[call].step.spanning().map(|attempt| attempt.age);
        match reply {
            WriteReply::Done(outcome) if outcome.has_queued() && spanning.is_none() => {
                self.calls[call].is_in_doubt = true;
            }
            WriteReply::Done(mut outcome) => match outcome.results.remove(0) {
                OpResult::Txn(reply) => self.respond(call, Ok(*reply)),
                other => panic!("{other:?}"),
            },
            WriteReply::Blocked(conflict) => {
                let must_yield =
                    spanning.zip(conflict.oldest).is_some_and(|(own, oldest)| own >= oldest);
                if must_yield {
                    self.respond(call, Ok(StepReply::Yield(conflict)));
                }
            }
            WriteReply::Expired => self.fail(call, Code::Expired),
            other => panic!("{other:?} to {:?}", self.calls[call].step),
        }
    }

    /// Delivers the oldest step, and returns it.
    pub fn pass(&mut self, cluster: &mut Cluster) -> TxnStep {
        let step = self.calls[0].step.clone();
        self.applied(0, cluster.step(step.clone()));
        step
    }

    /// Delivers steps until the next one is of this `kind`, or there is none.
    pub fn pass_until(&mut self, cluster: &mut Cluster, kind: &str) {
        for _ in 0..1000 {
            if self.calls.first().is_none_or(|call| format!("{:?}", call.step).starts_with(kind)) {
                return;
            }
            self.pass(cluster);
        }
        panic!("stuck at {:?}", self.calls[0].step);
    }

    /// The Forget steps that are due, one for each first key.
    pub fn deletions(&mut self) -> Vec<TxnStep> {
        // A new resolver sends them at once.
        self.start_resolver(Abandoned::default());
        let mut records = std::mem::take(&mut self.outbox.lock().records);
        records.sort();
        records
            .chunk_by(|a, b| a.0 == b.0)
            .map(|part| TxnStep::Forget { records: part.to_vec() })
            .collect()
    }

    /// Delivers all remaining steps. A resolver has no response.
    pub fn finish(mut self, cluster: &mut Cluster) -> Option<Response> {
        self.pass_until(cluster, "Forget");
        for step in self.deletions() {
            cluster.step(step);
        }
        self.response
    }
}

/// Runs a resolver once over all intents and records.
pub fn recover(cluster: &mut Cluster) {
    Node::resolving(cluster, cluster.abandoned(cluster.now())).finish(cluster);
}

/// Recovers now and after all time limits, which must leave no intent or record.
pub fn clean_up(cluster: &mut Cluster) {
    recover(cluster);
    cluster.wait(PAST_TIME_LIMIT_MS);
    recover(cluster);
    for state in cluster.steady.states() {
        assert!(state.locks.is_empty(), "{:?}", state.locks);
    }
    let stored = cluster.reloaded.snapshot().locks(&KeyRange::all()).unwrap();
    assert!(stored.is_empty(), "{stored:?}");
}
