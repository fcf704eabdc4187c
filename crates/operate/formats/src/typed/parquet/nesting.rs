//! Builds the JSON of structures, lists and maps from the values and levels of their columns.

use super::column::ParquetColumn;
use crate::message::{problem, quoted};
use crate::typed::damage::damaged;
use crate::typed::value::{TypedValue, json_string};
use isotherm_types::limits::VALUE_BYTES_MAX;
use parquet::basic::{ConvertedType, LogicalType, Repetition};
use parquet::schema::types::Type;
use std::io;
use std::ops::Range;

/// The search for the end of a row that is too large stops after this many values of a column.
const SKIPPED_MAX: usize = 1 << 24;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Scalar,
    Object,
    /// A level of a list or map that stands for its only child.
    Wrapper,
    /// A key of a map with its value.
    Entry,
}

pub struct NestedField {
    /// The name as JSON.
    label: String,
    shape: Shape,
    children: Vec<NestedField>,
    columns: Range<usize>,
    /// The definition level from which the field is present.
    defined: i16,
    /// The repetition level of its further items.
    repeated: Option<i16>,
}

#[derive(Default)]
struct Built {
    json: String,
    bad: Option<TypedValue>,
}

impl Built {
    fn add(&mut self, value: &TypedValue, json: &str) {
        self.json.push_str(json);
        if matches!(value, TypedValue::Bad(_)) {
            self.bad = Some(value.clone());
        } else if self.json.len() > VALUE_BYTES_MAX {
            self.bad = Some(TypedValue::TOO_LARGE);
        }
    }
}

fn is_repeated(field: &Type) -> bool {
    field.get_basic_info().repetition() == Repetition::REPEATED
}

impl NestedField {
    /// The fields of a group that has these levels and begins at this column.
    pub fn all_of(group: &Type, levels: (i16, i16), mut column: usize) -> io::Result<Vec<Self>> {
        let field = |of: &Type, column: usize| -> io::Result<Self> {
            let defined = levels.0 + i16::from(of.is_optional() || is_repeated(of));
            let repeated = levels.1 + i16::from(is_repeated(of));
            let children = if of.is_group() {
                Self::all_of(of, (defined, repeated), column)?
            } else {
                Vec::new()
            };
            let is_variant =
                matches!(of.get_basic_info().logical_type_ref(), Some(LogicalType::Variant(_)));
            if is_variant || (of.is_group() && children.is_empty()) {
                let name = quoted(of.name());
                return Err(problem(format!(
                    "the field {name} is a variant or an empty structure: save it as JSON"
                )));
            }
            Ok(Self {
                label: json_string(of.name()),
                shape: shape(of, group, &children),
                columns: column..children.last().map_or(column + 1, |last| last.columns.end),
                children,
                defined,
                repeated: is_repeated(of).then_some(repeated),
            })
        };
        let fields = group.get_fields().iter();
        fields.map(|of| field(of, column).inspect(|field| column = field.columns.end)).collect()
    }

    /// The value of a field of the top level in `row`, which is the next one.
    pub fn read(&self, columns: &mut [ParquetColumn], row: i64) -> io::Result<TypedValue> {
        if self.is_scalar() {
            return columns[self.columns.start].take();
        }
        let mut built = Built::default();
        self.write(columns, &mut built)?;
        for column in &mut columns[self.columns.clone()] {
            let mut skips = 0..SKIPPED_MAX;
            while built.bad.is_some() && column.row == row && skips.next().is_some() {
                column.take()?;
            }
            if column.row != row + 1 {
                return Err(damaged("a list does not end with its row"));
            }
        }
        Ok(match built.bad {
            Some(bad) => bad,
            None if built.json == "null" => TypedValue::Null,
            None => TypedValue::Json(built.json),
        })
    }

    fn is_scalar(&self) -> bool {
        self.shape == Shape::Scalar && self.repeated.is_none()
    }

    fn write(&self, columns: &mut [ParquetColumn], out: &mut Built) -> io::Result<()> {
        if out.bad.is_some() {
            return Ok(());
        }
        let brackets = if self.shape == Shape::Entry { "{}" } else { "[]" };
        if columns[self.columns.start].defined < self.defined {
            out.add(&TypedValue::Null, if self.repeated.is_some() { brackets } else { "null" });
            return columns[self.columns.clone()].iter_mut().try_for_each(|of| of.take().map(drop));
        }
        let Some(level) = self.repeated else { return self.write_item(columns, out) };
        out.json.push_str(&brackets[..1]);
        self.write_item(columns, out)?;
        while out.bad.is_none() && columns[self.columns.start].repeated == level {
            out.json.push(',');
            self.write_item(columns, out)?;
        }
        out.json.push_str(&brackets[1..]);
        Ok(())
    }

    fn write_item(&self, columns: &mut [ParquetColumn], out: &mut Built) -> io::Result<()> {
        match self.shape {
            Shape::Scalar => {
                let value = columns[self.columns.start].take()?;
                out.add(&value, &value.json());
            }
            Shape::Wrapper => self.children[0].write(columns, out)?,
            Shape::Entry => {
                let key = columns[self.columns.start].take()?;
                out.add(&key, &(json_string(&key.text()) + ":"));
                self.children[1].write(columns, out)?;
            }
            Shape::Object => {
                for (at, child) in self.children.iter().enumerate() {
                    out.json.extend([if at == 0 { "{" } else { "," }, &child.label, ":"]);
                    child.write(columns, out)?;
                }
                out.json.push('}');
            }
        }
        Ok(())
    }
}

/// Follows the format's rules for the lists of older writers, which lack the middle level.
fn shape(field: &Type, parent: &Type, children: &[NestedField]) -> Shape {
    let is_list = |of: &Type| of.get_basic_info().converted_type() == ConvertedType::LIST;
    let is_map = |of: &Type| {
        matches!(
            of.get_basic_info().converted_type(),
            ConvertedType::MAP | ConvertedType::MAP_KEY_VALUE
        )
    };
    let is_item =
        field.name() == "array" || field.name().strip_suffix("_tuple") == Some(parent.name());
    match children {
        [] => Shape::Scalar,
        [only] if only.repeated.is_some() && (is_list(field) || is_map(field)) => Shape::Wrapper,
        [only] if only.repeated.is_none() && is_list(parent) && is_repeated(field) && !is_item => {
            Shape::Wrapper
        }
        [key, _] if key.is_scalar() && is_map(parent) && is_repeated(field) => Shape::Entry,
        _ => Shape::Object,
    }
}
