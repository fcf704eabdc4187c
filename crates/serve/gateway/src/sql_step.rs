//! The work of a statement between its reads, within its memory.

use crate::spill::{SpillSpace, Spilled};
use isotherm_client::{PlanResult, StatementMemory};
use isotherm_memory::Charge;
use isotherm_pgtypes::SqlState;
use isotherm_plan::value::Value;
use isotherm_sql::{Allowance, Cursor, SqlError, TempFiles};
use std::cell::RefCell;
use std::sync::Weak;

/// A cursor and its memory. They change threads together, so that the rows of a cancelled statement count until they are freed.
pub(crate) struct Execution {
    pub cursor: Cursor,
    pub memory: StatementMemory,
    /// Covers the rows that were taken last, until the memory of streams does.
    pub page: Option<Charge>,
    spilled: Option<Spilled>,
}

/// What has become of an [`Execution`].
pub(crate) enum Step<T> {
    /// With its next rows, if it has any yet.
    Advanced(Box<Execution>, Option<T>),
    /// It has dropped its cursor, and has to queue.
    GaveWay(Box<StatementMemory>),
}

impl Execution {
    pub fn new(cursor: Cursor, memory: StatementMemory) -> Box<Self> {
        Self { cursor, memory, page: None, spilled: None }.into()
    }

    /// Moves its last rows to a file. If the disk has no room or fails, they stay in memory.
    pub fn spill(mut self: Box<Self>, space: &SpillSpace) -> Box<Self> {
        self.spilled = self.cursor.last_rows().and_then(|rows| space.write(rows).ok());
        if self.spilled.is_some() {
            self.cursor.unload();
            self.memory.unload(self.cursor.size_bytes());
        }
        self
    }

    /// Accepts a `read`, works until the next one, and takes rows. It blocks, but ends soon after the `caller` is gone.
    pub fn step<T>(
        mut self: Box<Self>,
        read: Option<PlanResult>,
        (caller, files): (&Weak<()>, Option<&SpillSpace>),
        convert: fn(Vec<Vec<Value>>) -> T,
    ) -> Result<Step<T>, SqlError> {
        let Self { cursor, memory, page, spilled } = &mut *self;
        if !cursor.has_rows() {
            let (bytes_max, shared) = (memory.allowed_bytes(), RefCell::new(&mut *memory));
            let admits = |bytes| {
                // It is charged first, because it keeps its memory while it is paused.
                shared.borrow_mut().admits(bytes) && {
                    isotherm_pacer::checkpoint();
                    caller.strong_count() > 0
                }
            };
            let files = files.map(|own| own as &dyn TempFiles);
            let allowance = Allowance { bytes_max, admits: &admits, files };
            let advanced = match read {
                Some(read) => cursor.accept(&read.span, read.partial, allowance),
                None => cursor.begin(allowance),
            };
            if memory.has_lacked() {
                return Ok(self.give_way());
            }
            advanced?;
            let bytes = cursor.size_bytes();
            if !memory.admits(bytes) {
                return Ok(self.give_way());
            }
            memory.settle(bytes, cursor.has_rows());
        }
        if let Some(file) = spilled {
            cursor.reload(|| file.next_row()).map_err(|error| {
                SqlState::SYSTEM_ERROR.error(format!("the node cannot read the temporary file of this result ({error}): check its disk, and repeat the statement"))
            })?;
        }
        let rows = cursor.take_rows()?;
        if cursor.is_done() {
            *page = memory.end();
        } else if !cursor.has_rows() {
            *page = memory.keep(cursor.size_bytes());
        }
        Ok(Step::Advanced(self, (!rows.is_empty()).then(|| convert(rows))))
    }

    /// Frees its rows, which can take long.
    pub fn give_way<T>(self) -> Step<T> {
        Step::GaveWay(self.memory.into())
    }
}
