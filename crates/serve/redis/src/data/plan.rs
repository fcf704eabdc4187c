//! Commands whose keys are valid rows that the sender may use. Checked one by one, they cannot fail those that share
//! their transaction.

use super::database::{Database, Permit};
use super::error::error_reply;
use super::limits::KEY_OVERHEAD_BYTES;
use super::unix_time::check_deadline;
use crate::command::{Data, Shape};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_gateway::Authorized;
use isotherm_gateway::request::{Access, KeyUse};
use isotherm_memory::BytesHeld;
use isotherm_types::{Expiry, Key};
use isotherm_values::ValueOp;

/// Up to this many keys, the memory of a command is not reserved separately from that of its request.
const FEW_KEYS: usize = 64;

/// An authorized command.
pub enum Plan {
    /// Its rows do not depend on each other. The other variants need a draft.
    Ops(Ops),
    Rename {
        from: Permit,
        to: Permit,
        only_new: bool,
    },
    SetAllIfAbsent(Vec<(Permit, Bytes)>),
}

/// The operations of one command.
pub struct Ops {
    pub(super) rows: Vec<(Permit, ValueOp)>,
    pub(super) shape: Shape,
    _memory: Option<BytesHeld>,
}

impl Plan {
    /// Checks the command, and records its use of audited keys.
    pub fn new(database: &Database, data: Data) -> Result<Self, Reply> {
        Ok(match data {
            Data::Ops { ops, shape } => Self::Ops(Ops::new(database, ops, shape)?),
            Data::Rename { only_new, .. } => {
                let permits = database.permits(uses(database, &data)?)?;
                Self::Rename { from: permits[0].clone(), to: permits[1].clone(), only_new }
            }
            Data::SetAllIfAbsent(ref pairs) => {
                let permits = database.permits(uses(database, &data)?)?;
                let values = pairs.iter().map(|(_, value)| value.clone());
                Self::SetAllIfAbsent(permits.into_iter().zip(values).collect())
            }
        })
    }

    /// Checks a command that runs later.
    pub fn precheck(database: &Database, data: &Data) -> Result<(), Reply> {
        Authorized::precheck(&uses(database, data)?, &database.sender)
            .map_err(|error| error_reply(error, false))
    }

    /// The rows on whose state its effect or its reply depends. It overwrites the others.
    pub(super) fn reads(&self) -> Vec<&Permit> {
        match self {
            Self::Ops(ops) => {
                ops.rows.iter().filter(|(_, op)| !is_blind(op)).map(|(permit, _)| permit).collect()
            }
            Self::Rename { from, only_new: false, .. } => vec![from],
            Self::Rename { from, to, .. } => vec![from, to],
            Self::SetAllIfAbsent(pairs) => pairs.iter().map(|(permit, _)| permit).collect(),
        }
    }

    /// The keys of the rows that a draft has to read for it.
    pub fn read_rows(&self) -> impl Iterator<Item = &Key> {
        self.reads().into_iter().map(Permit::key)
    }
}

impl Ops {
    /// As [`Plan::new`].
    pub fn new(
        database: &Database,
        mut ops: Vec<(Bytes, ValueOp)>,
        shape: Shape,
    ) -> Result<Self, Reply> {
        if let [(_, op)] = &mut ops[..]
            && let ValueOp::Incr(by) = *op
        {
            // It has the same results, and does not wait for the transactions that add to its key.
            *op = ValueOp::Add { by, min: None, max: None, expiry: None };
        }
        let permits = database.permits(uses_of_ops(database, &ops)?)?;
        ops.iter().try_for_each(|(_, op)| check_deadline(&*database.host, op))?;
        let bytes = permits.iter().map(|permit| permit.key().len() + KEY_OVERHEAD_BYTES);
        let memory = (ops.len() > FEW_KEYS)
            .then(|| database.gateway.try_reserve(bytes.sum(), 0))
            .transpose()
            .map_err(|error| error_reply(error, has_write(&ops)))?;
        let rows = permits.into_iter().zip(ops).map(|(permit, (_, op))| (permit, op)).collect();
        Ok(Self { rows, shape, _memory: memory })
    }

    pub fn writes(&self) -> bool {
        has_write(&self.rows)
    }

    /// Whether making its reply can take much time or memory.
    pub fn is_costly(&self) -> bool {
        self.shape.is_costly()
    }

    /// Whether its refusal cancels a `MULTI` block.
    pub fn is_guard(&self) -> bool {
        matches!(self.shape, Shape::Guard)
    }

    pub fn count(&self) -> usize {
        self.rows.len()
    }

    /// Its size in a transaction.
    pub fn size_bytes(&self) -> usize {
        self.rows.iter().map(|(permit, op)| permit.key().len() + op.argument_bytes()).sum()
    }

    /// The number of its results that can be as large as a value.
    pub fn large_results(&self) -> usize {
        self.rows.iter().filter(|(_, op)| op.may_return_value()).count()
    }
}

/// Whether neither the effect nor the result of `op` depends on its row. A deadline in Unix time can have passed, and then deletes
/// only a row that exists.
fn is_blind(op: &ValueOp) -> bool {
    matches!(op, ValueOp::Set { .. })
        && op.overwrites()
        && !matches!(op.expiry(), Some(Expiry::At(_)))
}

fn has_write<K>(ops: &[(K, ValueOp)]) -> bool {
    ops.iter().any(|(_, op)| !op.is_read_only())
}

fn uses(database: &Database, data: &Data) -> Result<Vec<KeyUse>, Reply> {
    match data {
        Data::Ops { ops, .. } => uses_of_ops(database, ops),
        Data::Rename { from, to, .. } => database.uses([from, to].into_iter(), Access::Write),
        Data::SetAllIfAbsent(pairs) => {
            database.uses(pairs.iter().map(|(key, _)| key), Access::Write)
        }
    }
}

fn uses_of_ops(database: &Database, ops: &[(Bytes, ValueOp)]) -> Result<Vec<KeyUse>, Reply> {
    let access = if has_write(ops) { Access::Write } else { Access::Read };
    database.uses(ops.iter().map(|(key, _)| key), access)
}
