//! Replaces a damaged data block by an empty one, so that RocksDB can compact the rest of its file.
//!
//! RocksDB has no call that skips a block, and none that drops a file of level 0. In its format 5 a block has no rows if
//! it begins with its restart points. The empty block has one, and a hash index of zeros fills the rest. It is followed by its kind of
//! compression, 0 for none, and by the lower half of its XXH3 hash.
//!
//! A block without any restart point would be simpler, but a point read of it follows a pointer that RocksDB has not initialized.

use crate::{Result, StorageError};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use xxhash_rust::xxh3::xxh3_64;

const TRAILER_BYTES: u64 = 5;
/// The restart point, the number of hash buckets and the footer.
const FIXED_BYTES: u64 = 4 + 2 + 4;
/// The sizes that an empty block can have: a hash index has at least one bucket, and exists only in blocks below 64 KiB.
const BYTES: Range<u64> = FIXED_BYTES + 1..1 << 16;
/// The flag for a hash index, and the number of restart points.
const FOOTER: u32 = (1 << 31) | 1;

/// A data block, without its trailer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Block {
    offset: u64,
    bytes: u64,
}

impl Block {
    /// The block of a file of `file_bytes` that `error` names. `None` for any other error, format or size, and for an index or a
    /// filter: an empty one would hide intact rows.
    pub fn named_in(error: &str, file_bytes: u64) -> Option<Self> {
        let rest = error.strip_prefix("Corruption: block checksum mismatch: stored = ")?;
        let (checksums, rest) = rest.split_once("  in ")?;
        let (_, place) = rest.strip_suffix(", block_type = Data")?.rsplit_once(" offset ")?;
        let (offset, bytes) = place.split_once(" size ")?;
        let (offset, bytes) = (offset.parse::<u64>().ok()?, bytes.parse::<u64>().ok()?);
        let end = offset.checked_add(bytes)?.checked_add(TRAILER_BYTES)?;
        let is_xxh3 = checksums.ends_with(", type = 4");
        (is_xxh3 && BYTES.contains(&bytes) && end <= file_bytes).then_some(Self { offset, bytes })
    }

    /// A crash meanwhile leaves the block damaged. Blocking.
    pub fn blank(self, path: &Path) -> Result<()> {
        let buckets = (self.bytes - FIXED_BYTES) as u16;
        let mut blank = vec![0; size_of::<u32>() + usize::from(buckets)];
        blank.extend(buckets.to_le_bytes());
        blank.extend(FOOTER.to_le_bytes());
        let checksum = xxh3_64(&blank) as u32;
        blank.push(0);
        blank.extend(checksum.to_le_bytes());
        let write = || {
            let file = File::options().write(true).open(path)?;
            file.write_all_at(&blank, self.offset)?;
            file.sync_data()
        };
        write().map_err(StorageError::at(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_data_block_of_the_known_format_inside_of_the_file_is_named() {
        let error = "Corruption: block checksum mismatch: stored = 1, computed = 2, type = 4  in \
                     /a offset 1 size 9/000012.sst offset 100 size 50, block_type = Data";
        assert_eq!(Block::named_in(error, 155), Some(Block { offset: 100, bytes: 50 }));
        assert_eq!(Block::named_in(error, 154), None);
        assert_eq!(Block::named_in(&error.replace("size 50", "size 65536"), 1 << 20), None);
        for (part, other) in
            [("= Data", "= Index"), ("type = 4", "type = 1"), ("stored", "stored(context removed)")]
        {
            assert_eq!(Block::named_in(&error.replace(part, other), 155), None, "{other}");
        }
    }
}
