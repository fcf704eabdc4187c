//! What is unusual about the rows of an index. It counts them, so that it knows when the last one is gone.

use crate::Query;

/// Something unusual about a row.
#[derive(Clone, Copy)]
pub(super) enum Mark {
    /// Its key has another shape than the query demands, so it is in no group, and has no other mark.
    LeftOut,
    NoValue,
    NoGroup,
    UnusableValue,
    UnusableGroup,
    QuotedNumber,
}

const MARKS: usize = Mark::QuotedNumber as usize + 1;

/// The marks of one row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Marks([bool; MARKS]);

impl Marks {
    pub fn set(&mut self, mark: Mark, has_it: bool) {
        self.0[mark as usize] = has_it;
    }

    pub fn has(self, mark: Mark) -> bool {
        self.0[mark as usize]
    }
}

/// The number of rows, and of those with each mark.
#[derive(Debug, Clone, Default)]
pub(super) struct RowCounts {
    pub all: u64,
    /// `None` until a row has a mark, because most leaves have none.
    marked: Option<Box<[u64; MARKS]>>,
}

impl RowCounts {
    /// Adds or removes a row.
    pub fn change(&mut self, marks: Marks, adds: bool) {
        let count = |of: &mut u64| if adds { *of += 1 } else { *of -= 1 };
        count(&mut self.all);
        if marks != Marks::default() {
            let marked = self.marked.get_or_insert_default().iter_mut();
            marked.zip(marks.0).filter(|(_, has_it)| *has_it).for_each(|(rows, _)| count(rows));
        }
    }

    pub fn with(&self, mark: Mark) -> u64 {
        self.marked.as_ref().map_or(0, |marked| marked[mark as usize])
    }

    /// Whether `query` has to read the rows, mostly to name the one that it fails for.
    pub fn need_scan(&self, query: &Query) -> bool {
        let has = |mark| self.with(mark) > 0;
        let for_values = (has(Mark::UnusableValue) && !query.value.is_tried)
            || (has(Mark::QuotedNumber) && query.needs_bare_numbers);
        (for_values && query.lowered.value.is_some())
            || (has(Mark::UnusableGroup) && !query.group.is_tried)
    }

    pub fn heap_bytes(&self) -> usize {
        self.marked.as_ref().map_or(0, |marked| size_of_val(&**marked))
    }
}
