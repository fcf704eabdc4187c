//! What the comparison needs of a system.

use crate::load::{self, Client, Load, Measured, Workload};
use crate::servers::Servers;
use anyhow::{Context, anyhow};
use futures::FutureExt;
use futures::future::BoxFuture;
use std::time::{Duration, Instant};

/// How long a system may refuse its first write.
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
    /// How long a step may take beyond its planned duration. It is generous, because a slow reply is a result. Steps are
    /// limited instead of requests, since a timer for each request would add to the measured load.
    const OVERRUN_MAX: Duration = Duration::from_secs(600);

    /// The name in the table, where a system can appear twice.
    fn label(&self) -> &'static str {
        Self::NAME
    }

    /// The promise that the table shows for this instance of the system.
    fn description(&self) -> &'static str {
        Self::PROMISE
    }

    fn servers(&self) -> &Servers;

    /// Connects `count` clients in the way that is usual for this system.
    fn connect(
        &self,
        count: usize,
        round: usize,
    ) -> impl Future<Output = anyhow::Result<Vec<Self::Client>>> + Send;

    /// Changes settings once the system serves, before it gets its rows.
    fn configure(&self) -> impl Future<Output = anyhow::Result<()>> + Send {
        async { Ok(()) }
    }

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
        self.description()
    }

    fn has_own_servers(&self) -> bool {
        S::HAS_OWN_SERVERS
    }

    fn supports(&self, workload: Workload) -> bool {
        System::supports(self, workload)
    }

    fn measure(&self, load: Load, round: usize) -> BoxFuture<'_, anyhow::Result<Measured>> {
        let turn = async move {
            self.prepare().await?;
            let clients = self.connect(load.clients, round).await?;
            if load.workload != Workload::Sum {
                let warm_up = Load { duration: WARM_UP, ..load };
                warm_up.run(clients.clone(), self.servers()).await?;
            }
            let measured = load.run(clients, self.servers()).await?;
            Ok(Measured { ranges: self.ranges().await?, ..measured })
        };
        within(load.duration.saturating_add(S::OVERRUN_MAX), turn).boxed()
    }
}

/// Waits until `system` serves, and writes the rows.
pub async fn start<S: System>(system: S) -> anyhow::Result<Box<dyn AnySystem>> {
    let client =
        within(S::OVERRUN_MAX, first_write(&system)).await.context("wait for the first write")?;
    within(S::OVERRUN_MAX, system.configure()).await.context("change the settings")?;
    within(S::OVERRUN_MAX, load::fill(client)).await.context("write the rows")?;
    Ok(Box::new(system))
}

/// Repeats a write until it succeeds, and returns the client that made it.
async fn first_write<S: System>(system: &S) -> anyhow::Result<S::Client> {
    let deadline = Instant::now() + START_MAX;
    loop {
        let attempt = async {
            let mut clients = system.connect(1, 0).await?;
            let mut client = clients.pop().context("no client")?;
            client.put(&load::key(0), b"0").await.map(|()| client)
        };
        match attempt.await {
            Ok(client) => return Ok(client),
            Err(error) if Instant::now() > deadline => return Err(error),
            Err(_) => system.servers().check()?,
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn within<T>(
    limit: Duration,
    step: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    tokio::time::timeout(limit, step).await.map_err(|_elapsed| {
        anyhow!("not finished after {limit:?}; check for a hung server or an overloaded machine")
    })?
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use std::future::pending;

    /// A system without processes, which answers at most single puts.
    struct Hung {
        servers: Servers,
        client: HungClient,
    }

    #[derive(Clone)]
    struct HungClient {
        answers_puts: bool,
    }

    fn hung(client: HungClient) -> Hung {
        Hung { servers: Servers::new(&std::env::temp_dir()), client }
    }

    impl System for Hung {
        type Client = HungClient;
        const NAME: &'static str = "hung";
        const PROMISE: &'static str = "";
        const OVERRUN_MAX: Duration = Duration::from_millis(50);

        fn servers(&self) -> &Servers {
            &self.servers
        }

        async fn connect(&self, count: usize, _round: usize) -> anyhow::Result<Vec<HungClient>> {
            Ok(vec![self.client.clone(); count])
        }
    }

    impl Client for HungClient {
        async fn put(&mut self, _key: &str, _value: &[u8]) -> anyhow::Result<()> {
            if self.answers_puts { Ok(()) } else { pending().await }
        }

        async fn get(&mut self, _key: &str) -> anyhow::Result<bool> {
            pending().await
        }

        async fn put_all(&mut self, _rows: Vec<(String, String)>) -> anyhow::Result<()> {
            pending().await
        }
    }

    async fn error_of<T>(step: impl Future<Output = anyhow::Result<T>>) -> String {
        let ended = tokio::time::timeout(Duration::from_secs(10), step).await.unwrap();
        format!("{:#}", ended.err().unwrap())
    }

    #[tokio::test]
    async fn a_first_write_without_a_reply_fails_the_start() {
        let error = error_of(start(hung(HungClient { answers_puts: false }))).await;
        assert!(error.starts_with("wait for the first write: not finished after 50ms"), "{error}");
    }

    #[tokio::test]
    async fn rows_without_a_reply_fail_the_start() {
        let error = error_of(start(hung(HungClient { answers_puts: true }))).await;
        assert!(error.starts_with("write the rows: not finished after 50ms"), "{error}");
    }

    #[tokio::test]
    async fn a_turn_without_replies_fails_after_its_duration_and_the_overrun() {
        let load = Load { workload: Workload::Get, clients: 2, duration: Duration::from_secs(1) };
        let error = error_of(hung(HungClient { answers_puts: true }).measure(load, 0)).await;
        assert!(error.starts_with("not finished after 1.05s"), "{error}");
    }
}
