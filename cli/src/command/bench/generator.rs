//! Runs loads.

use super::keys::Keys;
use super::progress::progress;
use super::recorder::{Recorder, Recorders};
use super::schedule::Schedule;
use super::unary::Unary;
use super::{load, other_rows};
use crate::args::{Global, LoadOptions, Workload};
use crate::command::signals::stop_signal;
use crate::command::{client, separate_client};
use crate::failure::{Failure, INTERRUPTED};
use isotherm_client::Client;
use isotherm_telemetry::raise_file_limit;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// A workload, with its rate and options.
#[derive(Debug, Clone)]
pub struct Load {
    pub workload: Workload,
    /// Operations per second that are started; `None`: each client starts its next operation when the previous one has
    /// ended.
    pub rate: Option<f64>,
    pub options: LoadOptions,
}

/// What was measured.
pub struct Measurement {
    pub recorder: Recorder,
    /// Duration without the warm-up.
    pub elapsed: Duration,
    /// Number of operations in each second.
    pub timeline: Vec<u64>,
}

impl Measurement {
    /// Operations per second.
    pub fn rate(&self) -> f64 {
        self.recorder.responses.len() as f64 / self.elapsed.as_secs_f64()
    }
}

/// Runs loads on a cluster.
pub struct Generator {
    pub client: Client,
    /// One for each of `--clients`. Without `--separate-clients` all are clones of `client`.
    clients: Vec<Client>,
    unary: Option<Arc<Unary>>,
    keys: Arc<Keys>,
    stop: CancellationToken,
}

impl Generator {
    /// Connects to the cluster, and writes the keys that `load` needs.
    pub async fn new(global: &Global, load: &Load) -> Result<Self, Failure> {
        let Load { workload, options, .. } = load;
        let (client, stop) = (client(global)?, stop_signal()?);
        other_rows::refuse(global, &client, *workload, options).await?;
        let clients = if options.separate_clients {
            // Each client has connections to the meta service and to the nodes, and the usual limit is 1,024 files.
            raise_file_limit();
            let separate = (0..options.clients).map(|_| separate_client(global));
            separate.collect::<Result<Vec<_>, _>>()?
        } else {
            vec![client.clone(); options.clients]
        };
        let unary = match options.unary {
            true => Some(Arc::new(Unary::for_workload(&client, *workload).await?)),
            false => None,
        };
        let keys = Arc::new(Keys::new(*workload, options));
        if let Some(pieces) = options.presplit {
            load::presplit(&client, &keys, pieces).await?;
        }
        let needs_rows =
            !matches!(workload, Workload::Put | Workload::Incr | Workload::Cas | Workload::Append);
        if needs_rows && !options.no_load {
            load::fill(&client, &keys, *workload, options.value_size, &stop).await?;
        }
        Ok(Self { client, clients, unary, keys, stop })
    }

    /// Runs a load to its end, or until the command is interrupted.
    pub async fn run(&self, load: Load) -> Measurement {
        let options = &load.options;
        let started = Instant::now() + Duration::from_secs(options.warm_up);
        let deadline = started + Duration::from_secs(options.seconds);
        let shared = Arc::new(Shared {
            load,
            unary: self.unary.clone(),
            keys: self.keys.clone(),
            recorders: Recorders::new(),
            done: AtomicU64::new(0),
            stop: self.stop.clone(),
            started,
            deadline,
        });
        let clients = self.clients.iter().cloned().enumerate();
        let mut tasks: JoinSet<()> =
            clients.map(|(number, client)| shared.clone().run_client(number, client)).collect();
        let timeline = progress(&shared.done, started, deadline, &self.stop).await;
        while tasks.join_next().await.is_some() {}
        let elapsed = Instant::now().saturating_duration_since(started);
        Measurement { recorder: shared.recorders.total(), elapsed, timeline }
    }

    /// Fails if the command was interrupted.
    pub fn check_interruption(&self, measured: &Measurement, load: &Load) -> Result<(), Failure> {
        if !self.stop.is_cancelled() {
            return Ok(());
        }
        let (elapsed, seconds) = (measured.elapsed.as_secs_f64(), load.options.seconds);
        Err(Failure::new(INTERRUPTED, format!("interrupted after {elapsed:.1} of {seconds} s")))
    }
}

/// What the clients of a load share.
struct Shared {
    load: Load,
    unary: Option<Arc<Unary>>,
    keys: Arc<Keys>,
    recorders: Recorders,
    /// Number of measured operations that have ended.
    done: AtomicU64,
    stop: CancellationToken,
    /// End of the warm-up.
    started: Instant,
    deadline: Instant,
}

impl Shared {
    /// Performs the operations of one client, one after the other.
    async fn run_client(self: Arc<Self>, number: usize, client: Client) {
        let Load { workload, rate, options } = &self.load;
        let mut rng = SmallRng::seed_from_u64(options.seed ^ ((number as u64 + 1) << 32));
        let mut schedule = Schedule::new(*rate, options.clients, number, self.deadline);
        while let Some(start) = schedule.wait(&self.stop).await {
            let kind = load::pick(*workload, options.read_percent, &mut rng);
            let key = match kind {
                load::LoadKind::Insert => self.keys.insert(),
                _ => self.keys.pick(&mut rng),
            };
            let value = match kind.needs_value() {
                true => load::value(options, &mut rng),
                false => bytes::Bytes::new(),
            };
            let outcome = match &self.unary {
                Some(unary) => Box::pin(unary.execute(number, kind, key, value)).await,
                None => load::execute(&client, kind, key, value, options).await,
            };
            if start.scheduled >= self.started {
                self.recorders.with(number, |recorder| start.record(recorder, outcome));
                self.done.fetch_add(1, Ordering::Relaxed);
            }
        }
        self.recorders.with(number, |recorder| recorder.never_begun += schedule.never_begun());
    }
}
