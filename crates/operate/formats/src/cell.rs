//! A cell of any format, before it gets the type of its column.

pub const NO_BREAK_SPACE: &str = "\u{a0}";

/// What the file says about a cell, beside its text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A cell of CSV or TSV without quotes, or the name of a folder.
    Bare,
    Quoted,
    /// Text in a workbook.
    Text,
    /// Text in Parquet, which has a null of its own.
    Exact,
    Null,
    Number,
    Boolean,
    Time,
    Json,
    /// Binary data, whose text is Base64.
    Binary,
}

impl Origin {
    pub fn is_text(self) -> bool {
        matches!(self, Self::Bare | Self::Quoted | Self::Text | Self::Exact)
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Cell<'t> {
    pub text: &'t str,
    pub origin: Origin,
}

impl Cell<'_> {
    /// Whether the cell has spaces at its ends that no quotes enclose.
    pub fn is_padded(self) -> bool {
        matches!(self.origin, Origin::Bare | Origin::Text)
            && matches!(self.text.as_bytes(), [b' ', ..] | [.., b' '])
    }

    /// Whether the cell has spaces that a person would overlook, and SQL would not.
    pub fn has_odd_spaces(self) -> bool {
        self.is_padded() || (!self.text.is_ascii() && self.text.contains(NO_BREAK_SPACE))
    }

    pub fn with_ordinary_spaces(self) -> String {
        self.text.replace(NO_BREAK_SPACE, " ").trim_matches(' ').to_owned()
    }
}
