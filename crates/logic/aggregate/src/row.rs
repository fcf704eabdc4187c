//! A single row, as an index or the check of fields reads it. Scans read batches instead.

use crate::ValueSource;
use crate::scalar::Scalar;
use crate::value_reader::ValueReader;
use isotherm_types::ValueKind;
use std::cell::OnceCell;

/// A row under a query. Each part is computed at most once: the value is parsed once for all JSON paths, and
/// only if one of them is read.
pub(crate) struct Row<'q, 'r> {
    reader: &'q ValueReader,
    pub key: &'r [u8],
    value: &'r [u8],
    kind: ValueKind,
    key_scalar: Scalar<'r>,
    value_scalar: OnceCell<Option<Scalar<'r>>>,
    places: OnceCell<Vec<Place<'r>>>,
    fields: OnceCell<Vec<Field<'r>>>,
}

/// Value and scalar of one field of a hash.
#[derive(Default)]
struct Field<'r> {
    value: Option<&'r [u8]>,
    scalar: OnceCell<Option<Scalar<'r>>>,
}

/// Text and scalar at one JSON path.
#[derive(Default)]
struct Place<'r> {
    text: Option<&'r str>,
    scalar: OnceCell<Option<Scalar<'r>>>,
}

impl<'q, 'r> Row<'q, 'r> {
    pub fn new(reader: &'q ValueReader, key: &'r [u8], value: &'r [u8], kind: ValueKind) -> Self {
        let key_scalar = Scalar::Text(key.into());
        let (value_scalar, places) = (OnceCell::new(), OnceCell::new());
        Self { reader, key, value, kind, key_scalar, value_scalar, places, fields: OnceCell::new() }
    }

    fn place(&self, slot: usize) -> &Place<'r> {
        let places = self.places.get_or_init(|| {
            let paths = &self.reader.paths;
            let mut places: Vec<Place<'r>> = Vec::new();
            places.resize_with(paths.count(), Place::default);
            if self.kind == ValueKind::String {
                paths.find(self.value, |slot, text| places[slot].text = Some(text));
            }
            places
        });
        &places[slot]
    }

    /// The JSON text at a path.
    pub fn json(&self, slot: usize) -> Option<&'r str> {
        self.place(slot).text
    }

    /// The value at a path as one side of a comparison.
    pub fn json_scalar(&self, slot: usize) -> Option<&Scalar<'r>> {
        let place = self.place(slot);
        place.scalar.get_or_init(|| place.text.and_then(Scalar::of_json)).as_ref()
    }

    fn field(&self, slot: usize) -> &Field<'r> {
        let fields = self.fields.get_or_init(|| {
            let names = &self.reader.fields;
            let mut fields: Vec<Field<'r>> = Vec::new();
            fields.resize_with(names.count(), Field::default);
            if self.kind == ValueKind::Hash {
                names.find(self.value, |slot, value| fields[slot].value = Some(value));
            }
            fields
        });
        &fields[slot]
    }

    /// The value of a field, if the row is a hash that has it.
    pub fn field_value(&self, slot: usize) -> Option<&'r [u8]> {
        self.field(slot).value
    }

    /// The value of a field as one side of a comparison.
    pub fn field_scalar(&self, slot: usize) -> Option<&Scalar<'r>> {
        let field = self.field(slot);
        let scalar = || Some(Scalar::of_value(field.value?, &ValueSource::Text));
        field.scalar.get_or_init(scalar).as_ref()
    }

    /// The key as one side of a comparison.
    pub fn key_scalar(&self) -> &Scalar<'r> {
        &self.key_scalar
    }

    /// The value as one side of a comparison.
    pub fn value_scalar(&self) -> Option<&Scalar<'r>> {
        let scalar = || Some(Scalar::of_value(self.part()?, &self.reader.source));
        self.value_scalar.get_or_init(scalar).as_ref()
    }

    /// The part of the value that is converted to a number; `None` if it does not exist.
    pub fn part(&self) -> Option<&'r [u8]> {
        match (self.reader.source_slot, self.reader.source_field) {
            (Some(slot), _) => self.json(slot).map(str::as_bytes),
            (None, Some(slot)) => self.field_value(slot),
            (None, None) => (self.kind == ValueKind::String).then_some(self.value),
        }
    }
}
