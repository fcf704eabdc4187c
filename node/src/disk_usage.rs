//! The space that the files of this node take. Its file system may hold much else.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Most directory entries that one measurement visits.
const ENTRIES_MAX: usize = 1_000_000;
/// Links are followed, because the log may be on another disk. This depth ends a circle of them.
const DEPTH_MAX: usize = 4;
/// The unit of `st_blocks`, on every file system.
const BLOCK_BYTES: u64 = 512;

/// The allocated bytes of the files below `dir`, without those that vanish meanwhile or cannot be read. Blocking.
pub fn allocated_bytes(dir: &Path) -> u64 {
    let (mut bytes, mut visited, mut pending) = (0, 0, vec![(dir.to_owned(), 1)]);
    while let Some((dir, depth)) = pending.pop() {
        let Ok(entries) = fs::read_dir(dir) else { continue };
        for entry in entries.map_while(Result::ok).take(ENTRIES_MAX - visited) {
            visited += 1;
            let Ok(metadata) = fs::metadata(entry.path()) else { continue };
            if !metadata.is_dir() {
                bytes += metadata.blocks() * BLOCK_BYTES;
            } else if depth < DEPTH_MAX {
                pending.push((entry.path(), depth + 1));
            }
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn nested_files_count_without_their_holes() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("data")).unwrap();
        fs::write(dir.path().join("data/rows"), vec![7; 1 << 16]).unwrap();
        fs::File::create(dir.path().join("sparse")).unwrap().set_len(1 << 26).unwrap();
        let bytes = allocated_bytes(dir.path());
        assert!((1..1 << 20).contains(&bytes), "{bytes}");
        assert_eq!(allocated_bytes(&dir.path().join("missing")), 0);
    }
}
