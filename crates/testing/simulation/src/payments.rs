//! Transactions that clients repeat under one request id, also after a recovery. None may be applied twice.
//!
//! Each adds 1 to three keys of its own, anywhere in the key space. The first is in its primary range, and the last expires.

use crate::operator::wait_for;
use crate::timely_reads;
use anyhow::{Context, bail, ensure};
use fastrand::Rng;
use futures::future::try_join_all;
use isotherm_client::{
    Action, Client, ClientError, ErrorKind, RequestId, Row, ScanOptions, TransactOptions,
    TransactOutcome,
};
use isotherm_types::{Key, KeyRange, Timestamp};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// Some rows expire before a fault, some during it, and some outlast the life.
const TTL_MAX_MS: [u64; 3] = [500, 15_000, 300_000];

#[derive(Debug)]
struct Payment {
    request: RequestId,
    keys: [String; 3],
    expires_at: Timestamp,
    /// The timestamp with which it was acknowledged.
    committed: Cell<Option<Timestamp>>,
    /// For each key, whether a recovery may have lost its write.
    may_lack: Cell<[bool; 3]>,
}

impl Payment {
    fn new(number: usize, since: Timestamp, rng: &mut Rng) -> Self {
        let ttl_max_ms = TTL_MAX_MS[rng.usize(..TTL_MAX_MS.len())];
        Self {
            request: RequestId { id: rng.u128(..).to_le_bytes(), since: Some(since) },
            keys: ["payer", "payee", "receipt"]
                .map(|role| format!("{}-{role}-{number}", char::from(rng.u8(b'!'..=b'~')))),
            expires_at: Timestamp::from_physical_ms(since.physical_ms() + rng.u64(1..=ttl_max_ms)),
            committed: Cell::default(),
            may_lack: Cell::default(),
        }
    }

    async fn send(&self, client: &Client) -> Result<TransactOutcome, ClientError> {
        let [payer, payee, receipt] = self.keys.clone();
        let actions = vec![
            Action::add(payer, 1),
            Action::add(payee, 1),
            Action::incr(receipt, 1).expires_at(self.expires_at),
        ];
        client.transact_with(actions, TransactOptions::default().with_request(self.request)).await
    }

    /// Fails unless `outcome` is the first one, or the same again.
    fn note(&self, outcome: &TransactOutcome) -> anyhow::Result<()> {
        let TransactOutcome::Committed { ts, .. } = outcome else {
            bail!("{self:?} ends with {outcome:?}")
        };
        let first = self.committed.replace(Some(*ts)).unwrap_or(*ts);
        // The log of a survivor can have an earlier attempt in the place of a lost commit. A second application would be later.
        let replaces_lost = *ts < first && self.may_lack.get()[0];
        ensure!(
            first == *ts || replaces_lost,
            "a retry is applied twice: {:?} at {first:?}, and then {outcome:?}",
            self.keys
        );
        Ok(())
    }

    /// Repeats it until it commits, or is refused as too old.
    async fn settle(&self, client: &Client) -> anyhow::Result<()> {
        let outcome = wait_for("the outcome of a retry", async || match self.send(client).await {
            Err(error) if error.kind == ErrorKind::Expired => Ok(None),
            ended => anyhow::Ok(Some(ended?)),
        });
        outcome.await?.map_or(Ok(()), |outcome| self.note(&outcome))
    }

    /// Compares it with all `rows` at the timestamp `at`.
    fn check(&self, rows: &BTreeMap<Key, Row>, at: Timestamp) -> anyhow::Result<()> {
        let found = self.keys.each_ref().map(|key| rows.get(key.as_bytes()));
        let committed = self.committed.get().or(found.iter().flatten().next().map(|row| row.ts));
        let has_expired = [false, false, self.expires_at <= at];
        for (position, key) in self.keys.iter().enumerate() {
            if let Some(row) = found[position] {
                // A survivor may have led while it was cut off. Then its log has an earlier attempt in the place of the lost commit.
                let is_of_commit = Some(row.ts) == committed || self.may_lack.get()[position];
                let is_once = row.value == "1" && is_of_commit;
                ensure!(is_once, "a retry is applied twice: {key:?} is {row:?}");
                ensure!(!has_expired[position], "{key:?} has outlived its deadline at {at:?}");
            } else {
                let may_lack = has_expired[position] || self.may_lack.get()[position];
                ensure!(committed.is_none() || may_lack, "{key:?} is lost at {at:?}");
            }
        }
        Ok(())
    }
}

/// All payments that have begun.
#[derive(Default)]
pub struct Payments(RefCell<Vec<Rc<Payment>>>);

impl Payments {
    /// Sends new payments and repeats earlier ones, with an average `pause`, until the future is dropped.
    pub async fn keep_paying(
        &self,
        client: &Client,
        pause: Duration,
        mut rng: Rng,
    ) -> anyhow::Result<()> {
        loop {
            if let Some(payment) = self.choose(client, &mut rng).await
                && let Ok(outcome) = payment.send(client).await
            {
                payment.note(&outcome)?;
            }
            sleep(pause.mul_f64(2.0 * rng.f64())).await;
        }
    }

    async fn choose(&self, client: &Client, rng: &mut Rng) -> Option<Rc<Payment>> {
        if rng.u8(..4) == 0 {
            return rng.choice(self.all());
        }
        let since = client.timestamp().await.ok()?;
        Some(self.begin(since, rng))
    }

    /// Sends `count` new payments at once. They may fail.
    pub async fn pay(&self, client: &Client, count: usize, rng: &mut Rng) -> anyhow::Result<()> {
        let since = client.timestamp().await?;
        let sent = (0..count).map(|_| self.begin(since, rng)).map(|payment| async move {
            payment.send(client).await.map_or(Ok(()), |outcome| payment.note(&outcome))
        });
        try_join_all(sent).await.map(drop)
    }

    fn begin(&self, since: Timestamp, rng: &mut Rng) -> Rc<Payment> {
        let mut all = self.0.borrow_mut();
        let payment = Rc::new(Payment::new(all.len(), since, rng));
        all.push(payment.clone());
        payment
    }

    /// Allows that the payments so far lack their writes in `span`, and all of them if their first key is there. Those that
    /// were acknowledged before the survivor fell behind, at `complete_until`, must stay whole.
    pub fn allow_loss(&self, span: &KeyRange, complete_until: Option<Timestamp>) {
        for payment in self.all() {
            if payment.committed.get().is_some_and(|ts| Some(ts) <= complete_until) {
                continue;
            }
            let is_hit = |position: usize| span.contains(payment.keys[position].as_bytes());
            let before = payment.may_lack.get();
            payment.may_lack.set(std::array::from_fn(|at| before[at] || is_hit(0) || is_hit(at)));
        }
    }

    /// Repeats every payment. All ranges must have a quorum.
    pub async fn repeat_all(&self, client: &Client) -> anyhow::Result<()> {
        let all = self.all();
        try_join_all(all.iter().map(|payment| payment.settle(client))).await.map(drop)
    }

    /// Checks that every payment is whole or absent, and blocks no key. The cluster must be healthy, and no client may pay.
    pub async fn check(&self, client: &Client) -> anyhow::Result<()> {
        let all = self.all();
        let (known, open): (Vec<_>, Vec<_>) =
            all.iter().partition(|payment| payment.committed.get().is_some());
        ensure!(!known.is_empty(), "no payment was acknowledged");
        let keys = open.iter().flat_map(|payment| &payment.keys);
        try_join_all(keys.map(|key| timely_reads::read(client, key))).await?;
        let (rows, at) = wait_for("a scan", async || {
            let at = client.timestamp().await?;
            let scan = client.scan(ScanOptions { at: Some(at), ..ScanOptions::default() });
            anyhow::Ok((BTreeMap::from_iter(scan.collect().await?), at))
        })
        .await?;
        all.iter().try_for_each(|one| one.check(&rows, at).with_context(|| format!("{one:?}")))
    }

    fn all(&self) -> Vec<Rc<Payment>> {
        self.0.borrow().clone()
    }
}
