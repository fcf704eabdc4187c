//! The rows of the relations about constraints and defaults. A primary key has no index, because it is the key of the rows.

use crate::cell::IntoDatum;
use crate::content::{Content, EMPTY, row};
use crate::objects::{Objects, Table};
use isotherm_pgtypes::{Constraint, Datum};
use isotherm_plan::value::Value;

pub(crate) const CONTENTS: &[Content] = &[
    Content {
        relation: "pg_attrdef",
        given: "adrelid adnum adbin",
        rows: |all| {
            let rows = all.tables().into_iter().flat_map(|table| {
                let columns = all.columns(table.oid).into_iter();
                columns.filter_map(move |own| Some(row![table.oid, own.position, own.default?]))
            });
            Ok(rows.collect())
        },
        fixed: "oid=0",
        ..EMPTY
    },
    Content {
        relation: "pg_constraint",
        given: "oid conname conrelid contype connoinherit conbin conkey",
        rows: |all| {
            let rows = all.constraints().map(|(oid, table, own)| {
                let (condition, is_key) = (own.condition.as_ref(), own.condition.is_none());
                let kind = if is_key { "p" } else { "c" };
                let mut row = row![oid, &own.name, table.oid, kind, is_key, condition];
                row.push(Datum::Array(
                    own.columns.iter().map(|at| Value::from(*at as u64 + 1)).collect(),
                ));
                row
            });
            Ok(rows.collect())
        },
        fixed: "connamespace=2200 condeferrable,condeferred=f convalidated,conislocal=t \
            contypid,conindid,conparentid,confrelid,coninhcount=0",
        ..EMPTY
    },
    Content {
        relation: "table_constraints",
        given: "constraint_catalog table_catalog constraint_name table_name constraint_type",
        rows: |all| {
            let database = &Value::text(&all.facts.database);
            let rows = all.constraints().map(|(_, table, own)| {
                let kind = if own.condition.is_none() { "PRIMARY KEY" } else { "CHECK" };
                row![database, database, &own.name, table.name, kind]
            });
            Ok(rows.collect())
        },
        fixed: "constraint_schema,table_schema=public is_deferrable,initially_deferred=NO enforced=YES",
        ..EMPTY
    },
    Content {
        relation: "key_column_usage",
        given: "constraint_catalog table_catalog constraint_name table_name column_name ordinal_position",
        rows: |all| Ok(usage(all, |own| own.condition.is_none())),
        fixed: "constraint_schema,table_schema=public",
        ..EMPTY
    },
    Content {
        relation: "constraint_column_usage",
        given: "constraint_catalog table_catalog constraint_name table_name column_name -",
        rows: |all| Ok(usage(all, |_| true)),
        fixed: "constraint_schema,table_schema=public",
        ..EMPTY
    },
];

/// A row for each column of each wanted constraint.
fn usage(all: &Objects<'_>, is_wanted: fn(&Constraint) -> bool) -> Vec<Vec<Datum>> {
    let (database, mut rows) = (&Value::text(&all.facts.database), Vec::new());
    for (_, table, own) in all.constraints().filter(|(.., own)| is_wanted(own)) {
        for (name, position) in column_names(all, table, own).into_iter().zip(1_usize..) {
            rows.push(row![database, database, &own.name, table.name, name, position]);
        }
    }
    rows
}

pub(crate) fn column_names<'f>(
    all: &Objects<'f>,
    table: Table<'f>,
    of: &Constraint,
) -> Vec<&'f str> {
    let columns = all.facts.tables.get(table.name).map_or(&[][..], Vec::as_slice);
    of.columns.iter().filter_map(|at| Some(columns.get(*at)?.name.as_str())).collect()
}
