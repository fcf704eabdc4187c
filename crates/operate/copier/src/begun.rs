//! A backup that was begun and is not complete.

use crate::{CopyError, Result};
use isotherm_backup::{BackupError, BackupPlan, Manifest, Place};
use isotherm_types::{KeyRange, Timestamp};
use std::sync::Arc;

/// What all pieces of a backup have in common.
pub struct BegunBackup {
    /// Where its files are.
    pub place: Place,
    /// How it is divided into pieces.
    pub plan: BackupPlan,
    /// Timestamp of the copy.
    pub at: Timestamp,
    /// The spans of the pieces, in key order.
    pub spans: Vec<KeyRange>,
    /// The backups that this one is based on, the newest first; empty: all rows are written.
    pub base: Vec<(Place, Manifest)>,
}

impl BegunBackup {
    /// The backup with this plan. `base` is what [`Place::base_chain`] returns for the base of the plan.
    pub fn new(place: Place, plan: BackupPlan, base: Vec<(Place, Manifest)>) -> Result<Self> {
        let spans = plan.spans().filter(|spans| !spans.is_empty());
        let (Some(at), Some(spans), Some(_)) = (plan.at(), spans, plan.id()) else {
            let (name, why) = ("plan.json".to_owned(), "begin again with --restart".to_owned());
            return Err(BackupError::Damaged { name, why }.into());
        };
        Ok(Self { place, plan, at, spans, base })
    }

    /// The backup that another process has begun at this address, with the plan that has this id. Returns `known` if that is
    /// the same one, because the manifests of its base can be large. Blocks the thread.
    pub fn open(address: &str, plan_id: u32, known: Option<Arc<Self>>) -> Result<Arc<Self>> {
        let place = Place::parse(address)?;
        let plan = place.plan()?.filter(|plan| plan.id() == Some(plan_id));
        let plan = plan.ok_or_else(|| CopyError::NotBegun(address.to_owned()))?;
        let (at, id) = (place.to_string(), Some(plan_id));
        let is_same = |known: &Arc<Self>| known.plan.id() == id && known.place.to_string() == at;
        if let Some(known) = known.filter(is_same) {
            return Ok(known);
        }
        let mut backup = Self::new(place, plan, Vec::new())?;
        if let Some(base) = backup.plan.base() {
            backup.base =
                backup.place.base_chain(base, &KeyRange::prefix(backup.spans[0].start()))?;
        }
        Ok(Arc::new(backup))
    }

    /// Length of the prefix of all keys, which the digest leaves out. A backup has the keys with one prefix, and this prefix
    /// is the start of its span.
    pub(crate) fn prefix_len(&self) -> usize {
        self.spans.first().map_or(0, |span| span.start().len())
    }
}
