//! Hints for the choice of a leader: which replicas have stored columns, and whether queries depend on them.

use isotherm_columns::Want;
use isotherm_plan::batch::Field;
use isotherm_proto::internal::ColumnState;
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, ReplicaId, Timestamp};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Fewer rows in columns are scanned again in some tens of milliseconds.
pub const MANY_COLUMN_ROWS: usize = 20_000;
/// Rounds after which the wanted columns are announced again, because a restart forgets them and a short disk drops chunks.
const REPEAT_ROUNDS: u32 = 30;
/// Rounds after which they are announced again to a replica that has not answered.
const RETRY_ROUNDS: u32 = 2;
/// A query counts for as long as it would keep columns in memory.
const RECENT: Duration = Duration::from_secs(15 * 60);
/// Most concurrent queries whose slices are added up.
const QUERIES_MAX: usize = 16;

/// What a leader has told the members of its range, itself included, and what they have answered.
#[derive(Default)]
pub struct ColumnPeers(Mutex<Told>);

#[derive(Default)]
struct Told {
    term: u64,
    wants: Vec<Want>,
    peers: BTreeMap<ReplicaId, Peer>,
}

#[derive(Default)]
struct Peer {
    state: Option<ColumnState>,
    /// Until it is told again.
    rounds_left: u32,
    awaited_since: Option<Instant>,
}

impl ColumnPeers {
    pub fn forget(&self) {
        *self.0.lock() = Told::default();
    }

    /// Other wants or another term make all members due. Their answers count until the next ones arrive.
    pub fn begin_round(&self, term: u64, wants: &[Want], range: &RangeDescriptor) {
        let told = &mut *self.0.lock();
        let has_changed = told.term != term || told.wants != wants;
        if has_changed {
            (told.term, told.wants) = (term, wants.to_vec());
        }
        told.peers.retain(|id, peer| {
            peer.rounds_left = if has_changed { 0 } else { peer.rounds_left.saturating_sub(1) };
            range.replica(*id).is_some()
        });
    }

    /// Whether a member is due. If so, it counts as told.
    pub fn take_if_due(&self, id: ReplicaId) -> bool {
        let mut told = self.0.lock();
        let peer = told.peers.entry(id).or_default();
        let is_due = peer.rounds_left == 0;
        if is_due {
            peer.rounds_left = REPEAT_ROUNDS;
        }
        is_due
    }

    /// Notes an answer, or that there was none.
    pub fn note(&self, id: ReplicaId, state: Option<ColumnState>) {
        if let Some(peer) = self.0.lock().peers.get_mut(&id) {
            peer.state = state;
            // The wants may have changed during the call.
            peer.rounds_left = peer.rounds_left.min(match state {
                Some(ColumnState::Storing) => 1,
                Some(ColumnState::Stored | ColumnState::Unable) => REPEAT_ROUNDS,
                None => RETRY_ROUNDS,
            });
        }
    }

    pub fn is(&self, id: ReplicaId, state: ColumnState) -> bool {
        self.0.lock().peers.get(&id).is_some_and(|peer| peer.state == Some(state))
    }

    /// The nodes whose last answer was `state`.
    pub fn nodes(&self, range: &RangeDescriptor, state: ColumnState) -> Vec<NodeId> {
        range.replicas.iter().filter(|of| self.is(of.id, state)).map(|of| of.node).collect()
    }

    /// Whether a member may have its columns soon, and the first such question is less than `patience` ago.
    pub fn awaits(&self, id: ReplicaId, patience: Duration) -> bool {
        let mut told = self.0.lock();
        if told.wants.is_empty() {
            return false;
        }
        let peer = told.peers.entry(id).or_default();
        matches!(peer.state, None | Some(ColumnState::Storing))
            && peer.awaited_since.get_or_insert_with(Instant::now).elapsed() < patience
    }
}

type Joined = Vec<(KeyRange, Arc<[Field]>)>;

/// The [joined](Want::join) wants of a replica that were all on disk at the last check.
#[derive(Default)]
pub struct CoveredColumns(Mutex<Joined>);

impl CoveredColumns {
    pub fn set(&self, covered: Joined) {
        *self.0.lock() = covered;
    }

    /// The spans by which `wants` have grown since. `None` if one has a new field, or wholly new rows.
    pub fn growth(&self, wants: &[Want]) -> Option<Vec<KeyRange>> {
        let (covered, mut grown) = (self.0.lock(), Vec::new());
        for (span, fields) in Want::join(wants) {
            let mut rest = Some(span.clone());
            for (part, has) in covered.iter() {
                let Some(open) = rest.clone() else { break };
                if part.overlaps(&open) && fields.iter().all(|field| has.contains(field)) {
                    if open.start() < part.start() {
                        grown.push(KeyRange::new(open.start().clone(), part.start().clone()).ok()?);
                    }
                    rest = open.beyond(part);
                }
            }
            if rest == Some(span) {
                return None;
            }
            grown.extend(rest);
        }
        Some(grown)
    }
}

/// Notices queries that read many rows from stored columns, which may leave nothing in memory.
#[derive(Default)]
pub struct DiskReads(Mutex<Reads>);

#[derive(Default)]
struct Reads {
    /// By the timestamp of their query, so that a small query does not become large by repetition.
    rows: BTreeMap<Timestamp, u64>,
    many_at: Option<Instant>,
}

impl DiskReads {
    pub fn note_slice(&self, at: Timestamp, rows: u64) {
        if rows == 0 {
            return;
        }
        let reads = &mut *self.0.lock();
        let sum = reads.rows.remove(&at).unwrap_or(0) + rows;
        if sum >= MANY_COLUMN_ROWS as u64 {
            reads.many_at = Some(Instant::now());
        }
        if reads.rows.len() >= QUERIES_MAX {
            reads.rows.pop_first();
        }
        reads.rows.insert(at, sum);
    }

    pub fn were_many_lately(&self) -> bool {
        self.0.lock().many_at.is_some_and(|at| at.elapsed() < RECENT)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use isotherm_types::RangeId;

    fn want(start: &'static str, end: &'static str) -> Want {
        let span = KeyRange::new(start, end).unwrap();
        Want { span, fields: [Field::Value].into(), idle_hours: 0 }
    }

    #[test]
    fn growth_is_what_the_last_check_has_not_seen() {
        let covered = CoveredColumns::default();
        covered.set(Want::join(&[want("b", "d"), want("e", "f")]));
        assert_eq!(covered.growth(&[Want { idle_hours: 1, ..want("c", "d") }]), Some(Vec::new()));
        let gaps = [want("", "b"), want("d", "e"), want("f", "")].map(|gap| gap.span);
        assert_eq!(covered.growth(&[want("", "")]).unwrap(), gaps);
        assert_eq!(covered.growth(&[want("x", "y")]), None);
        let other = Want { fields: [Field::StringValue].into(), ..want("b", "d") };
        assert_eq!(covered.growth(&[other]), None);
    }

    #[test]
    fn member_is_told_of_changes_at_once_and_otherwise_by_its_answer() {
        let range = RangeDescriptor::first(RangeId(1), KeyRange::all(), &[NodeId(1)]);
        let (peers, id) = (ColumnPeers::default(), range.replicas[0].id);
        let rounds = |term, end, answer| {
            peers.note(id, answer);
            (1..100).find(|_| {
                peers.begin_round(term, &[want("a", end)], &range);
                peers.take_if_due(id)
            })
        };
        let stored = Some(ColumnState::Stored);
        assert_eq!(rounds(1, "b", None), Some(1));
        assert_eq!(rounds(1, "b", None), Some(RETRY_ROUNDS));
        assert_eq!(rounds(1, "b", Some(ColumnState::Storing)), Some(1));
        assert!(peers.awaits(id, RECENT) && !peers.awaits(id, Duration::ZERO));
        assert_eq!(rounds(1, "b", stored), Some(REPEAT_ROUNDS));
        assert_eq!([rounds(1, "c", stored), rounds(2, "c", stored)], [Some(1); 2]);
        assert!(!peers.awaits(id, RECENT));
    }

    #[test]
    fn slices_add_up_only_within_a_query() {
        let (reads, half) = (DiskReads::default(), MANY_COLUMN_ROWS as u64 / 2);
        (0..100).for_each(|at| reads.note_slice(Timestamp(at), half));
        assert!(!reads.were_many_lately());
        reads.note_slice(Timestamp(98), half);
        assert!(reads.were_many_lately());
    }
}
