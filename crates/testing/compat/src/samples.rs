//! A value for every variant inside of a type.
//!
//! The values come from the type's own `Deserialize`, so a new variant cannot be forgotten. Fields get different values,
//! which shows when two of them change places, and numbers need their whole type, which shows when it shrinks.

use serde::de::value::U32Deserializer;
use serde::de::{self, DeserializeOwned, DeserializeSeed, Visitor};
use std::any::type_name;
use std::collections::{BTreeSet, VecDeque};

/// Values that together contain every variant of every enum and option in `T`.
pub(crate) fn samples<T: DeserializeOwned>() -> Vec<T> {
    let (mut values, mut seen) = (Vec::new(), BTreeSet::new());
    let mut plans: VecDeque<Vec<u32>> = VecDeque::from([Vec::new()]);
    while let Some(choices) = plans.pop_front() {
        let mut source = Source { choices, enums: Vec::new(), count: 0 };
        match T::deserialize(&mut source) {
            Ok(value) => values.push(value),
            Err(Error::NoVariants) => {}
            Err(error) => panic!("cannot make a sample of {}: {error}", type_name::<T>()),
        }
        for (at, &(name, variants)) in source.enums.iter().enumerate() {
            if seen.insert(name) {
                for variant in 1..variants {
                    let mut plan = source.choices[..at].to_vec();
                    plan.push(variant);
                    plans.push_back(plan);
                }
            }
        }
    }
    values
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("an enum has no variants")]
    NoVariants,
    #[error("{0}")]
    Refused(String),
}

impl de::Error for Error {
    fn custom<T: std::fmt::Display>(why: T) -> Self {
        Self::Refused(why.to_string())
    }
}

/// Makes one value.
struct Source {
    /// The variant of each enum, in the order in which they are met; further ones get their first.
    choices: Vec<u32>,
    /// Name and number of variants of the enums that were met.
    enums: Vec<(&'static str, u32)>,
    count: u16,
}

impl Source {
    fn choose<T>(&mut self, variants: u32) -> u32 {
        let at = self.enums.len();
        self.enums.push((type_name::<T>(), variants));
        if at == self.choices.len() {
            self.choices.push(0);
        }
        self.choices[at]
    }
}

/// Defines methods that give the visitor a value made from the next number.
macro_rules! scalars {
    ($n:ident; $($method:ident => $visit:ident($value:expr),)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.count += 1;
            let $n = self.count;
            visitor.$visit($value)
        }
    )*};
}

impl<'de> de::Deserializer<'de> for &mut Source {
    type Error = Error;

    scalars! { n;
        deserialize_any => visit_u8(n.to_le_bytes()[0]),
        deserialize_bool => visit_bool(n.is_multiple_of(2)),
        deserialize_u16 => visit_u16(1000 + n),
        deserialize_u32 => visit_u32(100_000 + u32::from(n)),
        deserialize_u64 => visit_u64(10_000_000_000 + u64::from(n)),
        deserialize_i32 => visit_i32(-100_000 - i32::from(n)),
        deserialize_i64 => visit_i64(-10_000_000_000 - i64::from(n)),
        deserialize_str => visit_string(format!("s{n:02}")),
        deserialize_string => visit_string(format!("s{n:02}")),
        deserialize_bytes => visit_byte_buf(format!("b{n:02}").into_bytes()),
        deserialize_byte_buf => visit_byte_buf(format!("b{n:02}").into_bytes()),
    }

    serde::forward_to_deserialize_any! {
        u8 u128 i8 i16 i128 f32 f64 char unit unit_struct identifier ignored_any
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.choose::<V::Value>(2) == 0 {
            visitor.visit_some(self)
        } else {
            visitor.visit_none()
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Items { source: self, left: 1 })
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(Items { source: self, left: 1 })
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        left: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Items { source: self, left })
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        left: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Items { source: self, left })
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Items { source: self, left: fields.len() })
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if variants.is_empty() {
            return Err(Error::NoVariants);
        }
        let number = self.choose::<V::Value>(variants.len() as u32);
        visitor.visit_enum(Variant { source: self, number })
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// Elements of a list, fields of a struct, or entries of a map.
struct Items<'a> {
    source: &'a mut Source,
    left: usize,
}

impl<'de> de::SeqAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        seed.deserialize(&mut *self.source).map(Some)
    }
}

impl<'de> de::MapAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(&mut *self.source)
    }
}

struct Variant<'a> {
    source: &'a mut Source,
    number: u32,
}

impl<'de> de::EnumAccess<'de> for Variant<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((seed.deserialize(U32Deserializer::<Error>::new(self.number))?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.source)
    }

    fn tuple_variant<V: Visitor<'de>>(self, left: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Items { source: self.source, left })
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Items { source: self.source, left: fields.len() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_variants_get_samples() {
        let found = samples::<Result<(u8, u8), Vec<Option<u16>>>>();
        assert_eq!(found, [Ok((1, 2)), Err(vec![Some(1001)]), Err(vec![None])]);
    }
}
