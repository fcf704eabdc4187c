//! How long the allocator keeps freed pages.

use tikv_jemalloc_ctl::{Access, AsName, arenas, opt};

/// A process with less memory returns freed pages after [`SHORT_DECAY_MS`].
const SMALL_MEMORY_BYTES: u64 = 2 << 30;
const SHORT_DECAY_MS: isize = 250;
/// Such a process returns a freed block of this size at once. jemalloc does that only from 8 MiB on, so the buffers that a request
/// of 7 MiB passes through would add up.
const LARGE_BLOCK_BYTES: usize = 2 << 20;
/// Most arenas that are created in advance. A thread takes an unused one before it creates another.
const EARLY_ARENAS_MAX: u32 = 32;

/// Adapts the allocator to the memory of the process. By default it keeps freed pages for ten seconds, which saves page faults.
/// But beside large queries those pages take over 100 MiB, which no pool counts.
pub fn fit_allocator_to(memory_bytes: u64) {
    if memory_bytes >= SMALL_MEMORY_BYTES {
        return;
    }
    if let Err(error) = return_large_blocks_at_once() {
        tracing::warn!(%error, "the allocator keeps large freed blocks for longer");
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

/// This setting has no default for new arenas, so the arenas are created here, by moving the thread to each of them.
fn return_large_blocks_at_once() -> tikv_jemalloc_ctl::Result<()> {
    let of_thread = "thread.arena\0".name();
    let own: u32 = of_thread.read()?;
    for arena in (0..opt::narenas::read()?.min(EARLY_ARENAS_MAX)).chain([own]) {
        of_thread.write(arena)?;
        format!("arena.{arena}.oversize_threshold\0").name().write(LARGE_BLOCK_BYTES)?;
    }
    Ok(())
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
        let last = opt::narenas::read().unwrap().min(EARLY_ARENAS_MAX) - 1;
        let large: usize = format!("arena.{last}.oversize_threshold\0").name().read().unwrap();
        assert_eq!(large, LARGE_BLOCK_BYTES);
    }
}
