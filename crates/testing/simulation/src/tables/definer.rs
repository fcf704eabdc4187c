//! Changes the declarations. A cut link holds up some writes meanwhile, so that they are checked before a change and arrive after it.

use super::audit;
use super::schema::{Bound, Counter, Shared, row};
use crate::network::HostId;
use crate::operator::wait_for;
use crate::world::{Control, Event};
use anyhow::bail;
use fastrand::Rng;
use isotherm_client::{Action, Client, ClientError, RequestId, Timestamp, TransactOptions, Write};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// Number of counters in a life. The last one stays.
const ROUNDS: u32 = 2;
/// Longest cut. After a longer one, the requests that it has held up would have been given up.
const CUT_MAX_MS: u64 = 1_500;
/// Time in which writers run into the cut.
const LEAD: Duration = Duration::from_millis(150);
/// Time in which writers work under a declaration.
const DWELL: Duration = Duration::from_millis(500);

/// Plain writes of events with a request id, which a counter would refuse if they were new.
struct Repeated {
    request: RequestId,
    keys: &'static [&'static str],
}

impl Repeated {
    /// A write, a transaction within a range, and one over two.
    const KEYS: [&[&str]; 3] =
        [&["events/c0/r"], &["events/c1/r", "events/c1/s"], &["events/c0/s", "events/c2/r"]];

    async fn send(&self, client: &Client) -> Result<(), ClientError> {
        if let [key] = self.keys {
            return client.write_as(Write::put(*key, row(1)), Some(self.request)).await.map(drop);
        }
        let actions = self.keys.iter().map(|key| Action::put(*key, row(1))).collect();
        let options = TransactOptions::default().with_request(self.request);
        client.transact_with(actions, options).await.map(drop)
    }
}

pub struct Definer {
    pub client: Client,
    /// Members of the meta service, and nodes.
    pub hosts: [Vec<HostId>; 2],
    pub control: Control,
    pub rng: Rng,
    pub shared: Rc<Shared>,
}

impl Definer {
    /// Every statement names something new, so that a late attempt of an earlier one changes nothing that is audited.
    pub async fn run(mut self) -> anyhow::Result<()> {
        for round in 1..=ROUNDS {
            let counter = self.create_counter(round).await?;
            match self.rng.u8(..3) {
                0 => self
                    .define(&format!(
                        "ALTER TABLE events ADD COLUMN IF NOT EXISTS note{round} text"
                    ))
                    .await
                    .map(drop)?,
                1 if counter.is_by_customer => self.change_bound(&counter).await?,
                _ => self.constrain(round).await?,
            }
            if round < ROUNDS {
                audit::finally(&self.client, &self.shared).await?;
                *self.shared.in_force.borrow_mut() = Default::default();
                self.define(&format!("DROP COUNTER IF EXISTS {}", counter.name)).await?;
            }
        }
        Ok(())
    }

    async fn create_counter(&mut self, round: u32) -> anyhow::Result<Counter> {
        let applied = self.write_with_ids().await;
        let counter =
            Counter { name: format!("used{round}"), is_by_customer: self.rng.u8(..4) > 0 };
        let rest = if counter.is_by_customer {
            "(customer) SUM (units) MAX quotas.units"
        } else {
            "() SUM (units)"
        };
        self.shared.in_force.borrow_mut().counter = None;
        let since = self
            .define(&format!("CREATE COUNTER IF NOT EXISTS {} ON events {rest}", counter.name))
            .await?;
        self.shared.in_force.borrow_mut().counter = Some(counter.clone());
        self.shared.in_force.borrow_mut().bound =
            counter.is_by_customer.then_some((since, Bound::Quota));
        for write in applied {
            match write.send(&self.client).await {
                Err(error) if error.violation().is_some() => {
                    bail!("a retry of an applied write is refused: {error}")
                }
                Err(_) => {}
                Ok(()) => self.shared.count("retry across a change"),
            }
        }
        sleep(DWELL).await;
        Ok(counter)
    }

    /// Returns the writes that were acknowledged.
    async fn write_with_ids(&mut self) -> Vec<Repeated> {
        let mut applied = Vec::new();
        let Ok(since) = self.client.timestamp().await else { return applied };
        for keys in Repeated::KEYS {
            let request = RequestId { id: self.rng.u128(..).to_be_bytes(), since: Some(since) };
            let write = Repeated { request, keys };
            if write.send(&self.client).await.is_ok() {
                applied.push(write);
            }
        }
        applied
    }

    async fn change_bound(&mut self, counter: &Counter) -> anyhow::Result<()> {
        let limit = self.rng.i64(5..30);
        self.shared.in_force.borrow_mut().bound = None;
        let since =
            self.define(&format!("ALTER COUNTER {} SUM (units) MAX {limit}", counter.name)).await?;
        self.shared.in_force.borrow_mut().bound = Some((since, Bound::Constant(limit)));
        sleep(DWELL).await;
        Ok(())
    }

    /// Tries once, because the writers store rows that break the constraint.
    async fn constrain(&mut self, round: u32) -> anyhow::Result<()> {
        let add = format!("ALTER TABLE checked ADD CONSTRAINT positive{round} CHECK (units >= 0)");
        let (client, shared) = (self.client.clone(), self.shared.clone());
        let added = self.beside_a_cut(async {
            client.execute_sql("DELETE FROM checked WHERE units < 0").await?;
            client.execute_sql(add.as_str()).await?;
            client.timestamp().await
        });
        if let Ok(since) = added.await {
            shared.count("new constraint");
            shared.in_force.borrow_mut().constraint = Some(since);
            sleep(DWELL).await;
            audit::constraint(&client, &shared).await?;
            shared.in_force.borrow_mut().constraint = None;
            self.define(&format!("ALTER TABLE checked DROP CONSTRAINT IF EXISTS positive{round}"))
                .await?;
        }
        Ok(())
    }

    /// Repeats `statement` until it succeeds. Returns a later timestamp.
    async fn define(&mut self, statement: &str) -> anyhow::Result<Timestamp> {
        let client = self.client.clone();
        let defined = wait_for(statement, async || {
            client.execute_sql(statement).await?;
            anyhow::Ok(client.timestamp().await?)
        });
        let since = self.beside_a_cut(defined).await?;
        self.shared.count(&Vec::from_iter(statement.split(' ').take(2)).join(" ").to_lowercase());
        Ok(since)
    }

    /// Runs `work` while a node is cut off from the meta service, or from another node.
    async fn beside_a_cut<T>(&mut self, work: impl Future<Output = T>) -> T {
        let [metas, mut nodes] = self.hosts.clone();
        self.rng.shuffle(&mut nodes);
        let others = if self.rng.bool() { metas } else { vec![nodes[1]] };
        let duration = Duration::from_millis(self.rng.u64(300..=CUT_MAX_MS));
        let cut = async {
            self.control.send(Event::isolate(nodes[0], others));
            sleep(duration).await;
            self.control.send(Event::Cut(BTreeSet::new()));
        };
        let work = async {
            sleep(LEAD).await;
            work.await
        };
        tokio::join!(cut, work).1
    }
}
