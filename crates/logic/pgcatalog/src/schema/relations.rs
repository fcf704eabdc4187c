//! The schemas and relations of the catalog.

use crate::kind::Kind;
use std::sync::LazyLock;

pub(crate) const CATALOG: &str = "pg_catalog";
pub(crate) const PUBLIC: &str = "public";
pub(crate) const SCHEMAS: [(u32, &str); 3] =
    [(11, CATALOG), (2200, PUBLIC), (13207, "information_schema")];

pub(crate) fn schema_oid(name: &str) -> Option<u32> {
    SCHEMAS.iter().find(|schema| schema.1 == name).map(|schema| schema.0)
}

pub(crate) fn is_system_schema(name: &str) -> bool {
    name != PUBLIC && schema_oid(name).is_some()
}

pub(crate) struct Relation {
    pub schema: &'static str,
    pub name: &'static str,
    pub oid: u32,
    pub is_view: bool,
    pub columns: Vec<(&'static str, Kind)>,
}

/// An entry of the file has the name, the OID, the `relkind` and the columns that PostgreSQL 15 has. A type that the port
/// lacks is replaced by a similar one, such as `int2vector` by `int2[]`.
pub(crate) static RELATIONS: LazyLock<Vec<Relation>> = LazyLock::new(|| {
    include_str!("relations.txt").split(';').filter_map(Relation::parse).collect()
});

impl Relation {
    fn parse(entry: &'static str) -> Option<Self> {
        let mut words = entry.split_whitespace();
        let (schema, name) = words.next()?.split_once('.')?;
        let (oid, is_view) = (words.next()?.parse().ok()?, words.next()? == "v");
        let columns = words.map(|word| {
            let (name, kind) = word.split_once(':')?;
            Some((name, Kind::named(kind)?))
        });
        Some(Self { schema, name, oid, is_view, columns: columns.collect::<Option<_>>()? })
    }

    pub fn find(schema: Option<&str>, name: &str) -> Option<&'static Self> {
        RELATIONS.iter().find(|one| one.name == name && one.schema == schema.unwrap_or(CATALOG))
    }
}
