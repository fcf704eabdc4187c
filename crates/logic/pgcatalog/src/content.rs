//! The rows of the relations that have any.

use crate::cell::IntoDatum;
use crate::error::Result;
use crate::kind::Kind;
use crate::objects::{Attribute, Objects, ROLE};
use crate::schema::names::KEYWORDS;
use crate::schema::relations::{CATALOG, PUBLIC, SCHEMAS, schema_oid};
use crate::schema::types::{self, PROCS};
use isotherm_pgtypes::{Datum, Scalar, Type};
use isotherm_plan::value::Value;

const DATABASE: u32 = 16384;

type RelationRows = Vec<Vec<Datum>>;
/// Makes the cells for a column of a table.
pub(crate) type ColumnRow = fn(Attribute<'_>) -> Vec<Datum>;

/// The rows of one relation. A row holds only the cells that vary, and a column that is not named here is null.
pub(crate) struct Content {
    pub relation: &'static str,
    /// The columns that `rows` returns.
    pub given: &'static str,
    pub rows: fn(&Objects<'_>) -> Result<RelationRows>,
    /// The columns that have the same value in all rows, as in `a,b=0 c=f`.
    pub fixed: &'static str,
    /// For a relation about columns. Each of its `rows` begins with the OID of a table, and is joined with one of these for
    /// each column. So a condition on the table is decided before the rows of its columns are made.
    pub per_column: Option<(&'static str, ColumnRow)>,
}

macro_rules! row {
    ($($cell:expr),*) => { vec![$($cell.cell()),*] };
}
pub(crate) use row;

pub(crate) const EMPTY: Content =
    Content { relation: "", given: "", rows: |_| Ok(Vec::new()), fixed: "", per_column: None };

/// For the function `pg_get_keywords`.
pub(crate) const KEYWORD_LIST: Content = Content {
    relation: "pg_get_keywords",
    given: "word catcode",
    rows: |_| Ok(KEYWORDS.iter().map(|(word, category)| row![word, category]).collect()),
    ..EMPTY
};

pub(crate) const CONTENTS: &[Content] = &[
    Content {
        relation: "pg_am",
        given: "oid amname amtype",
        rows: |_| Ok(vec![row![2, "heap", "t"], row![403, "btree", "i"]]),
        fixed: "amhandler=0",
        ..EMPTY
    },
    Content {
        relation: "pg_attribute",
        given: "attrelid",
        rows: |all| Ok(all.tables().iter().map(|table| row![table.oid]).collect()),
        fixed: "attstattarget,attcacheoff=-1 attndims,attinhcount=0 attislocal=t \
            attcompression,attidentity,attgenerated= atthasmissing,attisdropped=f",
        per_column: Some((
            "attnum attname atttypid attlen atttypmod \
            attbyval attalign attstorage attcollation attnotnull atthasdef",
            |Attribute { position, name, kind: of, is_not_null, default }| {
                row![
                    position,
                    name,
                    of.oid(),
                    of.size(),
                    of.modifier(),
                    types::is_by_value(of),
                    types::alignment(of),
                    types::storage(of),
                    types::column_collation(of),
                    is_not_null,
                    default.is_some()
                ]
            },
        )),
    },
    Content {
        relation: "pg_class",
        given: "oid relname relnamespace relkind relam relchecks",
        rows: |all| {
            let rows = all.tables().into_iter().map(|table| {
                let (kind, method) = if table.is_view() { ("v", 0_u32) } else { ("r", 2) };
                let constraints = all.rules(table.oid).into_iter().flat_map(|own| &own.constraints);
                let checks = constraints.filter(|own| own.condition.is_some()).count();
                row![table.oid, table.name, schema_oid(table.schema), kind, method, checks]
            });
            Ok(rows.collect())
        },
        // With a nonzero `relpages`, DuckDB would read a table by `ctid`.
        fixed: "relpages,reltype,reloftype,relfilenode,reltablespace,relallvisible=0 \
            reltoastrelid,relrewrite,relfrozenxid,relminmxid=0 relowner=10 \
            reltuples=-1 relpersistence=p relreplident=d relispopulated=t \
            relhasindex,relisshared,relhasrules,relhastriggers,relhassubclass=f \
            relrowsecurity,relforcerowsecurity,relispartition=f",
        ..EMPTY
    },
    Content {
        relation: "pg_collation",
        given: "oid collname collprovider collcollate collctype",
        rows: |_| {
            Ok(vec![
                row![100, "default", "d", None::<&str>, None::<&str>],
                row![950, "C", "c", "C", "C"],
            ])
        },
        fixed: "collnamespace=11 collowner=10 collisdeterministic=t collencoding=-1",
        ..EMPTY
    },
    Content {
        relation: "pg_database",
        given: "oid datname",
        rows: |all| Ok(vec![row![DATABASE, &all.facts.database]]),
        fixed: "datdba=10 encoding=6 datlocprovider=c datistemplate=f datallowconn=t \
            datconnlimit=-1 datfrozenxid,datminmxid=0 dattablespace=1663 datcollate=C \
            datctype=C.UTF-8",
        ..EMPTY
    },
    Content {
        relation: "pg_namespace",
        given: "oid nspname",
        rows: |_| Ok(SCHEMAS.map(|(oid, name)| row![oid, name]).into()),
        fixed: "nspowner=10",
        ..EMPTY
    },
    Content {
        relation: "pg_proc",
        given: "oid proname",
        rows: |_| Ok(PROCS.iter().map(|(oid, name)| row![oid, name]).collect()),
        fixed: "pronamespace=11 proowner=10 prokind=f proretset,prosecdef=f",
        ..EMPTY
    },
    Content {
        relation: "pg_roles",
        given: "oid rolname",
        rows: |all| Ok(vec![row![ROLE, &all.facts.user]]),
        fixed: "rolsuper,rolcreaterole,rolcreatedb,rolreplication,rolbypassrls=f \
            rolinherit,rolcanlogin=t rolconnlimit=-1 rolpassword=********",
        ..EMPTY
    },
    Content {
        relation: "pg_settings",
        given: "name setting context",
        rows: |all| {
            Ok(all
                .facts
                .settings
                .iter()
                .map(|(name, value)| row![name, value, context(name)])
                .collect())
        },
        fixed: "pending_restart=f",
        ..EMPTY
    },
    Content {
        relation: "pg_stat_activity",
        given: "pid usename datname datid backend_type",
        rows: |all| {
            let rows = all.facts.backends.iter().map(|one| {
                let oid = (one.database == all.facts.database).then_some(DATABASE);
                row![one.pid, &one.user, &one.database, oid, "client backend"]
            });
            Ok(rows.collect())
        },
        fixed: "usesysid=10",
        ..EMPTY
    },
    Content {
        relation: "pg_stat_user_tables",
        given: "relid relname",
        rows: |all| {
            let tables = all.tables().into_iter().filter(|table| table.schema == PUBLIC);
            Ok(tables.map(|table| row![table.oid, table.name]).collect())
        },
        fixed: "schemaname=public",
        ..EMPTY
    },
    Content {
        relation: "pg_tables",
        given: "schemaname tablename tableowner",
        rows: |all| owned(all, false),
        fixed: "hasindexes,hasrules,hastriggers,rowsecurity=f",
        ..EMPTY
    },
    Content {
        relation: "pg_tablespace",
        given: "oid spcname",
        rows: |_| Ok(vec![row![1663, "pg_default"], row![1664, "pg_global"]]),
        fixed: "spcowner=10",
        ..EMPTY
    },
    Content {
        relation: "pg_type",
        given: "oid typname typlen typbyval typcategory typispreferred typelem typarray \
            typalign typstorage typcollation typinput typoutput typreceive typsend",
        rows: |_| Ok(types::all().map(type_row).collect()),
        fixed: "typnamespace=11 typowner=10 typtype=b typisdefined=t typdelim=, typnotnull=f \
            typtypmod=-1 typrelid,typsubscript,typmodin,typmodout,typanalyze,typbasetype,typndims=0",
        ..EMPTY
    },
    Content {
        relation: "pg_user",
        given: "usesysid usename",
        rows: |all| Ok(vec![row![ROLE, &all.facts.user]]),
        fixed: "usecreatedb,usesuper,userepl,usebypassrls=f passwd=********",
        ..EMPTY
    },
    Content {
        relation: "pg_views",
        given: "schemaname viewname viewowner",
        rows: |all| owned(all, true),
        ..EMPTY
    },
    Content {
        relation: "character_sets",
        given: "default_collate_catalog",
        rows: |all| Ok(vec![row![&all.facts.database]]),
        fixed: "character_set_name,form_of_use=UTF8 character_repertoire=UCS",
        ..EMPTY
    },
    Content {
        relation: "columns",
        given: "- table_catalog udt_catalog table_schema table_name is_updatable",
        rows: |all| {
            let (tables, database) = (all.tables().into_iter(), &database(all));
            let rows = tables.map(|one| {
                row![
                    one.oid,
                    database,
                    database,
                    one.schema,
                    one.name,
                    yes_or_no(all.is_writable(one.oid))
                ]
            });
            Ok(rows.collect())
        },
        fixed: "udt_schema=pg_catalog is_generated=NEVER \
            is_self_referencing,is_identity,identity_cycle=NO",
        per_column: Some((
            "ordinal_position dtd_identifier column_name data_type udt_name \
            character_octet_length numeric_precision numeric_precision_radix numeric_scale \
            datetime_precision collation_schema collation_name \
            is_nullable column_default character_maximum_length",
            standard_column,
        )),
    },
    Content {
        relation: "schemata",
        given: "catalog_name schema_name schema_owner",
        rows: |all| {
            Ok(SCHEMAS.map(|(_, name)| row![&all.facts.database, name, &all.facts.user]).into())
        },
        ..EMPTY
    },
    Content {
        relation: "tables",
        given: "table_catalog table_schema table_name table_type is_insertable_into",
        rows: |all| {
            let database = &database(all);
            let rows = all.tables().into_iter().map(|table| {
                let kind = if table.is_view() { "VIEW" } else { "BASE TABLE" };
                row![
                    database,
                    table.schema,
                    table.name,
                    kind,
                    yes_or_no(all.is_writable(table.oid))
                ]
            });
            Ok(rows.collect())
        },
        fixed: "is_typed=NO",
        ..EMPTY
    },
];

/// The client chooses this name, so it is not copied for each table before the budget has seen the rows.
fn database(all: &Objects<'_>) -> Value {
    Value::text(&all.facts.database)
}

fn owned(all: &Objects<'_>, are_views: bool) -> Result<RelationRows> {
    let tables = all.tables().into_iter().filter(|table| table.is_view() == are_views);
    Ok(tables.map(|table| row![table.schema, table.name, &all.facts.user]).collect())
}

/// After `SET`, psql offers the settings of the context `user`.
fn context(setting: &str) -> &'static str {
    let fixed = ["block_", "in_", "integer_", "is_", "lc_c", "max_", "server_"];
    if fixed.iter().any(|start| setting.starts_with(start)) { "internal" } else { "user" }
}

fn type_row(of: Type) -> Vec<Datum> {
    let array = if of.is_array { 0 } else { of.scalar.array().oid() };
    let mut row = row![
        of.oid(),
        types::name(of),
        of.size(),
        types::is_by_value(of),
        types::category(of),
        types::is_preferred(of),
        types::element(of),
        array,
        types::alignment(of),
        types::storage(of),
        types::collation(of)
    ];
    row.extend((types::input(of)..).take(4).map(IntoDatum::cell));
    row
}

fn yes_or_no(holds: bool) -> &'static str {
    if holds { "YES" } else { "NO" }
}

fn standard_column(column: Attribute<'_>) -> Vec<Datum> {
    use Scalar as S;
    let Attribute { position, name, kind: of, is_not_null, default } = column;
    let scalar = (!of.is_array).then_some(of.scalar);
    let (precision, radix, scale) = match scalar {
        Some(S::Int2 | S::Int4 | S::Int8) => (Some(of.size().unsigned_abs() * 8), Some(2), Some(0)),
        Some(S::Float4) => (Some(24), Some(2), None),
        Some(S::Float8) => (Some(53), Some(2), None),
        Some(S::Numeric) => (of.precision, Some(10_i32), of.precision.and(of.scale)),
        _ => (None, None, None),
    };
    let places = match scalar {
        Some(S::Date) => Some(0_i32),
        Some(S::Timestamp | S::TimestampTz | S::Interval) => Some(6),
        _ => None,
    };
    let length = of.precision.filter(|_| scalar == Some(S::Varchar)).map(i32::from);
    let octets = matches!(scalar, Some(S::Text | S::Varchar | S::Bpchar))
        .then_some(length.map_or(1 << 30, |own| 4 * own));
    let kind = scalar.map_or("ARRAY".to_owned(), |scalar| Kind::One(scalar).to_string());
    let has_collation = types::column_collation(of) != 0;
    row![
        position,
        position.to_string(),
        name,
        kind,
        types::name(of),
        octets,
        precision,
        radix,
        scale,
        places,
        has_collation.then_some(CATALOG),
        has_collation.then_some("C"),
        yes_or_no(!is_not_null),
        default,
        length
    ]
}
