//! Finds the values of a column that another value can equal.
//!
//! `=` is not transitive: 2 equals `"2"` and `"2.0"`, which differ. So a *class* has all values that convert to the same one, and
//! where that does not prove equality, the evaluator decides.

use crate::batch::Meaning;
use crate::byte_set::ByteSet;
use crate::diagnostics::Topic;
use crate::expr::ambiguities::{ambiguity, is_only_text};
use crate::expr::{Dictionary, Op, Vector};
use crate::value::{Value, uuid};
use foldhash::HashMap;
use std::mem::{Discriminant, discriminant};

pub(super) const NO_CLASS: u32 = u32::MAX;

#[derive(Debug, Default)]
pub(super) struct Classes {
    pub of_entries: Vec<u32>,
    /// For each class, its value if it has only one.
    sole: Vec<Option<Value>>,
    /// The texts that convert to nothing. They are the first classes.
    words: ByteSet,
    uuids: HashMap<u128, u32>,
    others: HashMap<Value, u32>,
    integers: HashMap<i64, u32>,
    /// Any of the values, if all have one type. A value without a partner is compared with it, to notice a wrong type.
    sample: Option<Value>,
    are_numbers: bool,
    are_words: bool,
}

/// What the values of some rows have found.
#[derive(Default)]
pub(super) struct Found {
    pub classes: Vec<u32>,
    /// Unless this is set, each value equals all of its class.
    pub is_uncertain: bool,
    /// With the position of the row.
    pub ambiguities: Vec<(usize, (Topic, Value))>,
}

pub(super) fn converted(value: &Value) -> Option<Value> {
    let number = value.to_number().or_else(|| Some(u64::from(value.to_bool()?).into()));
    number.map(Value::Number).or_else(|| Some(Value::Time(value.to_time()?.instant())))
}

/// The type that a value has or spells.
pub(super) fn kind(value: &Value) -> Discriminant<Value> {
    discriminant(&value.ordinal())
}

/// A word on the right passes for a constant that means what it says, but either side of a join can come to be there.
fn ambiguity_of(op: Op, mut sides: [Value; 2]) -> Option<(Topic, Value)> {
    if let [Value::Number(_) | Value::Time(_), Value::Text(_)] = sides {
        sides.reverse();
        return ambiguity(op, &sides).map(|(topic, of)| match topic {
            Topic::UnequalWord(need) => (Topic::Mismatch(need), of.clone()),
            _ => (topic, of.clone()),
        });
    }
    ambiguity(op, &sides).map(|(topic, of)| (topic, of.clone()))
}

impl Classes {
    pub fn of(column: &Dictionary) -> Self {
        let (entries, mut this) = (column.entries(), Self::default());
        let conversions = Vec::from_iter(entries.iter().map(converted));
        this.of_entries = vec![NO_CLASS; entries.len()];
        for (at, value) in entries.iter().enumerate() {
            if let (Value::Text(text), None) = (value, &conversions[at]) {
                let (class, is_new) = this.words.insert(text);
                this.sole.extend(is_new.then(|| Some(value.clone())));
                this.uuids.extend(uuid::parse(text).map(|uuid| (uuid, class)));
                this.of_entries[at] = class;
            }
        }
        for (at, conversion) in conversions.into_iter().enumerate() {
            let Some(conversion) = conversion else { continue };
            let integer = conversion.to_number().and_then(|number| number.to_i64());
            let class = *this.others.entry(conversion).or_insert(this.sole.len() as u32);
            match this.sole.get_mut(class as usize) {
                Some(sole) => *sole = None,
                None => this.sole.push(Some(entries[at].clone())),
            }
            this.integers.extend(integer.map(|integer| (integer, class)));
            this.of_entries[at] = class;
        }
        let present = || entries.iter().filter(|value| !value.is_null());
        this.are_numbers = present().all(|value| value.to_number().is_some());
        this.are_words = present().all(is_only_text);
        let first_kind = present().next().map(kind);
        let are_alike = this.are_words || present().all(|value| Some(kind(value)) == first_kind);
        this.sample = present().next().filter(|_| are_alike).cloned();
        this
    }

    pub fn count(&self) -> usize {
        self.sole.len()
    }

    /// The classes of `values`, which `op` compares.
    pub fn find(&self, op: Op, values: &Vector, rows: usize) -> Found {
        let mut found = Found::default();
        match values {
            Vector::Integers(all) if all.meaning == Meaning::Scaled(0) && self.are_numbers => {
                let class = |integer| *self.integers.get(integer).unwrap_or(&NO_CLASS);
                found.classes.extend(all.values.iter().map(class));
            }
            Vector::Stored(stored)
                if self.are_words
                    && let Some(uuids) = stored.uuids() =>
            {
                let class = |uuid| *self.uuids.get(uuid).unwrap_or(&NO_CLASS);
                found.classes.extend(uuids.iter().map(class));
            }
            Vector::Stored(stored)
                if self.are_words
                    && stored.column.traits().are_texts
                    && stored.column.spellings().is_none() =>
            {
                let class = |row| self.words.number_of(stored.text(row)?);
                found.classes.extend((0..rows).map(|row| class(row).unwrap_or(NO_CLASS)));
                return found;
            }
            _ => return self.find_each(op, values.loaded(), rows),
        }
        for (class, is_null) in
            found.classes.iter_mut().zip(&*values.nulls(rows).unwrap_or_default())
        {
            *class = if *is_null { NO_CLASS } else { *class };
        }
        found
    }

    fn find_each(&self, op: Op, values: &Vector, rows: usize) -> Found {
        let mut is_uncertain = false;
        let mut find = |value: &Value| {
            let class = match (converted(value), value) {
                (Some(conversion), _) => self.others.get(&conversion).copied(),
                (None, Value::Text(text)) => self.words.number_of(text),
                (None, _) => None,
            };
            let sides = |own: &Value| [value.clone(), own.clone()];
            let Some(class) = class else {
                return (
                    NO_CLASS,
                    self.sample.as_ref().and_then(|own| ambiguity_of(op, sides(own))),
                );
            };
            let equals = |own: &Value| own == value || op.apply(&sides(own)) == Value::Bool(true);
            is_uncertain |= !self.sole[class as usize].as_ref().is_some_and(equals);
            (class, None)
        };
        let (codes, each): (Vec<u16>, Vec<_>) = match values {
            Vector::Constant(value) => (vec![0; rows], vec![find(value)]),
            Vector::Coded(codes, values) => (codes.clone(), values.iter().map(find).collect()),
            Vector::Integers(all) if let Some((codes, firsts)) = all.coded() => {
                (codes, firsts.into_iter().map(|row| find(&values.get(row))).collect())
            }
            _ => (0..rows).map(|row| (row as u16, find(&values.get(row)))).unzip(),
        };
        let (of_rows, mut ambiguities) =
            (|| codes.iter().map(|code| &each[usize::from(*code)]), Vec::new());
        if each.iter().any(|(_, ambiguity)| ambiguity.is_some()) {
            ambiguities
                .extend(of_rows().enumerate().filter_map(|(at, own)| Some((at, own.1.clone()?))));
        }
        Found { classes: of_rows().map(|(class, _)| *class).collect(), is_uncertain, ambiguities }
    }
}
