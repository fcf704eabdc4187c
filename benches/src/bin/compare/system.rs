//! What the comparison needs of a system.

use crate::load::{self, Client, Load, Measured, Workload};
use crate::servers::Servers;
use anyhow::Context;
use futures::FutureExt;
use futures::future::BoxFuture;
use std::time::{Duration, Instant};

/// How long a system may take until it serves its first write.
const START_MAX: Duration = Duration::from_secs(60);
/// Load before a run, which is not measured: ranges hibernate while other systems have their turn.
pub const WARM_UP: Duration = Duration::from_millis(300);

/// A running system.
pub trait System: Send + Sync + 'static {
    type Client: Client;
    const NAME: &'static str;
    /// Where an acknowledged write is, and what else a reader of the table must know.
    const PROMISE: &'static str;
    /// `false` for a second way into the servers of another system.
    const HAS_OWN_SERVERS: bool = true;

    /// The name in the table, where a system can appear twice.
    fn label(&self) -> &'static str {
        Self::NAME
    }

    /// The promise of the installed version.
    fn promise(&self) -> &'static str {
        Self::PROMISE
    }

    fn servers(&self) -> &Servers;

    /// Connects `count` clients in the way that is usual for this system.
    fn connect(
        &self,
        count: usize,
        round: usize,
    ) -> impl Future<Output = anyhow::Result<Vec<Self::Client>>> + Send;

    /// Removes effects of earlier loads that would slow down the next run.
    fn prepare(&self) -> impl Future<Output = anyhow::Result<()>> + Send {
        async { Ok(()) }
    }

    /// The current number of ranges, on which the rate of writes depends.
    fn ranges(&self) -> impl Future<Output = anyhow::Result<Option<usize>>> + Send {
        async { Ok(None) }
    }

    fn supports(&self, workload: Workload) -> bool {
        workload != Workload::Sum
    }
}

/// A system, whatever its clients are.
pub trait AnySystem {
    fn name(&self) -> &'static str;
    fn promise(&self) -> &'static str;
    fn has_own_servers(&self) -> bool;
    fn supports(&self, workload: Workload) -> bool;
    fn measure(&self, load: Load, round: usize) -> BoxFuture<'_, anyhow::Result<Measured>>;
}

impl<S: System> AnySystem for S {
    fn name(&self) -> &'static str {
        self.label()
    }

    fn promise(&self) -> &'static str {
        System::promise(self)
    }

    fn has_own_servers(&self) -> bool {
        S::HAS_OWN_SERVERS
    }

    fn supports(&self, workload: Workload) -> bool {
        System::supports(self, workload)
    }

    fn measure(&self, load: Load, round: usize) -> BoxFuture<'_, anyhow::Result<Measured>> {
        async move {
            self.prepare().await?;
            let clients = self.connect(load.clients, round).await?;
            if load.workload != Workload::Sum {
                let warm_up = Load { duration: WARM_UP, ..load };
                warm_up.run(clients.clone(), self.servers()).await?;
            }
            let measured = load.run(clients, self.servers()).await?;
            Ok(Measured { ranges: self.ranges().await?, ..measured })
        }
        .boxed()
    }
}

/// Waits until `system` serves, and writes the rows.
pub async fn start<S: System>(system: S) -> anyhow::Result<Box<dyn AnySystem>> {
    let deadline = Instant::now() + START_MAX;
    let client = loop {
        let attempt = async {
            let mut clients = system.connect(1, 0).await?;
            let mut client = clients.pop().context("no client")?;
            client.put(&load::key(0), b"0").await.map(|()| client)
        };
        match attempt.await {
            Ok(client) => break client,
            Err(error) if Instant::now() > deadline => return Err(error),
            Err(_) => system.servers().check()?,
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    };
    load::fill(client).await.context("write the rows")?;
    Ok(Box::new(system))
}
