//! The types that all rows of a table prove for their fields.

use crate::column::Column;
use crate::column_type::ColumnType;
use indexmap::IndexMap;
use isotherm_plan::batch::{Cell, members};
use isotherm_plan::value::{TextKind, Time, Value};
use isotherm_types::ValueKind;

/// Most fields that are tracked. More would rarely fit into a declaration.
const FIELDS_MAX: usize = 200;
/// Number of fields that one error names.
const NAMED_MAX: usize = 10;
const SHOWN_CHARS_MAX: usize = 60;

/// The form of a value. The forms up to `Json` are not text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Form {
    Integer,
    Fraction,
    Boolean,
    Json,
    BooleanInQuotes,
    Date,
    /// A time without an offset.
    LocalTime,
    Time,
    NumberInQuotes,
    /// A text such as `$1,200` or `13.03.2026`, which sorts wrongly as text and fits no other type.
    Formatted,
    /// A text without a digit, which may stand for a missing number.
    Word,
    /// A text such as `007` or `2.1.4`, beside which a number is text too.
    Code,
}

impl Form {
    /// `None` for a cell without a value.
    fn of(cell: Cell<'_>) -> Option<Self> {
        let number = |text: &[u8]| {
            let is_whole = !text.iter().any(|byte| matches!(byte, b'.' | b'e' | b'E'));
            match is_whole && (text.len() <= 18 || ColumnType::Bigint.fits(cell)) {
                true => Self::Integer,
                false => Self::Fraction,
            }
        };
        Some(match cell {
            Cell::Missing | Cell::Json(b"null" | b"\"\"") | Cell::Plain(b"") => return None,
            Cell::Json([b'{' | b'[', ..]) => Self::Json,
            Cell::Json(b"true" | b"false") => Self::Boolean,
            // No number and no time needs an escape.
            Cell::Json([b'"', text @ .., b'"']) => Self::of_text(text),
            Cell::Json(text) => number(text),
            Cell::Plain(text) if matches!(cell.value(), Value::Number(_)) => number(text),
            Cell::Plain(text) => Self::of_text(text),
        })
    }

    fn of_text(text: &[u8]) -> Self {
        if !text.iter().any(u8::is_ascii_digit) {
            // PostgreSQL writes `t` and `f`.
            let is_boolean = matches!(text, b"t" | b"f")
                || text.eq_ignore_ascii_case(b"true")
                || text.eq_ignore_ascii_case(b"false");
            return if is_boolean { Self::BooleanInQuotes } else { Self::Word };
        }
        match TextKind::of(text) {
            TextKind::Number(_) => Self::NumberInQuotes,
            TextKind::Time(time) if time.is_date() => Self::Date,
            TextKind::Time(_) if Time::has_offset(text) => Self::Time,
            TextKind::Time(_) => Self::LocalTime,
            TextKind::FormattedDate | TextKind::FormattedNumber => Self::Formatted,
            // `+1.5` and `.5` are amounts rather than ids.
            TextKind::Code(_) if text.contains(&b'.') => Self::NumberInQuotes,
            _ => Self::Code,
        }
    }
}

/// A value and its place, for a message.
fn example(cell: Cell<'_>, place: String) -> String {
    let bytes = cell.bytes().unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(4 * SHOWN_CHARS_MAX)]);
    let start = String::from_iter(text.chars().take(SHOWN_CHARS_MAX));
    format!("{} in {place}", start.escape_debug().to_string().replace("\\\"", "\""))
}

/// What the rows have in one field.
#[derive(Debug, Default)]
struct Seen {
    /// The type that the user has named, and the first value that does not fit it.
    named: Option<ColumnType>,
    misfit: Option<String>,
    /// If no type is named: each form, with its number of values and the first of them.
    forms: Vec<(Form, u64, String)>,
    /// Number of rows that have the field.
    rows: u64,
}

/// Why the rows do not decide a type, and the types that the user can choose from. An empty list stands for all types.
type Choice = (String, &'static [ColumnType]);

impl Seen {
    fn add(&mut self, cell: Cell<'_>, place: &impl Fn() -> String) {
        self.rows += 1;
        match self.named {
            Some(ColumnType::Text) => {}
            Some(kind) if self.misfit.is_none() && !kind.fits(cell) => {
                self.misfit = Some(example(cell, place()));
            }
            Some(_) => {}
            None if matches!(cell, Cell::Json([b'"', ..])) && self.find(Form::Code).is_some() => {}
            None => {
                let Some(form) = Form::of(cell) else { return };
                match self.forms.iter_mut().find(|own| own.0 == form) {
                    Some(known) => known.1 += 1,
                    None => self.forms.push((form, 1, example(cell, place()))),
                }
            }
        }
    }

    fn find(&self, form: Form) -> Option<&(Form, u64, String)> {
        self.forms.iter().find(|own| own.0 == form)
    }

    /// The type that the values prove. The values of an id only tell rows apart, so its numbers in quotes are text.
    fn proven(&self, is_id: bool) -> Result<ColumnType, Choice> {
        use ColumnType::{Bigint, Boolean, Date, Json, Numeric, Text, Timestamp, Timestamptz};
        let families: [(&[Form], ColumnType); 7] = [
            (&[Form::Integer], Bigint),
            (&[Form::Integer, Form::Fraction], Numeric),
            (&[Form::Date], Date),
            (&[Form::Date, Form::LocalTime], Timestamp),
            (&[Form::Date, Form::LocalTime, Form::Time], Timestamptz),
            (&[Form::Boolean, Form::BooleanInQuotes], Boolean),
            (&[Form::Json], Json),
        ];
        let are_all = |forms: &[Form]| self.forms.iter().all(|own| forms.contains(&own.0));
        if self.forms.is_empty() {
            return Err(("has no value in any row".to_owned(), &[]));
        }
        if let Some((_, kind)) = families.iter().find(|(forms, _)| are_all(forms)) {
            return Ok(*kind);
        }
        if let Some((_, _, quoted)) = self.find(Form::NumberInQuotes).filter(|_| !is_id)
            && are_all(&[Form::Integer, Form::Fraction, Form::NumberInQuotes])
        {
            return Err((format!("has numbers as text, such as {quoted}"), &[Numeric, Text]));
        }
        if let Some((form, _, one)) = self.forms.iter().find(|own| own.0 <= Form::Json) {
            let family = families.iter().rfind(|(forms, _)| forms.contains(form));
            let is_other = |own: &Form| family.is_none_or(|(forms, _)| !forms.contains(own));
            let other = self.forms.iter().find(|own| is_other(&own.0)).map_or("", |own| &own.2);
            return Err((format!("has values of two types, {one} and {other}"), &[Text]));
        }
        let count = |form: Form| self.find(form).map_or(0, |own| own.1);
        let is_ambiguous = !is_id
            && count(Form::Code) == 0
            && count(Form::NumberInQuotes) + count(Form::Formatted) > count(Form::Word);
        match self.find(Form::Formatted).or_else(|| self.find(Form::NumberInQuotes)) {
            Some((_, _, one)) if is_ambiguous => Err((
                format!(
                    "mostly has numbers or dates that only fit a column of text, such as {one}"
                ),
                &[Text],
            )),
            _ => Ok(Text),
        }
    }
}

/// The fields of the rows that were added. A row that is no record has the one field `_value`.
#[derive(Debug)]
pub struct Fields {
    named: Vec<Column>,
    by_name: IndexMap<Vec<u8>, Seen>,
    rows: u64,
    has_too_many: bool,
}

impl Fields {
    /// An empty set of fields. The `named` columns keep their types, if all values fit them.
    pub fn new(named: Vec<Column>) -> Self {
        Self { named, by_name: IndexMap::new(), rows: 0, has_too_many: false }
    }

    /// Adds a row, and calls `visit` for each of its fields. `place` says where the row is, as in `line 7`.
    pub fn add<'v>(
        &mut self,
        value: &'v [u8],
        kind: ValueKind,
        place: impl Fn() -> String,
        mut visit: impl FnMut(&[u8], Cell<'v>),
    ) {
        self.rows += 1;
        let mut next = 0;
        let mut add = |name: &[u8], cell: Cell<'v>| {
            if let Some(at) = self.position(name, next) {
                self.by_name[at].add(cell, &place);
                next = at + 1;
            }
            visit(name, cell);
        };
        if !members(value, kind, &mut add) {
            add(Column::VALUE.as_bytes(), Cell::Plain(value));
        }
    }

    /// Most rows have their fields in one order, so the `expected` position saves a search.
    fn position(&mut self, name: &[u8], expected: usize) -> Option<usize> {
        if self.by_name.get_index(expected).is_some_and(|(own, _)| own == name) {
            return Some(expected);
        }
        self.by_name.get_index_of(name).or_else(|| {
            let named = self.named.iter().find(|own| own.name.as_bytes() == name);
            let has_capacity = named.is_some() || self.by_name.len() < FIELDS_MAX;
            self.has_too_many |= !has_capacity;
            let seen = Seen { named: named.map(|own| own.kind), ..Seen::default() };
            has_capacity.then(|| self.by_name.insert_full(name.to_vec(), seen).0)
        })
    }

    /// Whether no row was added.
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// The names of the fields, in the order in which they first occurred.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.by_name.keys().filter_map(|name| str::from_utf8(name).ok())
    }

    /// The first named column with a value that does not fit it, in a sentence.
    pub fn misfit(&self) -> Option<String> {
        self.by_name.iter().find_map(|(name, seen)| {
            let (value, kind) = (seen.misfit.as_ref()?, seen.named?);
            Some(format!(
                "{value} does not fit the {kind} column {:?}",
                String::from_utf8_lossy(name)
            ))
        })
    }

    /// Refuses a field that the column `name` would miss in some rows, because it has another letter case.
    pub fn check_spelling(&self, name: &str) -> Result<(), String> {
        let lower = name.to_lowercase();
        let is_in_all = self.by_name.get(name.as_bytes()).is_some_and(|own| own.rows >= self.rows);
        match self.names().find(|own| *own != name && own.to_lowercase() == lower) {
            Some(other) if !is_in_all => Err(format!(
                "the column {name:?} would miss the values of the field {other:?}: give the field one spelling in all rows"
            )),
            _ => Ok(()),
        }
    }

    /// The columns that the rows prove, and whether any field has none. `id` is the field that ends the key.
    ///
    /// The error has a line for each field that leaves a choice, with the `flag` that makes it for a type or for any.
    pub fn columns(
        &self,
        id: Option<&str>,
        flag: impl Fn(&str, Option<ColumnType>) -> String,
    ) -> Result<(Vec<Column>, bool), String> {
        if let Some(misfit) = self.misfit() {
            return Err(format!("{misfit}: correct the row, or name another type"));
        }
        let (mut all, mut open, mut lacks_any) =
            (Vec::<Column>::new(), Vec::new(), self.has_too_many);
        for (name, seen) in &self.by_name {
            let name = str::from_utf8(name).unwrap_or_default();
            let is_taken = all.iter().any(|own| own.name.to_lowercase() == name.to_lowercase());
            if is_taken || Column::check_name(name).is_err() {
                lacks_any = true;
                continue;
            }
            self.check_spelling(name)?;
            match seen.named.map_or_else(|| seen.proven(id == Some(name)), Ok) {
                Ok(kind) => all.push(Column::new(name, kind)),
                Err((why, kinds)) => {
                    let mut flags =
                        Vec::from_iter(kinds.iter().map(|kind| flag(name, Some(*kind))));
                    flags.extend(kinds.is_empty().then(|| flag(name, None)));
                    open.push(format!(
                        "the column {name:?} {why}: choose its type with {}",
                        flags.join(" or ")
                    ));
                }
            }
        }
        open.truncate(NAMED_MAX);
        if open.is_empty() { Ok((all, lacks_any)) } else { Err(open.join("\n")) }
    }
}
