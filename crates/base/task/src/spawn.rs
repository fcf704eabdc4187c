//! Starts tasks like tokio, but with one type for all of them.
//!
//! Tokio's code for a task is large, and is compiled again for every type of future and of result. Here both are boxed, which
//! costs an allocation for the future, and another one for a result that is not empty.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::task::JoinError;

/// The result of any task.
pub(crate) type AnyOutput = Box<dyn Any + Send>;

/// A future whose result is boxed. An `async` block around it would do the same, but take twice its memory.
trait AnyFuture: Send {
    fn poll_any(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<AnyOutput>;
}

impl<F: Future<Output: Send + 'static> + Send> AnyFuture for F {
    fn poll_any(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<AnyOutput> {
        Poll::Ready(Box::new(std::task::ready!(self.poll(cx))))
    }
}

/// Like [`tokio::spawn`].
#[track_caller]
pub fn spawn<F: Future<Output: Send> + Send + 'static>(future: F) -> JoinHandle<F::Output> {
    JoinHandle::new(start(Box::pin(future), None))
}

#[track_caller]
fn start(
    mut future: Pin<Box<dyn AnyFuture>>,
    tracker: Option<&TaskTracker>,
) -> tokio::task::JoinHandle<AnyOutput> {
    let future = std::future::poll_fn(move |cx| future.as_mut().poll_any(cx));
    match tracker {
        Some(tracker) => tracker.0.spawn(future),
        None => tokio::spawn(future),
    }
}

/// The result of a task, as a future. The task goes on if this is dropped.
#[derive(Debug)]
pub struct JoinHandle<T> {
    task: tokio::task::JoinHandle<AnyOutput>,
    output: PhantomData<fn() -> T>,
}

impl<T> JoinHandle<T> {
    /// The handle of a `task` that returns a `T`.
    pub(crate) fn new(task: tokio::task::JoinHandle<AnyOutput>) -> Self {
        Self { task, output: PhantomData }
    }

    /// Drops the future of the task when it next waits.
    pub fn abort(&self) {
        self.task.abort();
    }

    /// Whether the task has ended.
    pub fn is_finished(&self) -> bool {
        self.task.is_finished()
    }
}

impl<T: 'static> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let output = std::task::ready!(Pin::new(&mut self.task).poll(cx))?;
        Poll::Ready(Ok(*output.downcast().expect("the handle has the type of its task")))
    }
}

/// A [`JoinHandle`] that aborts its task when it is dropped.
#[derive(Debug)]
#[must_use = "dropping the handle aborts the task"]
pub struct AbortOnDropHandle<T>(JoinHandle<T>);

impl<T> AbortOnDropHandle<T> {
    /// Takes over `task`.
    pub fn new(task: JoinHandle<T>) -> Self {
        Self(task)
    }

    /// Aborts the task already now.
    pub fn abort(&self) {
        self.0.abort();
    }
}

impl<T> Drop for AbortOnDropHandle<T> {
    fn drop(&mut self) {
        self.abort();
    }
}

impl<T: 'static> Future for AbortOnDropHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx)
    }
}

/// Tasks whose end can be awaited together. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct TaskTracker(tokio_util::task::TaskTracker);

impl TaskTracker {
    /// A tracker without tasks.
    pub fn new() -> Self {
        Self::default()
    }

    /// Like [`spawn`], and tracks the task until its future is dropped.
    #[track_caller]
    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        JoinHandle::new(start(Box::pin(future), Some(self)))
    }

    /// Lets [`Self::wait`] return. Tasks can still be added.
    pub fn close(&self) {
        self.0.close();
    }

    /// Waits until the tracker is closed and has no task.
    pub async fn wait(&self) {
        self.0.wait().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn handle_returns_the_result_or_the_panic() {
        assert_eq!(spawn(async { "done" }).await.ok(), Some("done"));
        let failing: JoinHandle<()> = spawn(async { panic!("on purpose") });
        assert!(failing.await.is_err_and(|error| error.is_panic()));
    }

    #[tokio::test]
    async fn task_outlives_its_handle_unless_that_aborts_it() {
        let tasks = TaskTracker::new();
        let (kept, waiting) = oneshot::channel::<()>();
        drop(tasks.spawn(waiting));
        let (mut aborted, waiting) = oneshot::channel::<()>();
        drop(AbortOnDropHandle::new(tasks.spawn(waiting)));
        tasks.close();
        aborted.closed().await;
        assert_eq!(tasks.wait().now_or_never(), None);
        assert_eq!(kept.send(()), Ok(()));
        tasks.wait().await;
    }
}
