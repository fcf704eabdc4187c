//! The types of expressions, of which the catalog has more than the port announces.

use isotherm_pgtypes::{Scalar, Type};
use std::fmt;

/// An OID that is written as the name of its object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reg {
    Class,
    Namespace,
    Proc,
    Procedure,
    Role,
    Type,
}

/// In the order of [`Reg`].
const REGS: [(Reg, &str); 6] = [
    (Reg::Class, "regclass"),
    (Reg::Namespace, "regnamespace"),
    (Reg::Proc, "regproc"),
    (Reg::Procedure, "regprocedure"),
    (Reg::Role, "regrole"),
    (Reg::Type, "regtype"),
];

/// Each of these types converts to the later ones.
const NUMBERS: [Scalar; 7] = [
    Scalar::Int2,
    Scalar::Int4,
    Scalar::Int8,
    Scalar::Oid,
    Scalar::Numeric,
    Scalar::Float4,
    Scalar::Float8,
];
const TIMES: [Scalar; 3] = [Scalar::Date, Scalar::Timestamp, Scalar::TimestampTz];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    One(Scalar),
    Array(Scalar),
    Reg(Reg),
    /// A literal in quotes, a null or a parameter, until its use gives it a type.
    Untyped,
    /// The result of something that fails when a row reaches it. It fits everywhere.
    Opaque,
}

pub(crate) const BOOL: Kind = Kind::One(Scalar::Bool);
pub(crate) const INT4: Kind = Kind::One(Scalar::Int4);
pub(crate) const INT8: Kind = Kind::One(Scalar::Int8);
pub(crate) const NUMERIC: Kind = Kind::One(Scalar::Numeric);
pub(crate) const OID: Kind = Kind::One(Scalar::Oid);
pub(crate) const TEXT: Kind = Kind::One(Scalar::Text);

impl From<Type> for Kind {
    fn from(of: Type) -> Self {
        if of.is_array { Self::Array(of.scalar) } else { Self::One(of.scalar) }
    }
}

impl Kind {
    /// Finds a type by its name in `pg_type`. The name of an array can also end with `[]`.
    pub fn named(name: &str) -> Option<Self> {
        let item = name.strip_suffix("[]").or(name.strip_prefix('_')).unwrap_or(name);
        if item != name {
            return Scalar::all().find(|one| one.name() == item).map(Self::Array);
        }
        let reg = || REGS.iter().find(|reg| reg.1 == name).map(|reg| Self::Reg(reg.0));
        Scalar::all().find(|one| one.name() == name).map(Self::One).or_else(reg)
    }

    /// Finds a type by any of its names in SQL, in lower case.
    pub fn spelled(name: &str) -> Option<Self> {
        let name = name.trim_start_matches("pg_catalog.").trim_start_matches("\"pg_catalog\".");
        let item = name.trim_end_matches("[]");
        let kind =
            Scalar::of_name(item).map(Self::One).or_else(|| Self::named(item.trim_matches('"')))?;
        Some(if item == name { kind } else { kind.array() })
    }

    /// The name that a cast to this type gives its column.
    pub fn name(self) -> &'static str {
        match self {
            Self::One(scalar) | Self::Array(scalar) => scalar.name(),
            Self::Reg(reg) => REGS[reg as usize].1,
            Self::Untyped | Self::Opaque => "unknown",
        }
    }

    pub fn announced(self) -> Type {
        match self {
            Self::One(scalar) => scalar.into(),
            Self::Array(scalar) => scalar.array(),
            _ => Scalar::Text.into(),
        }
    }

    pub fn array(self) -> Self {
        if let Self::One(scalar) = self { Self::Array(scalar) } else { Self::Opaque }
    }

    pub fn item(self) -> Option<Self> {
        match self {
            Self::Array(scalar) => Some(Self::One(scalar)),
            Self::Opaque => Some(self),
            _ => None,
        }
    }

    /// The type itself, or text if nothing has given the expression a type.
    pub fn settled(self) -> Self {
        if self == Self::Untyped { TEXT } else { self }
    }

    pub fn is_text(self) -> bool {
        use Scalar::{Bpchar, Char, Name, Text, Varchar};
        matches!(self, Self::One(Bpchar | Char | Name | Text | Varchar))
    }

    pub fn is_integer(self) -> bool {
        matches!(self, Self::One(Scalar::Int2) | INT4 | INT8 | OID | Self::Reg(_))
    }

    pub fn is_number(self) -> bool {
        self.is_integer() || matches!(self, Self::One(scalar) if NUMBERS.contains(&scalar))
    }

    /// The type that two branches of a `CASE` or a `UNION` have together.
    pub fn common(self, other: Self) -> Option<Self> {
        Some(match (self, other) {
            _ if self == other => self,
            (Self::Untyped, kind) | (kind, Self::Untyped) => kind,
            (Self::Opaque, kind) | (kind, Self::Opaque) => kind,
            (Self::Reg(_), kind) | (kind, Self::Reg(_)) if kind.is_integer() => OID,
            (Self::Array(a), Self::Array(b)) => Self::One(a).common(Self::One(b))?.array(),
            (Self::One(a), Self::One(b)) if self.is_text() && other.is_text() => match (a, b) {
                (Scalar::Char, _) | (Scalar::Varchar | Scalar::Bpchar, Scalar::Name) => other,
                _ => self,
            },
            (Self::One(a), Self::One(b)) => {
                let ladder = if self.is_number() { &NUMBERS[..] } else { &TIMES };
                let rung = |scalar| ladder.iter().position(|one| *one == scalar);
                Self::One(ladder[rung(a)?.max(rung(b)?)])
            }
            _ => return None,
        })
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(_) | Self::Array(_) => self.announced().fmt(f),
            _ => f.write_str(self.name()),
        }
    }
}
