//! Results of whole blocks of leaves, so that a read of many leaves merges few of them.

use isotherm_aggregate::{LiveResults, Partial};
use std::ops::Range;

/// Leaves of a block. Tests have few leaves.
const BLOCK: usize = if cfg!(test) { 4 } else { 16 };
/// Most kinds of queries whose results are kept at the same time.
const KINDS_MAX: usize = 4;

/// The results of blocks, for the last kinds of queries. They are computed by reads and forgotten when a leaf of the
/// block changes.
#[derive(Default)]
pub struct BlockTotals {
    /// The last used kind comes last.
    kinds: Vec<Kind>,
}

struct Kind {
    results: LiveResults,
    /// One for each block, as far as they were computed.
    blocks: Vec<Option<Partial>>,
}

impl BlockTotals {
    /// The leaves of the block that begins with `leaf`, if one does and ends before `end`. The last block of an index with
    /// this number of `leaves` may be shorter.
    pub fn block_at(leaf: usize, end: usize, leaves: usize) -> Option<Range<usize>> {
        let block = leaf..leaves.min(leaf + BLOCK);
        (leaf.is_multiple_of(BLOCK) && block.end <= end && block.len() > 1).then_some(block)
    }

    /// Forgets the result of the block of a leaf.
    pub fn forget(&mut self, leaf: usize) {
        for kind in &mut self.kinds {
            if let Some(block) = kind.blocks.get_mut(leaf / BLOCK) {
                *block = None;
            }
        }
    }

    /// The result of the block that begins with `leaf`; `compute` is called if it is not known.
    pub fn get_or_compute<E>(
        &mut self,
        results: LiveResults,
        leaf: usize,
        compute: impl FnOnce() -> Result<Option<Partial>, E>,
    ) -> Result<Option<&Partial>, E> {
        let at = self.kinds.iter().position(|kind| kind.results == results);
        let kind = match at {
            Some(at) => self.kinds.remove(at),
            None => {
                if self.kinds.len() == KINDS_MAX {
                    self.kinds.remove(0);
                }
                Kind { results, blocks: Vec::new() }
            }
        };
        self.kinds.push(kind);
        let Some(kind) = self.kinds.last_mut() else { return Ok(None) };
        let block = leaf / BLOCK;
        if kind.blocks.len() <= block {
            kind.blocks.resize_with(block + 1, || None);
        }
        let total = &mut kind.blocks[block];
        if total.is_none() {
            *total = compute()?;
        }
        Ok(total.as_ref())
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let blocks = self.kinds.iter().flat_map(|kind| &kind.blocks);
        let size = |total: &Option<Partial>| {
            size_of::<Option<Partial>>() + total.as_ref().map_or(0, Partial::size_bytes)
        };
        blocks.map(size).sum()
    }
}

impl std::fmt::Debug for BlockTotals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BlockTotals").field("kinds", &self.kinds.len()).finish()
    }
}
