//! The names and OIDs of objects.

use crate::error::{Result, fail, unsupported};
use crate::facts::Facts;
use crate::kind::{Kind, Reg};
use crate::schema::names::{quote, split};
use crate::schema::relations::{CATALOG, PUBLIC, RELATIONS, Relation, SCHEMAS, schema_oid};
use crate::schema::types::{PROCS, PSEUDO_TYPES};
use isotherm_pgtypes::{Constraint, TableRules, Type};
use std::collections::BTreeMap;

pub(crate) const ROLE: u32 = 10;
/// The OIDs of tables lie above PostgreSQL's own, and fit the signed integers in which some drivers keep them.
const OIDS: std::ops::Range<u32> = 1 << 15..1 << 31;

#[derive(Clone, Copy)]
pub(crate) struct Table<'f> {
    pub oid: u32,
    pub schema: &'static str,
    pub name: &'f str,
    system: Option<&'static Relation>,
}

impl Table<'_> {
    pub fn is_view(&self) -> bool {
        self.system.is_some_and(|relation| relation.is_view)
    }

    /// Whether the table can be named without its schema.
    pub fn is_visible(&self, facts: &Facts) -> bool {
        let is_hidden = || Relation::find(None, self.name).is_some() || !searches(facts, PUBLIC);
        self.schema == CATALOG || self.schema == PUBLIC && !is_hidden()
    }
}

/// A column of a table.
pub(crate) struct Attribute<'f> {
    /// From 1.
    pub position: usize,
    pub name: &'f str,
    pub kind: Type,
    pub is_not_null: bool,
    pub default: Option<&'f str>,
}

pub(crate) struct Objects<'f> {
    pub facts: &'f Facts,
    tables: BTreeMap<u32, Table<'f>>,
    /// The OIDs of the users' tables.
    oids: BTreeMap<&'f str, u32>,
    constraints: BTreeMap<u32, (Table<'f>, &'f Constraint)>,
}

/// Whether `search_path` names the schema. Without the setting, it has only `public`.
pub(crate) fn searches(facts: &Facts, schema: &str) -> bool {
    let path = facts.settings.iter().find(|(name, _)| name == "search_path");
    let mut names = path.map_or(PUBLIC, |(_, path)| path).split(',');
    names.any(|name| name.trim().trim_matches('"').eq_ignore_ascii_case(schema))
}

/// FNV-1a. A client can bring an OID to a node of another release, so this must not change.
fn hash(name: &str) -> u32 {
    name.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

/// The OID for a `hash`. Of two objects with one hash, the later takes the next free number.
fn free_oid<T>(hash: u32, taken: &BTreeMap<u32, T>) -> u32 {
    let mut oid = OIDS.start + hash % (OIDS.end - OIDS.start);
    while taken.contains_key(&oid) {
        oid = if oid + 1 < OIDS.end { oid + 1 } else { OIDS.start };
    }
    oid
}

impl<'f> Objects<'f> {
    pub fn new(facts: &'f Facts) -> Self {
        let mut tables = BTreeMap::new();
        for relation @ &Relation { oid, schema, name, .. } in RELATIONS.iter() {
            tables.insert(oid, Table { oid, schema, name, system: Some(relation) });
        }
        let (mut oids, mut constraints) = (BTreeMap::new(), BTreeMap::new());
        for name in facts.tables.keys() {
            let oid = free_oid(hash(name), &tables);
            let table = Table { oid, schema: PUBLIC, name, system: None };
            tables.insert(oid, table);
            oids.insert(name.as_str(), oid);
            for own in facts.rules.get(name).into_iter().flat_map(|rules| &rules.constraints) {
                let oid = free_oid(hash(&format!("{name}.{}", own.name)), &constraints);
                constraints.insert(oid, (table, own));
            }
        }
        Self { facts, tables, oids, constraints }
    }

    /// All tables. The users' tables come first, ordered by name.
    pub fn tables(&self) -> Vec<Table<'f>> {
        let oids = self.oids.values().chain(RELATIONS.iter().map(|relation| &relation.oid));
        oids.map(|oid| self.tables[oid]).collect()
    }

    pub fn table(&self, oid: u32) -> Option<Table<'f>> {
        self.tables.get(&oid).copied()
    }

    pub fn rules(&self, oid: u32) -> Option<&'f TableRules> {
        self.facts.rules.get(self.table(oid).filter(|table| table.system.is_none())?.name)
    }

    pub fn is_writable(&self, oid: u32) -> bool {
        self.rules(oid).is_some_and(|own| own.is_writable)
    }

    /// Each with its OID and its table.
    pub fn constraints(&self) -> impl Iterator<Item = (u32, Table<'f>, &'f Constraint)> {
        self.constraints.iter().map(|(oid, (table, own))| (*oid, *table, *own))
    }

    pub fn constraint(&self, oid: u32) -> Option<(Table<'f>, &'f Constraint)> {
        self.constraints.get(&oid).copied()
    }

    pub fn columns(&self, oid: u32) -> Vec<Attribute<'f>> {
        let Some(table) = self.tables.get(&oid) else { return Vec::new() };
        let rules = self.rules(oid).map_or(&[][..], |own| &own.columns[..]);
        let attribute = |(at, (name, kind)): (usize, (&'f str, Type))| {
            let (is_not_null, default) =
                rules.get(at).map_or((false, None), |own| (own.0, own.1.as_deref()));
            Attribute { position: at + 1, name, kind, is_not_null, default }
        };
        if let Some(relation) = table.system {
            let columns = relation.columns.iter().map(|(name, kind)| (*name, kind.announced()));
            return columns.enumerate().map(attribute).collect();
        }
        let columns = self.facts.tables.get(table.name).into_iter().flatten();
        columns.map(|column| (&column.name[..], column.kind)).enumerate().map(attribute).collect()
    }

    /// The OID for a name as SQL writes it.
    pub fn find(&self, reg: Reg, text: &str) -> Result<Option<u32>> {
        if reg == Reg::Type {
            let text = text.trim().to_ascii_lowercase();
            let modified = text.split_once('(').zip(text.split_once(')'));
            let text = modified.map_or(text.clone(), |(open, close)| [open.0, close.1].concat());
            return Ok(match Kind::spelled(&text) {
                Some(kind @ (Kind::One(_) | Kind::Array(_))) => Some(kind.announced().oid()),
                _ => PSEUDO_TYPES.iter().find(|one| one.1 == text).map(|one| one.0),
            });
        }
        if reg == Reg::Procedure {
            // No two functions of the catalog have the same name.
            return text.split_once('(').map_or(Ok(None), |(name, _)| self.find(Reg::Proc, name));
        }
        let parts = split(text, '.')?;
        let (schema, name) = match &parts[..] {
            [name] => (None, &name[..]),
            [schema, name] => (Some(&schema[..]), &name[..]),
            [database, schema, name] if *database == self.facts.database => {
                (Some(&schema[..]), &name[..])
            }
            _ => return Ok(None),
        };
        Ok(match (reg, schema, Relation::find(schema, name)) {
            (Reg::Class, _, Some(relation)) => Some(relation.oid),
            (Reg::Class, None | Some(PUBLIC), _) => self.oids.get(name).copied(),
            (Reg::Proc, None | Some(CATALOG), _) => {
                PROCS.iter().find(|one| one.1 == name).map(|one| one.0)
            }
            (Reg::Namespace, None, _) => schema_oid(name),
            (Reg::Role, None, _) => (name == self.facts.user).then_some(ROLE),
            _ => None,
        })
    }

    /// Like `find`, but the object must exist.
    pub fn resolve(&self, reg: Reg, text: &str) -> Result<u32> {
        match (self.find(reg, text)?, reg) {
            (Some(oid), _) => Ok(oid),
            (_, Reg::Class) => fail!(UNDEFINED_TABLE, "relation \"{text}\" does not exist"),
            (_, Reg::Namespace) => fail!(INVALID_SCHEMA_NAME, "schema \"{text}\" does not exist"),
            (_, Reg::Proc | Reg::Procedure) => {
                fail!(UNDEFINED_FUNCTION, "function \"{text}\" does not exist")
            }
            (_, Reg::Role) => fail!(UNDEFINED_OBJECT, "role \"{text}\" does not exist"),
            (_, Reg::Type) => fail!(UNDEFINED_OBJECT, "type \"{text}\" does not exist"),
        }
    }

    /// The reverse of `find`.
    pub fn name(&self, reg: Reg, oid: u32) -> Result<Option<String>> {
        Ok(match reg {
            Reg::Class => self.table(oid).map(|table| match table.is_visible(self.facts) {
                true => quote(table.name),
                false => format!("{}.{}", table.schema, quote(table.name)),
            }),
            Reg::Namespace => SCHEMAS.iter().find(|one| one.0 == oid).map(|one| one.1.to_owned()),
            Reg::Proc => PROCS.iter().find(|one| one.0 == oid).map(|one| one.1.clone()),
            Reg::Procedure => return Err(unsupported("regprocedure as text")),
            Reg::Role => (oid == ROLE).then(|| quote(&self.facts.user)),
            Reg::Type => Type::of_oid(oid).map(|one| one.to_string()).or_else(|| {
                PSEUDO_TYPES.iter().find(|one| one.0 == oid).map(|one| one.1.to_owned())
            }),
        })
    }
}
