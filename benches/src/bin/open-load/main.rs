//! `open-load`: offers other operations as `isotherm bench meter --rates` offers events, and prints the same JSON.

mod keys;
mod redis_port;
mod tables;

use clap::{Parser, ValueEnum};
use isotherm_client::{Client, ClientOptions};
use isotherm_loadgen::{
    Interval, Links, Metering, Offer, Patience, Recipe, RequestIds, Step, Work, top_rate,
};
use isotherm_sample_events::{Ledger, Mix};
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;
use tables::{BATCH, Way, Writes};

const PATIENCE: Patience = Patience { deadline: Duration::from_secs(2), tries: 3 };

#[derive(Clone, Copy, ValueEnum)]
enum Workload {
    /// Usage events in the tables of `bench meter`, without its check
    Events,
    Puts,
    Gets,
    Transfers,
    /// SET on the Redis port
    Redis,
    /// Batches of usage events by Insert, into the table `events`
    Inserts,
    /// The same batches by TransactMany
    Batches,
    /// Puts of the rows of those events
    Rows,
}

impl Workload {
    /// Operations in flight while the top rate is measured. Cheap operations reach it only in large batches.
    fn waiting_clients(self) -> u64 {
        match self {
            Self::Events | Self::Transfers => 256,
            Self::Puts | Self::Gets | Self::Redis | Self::Rows => 2048,
            Self::Inserts | Self::Batches => 4,
        }
    }

    /// What one operation adds to the top rate.
    fn weight(self) -> f64 {
        if matches!(self, Self::Inserts | Self::Batches) { BATCH as f64 } else { 1.0 }
    }
}

#[derive(Parser)]
struct Args {
    workload: Workload,
    /// Host and port of each member of the meta service, or of each Redis port
    #[arg(long, required = true, value_delimiter = ',')]
    servers: Vec<String>,
    /// Number of connections, or of Rust clients
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
    #[arg(long)]
    rust_client: bool,
    /// Of the keys of events
    #[arg(long, default_value = "bench-meter/")]
    prefix: String,
    #[arg(
        long,
        value_name = "RATE:SECONDS",
        value_delimiter = ',',
        required_unless_present = "seconds"
    )]
    rates: Vec<Step>,
    /// Instead measure the top rate for this number of seconds
    #[arg(long, conflicts_with = "rates", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: Option<u64>,
}

impl Args {
    async fn links(&self) -> anyhow::Result<Links> {
        if self.rust_client {
            return Ok(Links::rust(&self.servers, self.clients.into(), PATIENCE.deadline).await?);
        }
        Ok(Links::grpc(&self.client()?, self.clients.into(), PATIENCE.deadline).await?)
    }

    fn client(&self) -> anyhow::Result<Client> {
        let options = ClientOptions { meta: self.servers.clone(), ..ClientOptions::default() };
        Ok(Client::connect(options)?)
    }

    async fn writes(&self, way: Way) -> anyhow::Result<Arc<dyn Work>> {
        Ok(Arc::new(Writes::new(self.links().await?, way, self.prefix.clone())))
    }

    async fn work(&self) -> anyhow::Result<Arc<dyn Work>> {
        Ok(match self.workload {
            Workload::Events => {
                let recipe = Recipe { prefix: self.prefix.clone(), is_together: false };
                Arc::new(Metering::new(
                    recipe,
                    self.links().await?,
                    Mix::DEFAULT,
                    rand::random(),
                    Ledger::default(),
                ))
            }
            Workload::Puts => Arc::new(keys::Puts(self.links().await?)),
            Workload::Gets => Arc::new(keys::Gets::of_new_rows(self.links().await?).await?),
            Workload::Transfers => Arc::new(keys::Transfers(self.links().await?)),
            Workload::Redis => Arc::new(redis_port::Sets::new(&self.servers, self.clients.into())?),
            Workload::Inserts => self.writes(Way::Insert).await?,
            Workload::Batches => {
                self.writes(Way::TransactMany(RequestIds::start(&self.client()?).await?)).await?
            }
            Workload::Rows => self.writes(Way::Put).await?,
        })
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let work = args.work().await?;
    let figures = if let Some(seconds) = args.seconds {
        let rate =
            top_rate(work, PATIENCE, args.workload.waiting_clients(), Duration::from_secs(seconds))
                .await;
        serde_json::json!({ "ops_per_s": rate * args.workload.weight() })
    } else {
        // The harness waits for the same line as from `bench meter`.
        eprintln!("sending events");
        let offer = Offer { steps: args.rates, patience: PATIENCE, report_seconds: 1 };
        let mut print = |interval: &Interval| eprintln!("{}", interval.to_json());
        offer.run(work, &Default::default(), &mut print).await.to_json()
    };
    Ok(writeln!(std::io::stdout(), "{figures}")?)
}
