//! Functions about the session and the objects of the catalog.

use super::budget::row_bytes;
use super::machine::Machine;
use crate::cell::{IntoDatum, ReadDatum};
use crate::constraints::column_names;
use crate::error::{Result, fail, unsupported};
use crate::facts::{Effect, Facts};
use crate::kind::Reg;
use crate::objects::{ROLE, searches};
use crate::schema::names::quote;
use crate::schema::relations::{CATALOG, PUBLIC};
use isotherm_pgtypes::Datum;
use isotherm_plan::value::{Time, Value};

/// Drivers read the number after the first word.
const VERSION: &str = concat!("PostgreSQL 15.0 (Isotherm ", env!("CARGO_PKG_VERSION"), ")");
/// Most effects of a statement. The caller may send a request to another node for each.
const EFFECTS_MAX: usize = 32;

impl Machine<'_> {
    /// Calls a function about the system. No argument is null.
    pub fn system(&mut self, name: &str, args: &[Datum]) -> Result<Datum> {
        self.budget.spend(8)?;
        let (objects, facts) = (&self.objects, self.objects.facts);
        Ok(match name {
            "version" => VERSION.cell(),
            "now" | "current_timestamp" => Time::of_micros(facts.now.physical_ms() as i64 * 1000)
                .map_or(Value::Null, Value::Time)
                .into(),
            "current_user" | "current_role" | "session_user" | "user" => facts.user.as_str().cell(),
            "current_database" | "current_catalog" => facts.database.as_str().cell(),
            "current_schema" => current_schema(facts).cell(),
            "current_schemas" => {
                let own = current_schema(facts);
                let implicit = args[0].truth() == Some(true) && own != Some(CATALOG);
                let schemas = implicit.then_some(CATALOG).into_iter().chain(own);
                Datum::Array(schemas.map(Value::text).collect())
            }
            "current_setting" => {
                match (self.setting(args[0].text()), args.get(1).and_then(ReadDatum::truth)) {
                    (None, None | Some(false)) => fail!(
                        UNDEFINED_OBJECT,
                        "unrecognized configuration parameter \"{}\"",
                        args[0].text()
                    ),
                    (value, _) => value.cell(),
                }
            }
            "pg_backend_pid" => facts.pid.cell(),
            "pg_cancel_backend" | "pg_terminate_backend" => {
                let pid = args[0].integer().and_then(|pid| pid.try_into().ok()).unwrap_or(0);
                let effect = if name == "pg_cancel_backend" {
                    Effect::Cancel(pid)
                } else {
                    Effect::Terminate(pid)
                };
                // `DISTINCT` and `ORDER BY` evaluate an output again, and a second signal would find the connection gone.
                if !self.effects.contains(&effect) {
                    self.cause(effect, args)?;
                }
                // The caller fails the statement if the signal reaches no connection.
                true.cell()
            }
            "pg_client_encoding" | "getdatabaseencoding" => "UTF8".cell(),
            "pg_encoding_to_char" if args[0].oid() == 6 => "UTF8".cell(),
            "pg_advisory_unlock_all" | "pg_tablespace_location" => "".cell(),
            "pg_is_in_recovery" | "pg_is_other_temp_schema" | "pg_relation_is_publishable" => {
                false.cell()
            }
            "pg_size_pretty" if args[0].integer().is_some() => {
                args[0].integer().map(pretty_size).cell()
            }
            "pg_my_temp_schema" => 0.cell(),
            "pg_table_is_visible" => {
                objects.table(args[0].oid()).map(|table| table.is_visible(facts)).cell()
            }
            "pg_type_is_visible" => objects.name(Reg::Type, args[0].oid())?.map(|_| true).cell(),
            "pg_function_is_visible" => {
                objects.name(Reg::Proc, args[0].oid())?.map(|_| true).cell()
            }
            "pg_collation_is_visible" => matches!(args[0].oid(), 100 | 950).then_some(true).cell(),
            "pg_get_userbyid" if args[0].oid() == ROLE => facts.user.as_str().cell(),
            "pg_get_userbyid" => format!("unknown (OID={})", args[0].oid()).cell(),
            "to_regclass" => objects.find(Reg::Class, args[0].text())?.cell(),
            "to_regtype" => objects.find(Reg::Type, args[0].text())?.cell(),
            "to_regnamespace" => objects.find(Reg::Namespace, args[0].text())?.cell(),
            _ if name.ends_with("_privilege") || name == "pg_has_role" => {
                self.has_privilege(name, args)?.cell()
            }
            // There are no comments, and sizes are not known.
            _ if name.ends_with("_description") || name.ends_with("_size") => Datum::NULL,
            // The catalog has expressions as their text.
            "pg_get_expr" => args[0].clone(),
            "pg_get_constraintdef" => {
                let definition =
                    objects.constraint(args[0].oid()).map(|(table, own)| match &own.condition {
                        Some(condition) => format!("CHECK ({condition})"),
                        None => {
                            let names = column_names(objects, table, own).into_iter().map(quote);
                            format!("PRIMARY KEY ({})", Vec::from_iter(names).join(", "))
                        }
                    });
                definition.cell()
            }
            // PostgreSQL also returns null for an OID that is no such object.
            "pg_get_indexdef"
            | "pg_get_triggerdef"
            | "pg_get_partkeydef"
            | "pg_get_serial_sequence" => Datum::NULL,
            _ => return Err(unsupported(format_args!("{name} with these arguments"))),
        })
    }

    fn setting(&self, wanted: &str) -> Option<&String> {
        let changed = self.effects.iter().rev().filter_map(|effect| match effect {
            Effect::Set { name, value: Some(value), .. } => Some((name, value)),
            _ => None,
        });
        let mut all =
            changed.chain(self.objects.facts.settings.iter().map(|(name, value)| (name, value)));
        all.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value)
    }

    pub fn set_config(&mut self, args: &[Datum]) -> Result<Datum> {
        let (name, is_local) = (args[0].text().to_owned(), args[2].truth() == Some(true));
        let value = (!args[1].is_null()).then(|| args[1].text().to_owned());
        self.cause(Effect::Set { name, value, is_local }, args)?;
        Ok(args[1].clone())
    }

    fn cause(&mut self, effect: Effect, args: &[Datum]) -> Result<()> {
        if self.effects.len() == EFFECTS_MAX {
            fail!(
                PROGRAM_LIMIT_EXCEEDED,
                "a statement can change settings or signal connections only {EFFECTS_MAX} times"
            );
        }
        let mark = self.budget.held;
        self.budget.hold(row_bytes(args))?;
        self.budget.keep(mark);
        self.effects.push(effect);
        Ok(())
    }

    /// The user may read whatever the catalog shows, and write the tables in which it has a grant for that.
    fn has_privilege(&self, function: &str, args: &[Datum]) -> Result<Option<bool>> {
        let is_about_column = function == "has_column_privilege";
        let (role, args) = args.split_at(args.len() - 2 - usize::from(is_about_column));
        let exists = |reg, object: &Datum| match object.integer() {
            Some(_) => Ok(self.objects.name(reg, object.oid())?.is_some()),
            None if reg == Reg::Class => self.objects.resolve(reg, object.text()).map(|_| true),
            None => self.objects.resolve(reg, &quote(object.text())).map(|_| true),
        };
        let is_known = match function {
            _ if !role.is_empty() && !exists(Reg::Role, &role[0])? => return Ok(Some(false)),
            // A client can connect with any name.
            "has_database_privilege" => true,
            "has_schema_privilege" => exists(Reg::Namespace, &args[0])?,
            "pg_has_role" => exists(Reg::Role, &args[0])?,
            _ => exists(Reg::Class, &args[0])?,
        };
        let rights = args[args.len() - 1].text().to_ascii_lowercase();
        let table = match args[0].integer() {
            Some(_) => Some(args[0].oid()),
            None if function.contains("table") || function.contains("column") => {
                self.objects.find(Reg::Class, args[0].text())?
            }
            None => None,
        };
        let is_granted = |right: &str| match right.trim() {
            "insert" | "update" | "delete" => {
                table.is_some_and(|oid| self.objects.is_writable(oid))
            }
            other => matches!(other, "select" | "usage" | "connect" | "member"),
        };
        Ok(is_known.then(|| rights.split(',').any(is_granted)))
    }
}

/// The port accepts only paths that have `public`, or else no other schema than the catalog.
fn current_schema(facts: &Facts) -> Option<&'static str> {
    [PUBLIC, CATALOG].into_iter().find(|schema| searches(facts, schema))
}

/// Formats a size in the smallest unit that keeps the number below 10,240.
fn pretty_size(bytes: i64) -> String {
    const UNITS: [&str; 6] = ["bytes", "kB", "MB", "GB", "TB", "PB"];
    let rounded = |unit: usize| (bytes.unsigned_abs() + (1 << (10 * unit)) / 2) >> (10 * unit);
    let unit = (0..UNITS.len()).find(|unit| rounded(*unit) < 10_240).unwrap_or(UNITS.len() - 1);
    format!("{}{} {}", if bytes < 0 { "-" } else { "" }, rounded(unit), UNITS[unit])
}
