//! The bytes of an operation: the number of its form, and then the fields of that form. `mod.rs` has the table of forms.
//!
//! The log counts numbered operations and steps as two more forms. Neither can contain another one of its kind: a damaged
//! entry could otherwise nest them until the stack overflows.

use super::Op;
use serde::de::{EnumAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

/// Where an operation is stored.
const IN_LOG: u8 = 0;
const IN_NUMBERED: u8 = 1;
const IN_STEP: u8 = 2;

/// The numbers of the forms that only the log has.
pub(super) const NUMBERED: u32 = 6;
pub(super) const STEP: u32 = 14;

/// Implements the conversions for rows `number in the log, number in a step => name(stored fields) = operation`.
macro_rules! stored_forms {
    ($($log:literal, $step:literal => $form:ident($($field:ident),*) = $name:ident $shape:tt;)*) => {
        impl Op {
            /// The codec ignores the names. The snapshot of stored records makes as many samples.
            const FORMS: &[&str] = &["Numbered", "Txn", $(stringify!($form)),*];

            fn write_form<S: Serializer>(&self, in_step: bool, to: S) -> Result<S::Ok, S::Error> {
                match self {
                    $(Self::$name($name $shape) => {
                        let number = if in_step { $step } else { $log };
                        to.serialize_newtype_variant("Op", number, stringify!($form), &($($field,)*))
                    })*
                    Self::Txn(_) if in_step => unreachable!("a step contains no step"),
                    Self::Txn(step) => to.serialize_newtype_variant("Op", STEP, "Txn", step),
                }
            }

            // So a number cannot be used twice.
            #[deny(unreachable_patterns)]
            fn read_form<'de, A>(in_step: bool, number: u32, fields: A) -> Result<Self, A::Error>
            where
                A: de::VariantAccess<'de>,
            {
                match (in_step, number) {
                    (false, NUMBERED) => match fields.newtype_variant::<Never>()? {},
                    (false, STEP) => fields.newtype_variant().map(Self::Txn),
                    $((false, $log) | (true, $step) => {
                        fields.newtype_variant().map(|($($field,)*)| Self::$name($name $shape))
                    })*
                    _ => Err(de::Error::custom(format_args!("unknown operation {number}"))),
                }
            }
        }

        // It shows the stored form, because the snapshots of stored records contain this text.
        impl fmt::Debug for Op {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$name($name $shape) => {
                        f.debug_struct(stringify!($form))$(.field(stringify!($field), $field))*.finish()
                    })*
                    Self::Txn(step) => fmt::Debug::fmt(step, f),
                }
            }
        }
    };
}
pub(super) use stored_forms;

/// Has no values.
#[derive(Deserialize)]
pub(super) enum Never {}

/// An operation as a request in the log stores it, with its number in the caller's batch if it has one.
pub struct Logged<'a>(pub Option<u32>, pub &'a Op);

impl Serialize for Logged<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Some(number) = self.0 else { return self.1.write_form(false, to) };
        to.serialize_newtype_variant("Op", NUMBERED, "Numbered", &(number, Self(None, self.1)))
    }
}

/// An operation as a step stores it.
pub struct InStep<'a>(pub &'a Op);

impl Serialize for InStep<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        in_step::serialize(self.0, to)
    }
}

/// What [`Logged`] has written.
pub struct Decoded<const PLACE: u8 = IN_LOG>(pub Option<u32>, pub Op);

struct FormVisitor<const PLACE: u8>;

impl<'de, const PLACE: u8> Deserialize<'de> for Decoded<PLACE> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let forms = if PLACE == IN_STEP { &Op::FORMS[2..] } else { Op::FORMS };
        from.deserialize_enum("Op", forms, FormVisitor)
    }
}

impl<'de, const PLACE: u8> Visitor<'de> for FormVisitor<PLACE> {
    type Value = Decoded<PLACE>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an operation")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, form: A) -> Result<Self::Value, A::Error> {
        let (number, fields) = form.variant::<u32>()?;
        if (PLACE, number) == (IN_LOG, NUMBERED) {
            let (position, Decoded::<IN_NUMBERED>(_, op)) = fields.newtype_variant()?;
            return Ok(Decoded(Some(position), op));
        }
        Op::read_form(PLACE == IN_STEP, number, fields).map(|op| Decoded(None, op))
    }
}

/// For `#[serde(with)]` on an operation of a step.
pub(super) mod in_step {
    use super::{Decoded, Deserialize, Deserializer, IN_STEP, Op, Serializer};

    pub fn serialize<S: Serializer>(op: &Op, to: S) -> Result<S::Ok, S::Error> {
        op.write_form(true, to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Op, D::Error> {
        Decoded::<IN_STEP>::deserialize(from).map(|decoded| decoded.1)
    }
}
