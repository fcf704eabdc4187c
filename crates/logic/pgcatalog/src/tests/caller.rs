//! Runs statements as the port does.

use crate::cell::ReadDatum;
use crate::error::Result;
use crate::kind::Kind;
use crate::{Backend, Effect, Facts, Outcome, describe, run};
use isotherm_pgtypes::{Column, Constraint, Description, TableRules, WireFormat, decode, encode};
use isotherm_sql::Checkpoint;
use std::collections::BTreeMap;

pub(crate) type Tables = BTreeMap<String, Vec<Column>>;

#[derive(Debug)]
pub(crate) struct Answer {
    pub description: Description,
    pub rows: Vec<String>,
    pub effects: Vec<Effect>,
}

/// A line has a name and its columns, as `name:type`.
pub(crate) fn tables(lines: &str) -> Tables {
    let tables = lines.lines().map(|line| {
        let mut words = line.split_whitespace();
        let name = words.next().unwrap().to_owned();
        let columns = words.map(|word| {
            let (name, kind) = word.split_once(':').unwrap();
            Column { name: name.to_owned(), kind: Kind::named(kind).unwrap().announced() }
        });
        (name, columns.collect())
    });
    tables.collect()
}

pub(crate) fn usual_tables() -> Tables {
    tables(include_str!("../../cases/tables.txt"))
}

pub(crate) fn ask(sql: &str) -> Result<Answer> {
    ask_about(&usual_tables(), sql, &|_| true)
}

/// The lines `-- bind TEXT` give the parameters. Only a table called `keyed` has rules.
pub(crate) fn ask_about(
    tables: &Tables,
    sql: &str,
    admits: &dyn Fn(usize) -> bool,
) -> Result<Answer> {
    let (user, database) = ("alice".to_owned(), "isotherm".to_owned());
    let settings =
        [("search_path", "\"$user\", public"), ("server_version_num", "150000"), ("jit", "off")];
    let keyed = TableRules {
        is_writable: true,
        columns: vec![(true, Some("1".to_owned()))],
        constraints: vec![Constraint { name: "key".to_owned(), columns: vec![0], condition: None }],
    };
    let facts = Facts {
        backends: [7, 8, 9]
            .map(|pid| Backend { pid, user: user.clone(), database: database.clone() })
            .into(),
        settings: settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        user,
        database,
        pid: 7,
        tables: tables.clone(),
        rules: [("keyed".to_owned(), keyed)].into(),
        ..Facts::default()
    };
    let description = describe(sql, &[], Checkpoint::default())?;
    let texts = sql.lines().filter_map(|line| line.strip_prefix("-- bind "));
    let values = texts
        .zip(&description.parameters)
        .map(|(text, kind)| decode(*kind, WireFormat::Text, text.as_bytes(), &facts.zone));
    let values = values.collect::<Result<Vec<_>>>()?;
    let Outcome { rows: cells, effects } =
        run(sql, &description.parameters, &values, &facts, Checkpoint::default(), admits)?;
    let mut rows = Vec::new();
    for row in cells {
        assert_eq!(row.len(), description.columns.len());
        let mut line = b"|".to_vec();
        for (cell, column) in row.iter().zip(&description.columns) {
            if cell.is_null() {
                line.extend(b"NULL");
            } else {
                encode(column.kind, WireFormat::Binary, cell, &facts.zone, &mut Vec::new())?;
                encode(column.kind, WireFormat::Text, cell, &facts.zone, &mut line)?;
            }
            line.push(b'|');
        }
        rows.push(String::from_utf8(line).unwrap().replace('\n', "\\n"));
    }
    Ok(Answer { description, rows, effects })
}
