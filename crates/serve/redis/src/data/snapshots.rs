//! The snapshots that the connections of a node share.
//!
//! A pipeline of random keys has few keys in each range, and a script often one. Timestamps and requests are therefore most of
//! their cost, and several readers together need no more of them than one.

use super::combiner::Combiner;
use futures::future::join_all;
use isotherm_client::Entry;
use isotherm_gateway::request::{GetMany, Now};
use isotherm_gateway::{Authorized, Gateway};
use isotherm_transport::Principal;
use isotherm_types::{Key, Timestamp};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// A reader with more rows gains little from others.
const ROWS_MAX: usize = 128;
/// Readers gather until the last read has ended, but for at most this time, and until they have [`GATHERED_ROWS`] rows. A
/// read takes that long only on a busy node, which more and smaller reads would make slower.
const GATHER_MAX: Duration = Duration::from_millis(20);
const GATHERED_ROWS: usize = 512;
/// The rows are read in runs of this many neighbours, all at the same time.
const RUN_ROWS: usize = 128;
/// Bytes of values at which a run ends. Readers whose rows it has not reached read them alone.
const RUN_BYTES: usize = 256 << 10;
/// All read alone after this time.
const TIMEOUT: Duration = Duration::from_millis(250);
/// How long readers stay apart after one had to read again, because its values are large, or its range is unavailable.
const PAUSE: Duration = Duration::from_secs(5);

/// Rows at a timestamp that was requested after their reader came.
type Snapshot = (Timestamp, Vec<Option<Entry>>);

/// The shared snapshots of a node.
#[derive(Clone)]
pub struct Snapshots(Arc<Combiner<Vec<Key>, Option<Snapshot>>>);

impl Default for Snapshots {
    fn default() -> Self {
        Self(Combiner::new(GATHER_MAX, GATHERED_ROWS))
    }
}

impl Snapshots {
    /// Reads `rows` now, whatever the rights of the caller are. `None`: it has to read them by itself, and learns of any error then.
    pub(super) async fn read(&self, gateway: &Gateway, rows: Vec<Key>) -> Option<Snapshot> {
        if !(1..=ROWS_MAX).contains(&rows.len()) || self.0.is_paused() {
            return None;
        }
        let (gateway, combiner, size) = (gateway.clone(), self.0.clone(), rows.len());
        let execute = async move |members: Vec<Vec<Key>>| {
            let read = timeout(TIMEOUT, read_all(&gateway, &members)).await;
            let read = read.ok().flatten().unwrap_or_else(|| vec![None; members.len()]);
            if read.iter().any(Option::is_none) {
                combiner.pause(PAUSE);
            }
            read
        };
        self.0.run(rows, size, execute).await?
    }
}

async fn read_all(gateway: &Gateway, members: &[Vec<Key>]) -> Option<Vec<Option<Snapshot>>> {
    let at = gateway.timestamp(Authorized::new(Now, &Principal::default()).ok()?).await.ok()?;
    let (rows, positions) = distinct(members.iter().flatten());
    let runs = join_all(rows.chunks(RUN_ROWS).map(|run| read_run(gateway, run, at))).await;
    let entry_at = |position: &usize| runs[position / RUN_ROWS].get(position % RUN_ROWS).cloned();
    let mut rest = &positions[..];
    let snapshot = |member: &Vec<Key>| {
        let own = rest.split_off(..member.len())?;
        Some((at, own.iter().map(entry_at).collect::<Option<_>>()?))
    };
    Some(members.iter().map(snapshot).collect())
}

/// The distinct `rows` in ascending order, and the position of each of `rows` among them.
fn distinct<'a>(rows: impl Iterator<Item = &'a Key>) -> (Vec<&'a Key>, Vec<usize>) {
    let mut numbered: Vec<(usize, &Key)> = rows.enumerate().collect();
    numbered.sort_unstable_by_key(|(_, row)| *row);
    let (mut sorted, mut positions) = (Vec::with_capacity(numbered.len()), vec![0; numbered.len()]);
    for (number, row) in numbered {
        if sorted.last() != Some(&row) {
            sorted.push(row);
        }
        positions[number] = sorted.len() - 1;
    }
    (sorted, positions)
}

/// The first of `rows`, up to an error or the limit of bytes.
async fn read_run(gateway: &Gateway, rows: &[&Key], at: Timestamp) -> Vec<Option<Entry>> {
    let request = GetMany { keys: rows.iter().copied().cloned().collect(), at: Some(at) };
    let (mut entries, mut bytes) = (Vec::with_capacity(rows.len()), 0);
    let Ok(request) = Authorized::new(request, &Principal::default()) else { return entries };
    let mut reader = gateway.read_rows(request);
    while bytes < RUN_BYTES
        && let Ok(Some(entry)) = reader.next().await
    {
        bytes += entry.as_ref().map_or(0, |entry| entry.value.len());
        entries.push(entry);
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_rows_are_read_once_and_keep_their_places() {
        let rows = ["c", "a", "c", "b", "a"].map(Key::from);
        let (sorted, positions) = distinct(rows.iter());
        assert_eq!(sorted, [&rows[1], &rows[3], &rows[0]]);
        assert_eq!(positions, [2, 0, 2, 1, 0]);
    }
}
