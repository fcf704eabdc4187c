//! Merges the old segments of a directory. It shares nothing with the follower, so that it cannot delay new segments.

use crate::Result;
use isotherm_backup::{BackupError, Place};
use isotherm_task::blocking;
use isotherm_types::Timestamp;
use std::sync::Arc;

/// Merges old segments. It remembers how far it has come, so that it reads each segment only once.
pub struct Compactor {
    place: Place,
    /// The segments with lower numbers are done.
    from: u64,
}

impl Compactor {
    /// A compactor for a directory that a follower has found to be its own.
    pub fn new(place: Place) -> Self {
        Self { place, from: 0 }
    }

    /// Merges the segments that are old enough at `now`. It passes over damaged ones, and tells `on_damage`. It can be
    /// called again after any result, and after it was dropped.
    pub async fn merge(&mut self, now: Timestamp, on_damage: fn(&BackupError)) -> Result<()> {
        let place = self.place.clone();
        let list = move || -> isotherm_backup::Result<_> {
            // In this order, a backup that is completed meanwhile is not missed.
            let mut backups = place.unfinished_timestamps()?;
            backups.extend(place.readable_backups()?.iter().map(|(_, own)| own.timestamp()));
            Ok((place.segments()?, backups))
        };
        let listed = Arc::new(blocking(list).await??);
        loop {
            let (listed, mut from) = (listed.clone(), self.from);
            let step = move || {
                let (segments, backups) = &*listed;
                let has_more = segments.merge_next(&mut from, now, backups);
                (has_more, from)
            };
            let (has_more, from) = blocking(step).await?;
            self.from = from;
            match has_more {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(error) if error.is_damage() => on_damage(&error),
                Err(error) => return Err(error.into()),
            }
        }
    }
}
