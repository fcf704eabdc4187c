//! Finds the totals and the notes of a table, which are no rows unless `--total-row` says so.

use crate::sink::Sink;
use crate::total_names::SUBTOTAL;

/// Most lines that are held back with a total until the end of the table.
const HELD_MAX: usize = 10;
const ADVICE: &str = "`--total-row skip` leaves it out, `--total-row keep` imports it";

/// What a line looks like.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Row,
    /// The line has this name, and so is a total if no row follows.
    Total(&'static str),
    /// The line adds up other rows, wherever it is.
    Sum,
    /// A single cell in a wider table, such as the source of its figures, and whether an empty row is above it.
    Note {
        is_apart: bool,
    },
}

impl Role {
    /// The role of a row that has the name of a total. In a list, any word can be a key.
    pub fn named(name: &'static str, is_list: bool) -> Self {
        if name == SUBTOTAL && !is_list { Self::Sum } else { Self::Total(name) }
    }
}

/// The lines that may be the end of a table, until a further row shows that they are not.
pub struct Trailer<T> {
    held: Vec<(u64, Role, T)>,
    /// Whether the previous line was left out.
    is_below_table: bool,
}

impl<T> Trailer<T> {
    pub fn new() -> Self {
        Self { held: Vec::new(), is_below_table: false }
    }

    /// Takes a line that begins with the cell `first`, unless it is a row. Before a row, the caller
    /// [releases](Self::release) the held lines.
    pub fn takes(
        &mut self,
        line: u64,
        role: Role,
        first: &[u8],
        row: impl FnOnce() -> T,
        sink: &mut Sink<'_>,
    ) -> bool {
        let was_below_table = std::mem::take(&mut self.is_below_table);
        match role {
            _ if sink.options.skip_total == Some(false) || self.held.len() > HELD_MAX => {
                return false;
            }
            Role::Row => return false,
            Role::Sum => self.leave_out(line, role, first, sink),
            Role::Total(_) => self.held.push((line, role, row())),
            Role::Note { .. } if !self.held.is_empty() => self.held.push((line, role, row())),
            Role::Note { is_apart } if (is_apart || was_below_table) && !sink.options.is_list() => {
                self.leave_out(line, role, first, sink)
            }
            Role::Note { .. } => return false,
        }
        true
    }

    /// The lines that have turned out to be rows.
    pub fn release(&mut self) -> impl Iterator<Item = (u64, T)> {
        self.held.drain(..).map(|(line, _, row)| (line, row))
    }

    /// To be called at the end of a table. In a list, a key without a value is a row, which is still to be released.
    pub fn end(&mut self, sink: &mut Sink<'_>) {
        for (line, role, row) in std::mem::take(&mut self.held) {
            match role {
                Role::Total(name) => self.leave_out(line, role, name.as_bytes(), sink),
                _ if sink.options.is_list() => self.held.push((line, role, row)),
                _ => self.leave_out(line, role, b"", sink),
            }
        }
    }

    fn leave_out(&mut self, line: u64, role: Role, first: &[u8], sink: &mut Sink<'_>) {
        let (what, why) = match role {
            Role::Total(_) => ("a total", "names the last row, so sums may count twice"),
            Role::Sum => ("a total", "begins a row that adds up others, so sums would count twice"),
            _ => ("a note", "stands alone below the rows, like a note"),
        };
        self.is_below_table = true;
        if sink.options.skip_total.is_none() {
            sink.refuse(line, first, &format!("{why}: {ADVICE}"));
        } else {
            let what = format!("{what} in line {line}, which is left out");
            sink.recognized_in(("left out", line as usize), &what);
        }
    }
}
