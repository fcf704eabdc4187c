//! Finds the transactions that a recovery may leave incomplete. No I/O, no clock.
//!
//! After a recovery the leaders resolve every intent as usual: by the committed record at its primary range, or else as aborted. A
//! transaction that has left neither an intent nor a record on the copies that continue cannot be found.

use super::plan::{InDoubtTransaction, LostPart, Piece};
use isotherm_proto::internal as pb;
use isotherm_types::{Key, NodeId, RangeId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// Memory for the attempts. It also limits the file of a plan.
const BYTES_MAX: usize = 64 << 20;
/// What an attempt and each of its keys count beside their bytes.
const ATTEMPT_BYTES: usize = 1024;
const KEY_BYTES: usize = 64;

/// What the copies that continue know of an attempt. The message `AttemptCopy` describes the fields.
#[derive(Default)]
struct Known {
    primary: Key,
    first_ts: u64,
    undecided: BTreeSet<Key>,
    resolved: BTreeSet<Key>,
    others: Vec<Key>,
    commit_ts: u64,
    has_record: bool,
}

/// The attempts with a key in a lost range.
pub(super) struct Attempts<'a> {
    pieces: &'a [Piece],
    /// For each intact range the node with the latest log.
    intact: &'a BTreeMap<RangeId, NodeId>,
    known: BTreeMap<u128, Known>,
    bytes: usize,
}

fn piece_of(pieces: &[Piece], key: &Key) -> Option<usize> {
    let at = pieces.partition_point(|piece| piece.span.start() <= key).checked_sub(1)?;
    pieces[at].span.contains(key).then_some(at)
}

/// The key of a message would keep all of its memory.
fn copied(key: &Key) -> Key {
    Key::copy_from_slice(key)
}

impl<'a> Attempts<'a> {
    pub fn new(pieces: &'a [Piece], intact: &'a BTreeMap<RangeId, NodeId>) -> Self {
        Self { pieces, intact, known: BTreeMap::new(), bytes: 0 }
    }

    pub fn is_full(&self) -> bool {
        self.bytes > BYTES_MAX
    }

    /// Adds what a replica on `node` knows, as far as that replica continues.
    pub fn add(&mut self, node: NodeId, copy: &pb::AttemptCopy) {
        let (pieces, place) = (self.pieces, copy.place.unwrap_or_default());
        let keys =
            || copy.undecided.iter().chain(&copy.resolved).chain(&copy.others).chain([&copy.home]);
        let is_latest = self.intact.get(&RangeId(place.range_id)) == Some(&node);
        // Not by the range of the survivor, whose tail can absorb its neighbour.
        let continues = |key: &Key| match piece_of(pieces, key) {
            Some(at) => pieces[at].survivor.is_some_and(|survivor| survivor.node == node),
            None => is_latest,
        };
        if keys().all(|key| piece_of(pieces, key).is_none()) || !keys().any(continues) {
            return;
        }
        self.bytes += ATTEMPT_BYTES + keys().map(|key| KEY_BYTES + key.len()).sum::<usize>();
        let id = (u128::from(place.high) << 64) | u128::from(place.low);
        let new = || Known { primary: copied(&copy.home), first_ts: u64::MAX, ..Known::default() };
        let known = self.known.entry(id).or_insert_with(new);
        known.first_ts = known.first_ts.min(copy.first_ts);
        known.undecided.extend(copy.undecided.iter().filter(|key| continues(key)).map(copied));
        known.resolved.extend(copy.resolved.iter().filter(|key| continues(key)).map(copied));
        if !copy.others.is_empty() && continues(&copy.home) {
            known.others = copy.others.iter().map(copied).collect();
            known.commit_ts = copy.commit_ts;
            known.has_record = copy.has_record;
        }
    }

    /// The transactions in doubt, the oldest first.
    pub fn in_doubt(&self) -> Vec<InDoubtTransaction> {
        let mut all: Vec<_> =
            self.known.iter().filter_map(|(id, known)| self.judge(*id, known)).collect();
        all.sort_by_key(|transaction| transaction.after);
        all
    }

    fn judge(&self, id: u128, known: &Known) -> Option<InDoubtTransaction> {
        let mut keys = BTreeSet::new();
        let mut lost = LostPart::Participant;
        // Also with an intact primary range: it deletes its record once a quorum has the decision, which a survivor can lack.
        if !known.has_record && !known.undecided.is_empty() {
            keys.clone_from(&known.undecided);
            if piece_of(self.pieces, &known.primary).is_some() {
                lost = LostPart::Primary;
            }
        }
        for key in &known.others {
            let Some(at) = piece_of(self.pieces, key) else { continue };
            // Every Prepare precedes the commit.
            let was_prepared = self.pieces[at]
                .survivor
                .is_some_and(|survivor| survivor.complete_until.get() >= known.commit_ts);
            if !(was_prepared || known.undecided.contains(key) || known.resolved.contains(key)) {
                keys.insert(key.clone());
            }
        }
        let before_ms = Timestamp(known.first_ts.saturating_sub(1)).physical_ms();
        (!keys.is_empty()).then(|| InDoubtTransaction {
            id,
            lost,
            primary: known.primary.clone(),
            keys: keys.into_iter().collect(),
            after: Timestamp::from_physical_ms(before_ms),
        })
    }
}

/// A survivor has all entries up to its time, but an intent among them can belong to a write below that time.
pub(super) fn lower_times(pieces: &mut [Piece], transactions: &[InDoubtTransaction]) {
    for transaction in transactions {
        for key in &transaction.keys {
            let Some(at) = piece_of(pieces, key) else { continue };
            if let Some(survivor) = &mut pieces[at].survivor {
                survivor.complete_until = survivor.complete_until.min(transaction.after);
            }
        }
    }
}
