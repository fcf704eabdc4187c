//! Ports for test clusters. They are below the ephemeral range, so that no outgoing connection can
//! take the port of a process that is being restarted. Each test locks a block of them through a
//! file, so that tests that run at the same time, also in other processes, never share a port.

use std::env;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process;

use anyhow::{Context, bail};
use isotherm_types::HTTP_PORT_OFFSET;
use rustix::fs::{FlockOperation, flock};

/// Number of ports in one block.
pub const PORTS_PER_BLOCK: u16 = 32;

const FIRST_PORT: u16 = 10_000;
/// Ports come in pairs (P and P + 1000), so a stretch of 2,000 ports holds 1,000 of them.
const STRETCH: u16 = 2 * HTTP_PORT_OFFSET;
const STRETCHES: u16 = 11;
const BLOCKS_PER_STRETCH: u16 = HTTP_PORT_OFFSET / PORTS_PER_BLOCK;
const BLOCKS: u16 = STRETCHES * BLOCKS_PER_STRETCH;

/// A block of ports that belongs to this process until it is dropped.
#[derive(Debug)]
pub struct PortBlock {
    base: u16,
    used: u16,
    _lock: File,
}

impl PortBlock {
    /// Locks a block that no other process or test holds.
    pub fn take() -> anyhow::Result<Self> {
        // The start depends on the process id, so that two tests seldom try the same block.
        let first = (process::id() % u32::from(BLOCKS)) as u16;
        for block in (0..BLOCKS).map(|i| (first + i) % BLOCKS) {
            if let Some(taken) = Self::lock(base_of(block))? {
                return Ok(taken);
            }
        }
        bail!("all {BLOCKS} blocks of test ports are in use")
    }

    /// Locks the block with this number, unless a process or test holds it.
    pub(crate) fn take_number(number: u16) -> Option<Self> {
        let base = (0..BLOCKS).map(base_of).find(|base| number_of(*base) == number)?;
        Self::lock(base).ok()?
    }

    fn lock(base: u16) -> anyhow::Result<Option<Self>> {
        let dir = env::temp_dir().join("isotherm-test-ports");
        fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
        let path = dir.join(format!("{base}.lock"));
        let lock = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .with_context(|| format!("open {}", path.display()))?;
        let is_locked = flock(&lock, FlockOperation::NonBlockingLockExclusive).is_ok();
        Ok(is_locked.then_some(Self { base, used: 0, _lock: lock }))
    }

    /// Number of the block, unique among the blocks that are held at the same time.
    pub fn number(&self) -> u16 {
        number_of(self.base)
    }

    /// The next loopback address of the block whose gRPC port and HTTP port are both free.
    pub fn next_address(&mut self) -> anyhow::Result<SocketAddr> {
        while self.used < PORTS_PER_BLOCK {
            let port = self.base + self.used;
            self.used += 1;
            if is_free(port) && is_free(port + HTTP_PORT_OFFSET) {
                return Ok(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
            }
        }
        bail!("no free port left in the block at {}", self.base)
    }
}

/// First port of a block.
fn base_of(block: u16) -> u16 {
    FIRST_PORT
        + (block / BLOCKS_PER_STRETCH) * STRETCH
        + (block % BLOCKS_PER_STRETCH) * PORTS_PER_BLOCK
}

fn number_of(base: u16) -> u16 {
    (base - FIRST_PORT) / PORTS_PER_BLOCK
}

fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn blocks_held_at_the_same_time_share_no_port() {
        let mut blocks: Vec<PortBlock> = (0..5).map(|_| PortBlock::take().unwrap()).collect();
        let mut seen = BTreeSet::new();
        for block in &mut blocks {
            for _ in 0..3 {
                let port = block.next_address().unwrap().port();
                assert!(seen.insert(port) && seen.insert(port + HTTP_PORT_OFFSET));
            }
        }
    }

    #[test]
    fn a_block_can_be_taken_by_its_number_only_while_it_is_free() {
        let block = PortBlock::take().unwrap();
        let number = block.number();
        assert!(PortBlock::take_number(number).is_none());
        drop(block);
        // Another test may take the block first.
        assert!(PortBlock::take_number(number).is_none_or(|taken| taken.number() == number));
    }

    #[test]
    fn every_port_is_below_the_ephemeral_range() {
        const { assert!(FIRST_PORT + STRETCHES * STRETCH <= 32_768) };
    }

    #[test]
    fn a_port_that_is_in_use_is_skipped() {
        let mut block = PortBlock::take().unwrap();
        let _taken = TcpListener::bind((Ipv4Addr::LOCALHOST, block.base)).unwrap();
        assert_ne!(block.next_address().unwrap().port(), block.base);
    }
}
