//! Commits a block as one transaction, with a guard for each row that it has changed or read by its key.

use super::block::Block;
use super::call::{Attempts, Setback, has_same_rows, with_note};
use super::draft::setback_of;
use super::options::Progress;
use crate::error::GatewayError;
use crate::execute::Gateway;
use futures::future::BoxFuture;
use isotherm_client::ErrorKind;
use isotherm_table_writer::{Commit, ReadGuard, RowChange};
use isotherm_transport::Principal;
use isotherm_types::{Key, Timestamp, fault};
use std::collections::BTreeMap;

fn changed(key: &Key, is_written: bool) -> Setback {
    Setback::Conflict { key: key.clone(), is_written }
}

impl Gateway {
    /// Commits a block, and returns its timestamp unless it has written nothing.
    pub fn commit<'a>(
        &'a self,
        block: Block,
        sender: &'a Principal,
    ) -> BoxFuture<'a, Result<Option<Timestamp>, GatewayError>> {
        Box::pin(async move {
            let outcome = self.commit_block(&block, &Progress::new(), sender).await;
            outcome.map_err(|setback| block.failure(setback))
        })
    }

    pub(super) async fn commit_block(
        &self,
        block: &Block,
        progress: &Progress,
        sender: &Principal,
    ) -> Result<Option<Timestamp>, Setback> {
        if !block.has_writes() {
            return Ok(None);
        }
        block.check_scans(true)?;
        let mut commit = Commit { guards: self.guards_of_reads(block).await?, ..Commit::default() };
        for row in block.rows.values() {
            match &row.change {
                RowChange { key, old: None, new: None, .. } => {
                    commit.guards.push(ReadGuard { key: key.clone(), written_at: None });
                }
                change => commit.changes.push(change.clone()),
            }
        }
        let made_by =
            block.rows.values().map(|own| ((&*own.change.table, own.tables.digest()), &own.tables));
        let (made_by, mut attempts) = (BTreeMap::from_iter(made_by), Attempts::new(self));
        loop {
            let tables = self.tables_for_writes().await?;
            if !made_by.iter().all(|((name, _), old)| has_same_rows(name, old, &tables)) {
                return Err(Setback::Outdated);
            }
            let refusal = match self.send_commit((&*tables, &commit), progress, sender).await? {
                Ok(at) => return Ok(Some(at)),
                Err(refusal) => refusal,
            };
            let row = refusal.change().and_then(|at| block.rows.get(&commit.changes[at].key));
            match setback_of(&refusal, row, &tables, &commit) {
                Setback::Outdated => attempts.again(self, Setback::Outdated).await?,
                setback => return Err(setback),
            }
        }
    }

    /// The guards of the rows that a block has only read. A query does not tell their versions, but a row whose last write is
    /// no later than the read still has the one that was read. The sender was authorized for those reads.
    async fn guards_of_reads(&self, block: &Block) -> Result<Vec<ReadGuard>, Setback> {
        if fault!(BlockReadsNotGuarded) {
            return Ok(Vec::new());
        }
        let mut only_read = Vec::new();
        for (key, at) in &block.reads {
            match block.rows.get(key).map(|own| &own.change.old) {
                Some(Some(old)) if old.written_at > *at => return Err(changed(key, true)),
                Some(_) => {}
                None => only_read.push((key, *at)),
            }
        }
        let (mut guards, mut absent) = (Vec::new(), BTreeMap::<Timestamp, Vec<Key>>::new());
        let ahead = Some(self.pools.reads.large());
        let keys = only_read.iter().map(|(key, _)| Key::clone(key)).collect();
        let mut newest = self.client.read_rows(keys, None, ahead);
        for (key, at) in only_read {
            let written_at = newest.next().await?.flatten().map(|own| own.ts);
            match written_at {
                Some(later) if later > at => return Err(changed(key, false)),
                Some(_) => {}
                None => absent.entry(at).or_default().push(key.clone()),
            }
            guards.push(ReadGuard { key: key.clone(), written_at });
        }
        for (at, keys) in absent {
            let mut then = self.client.read_rows(keys.clone(), Some(at), ahead);
            for key in &keys {
                match then.next().await {
                    Ok(Some(Some(_))) => return Err(changed(key, false)),
                    // A driver can keep a block open for days before it writes.
                    Err(error)
                        if error.kind == ErrorKind::SnapshotTooOld && !block.keeps_snapshot() =>
                    {
                        break;
                    }
                    outcome => drop(outcome?),
                }
            }
        }
        Ok(guards)
    }
}

impl Block {
    /// The error with which the block ends.
    pub(super) fn failure(&self, setback: Setback) -> GatewayError {
        let note = "its changes of declarations have taken effect, and stay";
        with_note(setback.into(), self.what_stays(0).map(|_| note.to_owned()))
    }
}
