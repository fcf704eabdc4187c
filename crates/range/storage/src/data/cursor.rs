//! An iterator for lookups whose keys usually ascend.
//!
//! A seek searches every file and memtable again, and costs as much as some dozen steps. The next key is often close, or the
//! iterator is beyond it already.

use crate::Result;
use rocksdb::DBRawIterator;

/// Steps that are tried before a seek.
const STEPS_MAX: usize = 6;

/// A key and its value.
pub(super) type Item<'a> = (&'a [u8], &'a [u8]);

pub(super) struct Cursor<'a> {
    rows: DBRawIterator<'a>,
    /// The iterator is at the first row from this key on.
    from: Option<Vec<u8>>,
}

impl<'a> Cursor<'a> {
    pub fn new(rows: DBRawIterator<'a>) -> Self {
        Self { rows, from: None }
    }

    /// The first row from `key` on.
    pub fn first_from(&mut self, key: Vec<u8>) -> Result<Option<Item<'_>>> {
        if !(self.from.as_ref().is_some_and(|from| *from <= key) && self.step_to(&key)) {
            self.rows.seek(&key);
        }
        self.from = Some(key);
        self.item()
    }

    /// The last row up to `key`.
    pub fn last_until(&mut self, key: &[u8]) -> Result<Option<Item<'_>>> {
        self.from = None;
        self.rows.seek_for_prev(key);
        self.item()
    }

    /// Returns whether it has arrived.
    fn step_to(&mut self, key: &[u8]) -> bool {
        for _ in 0..STEPS_MAX {
            if self.rows.key().is_none_or(|current| current >= key) {
                return true;
            }
            self.rows.next();
        }
        false
    }

    fn item(&self) -> Result<Option<Item<'_>>> {
        let item = self.rows.item();
        if item.is_none() {
            self.rows.status()?;
        }
        Ok(item)
    }
}
