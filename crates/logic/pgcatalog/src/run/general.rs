//! Functions of texts and arrays.

use super::machine::Machine;
use crate::cell::{IntoDatum, ReadDatum, compare};
use crate::error::{Result, fail, unsupported};
use crate::kind::TEXT;
use crate::schema::names::{quote, split};
use crate::schema::types;
use crate::tree::Node;
use isotherm_pgtypes::Datum;
use isotherm_plan::value::Value;

fn quote_literal(text: &str) -> String {
    let prefix = if text.contains('\\') { "E" } else { "" };
    format!("{prefix}'{}'", text.replace('\'', "''").replace('\\', "\\\\"))
}

/// The characters from the position `start` and before `end`, counted from 1.
fn slice(text: &str, start: i64, end: i64) -> Datum {
    let before = |position: i64| usize::try_from(position - 1).unwrap_or(0);
    text.chars().take(before(end)).skip(before(start)).collect::<String>().cell()
}

impl Machine<'_> {
    pub fn call(&mut self, name: &str, args: &[Datum], node: &Node) -> Result<Datum> {
        // Most results are no larger than this. Functions with larger results reserve more before they build them.
        self.budget.hold(4 * args.iter().map(Datum::heap_bytes).sum::<usize>())?;
        let text = |at: usize| args[at].text();
        let number = |at: usize| args[at].integer().unwrap_or(0);
        let length = || text(0).chars().count() as i64;
        let present = || args.iter().filter(|arg| !arg.is_null()).cloned();
        Ok(match name {
            "greatest" => present().max_by(compare).unwrap_or(Datum::NULL),
            "least" => present().min_by(compare).unwrap_or(Datum::NULL),
            "array_cat" if present().count() > 0 => {
                Datum::Array([args[0].items(), args[1].items()].concat())
            }
            "concat" => self.concat(args, &node.args, "")?,
            "pg_typeof" => node.args[0].kind.announced().oid().cell(),
            "json_build_object" => self.json_object(args, &node.args)?,
            _ if args.first().is_some_and(Datum::is_null) => Datum::NULL,
            "concat_ws" => self.concat(&args[1..], &node.args[1..], text(0))?,
            "format" => self.format(text(0), &args[1..], &node.args[1..])?,
            "format_type" => types::format(args[0].oid(), args[1].integer()).cell(),
            "string_to_array" => {
                Datum::Array(self.pieces(text(0), &args[1])?.into_iter().map(Value::text).collect())
            }
            "set_config" => self.set_config(args)?,
            _ if args.iter().any(Datum::is_null) => Datum::NULL,
            "||" => [text(0), text(1)].concat().cell(),
            // Names have the collation "C", whose only letters are those of ASCII.
            "lower" => text(0).to_ascii_lowercase().cell(),
            "upper" => text(0).to_ascii_uppercase().cell(),
            "length" | "char_length" => length().cell(),
            "octet_length" => text(0).len().cell(),
            "btrim" | "ltrim" | "rtrim" => {
                let set = args.get(1).map_or(" ", ReadDatum::text);
                self.budget.spend(text(0).len() * set.len() / 16)?;
                let rest = text(0).trim_start_matches(|c| name != "rtrim" && set.contains(c));
                rest.trim_end_matches(|c| name != "ltrim" && set.contains(c)).cell()
            }
            "substr" | "substring" => match args.get(2).and_then(ReadDatum::integer) {
                Some(..0) => fail!(DATA_EXCEPTION, "negative substring length not allowed"),
                count => {
                    slice(text(0), number(1), count.map_or(i64::MAX, |count| number(1) + count))
                }
            },
            "left" => slice(text(0), 1, 1 + number(1) + if number(1) < 0 { length() } else { 0 }),
            "right" => {
                slice(text(0), 1 - number(1) + if number(1) < 0 { 0 } else { length() }, i64::MAX)
            }
            "replace" => {
                let pieces = self.pieces(text(0), &args[1])?;
                self.budget.hold(2 * pieces.len() * text(2).len())?;
                pieces.join(text(2)).cell()
            }
            "split_part" => {
                let pieces = self.pieces(text(0), &args[1])?;
                let at = match number(2) {
                    0 => fail!(INVALID_PARAMETER_VALUE, "field position must not be zero"),
                    at @ 1.. => at - 1,
                    at => pieces.len() as i64 + at,
                };
                usize::try_from(at).ok().and_then(|at| pieces.get(at)).unwrap_or(&"").cell()
            }
            "strpos" => {
                text(0).find(text(1)).map_or(0, |at| text(0)[..at].chars().count() + 1).cell()
            }
            "starts_with" => text(0).starts_with(text(1)).cell(),
            "quote_ident" => quote(text(0)).cell(),
            "quote_literal" => quote_literal(text(0)).cell(),
            "parse_ident" => {
                Datum::Array(split(text(0), '.')?.into_iter().map(Value::text).collect())
            }
            "[]" => {
                usize::try_from(number(1) - 1).ok().and_then(|at| args[0].items().get(at)).cell()
            }
            "cardinality" => args[0].items().len().cell(),
            "array_lower" | "array_upper" | "array_length" => match args[0].items().len() {
                count @ 1.. if number(1) == 1 => {
                    if name == "array_lower" { 1 } else { count }.cell()
                }
                _ => Datum::NULL,
            },
            "array_to_string" => {
                let (kind, items) = (node.args[0].kind.item().unwrap_or(TEXT), args[0].items());
                self.budget.hold(2 * items.len() * text(1).len())?;
                let parts = items
                    .iter()
                    .filter(|item| !item.is_null())
                    .map(|item| self.spell(&item.cell(), kind));
                parts.collect::<Result<Vec<_>>>()?.join(text(1)).cell()
            }
            _ => self.system(name, args)?,
        })
    }

    /// Splits a text. A null separator splits at every character, and an empty one does not split.
    fn pieces<'t>(&mut self, text: &'t str, separator: &Datum) -> Result<Vec<&'t str>> {
        let count = text.matches(separator.text()).count();
        self.budget.spend(count)?;
        self.budget.hold(2 * count * size_of::<Value>())?;
        Ok(match separator.text() {
            _ if text.is_empty() || separator.is_null() => text.matches(|_| true).collect(),
            "" => vec![text],
            separator => text.split(separator).collect(),
        })
    }

    fn concat(&mut self, args: &[Datum], nodes: &[Node], separator: &str) -> Result<Datum> {
        self.budget.hold(2 * args.len() * separator.len())?;
        let parts = args
            .iter()
            .zip(nodes)
            .filter(|(arg, _)| !arg.is_null())
            .map(|(arg, node)| self.spell(arg, node.kind));
        Ok(parts.collect::<Result<Vec<_>>>()?.join(separator).cell())
    }

    fn json_object(&mut self, args: &[Datum], nodes: &[Node]) -> Result<Datum> {
        if nodes.iter().any(|node| !node.kind.is_text()) {
            return Err(unsupported("json_build_object() of other values than texts"));
        }
        let (pairs, rest) = args.as_chunks::<2>();
        if !rest.is_empty() || pairs.iter().any(|[name, _]| name.is_null()) {
            fail!(INVALID_PARAMETER_VALUE, "json_build_object() takes pairs of a name and a value");
        }
        // An escape has up to six bytes, and the members are copied twice.
        self.budget.hold(18 * args.iter().map(|arg| arg.text().len() + 1).sum::<usize>())?;
        let json = |arg: &Datum| serde_json::Value::from((!arg.is_null()).then(|| arg.text()));
        let members = pairs.iter().map(|[name, value]| format!("{} : {}", json(name), json(value)));
        Ok(format!("{{{}}}", Vec::from_iter(members).join(", ")).cell())
    }

    fn format(&mut self, mut rest: &str, args: &[Datum], nodes: &[Node]) -> Result<Datum> {
        let (mut result, mut args) = (String::new(), args.iter().zip(nodes));
        while let Some((before, after)) = rest.split_once('%') {
            let style = after.get(..1).unwrap_or("");
            result += before;
            result += &match (style, if style == "%" { None } else { args.next() }) {
                ("%", _) => style.to_owned(),
                (_, None) => fail!(INVALID_PARAMETER_VALUE, "too few arguments for format()"),
                ("L", Some((arg, _))) if arg.is_null() => "NULL".to_owned(),
                ("L", Some((arg, node))) => quote_literal(&self.spell(arg, node.kind)?),
                ("I", Some((arg, node))) if !arg.is_null() => quote(&self.spell(arg, node.kind)?),
                ("s", Some((arg, node))) => self.spell(arg, node.kind)?,
                _ => return Err(unsupported("format() with other than %s, %L, and %I of a value")),
            };
            rest = &after[1..];
        }
        Ok((result + rest).cell())
    }
}
