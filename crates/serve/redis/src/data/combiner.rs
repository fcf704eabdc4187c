//! Lets concurrent connections share one execution of their requests.
//!
//! A request that finds none under way runs at once, so a lone client waits for nothing. Those that arrive meanwhile gather, and
//! run together when the last execution ends. An execution takes no request once it has begun.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

/// The requests that run together, each with where its response goes.
type Members<Q, R> = Vec<(Q, oneshot::Sender<R>)>;

/// Combines requests of type `Q`, whose responses have type `R`.
pub(super) struct Combiner<Q, R> {
    /// Longest time for which requests gather.
    gather_max: Duration,
    /// The requests run as soon as their sizes add up to this.
    size_max: usize,
    state: Mutex<State<Q, R>>,
}

struct State<Q, R> {
    /// The number of the last execution, and whether it has not ended.
    last: u64,
    is_busy: bool,
    /// The last execution, if it has not begun.
    gathering: Option<Gathering<Q, R>>,
    paused_until: Option<Instant>,
}

struct Gathering<Q, R> {
    members: Members<Q, R>,
    size: usize,
    begin: oneshot::Sender<Members<Q, R>>,
}

impl<Q, R> State<Q, R> {
    fn close(&mut self) {
        if let Some(Gathering { members, begin, .. }) = self.gathering.take() {
            // Without its task, the members learn that they have no response.
            let _ = begin.send(members);
        }
    }
}

/// An execution, until it is dropped.
struct Execution<Q, R>(Arc<Combiner<Q, R>>, u64);

impl<Q, R> Drop for Execution<Q, R> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        if state.last == self.1 {
            state.is_busy = false;
        }
        if state.last <= self.1 + 1 {
            state.close();
        }
    }
}

/// How a request takes part.
enum Participation<Q, R> {
    Alone(Q, Execution<Q, R>),
    /// The first member has to start the execution.
    Joined(oneshot::Receiver<R>, Option<Start<Q, R>>),
}

type Start<Q, R> = (Execution<Q, R>, oneshot::Receiver<Members<Q, R>>);

impl<Q: Send + 'static, R: Send + 'static> Combiner<Q, R> {
    pub fn new(gather_max: Duration, size_max: usize) -> Arc<Self> {
        let state = State { last: 0, is_busy: false, gathering: None, paused_until: None };
        Arc::new(Self { gather_max, size_max, state: Mutex::new(state) })
    }

    /// Asks callers to do without it for `time`, because one request could hold up the others.
    pub fn pause(&self, time: Duration) {
        self.state.lock().paused_until = Some(Instant::now() + time);
    }

    pub fn is_paused(&self) -> bool {
        self.state.lock().paused_until.is_some_and(|until| Instant::now() < until)
    }

    /// Runs `request` by the `execute` of some member, which returns one response for each request. `None`: the execution was
    /// interrupted.
    pub async fn run<F>(
        self: &Arc<Self>,
        request: Q,
        size: usize,
        execute: impl FnOnce(Vec<Q>) -> F + Send + 'static,
    ) -> Option<R>
    where
        F: Future<Output = Vec<R>> + Send + 'static,
    {
        match self.join(request, size) {
            Participation::Alone(request, _execution) => execute(vec![request]).await.pop(),
            Participation::Joined(response, start) => {
                if let Some(start) = start {
                    // In a task, because it must go on when the connection that began it is gone.
                    let gathered = Self::run_gathered(start, execute);
                    isotherm_task::spawn(isotherm_client::with_deadline(None, gathered));
                }
                response.await.ok()
            }
        }
    }

    fn join(self: &Arc<Self>, request: Q, size: usize) -> Participation<Q, R> {
        let mut state = self.state.lock();
        if !state.is_busy {
            (state.last, state.is_busy) = (state.last + 1, true);
            return Participation::Alone(request, Execution(self.clone(), state.last));
        }
        let ((respond, response), mut start) = (oneshot::channel(), None);
        if state.gathering.is_none() {
            let (begin, begun) = oneshot::channel();
            state.last += 1;
            state.gathering = Some(Gathering { members: Vec::new(), size: 0, begin });
            start = Some((Execution(self.clone(), state.last), begun));
        }
        if let Some(gathering) = &mut state.gathering {
            gathering.members.push((request, respond));
            gathering.size += size;
            if gathering.size >= self.size_max {
                state.close();
            }
        }
        Participation::Joined(response, start)
    }

    async fn run_gathered<F: Future<Output = Vec<R>>>(
        (execution, mut begun): Start<Q, R>,
        execute: impl FnOnce(Vec<Q>) -> F,
    ) {
        let members = match timeout(execution.0.gather_max, &mut begun).await {
            Ok(members) => members,
            Err(_) => {
                execution.stop_gathering();
                begun.await
            }
        };
        let (requests, members): (Vec<_>, Vec<_>) = members.unwrap_or_default().into_iter().unzip();
        for (member, response) in members.into_iter().zip(execute(requests).await) {
            // Its connection may be gone.
            let _ = member.send(response);
        }
    }
}

impl<Q, R> Execution<Q, R> {
    fn stop_gathering(&self) {
        let mut state = self.0.state.lock();
        if state.last == self.1 {
            state.close();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::{join_all, pending};

    /// Responds to each request with all that ran together.
    async fn together(requests: Vec<u8>) -> Vec<Vec<u8>> {
        vec![requests.clone(); requests.len()]
    }

    #[tokio::test]
    async fn requests_gather_behind_a_running_one_up_to_their_size() {
        let combiner = Combiner::new(Duration::from_secs(3600), 3);
        let mut first = Box::pin(combiner.run(0, 1, |_| pending()));
        assert!(first.as_mut().now_or_never().is_none());
        let mut others = Box::pin(join_all((1..=5).map(|n| combiner.run(n, 1, together))));
        assert!(others.as_mut().now_or_never().is_none());
        drop(first);
        let found: Vec<_> = others.await.into_iter().flatten().collect();
        assert_eq!(found, [&[1, 2, 3][..], &[1, 2, 3], &[1, 2, 3], &[4, 5], &[4, 5]]);
        assert_eq!(combiner.run(6, 1, together).now_or_never(), Some(Some(vec![6])));
    }

    #[tokio::test]
    async fn request_that_hangs_holds_up_only_the_next_one_and_briefly() {
        let combiner = Combiner::new(Duration::from_millis(1), 100);
        let mut stuck = Box::pin(combiner.run(0, 1, |_| pending()));
        assert!(stuck.as_mut().now_or_never().is_none());
        assert_eq!(combiner.run(1, 1, together).await, Some(vec![1]));
        assert_eq!(combiner.run(2, 1, together).now_or_never(), Some(Some(vec![2])));
    }
}
