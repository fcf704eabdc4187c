//! A further host for clients. The network knows a connection by the host whose task has opened it.

use crate::network::HostId;
use crate::world::World;
use anyhow::{Context, ensure};
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::sync::{mpsc, oneshot};

type Job = LocalBoxFuture<'static, ()>;

/// Runs jobs on its host, one after the other.
pub struct ClientHost(mpsc::Sender<Job>);

impl ClientHost {
    /// Adds the host `id` to `world`.
    pub fn add(world: &mut World, id: HostId) -> anyhow::Result<Self> {
        let (sender, mut jobs) = mpsc::channel::<Job>(1);
        world.add_clients(id, async move {
            while let Some(job) = jobs.recv().await {
                job.await;
            }
        })?;
        Ok(Self(sender))
    }

    /// The output of `work`, which runs there.
    pub async fn run<T: 'static>(
        &self,
        work: impl Future<Output = T> + 'static,
    ) -> anyhow::Result<T> {
        let (done, output) = oneshot::channel();
        let job = async move {
            // The receiver is gone if the life has failed meanwhile.
            let _ = done.send(work.await);
        };
        let is_sent = self.0.send(job.boxed_local()).await.is_ok();
        ensure!(is_sent, "a host of clients has ended");
        output.await.context("a client has panicked")
    }
}
