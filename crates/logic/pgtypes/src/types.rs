//! The types that columns and parameters can have.

use std::fmt;

/// A type that is no array.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "these are PostgreSQL's names")]
pub enum Scalar {
    Bool,
    Bytea,
    Char,
    Name,
    Int8,
    Int2,
    Int4,
    Text,
    Oid,
    Json,
    Float4,
    Float8,
    Bpchar,
    Varchar,
    Date,
    Timestamp,
    TimestampTz,
    Interval,
    Numeric,
    Uuid,
    Jsonb,
}

/// One row for each [`Scalar`], in its order: the type, its OID, the OID of its array, its name in `pg_type`, its name in
/// SQL, and its size.
const SCALARS: &[(Scalar, u32, u32, &str, &str, i16)] = &[
    (Scalar::Bool, 16, 1000, "bool", "boolean", 1),
    (Scalar::Bytea, 17, 1001, "bytea", "bytea", -1),
    (Scalar::Char, 18, 1002, "char", "\"char\"", 1),
    (Scalar::Name, 19, 1003, "name", "name", 64),
    (Scalar::Int8, 20, 1016, "int8", "bigint", 8),
    (Scalar::Int2, 21, 1005, "int2", "smallint", 2),
    (Scalar::Int4, 23, 1007, "int4", "integer", 4),
    (Scalar::Text, 25, 1009, "text", "text", -1),
    (Scalar::Oid, 26, 1028, "oid", "oid", 4),
    (Scalar::Json, 114, 199, "json", "json", -1),
    (Scalar::Float4, 700, 1021, "float4", "real", 4),
    (Scalar::Float8, 701, 1022, "float8", "double precision", 8),
    (Scalar::Bpchar, 1042, 1014, "bpchar", "character", -1),
    (Scalar::Varchar, 1043, 1015, "varchar", "character varying", -1),
    (Scalar::Date, 1082, 1182, "date", "date", 4),
    (Scalar::Timestamp, 1114, 1115, "timestamp", "timestamp without time zone", 8),
    (Scalar::TimestampTz, 1184, 1185, "timestamptz", "timestamp with time zone", 8),
    (Scalar::Interval, 1186, 1187, "interval", "interval", 16),
    (Scalar::Numeric, 1700, 1231, "numeric", "numeric", -1),
    (Scalar::Uuid, 2950, 2951, "uuid", "uuid", 16),
    (Scalar::Jsonb, 3802, 3807, "jsonb", "jsonb", -1),
];

impl Scalar {
    /// All scalar types, in the order of their OIDs.
    pub fn all() -> impl Iterator<Item = Self> {
        SCALARS.iter().map(|row| row.0)
    }

    /// Its name in `pg_type`.
    pub fn name(self) -> &'static str {
        SCALARS[self as usize].3
    }

    /// Finds a type by any of its names in SQL, in lower case. As in SQL, `char` is another type than `"char"` with its
    /// quotes.
    pub fn of_name(name: &str) -> Option<Self> {
        Some(match name {
            "char" | "nchar" => Self::Bpchar,
            "char varying" => Self::Varchar,
            "dec" | "decimal" => Self::Numeric,
            "float" => Self::Float8,
            "int" => Self::Int4,
            _ => SCALARS.iter().find(|row| row.3 == name || row.4 == name)?.0,
        })
    }

    /// The type of its arrays.
    pub fn array(self) -> Type {
        Type { is_array: true, ..self.into() }
    }
}

/// What is known about the decimal places that PostgreSQL gives the numbers of a [`Type`]. Each variant says more than the
/// one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DecimalPlaces {
    /// Nothing is known.
    Unknown,
    /// No number ends with a zero beyond the scale.
    Padded,
    /// All numbers have exactly the scale, and are whole if there is none.
    Fixed,
}

/// The type of a column or a parameter. It is displayed as SQL spells it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Type {
    /// For an array, the type of its elements.
    pub scalar: Scalar,
    /// Arrays have one dimension.
    pub is_array: bool,
    /// Most digits of a `numeric` that also has a scale, or most characters of a `varchar`.
    pub precision: Option<u16>,
    /// The least number of decimal places with which a `numeric` is shown.
    pub scale: Option<u16>,
    /// Only the planner tracks this, so it is unknown in a [`Column`].
    pub places: DecimalPlaces,
}

impl From<Scalar> for Type {
    fn from(scalar: Scalar) -> Self {
        Self {
            scalar,
            is_array: false,
            precision: None,
            scale: None,
            places: DecimalPlaces::Unknown,
        }
    }
}

impl Type {
    /// The type with this OID; `None` if it is not supported.
    pub fn of_oid(oid: u32) -> Option<Self> {
        Scalar::all().flat_map(|one| [one.into(), one.array()]).find(|own: &Self| own.oid() == oid)
    }

    /// Its number in `pg_type`.
    pub fn oid(self) -> u32 {
        let (_, own, array, ..) = SCALARS[self.scalar as usize];
        if self.is_array { array } else { own }
    }

    /// The bytes of a value, or -1 if they vary.
    pub fn size(self) -> i16 {
        if self.is_array { -1 } else { SCALARS[self.scalar as usize].5 }
    }

    /// Its length, or its precision and scale, as one number; -1 if it has neither.
    pub fn modifier(self) -> i32 {
        if let (Scalar::Varchar, Some(length)) = (self.scalar, self.precision) {
            return i32::from(length) + 4;
        }
        self.precision
            .zip(self.scale)
            .map_or(-1, |(all, places)| (i32::from(all) << 16) + i32::from(places) + 4)
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(SCALARS[self.scalar as usize].4)?;
        if let Some((precision, scale)) = self.precision.zip(self.scale) {
            write!(f, "({precision},{scale})")?;
        } else if let (Scalar::Varchar, Some(length)) = (self.scalar, self.precision) {
            write!(f, "({length})")?;
        }
        f.write_str(if self.is_array { "[]" } else { "" })
    }
}

/// A column of a table or a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// Names in a result need not differ.
    pub name: String,
    /// Its type.
    pub kind: Type,
}

/// What is known of a statement before its parameters have values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Description {
    /// The types of `$1`, `$2` and so on.
    pub parameters: Vec<Type>,
    /// The columns of the result.
    pub columns: Vec<Column>,
}
