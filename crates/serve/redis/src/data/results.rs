//! How many commands can share a transaction without losing a result.
//!
//! A transaction learns the size of its results only after its commit, and drops those that do not fit into its response. So
//! the rows of commands that return values are looked at first. If they grow by megabytes until the commit, a read gets an error and
//! can be sent again. A write would lose its result for good, so only few that return a value are admitted.

use super::database::{Database, peek};
use super::plan::Ops;
use isotherm_gateway::GatewayError;
use isotherm_types::Key;
use isotherm_types::limits::REQUEST_BYTES_MAX;
use isotherm_values::ValueOp;
use std::collections::{BTreeMap, BTreeSet};

/// Number of commands that return a value and can share a transaction, whatever their size.
pub const LARGE_RESULTS_MAX: usize = 3;
const RESULT_BYTES_MAX: usize = REQUEST_BYTES_MAX / 16;
/// What a command counts whose reply takes long to make. All replies are made at once.
const COSTLY_BYTES: usize = RESULT_BYTES_MAX / 4;

/// The number of the first `commands` whose results are small together, by the present size of their rows.
pub async fn count_with_small_results(
    database: &Database,
    commands: &[&Ops],
) -> Result<usize, GatewayError> {
    let mut unread = BTreeSet::new();
    let all = commands.iter().flat_map(|command| &command.rows);
    let returned = all.filter(|(permit, op)| op.may_return_value() && unread.insert(permit.key()));
    let mut rows =
        peek(&database.gateway, returned.map(|(permit, _)| permit.key().clone()).collect(), None)?;
    let (mut sizes, mut bytes) = (BTreeMap::<&Key, usize>::new(), 0);
    let mut of_writes = 0;
    for (count, command) in commands.iter().enumerate() {
        of_writes += if command.writes() { command.large_results() } else { 0 };
        for (permit, op) in &command.rows {
            let size = sizes.entry(permit.key()).or_default();
            *size += growth_bytes(op);
            if op.may_return_value() {
                if unread.remove(permit.key()) {
                    *size += rows.next().await?.flatten().map_or(0, |entry| entry.value.len());
                }
                // A hash is asked for one field any number of times.
                bytes += *size * if let ValueOp::HashGet(fields) = op { fields.len() } else { 1 };
            }
        }
        bytes += usize::from(command.is_costly()) * COSTLY_BYTES;
        if bytes > RESULT_BYTES_MAX || of_writes > LARGE_RESULTS_MAX {
            return Ok(count);
        }
    }
    Ok(commands.len())
}

/// By how much `op` can enlarge its row.
fn growth_bytes(op: &ValueOp) -> usize {
    match op {
        _ if op.is_read_only() => 0,
        ValueOp::SetRange { .. } | ValueOp::IncrFloat(_) | ValueOp::HashIncrFloat { .. } => {
            op.written_bytes_max()
        }
        _ => op.argument_bytes(),
    }
}
