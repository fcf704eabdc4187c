//! Orders the copies that nodes keep of the state (ADR 0035).

use super::command::Command;
use isotherm_types::Timestamp;

/// Identifies the slowly changing part of the state. Later ones are greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Revision {
    /// Raised by every recovery of the meta service.
    pub generation: u64,
    pub number: u64,
}

impl Revision {
    /// The number after a change. It follows the timestamps, which end at `issued`: a plain counter would repeat its values
    /// in a state that continues from an older copy.
    pub(super) fn after(number: u64, issued: Timestamp) -> u64 {
        number.saturating_add(1).max(issued.get())
    }

    /// Whether nodes need a new copy after `command`. A recovery finds the effects of the others at the nodes, or does without.
    pub(super) fn counts(command: &Command) -> bool {
        !matches!(
            command,
            Command::SeedingDone
                | Command::TakeDescriptors { .. }
                | Command::AllocateIds { .. }
                | Command::ExtendTimestamps { .. }
                | Command::Move(_)
                | Command::Merge(_)
                | Command::RaiseSafePoint { .. }
                | Command::NoteLogPositions { .. }
                | Command::MarkAutomatic { .. }
        )
    }
}
