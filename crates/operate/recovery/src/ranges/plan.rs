//! A plan, and its file.

use super::error::RecoveryError;
use isotherm_types::{ClusterId, Key, KeyRange, NodeId, RangeId, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

const FORMAT: u32 = 1;

/// What a recovery does. Keys outside of its pieces are in ranges that have a quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// The cluster that it is for.
    pub cluster: ClusterId,
    /// Id of the last plan that was begun before; 0: none.
    pub follows: u64,
    /// The nodes that it excludes for ever.
    pub lost: BTreeSet<NodeId>,
    /// The ranges that it creates, in key order.
    pub pieces: Vec<Piece>,
    /// The damaged replicas that it deletes.
    pub damaged: BTreeSet<DamagedCopy>,
    /// The transactions that it may leave incomplete. Only a report: neither its id nor its validity depends on them.
    pub transactions: Vec<InDoubtTransaction>,
    /// Whether there were too many of them to list, or a node could not list its own.
    pub omits_transactions: bool,
}

/// A transaction that may have committed, although some of its keys do not get its writes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct InDoubtTransaction {
    /// Identifies its attempt.
    pub id: u128,
    /// Why it is in doubt.
    pub lost: LostPart,
    /// Its first key.
    pub primary: Key,
    /// The known keys that may lack its writes, ascending.
    pub keys: Vec<Key>,
    /// If it has committed, then later. Whole milliseconds.
    pub after: Timestamp,
}

impl InDoubtTransaction {
    /// [`Self::after`] in RFC 3339.
    pub fn time(&self) -> Option<String> {
        rfc3339(self.after)
    }
}

/// Which range of a transaction has lost its quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LostPart {
    /// The range that decides. The transaction is aborted unless the log of the survivor commits it.
    #[serde(rename = "home")]
    Primary,
    /// Another range. It lacks the intents, or a decision that the primary range no longer has.
    Participant,
}

/// A replica that cannot continue, although some of its rows may be readable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DamagedCopy {
    /// Where it is.
    pub node: NodeId,
    /// Its range.
    pub range: RangeId,
}

/// A span that becomes a new range.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Piece {
    /// Its keys.
    pub span: KeyRange,
    /// `None`: there is no copy, and the range is empty.
    pub survivor: Option<Survivor>,
}

/// The replica whose rows continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Survivor {
    /// Where it is.
    pub node: NodeId,
    /// Its range.
    pub range: RangeId,
    /// Later writes may be missing. Whole milliseconds.
    pub complete_until: Timestamp,
}

impl Survivor {
    /// [`Self::complete_until`] in RFC 3339; `None` if the replica has applied no write.
    pub fn time(&self) -> Option<String> {
        rfc3339(self.complete_until)
    }
}

fn rfc3339(ts: Timestamp) -> Option<String> {
    let ms = ts.physical_ms();
    (ms > 0).then(|| {
        humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms)).to_string()
    })
}

/// Large numbers are text, because many readers of JSON round them.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    format: u32,
    cluster: String,
    follows_plan: String,
    lost_nodes: BTreeSet<NodeId>,
    ranges: Vec<Continued>,
    spans_without_copy: Vec<Emptied>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    damaged_copies_to_delete: BTreeSet<DamagedCopy>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    transactions_in_doubt: Vec<InDoubtEntry>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    omits_transactions: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct InDoubtEntry {
    id: String,
    lost: LostPart,
    #[serde(rename = "home")]
    primary: Bound,
    keys: Vec<Bound>,
    may_have_committed_after: Option<String>,
}

impl InDoubtEntry {
    fn of(transaction: &InDoubtTransaction) -> Self {
        Self {
            id: format!("{:032x}", transaction.id),
            lost: transaction.lost,
            primary: Bound::of(&transaction.primary),
            keys: transaction.keys.iter().map(|key| Bound::of(key)).collect(),
            may_have_committed_after: transaction.time(),
        }
    }

    fn read(self) -> Result<InDoubtTransaction, RecoveryError> {
        Ok(InDoubtTransaction {
            id: u128::from_str_radix(&self.id, 16).map_err(unreadable)?,
            lost: self.lost,
            primary: self.primary.key()?,
            keys: self.keys.into_iter().map(Bound::key).collect::<Result<_, _>>()?,
            after: timestamp(self.may_have_committed_after)?,
        })
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Continued {
    range: RangeId,
    from: Bound,
    to: Bound,
    continues_on_node: NodeId,
    writes_may_be_missing_after: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Emptied {
    from: Bound,
    to: Bound,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Bound {
    Text(String),
    Binary { hex: String },
}

impl Bound {
    fn of(key: &[u8]) -> Self {
        match std::str::from_utf8(key) {
            Ok(text) if !text.contains(char::is_control) => Self::Text(text.to_owned()),
            _ => Self::Binary { hex: hex::encode(key) },
        }
    }

    fn key(self) -> Result<Key, RecoveryError> {
        match self {
            Self::Text(text) => Ok(text.into()),
            Self::Binary { hex } => hex::decode(hex).map(Key::from).map_err(unreadable),
        }
    }
}

fn unreadable(why: impl std::fmt::Display) -> RecoveryError {
    RecoveryError::Unreadable(why.to_string())
}

fn timestamp(time: Option<String>) -> Result<Timestamp, RecoveryError> {
    let Some(time) = time else { return Ok(Timestamp::ZERO) };
    let time = humantime::parse_rfc3339(&time).map_err(unreadable)?;
    let ms = time.duration_since(UNIX_EPOCH).map_err(unreadable)?.as_millis();
    Ok(Timestamp::from_physical_ms((ms as u64).min(Timestamp::MAX.physical_ms())))
}

impl Plan {
    /// Identifies what it does; never 0.
    pub fn id(&self) -> u64 {
        xxhash_rust::xxh3::xxh3_64(self.json_with(&[], false).as_bytes()).max(1)
    }

    /// Number of pieces without a copy.
    pub fn emptied(&self) -> usize {
        self.pieces.iter().filter(|piece| piece.survivor.is_none()).count()
    }

    /// The content of its file.
    pub fn to_json(&self) -> String {
        self.json_with(&self.transactions, self.omits_transactions)
    }

    /// Its transactions as the file lists them.
    pub fn transactions_json(&self) -> serde_json::Value {
        self.transactions.iter().map(|one| serde_json::json!(InDoubtEntry::of(one))).collect()
    }

    fn json_with(&self, transactions: &[InDoubtTransaction], omits_transactions: bool) -> String {
        let mut file = File {
            format: FORMAT,
            cluster: self.cluster.get().to_string(),
            follows_plan: self.follows.to_string(),
            lost_nodes: self.lost.clone(),
            ranges: Vec::new(),
            spans_without_copy: Vec::new(),
            damaged_copies_to_delete: self.damaged.clone(),
            transactions_in_doubt: transactions.iter().map(InDoubtEntry::of).collect(),
            omits_transactions,
        };
        for Piece { span, survivor } in &self.pieces {
            let (from, to) = (Bound::of(span.start()), Bound::of(span.end()));
            match survivor {
                None => file.spans_without_copy.push(Emptied { from, to }),
                Some(survivor) => file.ranges.push(Continued {
                    range: survivor.range,
                    from,
                    to,
                    continues_on_node: survivor.node,
                    writes_may_be_missing_after: survivor.time(),
                }),
            }
        }
        serde_json::to_string_pretty(&file).expect("it has only texts, numbers and lists") + "\n"
    }

    /// Reads the content of a file.
    pub fn from_json(json: &[u8]) -> Result<Self, RecoveryError> {
        let file: File = serde_json::from_slice(json).map_err(unreadable)?;
        if file.format != FORMAT {
            return Err(unreadable(format!(
                "it has format {}, and this software reads {FORMAT}",
                file.format
            )));
        }
        let mut pieces = Vec::new();
        for Continued {
            range,
            from,
            to,
            continues_on_node: node,
            writes_may_be_missing_after: time,
        } in file.ranges
        {
            let survivor = Some(Survivor { node, range, complete_until: timestamp(time)? });
            pieces.push(Piece {
                span: KeyRange::new(from.key()?, to.key()?).map_err(unreadable)?,
                survivor,
            });
        }
        for Emptied { from, to } in file.spans_without_copy {
            pieces.push(Piece {
                span: KeyRange::new(from.key()?, to.key()?).map_err(unreadable)?,
                survivor: None,
            });
        }
        pieces.sort_by(|a, b| a.span.start().cmp(b.span.start()));
        if let Some(pair) = pieces.windows(2).find(|pair| pair[0].span.overlaps(&pair[1].span)) {
            return Err(unreadable(format!("{} and {} overlap", pair[0].span, pair[1].span)));
        }
        let cluster = ClusterId(file.cluster.parse::<u64>().map_err(unreadable)?);
        let follows = file.follows_plan.parse::<u64>().map_err(unreadable)?;
        Ok(Self {
            cluster,
            follows,
            lost: file.lost_nodes,
            pieces,
            damaged: file.damaged_copies_to_delete,
            transactions: file
                .transactions_in_doubt
                .into_iter()
                .map(InDoubtEntry::read)
                .collect::<Result<_, _>>()?,
            omits_transactions: file.omits_transactions,
        })
    }

    /// Fails unless this plan has everything that `needed` does.
    pub(super) fn check_includes(&self, needed: &Self) -> Result<(), RecoveryError> {
        if let Some(node) = needed.lost.difference(&self.lost).next() {
            return Err(RecoveryError::Outdated(format!("the state of node {node} has changed")));
        }
        if let Some(DamagedCopy { node, range }) = needed.damaged.difference(&self.damaged).next() {
            let why = format!("the state of the copy of {range} on {node} has changed");
            return Err(RecoveryError::Outdated(why));
        }
        let node = |piece: &Piece| piece.survivor.map(|survivor| survivor.node);
        for piece in &needed.pieces {
            let after = self.pieces.partition_point(|own| own.span.start() <= piece.span.start());
            let own = self.pieces[..after].last();
            if !own.is_some_and(|own| own.span.covers(&piece.span) && node(own) == node(piece)) {
                return Err(RecoveryError::Outdated(format!(
                    "it does not match the copies of {}",
                    piece.span
                )));
            }
        }
        Ok(())
    }
}
