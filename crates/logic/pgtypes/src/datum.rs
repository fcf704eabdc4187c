//! A value of any [type](crate::Type).

use isotherm_plan::value::Value;

/// A value. Its type is known from elsewhere.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Datum {
    /// A value that is not an array, or a null array.
    Scalar(Value),
    /// An array of one dimension.
    Array(Vec<Value>),
}

impl Datum {
    /// The null of every type.
    pub const NULL: Self = Self::Scalar(Value::Null);

    /// Memory beside its own size.
    pub fn heap_bytes(&self) -> usize {
        match self {
            Self::Scalar(value) => value.heap_bytes(),
            Self::Array(all) => {
                size_of_val(&all[..]) + all.iter().map(Value::heap_bytes).sum::<usize>()
            }
        }
    }
}

impl From<Value> for Datum {
    fn from(value: Value) -> Self {
        Self::Scalar(value)
    }
}
