//! Lives in which writers of every kind run beside new constraints, counters and bounds (ADR 0078, ADR 0079).
//!
//! | file | what |
//! |---|---|
//! | `schema.rs` | the tables, and what the clients know to be in force |
//! | `definer.rs` | changes the declarations, each time beside a cut link |
//! | `writers.rs` | plain writes, statements, batches, and writes that stale declarations have lowered |
//! | `audit.rs` | compares snapshots with the declarations, without the code that enforces them |

mod audit;
mod definer;
mod schema;
mod writers;

use crate::changes::Changes;
use crate::event_limit::EventLimit;
use crate::faults::Faults;
use crate::leaders::Leaders;
use crate::life::{uses_leases, wait_for_ranges};
use crate::network::HostId;
use crate::operator::wait_for;
use crate::planned::Planned;
use crate::world::{Control, FIRST_NODE};
use anyhow::{Context, ensure};
use definer::Definer;
use fastrand::Rng;
use futures::FutureExt;
use futures::future::try_join_all;
use isotherm_client::Client;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_jepsen::lives::Summary;
use schema::Shared;
use std::rc::Rc;
use std::time::Duration;
use writers::{Writer, WriterKind};

const NODES: u8 = 4;
/// Number of faults of a life, and of changes of its ranges.
const EVENTS: usize = 2;
/// A counter over all customers, and most transactions, then span ranges.
const SPLITS: [&str; 3] = ["events/", "events/c1/", "events/c2/e3"];

/// Runs a life. An error is a fault of the store, or of the simulation.
pub fn live(seed: u64) -> anyhow::Result<Summary> {
    let (metas, shared) = (if seed.is_multiple_of(3) { 3 } else { 1 }, Rc::<Shared>::default());
    let life = Planned { seed, name: "tables".to_owned(), workload: "tables", metas, nodes: NODES };
    let own = shared.clone();
    let mut summary = life.live(move |control, addresses, rng| {
        let hosts = [(1..=metas).collect(), (FIRST_NODE..FIRST_NODE + NODES).collect()];
        Scenario { addresses, hosts, control, rng, shared: own, uses_leases: uses_leases(seed) }
            .run()
    })?;
    summary.events.extend(shared.counts.take());
    Ok(summary)
}

struct Scenario {
    /// Addresses of the meta service.
    addresses: Vec<String>,
    /// Members of the meta service, and nodes.
    hosts: [Vec<HostId>; 2],
    control: Control,
    rng: Rng,
    shared: Rc<Shared>,
    uses_leases: bool,
}

impl Scenario {
    /// Returns the number of acknowledged writes.
    async fn run(mut self) -> anyhow::Result<usize> {
        let (client, shared) = (self.client(Timeouts::Long)?, self.shared.clone());
        self.start(&client).await.context("at the start")?;
        let (short, mut writers) = (self.client(Timeouts::Short)?, Vec::new());
        for (number, kind) in WriterKind::ALL.into_iter().enumerate() {
            let client = if number % 3 == 0 { short.clone() } else { client.clone() };
            writers.push(
                Writer::new(kind, client, self.rng.fork(), shared.clone()).run().boxed_local(),
            );
        }
        let definer = Definer {
            client: client.clone(),
            hosts: self.hosts.clone(),
            control: self.control.clone(),
            rng: self.rng.fork(),
            shared: shared.clone(),
        };
        let disturbed = async {
            tokio::try_join!(definer.run().boxed_local(), self.disturb(&client).boxed_local())?;
            shared.stop.cancel();
            anyhow::Ok(())
        };
        let audits = audit::repeatedly(&client, &shared).boxed_local();
        tokio::try_join!(disturbed, try_join_all(writers), audits)?;
        audit::finally(&client, &shared).await?;
        let writes = shared.count_of(schema::WRITTEN);
        ensure!(writes > 0, "no write has succeeded");
        Ok(writes as usize)
    }

    fn client(&self, timeouts: Timeouts) -> anyhow::Result<Client> {
        Ok(ClusterTarget::connect(&self.addresses, timeouts)?.client().clone())
    }

    async fn start(&self, client: &Client) -> anyhow::Result<()> {
        wait_for_ranges(client, 2).await?;
        // A new cluster raises its version a moment after its start.
        for statement in schema::definitions() {
            wait_for(&statement, async || {
                anyhow::Ok(client.execute_sql(statement.as_str()).await?)
            })
            .await?;
        }
        for key in SPLITS {
            wait_for("a split", async || anyhow::Ok(client.admin().split(key).await?)).await?;
        }
        if self.uses_leases {
            client.admin().set_setting("read.confirm", "lease").await?;
        }
        Ok(())
    }

    async fn disturb(&mut self, client: &Client) -> anyhow::Result<()> {
        let faults = Faults {
            hosts: self.hosts.clone(),
            leaders: Leaders::new(client.clone()),
            control: self.control.clone(),
            rng: self.rng.fork(),
            limit: EventLimit::new(None),
            stops_clocks: !self.uses_leases,
        };
        let changes = Changes {
            client: client.clone(),
            rng: self.rng.fork(),
            limit: EventLimit::new(None),
            control: self.control.clone(),
            // The delays of a typical life. They only decide when a change is interrupted.
            delay_max: Duration::from_millis(5),
            work_max: Duration::from_millis(20),
        };
        let (mut counts, changes) = tokio::join!(faults.run_some(EVENTS), changes.run_some(EVENTS));
        counts.extend(changes?);
        self.shared.counts.borrow_mut().extend(counts);
        Ok(())
    }
}
