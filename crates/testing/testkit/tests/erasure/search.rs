//! Searches all files of a process for a text, also where RocksDB would not show it.
//!
//! No iterator shows hidden rows or forgotten files. So the search tries to decompress a block at every place of a table where one can
//! begin, and needs neither its index nor its database.

use isotherm_testkit::{Member, ProcessCluster};
use memchr::memmem;
use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

/// A block is followed by its kind of compression (none, LZ4 or Zstandard), and a checksum.
const COMPRESSIONS: [u8; 3] = [0, 4, 7];
const TRAILER_BYTES: usize = 5;
const BLOCK_BYTES_MAX: usize = 16 << 20;
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Where a text is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    CompressedBlock,
    Log,
    Columns,
    /// An open file without a name.
    Unnamed,
    Other,
}

/// The files of the running `member` that have `text`.
pub fn find(cluster: &ProcessCluster, member: Member, text: &str) -> BTreeSet<(Place, PathBuf)> {
    let process = cluster.process(member);
    let dir = process.spec().data_dir.canonicalize().unwrap();
    let mut files = vec![(Place::Other, process.log().to_owned())];
    list(&dir, &dir, &mut files);
    for open in fs::read_dir(format!("/proc/{}/fd", process.pid().unwrap())).unwrap().flatten() {
        let target = fs::read_link(open.path()).unwrap_or_default();
        if target.starts_with(&dir) && target.to_string_lossy().ends_with(" (deleted)") {
            files.push((Place::Unnamed, open.path()));
        }
    }
    let has_text = |bytes: &[u8]| memmem::find(bytes, text.as_bytes()).is_some();
    let mut found = BTreeSet::new();
    for (place, path) in files {
        // The process may have deleted it meanwhile.
        let Ok(bytes) = fs::read(&path) else { continue };
        let is_table = place == Place::Unnamed || path.extension().is_some_and(|end| end == "sst");
        if is_table && blocks(&bytes).any(|block| has_text(&block)) {
            found.insert((Place::CompressedBlock, path.clone()));
        }
        if has_text(&bytes) {
            found.insert((place, path));
        }
    }
    found
}

fn list(root: &Path, dir: &Path, files: &mut Vec<(Place, PathBuf)>) {
    for path in fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            list(root, &path, files);
        } else if path.starts_with(root.join("raft")) {
            files.push((Place::Log, path));
        } else if path.starts_with(root.join("data/columns")) {
            files.push((Place::Columns, path));
        } else {
            files.push((Place::Other, path));
        }
    }
}

/// All that can be decompressed as a block.
fn blocks(table: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let may_begin = move |at: &usize| {
        *at == 0 || (*at >= TRAILER_BYTES && COMPRESSIONS.contains(&table[*at - TRAILER_BYTES]))
    };
    (0..table.len()).filter(may_begin).filter_map(move |at| block(&table[at..]))
}

/// A compressed block begins with its size as a varint.
fn block(bytes: &[u8]) -> Option<Vec<u8>> {
    let digits = bytes.iter().take(4).position(|byte| *byte < 0x80)? + 1;
    let (digits, rest) = bytes.split_at(digits);
    let size =
        digits.iter().rev().fold(0_usize, |size, byte| (size << 7) | usize::from(byte & 0x7f));
    if size == 0 || size > BLOCK_BYTES_MAX {
        return None;
    } else if !rest.starts_with(&ZSTD_MAGIC) {
        return lz4(rest, size);
    }
    let mut block = Vec::new();
    zstd::stream::read::Decoder::new(rest).ok()?.single_frame().read_to_end(&mut block).ok()?;
    Some(block)
}

/// The libraries have to be told where the input ends.
fn lz4(mut input: &[u8], size: usize) -> Option<Vec<u8>> {
    let mut block = Vec::new();
    loop {
        let token = *input.split_off_first()?;
        let literals = length(&mut input, token >> 4)?;
        block.extend_from_slice(input.split_off(..literals)?);
        if block.len() >= size {
            return (block.len() == size).then_some(block);
        }
        let distance = usize::from(u16::from_le_bytes(input.split_off(..2)?.try_into().ok()?));
        let from = block.len().checked_sub(distance).filter(|_| distance > 0)?;
        for at in from..from + 4 + length(&mut input, token & 15)? {
            block.push(block[at]);
        }
    }
}

fn length(input: &mut &[u8], nibble: u8) -> Option<usize> {
    let (mut length, mut goes_on) = (usize::from(nibble), nibble == 15);
    while goes_on {
        let byte = *input.split_off_first()?;
        (length, goes_on) = (length + usize::from(byte), byte == 255);
    }
    Some(length)
}

#[test]
fn text_is_found_in_blocks_of_both_compressions() {
    // "ab", six bytes from two before, and "c".
    let mut table = vec![9, 0x22, b'a', b'b', 2, 0, 0x10, b'c', 4, 9, 9, 9, 9, 100];
    table.extend(zstd::bulk::compress(&[b'z'; 100], 1).unwrap());
    table.extend([7, 9, 9, 9, 9]);
    let found: Vec<_> = blocks(&table).collect();
    assert!(found.contains(&b"ababababc".to_vec()) && found.contains(&vec![b'z'; 100]));
}
