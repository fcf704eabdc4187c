//! How long the allocator keeps freed pages.

use tikv_jemalloc_ctl::{Access, AsName, arenas};

/// A process with less memory returns freed pages after [`SHORT_DECAY_MS`].
const SMALL_MEMORY_BYTES: u64 = 2 << 30;
const SHORT_DECAY_MS: isize = 250;

/// Adapts the allocator to the memory of the process. By default it keeps freed pages for ten seconds, which saves page faults.
/// But beside large queries those pages take over 100 MiB, which no pool counts.
pub fn fit_allocator_to(memory_bytes: u64) {
    if memory_bytes >= SMALL_MEMORY_BYTES {
        return;
    }
    let existing = (0..arenas::narenas::read().unwrap_or(0)).map(|arena| format!("arena.{arena}"));
    // The first name is the default for new arenas. An arena that is not in use yet has no value.
    for owner in std::iter::once("arenas".to_owned()).chain(existing) {
        let name = format!("{owner}.dirty_decay_ms\0");
        if name.name().read().is_ok_and(|ms: isize| ms > SHORT_DECAY_MS)
            && let Err(error) = name.name().write(SHORT_DECAY_MS)
        {
            tracing::warn!(%error, "the allocator keeps freed memory for longer");
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn only_a_small_process_returns_freed_pages_sooner() {
        let names = ["arenas.dirty_decay_ms\0", "arena.0.dirty_decay_ms\0"];
        let decays = || -> [isize; 2] { names.map(|name| name.name().read().unwrap()) };
        fit_allocator_to(8 << 30);
        assert_eq!(decays(), [10_000; 2]);
        fit_allocator_to(512 << 20);
        assert_eq!(decays(), [SHORT_DECAY_MS; 2]);
    }
}
