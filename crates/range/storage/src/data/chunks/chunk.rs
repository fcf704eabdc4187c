//! A stored chunk, and its header.
//!
//! The key of a header is `0x00 0x00 ‖ id`, which is below every encoded user key and so below every patch. Its value is
//! `[format: u8 = 1][is sparse: u8][sections: u8][bytes: u32][checksum: u64] ‖ enc(start) ‖ enc(end)`, big-endian.

use super::file::Fingerprint;
use crate::key::{self, bounds};
use isotherm_types::{Key, KeyRange};
use parking_lot::Mutex;
use std::any::Any;
use std::ops::{AddAssign, Range};
use std::sync::OnceLock;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};

const FORMAT: u8 = 1;
/// The keys of all headers.
pub(super) const HEADERS: Range<[u8; 2]> = [0, 0]..[0, 1];
/// The value of [`StoredChunk::since`] while the directory lacks the chunk.
pub(super) const UNLISTED: u64 = u64::MAX;
/// File systems allocate whole blocks.
const BLOCK_BYTES: u64 = 4096;

/// An amount of patches.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PatchCount {
    /// Their number.
    pub rows: u64,
    /// The memory that a read needs for their rows.
    pub bytes: u64,
}

impl PatchCount {
    /// A chunk with more is dropped, which also limits its patches to 32,768.
    pub const BYTES_MAX: u64 = 8 << 20;

    /// The count of one patch. `bytes` is the size of its key and value.
    pub(crate) fn of_row(bytes: usize) -> Self {
        Self { rows: 1, bytes: 256 + bytes as u64 }
    }

    pub(crate) fn is_too_much(self) -> bool {
        self.bytes > Self::BYTES_MAX
    }
}

impl AddAssign for PatchCount {
    fn add_assign(&mut self, more: Self) {
        *self = Self { rows: self.rows + more.rows, bytes: self.bytes + more.bytes };
    }
}

/// Derived data of the rows of a span.
#[derive(Debug)]
pub struct StoredChunk {
    /// The name of its file.
    pub id: u64,
    /// It has all rows of this span.
    pub span: KeyRange,
    /// Whether it should be joined with a neighbour of the same kind.
    pub is_sparse: bool,
    /// What its readers keep in memory of its file.
    pub memo: OnceLock<Box<dyn Any + Send + Sync>>,
    /// The encoded span.
    pub(super) keys: Range<Vec<u8>>,
    pub(super) fingerprint: Fingerprint,
    /// Snapshots have it from this value of the store's clock on.
    pub(super) since: AtomicU64,
    is_unusable: AtomicBool,
    patches: Mutex<Patches>,
}

#[derive(Debug, Default)]
struct Patches {
    /// The result of the last count; `None` before the first after a start.
    counted: Option<PatchCount>,
    /// The writes since then, which may have replaced patches.
    written: PatchCount,
    /// Never reset, because a count can miss a write that is under way.
    was_written: bool,
    /// The hash of the key and the size of some large rows among the writes.
    large: [(u32, u32); 8],
}

impl StoredChunk {
    /// A chunk without patches.
    pub(super) fn new(id: u64, span: &KeyRange, is_sparse: bool, fingerprint: Fingerprint) -> Self {
        // The bounds can be parts of a request.
        let [start, end] = [span.start(), span.end()].map(|key| Key::copy_from_slice(key));
        Self {
            id,
            span: KeyRange::new(start, end).expect("a copy of a span"),
            is_sparse,
            memo: OnceLock::new(),
            keys: bounds(span),
            fingerprint,
            since: UNLISTED.into(),
            is_unusable: false.into(),
            patches: Mutex::new(Patches {
                counted: Some(PatchCount::default()),
                ..Patches::default()
            }),
        }
    }

    pub(super) fn header_key(&self) -> Vec<u8> {
        [&HEADERS.start[..], &self.id.to_be_bytes()].concat()
    }

    pub(super) fn header(&self) -> Vec<u8> {
        let Fingerprint { bytes, sections, checksum } = self.fingerprint;
        let mut header = vec![FORMAT, self.is_sparse.into(), sections];
        header.extend(bytes.to_be_bytes());
        header.extend(checksum.to_be_bytes());
        key::encode_into(self.span.start(), &mut header);
        key::encode_into(self.span.end(), &mut header);
        header
    }

    /// `None` if the header has another format.
    pub(super) fn decode(key: &[u8], header: &[u8]) -> Option<Self> {
        let id = u64::from_be_bytes(key.strip_prefix(&HEADERS.start)?.try_into().ok()?);
        let &[FORMAT, is_sparse @ (0 | 1), sections, ref rest @ ..] = header else { return None };
        let (bytes, rest) = rest.split_first_chunk()?;
        let (checksum, rest) = rest.split_first_chunk()?;
        let (start, length) = key::decode(rest).ok()?;
        let span = KeyRange::new(start, key::decode_whole(&rest[length..]).ok()?).ok()?;
        let (bytes, checksum) = (u32::from_be_bytes(*bytes), u64::from_be_bytes(*checksum));
        let mut chunk =
            Self::new(id, &span, is_sparse == 1, Fingerprint { bytes, sections, checksum });
        chunk.patches.get_mut().counted = None;
        Some(chunk)
    }

    pub(super) fn disk_bytes(&self) -> u64 {
        u64::from(self.fingerprint.bytes).next_multiple_of(BLOCK_BYTES)
    }

    /// With the entries that maps have for it.
    pub(super) fn memory_bytes(&self) -> usize {
        2 * size_of::<Self>() + 3 * self.keys.start.len() + 2 * self.keys.end.len()
    }

    /// Whether a snapshot has it that was taken before this call, and after the store's clock was `clock`.
    pub(crate) fn is_listed_since(&self, clock: u64) -> bool {
        self.since.load(SeqCst) <= clock
    }

    /// Whether it was dropped or replaced.
    pub fn is_gone(&self) -> bool {
        self.since.load(SeqCst) == UNLISTED
    }

    /// Whether it was [discarded](Self::discard).
    pub fn is_unusable(&self) -> bool {
        self.is_unusable.load(SeqCst)
    }

    /// Keeps reads from using it. It does not wait, so the chunk still has to be dropped.
    pub fn discard(&self) {
        self.is_unusable.store(true, SeqCst);
    }

    /// Its patches, where a key that was written since the last count can count several times. `None` if they were never counted.
    pub fn patches(&self) -> Option<PatchCount> {
        let patches = self.patches.lock();
        let mut all = patches.counted?;
        all += patches.written;
        Some(all)
    }

    /// If not, no snapshot that was taken before this call has a patch of it.
    pub fn may_have_patches(&self) -> bool {
        let patches = self.patches.lock();
        patches.was_written || patches.counted != Some(PatchCount::default())
    }

    /// What a write of a large row adds to the count: only its growth, if the key is known. A few writes of one hot key would otherwise count as too many.
    pub(super) fn growth_by(&self, key: &[u8], bytes: usize) -> PatchCount {
        let (hash, large) = (crc32c::crc32c(key), &mut self.patches.lock().large);
        if let Some((_, known)) = large.iter_mut().find(|(own, _)| *own == hash) {
            let growth = (bytes as u32).saturating_sub(*known);
            *known += growth;
            return PatchCount::of_row(growth as usize);
        }
        large.rotate_right(1);
        large[0] = (hash, bytes as u32);
        PatchCount::of_row(bytes)
    }

    /// To be called before the patches are written. Returns whether they may be too many now.
    pub(super) fn note_written(&self, more: PatchCount) -> bool {
        let mut patches = self.patches.lock();
        patches.was_written = true;
        patches.written += more;
        let mut all = patches.counted.unwrap_or_default();
        all += patches.written;
        all.is_too_much()
    }

    pub(crate) fn note_counted(&self, count: PatchCount) {
        let mut patches = self.patches.lock();
        (patches.counted, patches.written) = (Some(count), PatchCount::default());
    }
}
