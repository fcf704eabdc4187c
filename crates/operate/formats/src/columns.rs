//! Finds the columns of the key and the value, by name or by number.

use crate::message::{listed, quoted};
use crate::options::Options;
use crate::profile::folded;

/// Advice for the end of a message, for formats whose header can be a row.
pub const NO_HEADER: &str = ", or use --no-header if this line is data";

/// Positions in a row, from 0.
pub struct Columns {
    /// The column of the key, or those of its template. Empty: the number of the row is the key.
    pub key: Vec<usize>,
    /// `None`: the value is the whole row.
    pub value: Option<usize>,
    /// Number of columns that a row needs.
    pub least: usize,
    /// Number of columns that a row may have.
    pub most: usize,
    /// A name that was found in another spelling only.
    pub respelled: Option<String>,
}

/// Parses a column number, from 1, to a position, from 0.
pub fn position_of(number: &str) -> Option<usize> {
    number.parse::<usize>().ok()?.checked_sub(1)
}

/// The columns that the user has selected for the key; none if the default applies.
fn of_key(options: &Options) -> &[String] {
    options.key_template.as_ref().map_or(options.key.as_slice(), |template| template.columns())
}

fn needed(key: &[usize], value: Option<usize>) -> usize {
    key.iter().copied().chain(value).max().map_or(0, |last| last + 1)
}

impl Columns {
    /// The positions in a file without a header.
    pub fn by_number(options: &Options) -> Result<Self, String> {
        let position = |column: &String| {
            position_of(column).ok_or_else(|| {
                format!("{} is not a column number, and the file has no header", quoted(column))
            })
        };
        let key = of_key(options).iter().map(position).collect::<Result<Vec<_>, _>>()?;
        let value = options.value.as_ref().map(position).transpose()?;
        let (key, value, most) = match (key.as_slice(), value, options.record) {
            ([], None, false) if options.key_template.is_some() => (Vec::new(), Some(0), 1),
            ([], ..) if options.key_template.is_some() => (Vec::new(), value, usize::MAX),
            ([], _, true) => (vec![0], None, usize::MAX),
            (_, _, true) => (key.clone(), None, usize::MAX),
            ([], None, _) => (vec![0], Some(1), 2),
            (&[at], None, _) if at < 2 => (vec![at], Some(1 - at), 2),
            ([], Some(at), _) if at < 2 => (vec![1 - at], value, 2),
            ([_, ..], Some(_), _) => (key.clone(), value, usize::MAX),
            _ => return Err("give both columns, with --key N and --value N".to_owned()),
        };
        Ok(Self { least: needed(&key, value), key, value, most, respelled: None })
    }

    /// The positions in a file whose header has these names. With `is_numbered`, the key needs no column.
    pub fn by_header(
        options: &Options,
        names: &[String],
        is_numbered: bool,
    ) -> Result<Self, String> {
        let mut respelled = None;
        let mut find = |column: &str| -> Result<usize, String> {
            let at = find_column(names, column)?;
            if position_of(column).is_none() && names[at].trim() != column.trim() {
                respelled = Some(column.to_owned());
            }
            Ok(at)
        };
        let mut key = Vec::new();
        for column in of_key(options) {
            key.push(find(column)?);
        }
        let mut value = options.value.as_deref().map(&mut find).transpose()?;
        let named = names.iter().rposition(|name| !name.trim().is_empty()).map_or(0, |at| at + 1);
        if !options.record && (named == 2 || names.len() == 2) {
            match (key.len(), value) {
                (1, None) if key[0] < 2 => value = Some(1 - key[0]),
                (0, Some(at)) if at < 2 && !is_numbered => key.push(1 - at),
                _ => {}
            }
        }
        let unselected = |_: String| {
            format!(
                "the header has the columns {}: select the key with --key NAME and the value with \
                 --value NAME or --record{NO_HEADER}",
                listed(names)
            )
        };
        if key.is_empty() && !is_numbered {
            key.push(find("key").map_err(unselected)?);
        }
        if value.is_none() && !options.record {
            value = Some(find("value").map_err(unselected)?);
        }
        Ok(Self { least: needed(&key, value).max(named), key, value, most: names.len(), respelled })
    }
}

/// Finds a column by its name or number. The exact spelling of a name takes precedence.
pub fn find_column(names: &[String], column: &str) -> Result<usize, String> {
    let missing =
        |shown: &str| format!("there is no column {shown}; the columns are {}", listed(names));
    if let Some(at) = position_of(column) {
        return if at < names.len() { Ok(at) } else { Err(missing(column)) };
    }
    let mut found: Vec<_> = (0..names.len()).filter(|at| names[*at] == column).collect();
    if found.is_empty() {
        let wanted = folded(column);
        found.extend((0..names.len()).filter(|at| folded(&names[*at]) == wanted));
    }
    match found[..] {
        [] => Err(missing(&quoted(column))),
        [at] => Ok(at),
        _ => Err(format!("two columns have the name {}: select one by number", quoted(column))),
    }
}
