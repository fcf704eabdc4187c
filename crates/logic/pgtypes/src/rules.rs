//! What the catalog tells about a table beside the types of its columns.

/// The constraints and defaults of a table. The default is a table without any, which can only be read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TableRules {
    /// Whether the user may write one of its keys.
    pub is_writable: bool,
    /// For each column, whether it refuses null, and its default in SQL.
    pub columns: Vec<(bool, Option<String>)>,
    /// Its primary key and its checks.
    pub constraints: Vec<Constraint>,
}

/// A primary key or a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Constraint {
    /// No other constraint of the table has this name.
    pub name: String,
    /// The positions of its columns, from 0.
    pub columns: Vec<usize>,
    /// The condition of a check in SQL; `None` for the primary key.
    pub condition: Option<String>,
}

impl TableRules {
    /// Its memory.
    pub fn size_bytes(&self) -> usize {
        let text = |own: &Option<String>| own.as_ref().map_or(0, String::len);
        let constraints = self.constraints.iter().map(|own| {
            size_of_val(own) + own.name.len() + size_of_val(&own.columns[..]) + text(&own.condition)
        });
        let columns = self.columns.iter().map(|own| size_of_val(own) + text(&own.1));
        size_of::<Self>() + constraints.chain(columns).sum::<usize>()
    }
}
