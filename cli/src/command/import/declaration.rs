//! `--table`: checks the rows against their table, or finds the one that they prove.

use super::files::FileLine;
use super::first_query;
use crate::args::{Global, Import};
use crate::command::table::{check_hides_nothing, create, declared};
use crate::failure::{Failure, UNEXPECTED};
use crate::text::{Encoding, shell_word};
use isotherm_client::{Client, SqlValue};
use isotherm_formats::{DataProfile, KeyTemplate, Kind, Options, RowNumber};
use isotherm_schema::{Column, ColumnType, Fields, Misfit, Table, with_doubled_braces};
use isotherm_types::ValueKind;

const SHOWN_CHARS_MAX: usize = 60;

/// The types of `--type`. A number is never a `bigint`, because the next file can have 0.5.
const KINDS: [(Kind, ColumnType, &str); 7] = [
    (Kind::Text, ColumnType::Text, "text"),
    (Kind::Number, ColumnType::Numeric, "number"),
    (Kind::Boolean, ColumnType::Boolean, "boolean"),
    (Kind::Date, ColumnType::Date, "date"),
    (Kind::Timestamp, ColumnType::Timestamp, "timestamp"),
    (Kind::Timestamptz, ColumnType::Timestamptz, "timestamptz"),
    (Kind::Json, ColumnType::Json, "json"),
];

fn widened(kind: ColumnType) -> ColumnType {
    match kind {
        _ if kind.is_number() => ColumnType::Numeric,
        ColumnType::Varchar(_) | ColumnType::Uuid => ColumnType::Text,
        ColumnType::Jsonb => ColumnType::Json,
        _ => kind,
    }
}

/// Whether the column is this field, or a member of it such as `tags.region`.
fn reads(column: &Column, field: &str) -> bool {
    column
        .stored_name()
        .strip_prefix(field)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn type_flag(column: &str, kind: Option<ColumnType>) -> String {
    let name = KINDS.iter().find(|own| Some(own.1) == kind).map_or("TYPE", |own| own.2);
    let flag = format!("--type {}", shell_word(&format!("{column}={name}")));
    if kind.is_some() {
        flag
    } else {
        flag + ", where TYPE is " + &KINDS.map(|own| own.2).join(", ")
    }
}

fn has_key(args: &Import) -> bool {
    args.key.is_some() || args.key_template.is_some()
}

/// Whether [`Declaration::pattern`] can have made up the name of this part.
fn is_made_up(part: &str) -> bool {
    let rest = part.trim_start_matches("row_").strip_prefix("key");
    rest.is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit()))
}

/// The template for the keys of a table: its parts are columns of the file, but for a last one that numbers the rows.
fn template_of(table: &Table) -> String {
    let pattern = table.key().to_string();
    let last = table.key().parts().last().map(|(name, _)| name).filter(|name| is_made_up(name));
    match last.and_then(|name| pattern.rsplit_once(&format!("{{{name}}}"))) {
        Some((start, end)) => format!("{start}{{}}{end}"),
        None => pattern,
    }
}

/// Checks that the last part of the table's keys is a row number. A made-up part can also stand for a column that is not
/// text, such as a numeric id, and numbering the rows of such a table would store a repeated file twice.
async fn check_is_numbered(client: &Client, name: &str, table: &Table) -> Result<(), Failure> {
    let Some((part, _)) = table.key().parts().last() else { return Ok(()) };
    let statement = format!("SELECT _key, \"{part}\"::text FROM \"{name}\" ORDER BY _key LIMIT 1");
    let first = client.query(statement.as_str()).await?;
    // The lowest key has a small number, unlike an id that ends with a time in seconds.
    let is_numbered =
        |part: &[u8]| RowNumber::parse(part).is_some_and(|own| own.row < 1_000_000_000);
    let cells = Vec::from_iter(first.rows.iter().flatten().filter_map(SqlValue::as_bytes));
    match cells[..] {
        [key, part] if !is_numbered(part) => Err(Failure::usage(format!(
            "the table {name} has keys such as {}, and its pattern does not say which columns they come from: give the --key or \
             --key-template of its first import, with {{}} to number the rows; for a file of `export`, leave out --table",
            Encoding::Text.show(key)
        ))),
        _ => Ok(()),
    }
}

/// Sets the flags that `--table` implies.
fn complete(args: &mut Import, name: &str, known: Option<&Table>) -> Result<(), Failure> {
    let start = known.map(|table| String::from_utf8_lossy(&table.key().prefix()).into_owned());
    let text = match known {
        Some(table)
            if !has_key(args)
                && (args.prefix.is_empty() || start.as_ref() == Some(&args.prefix)) =>
        {
            args.prefix.clear();
            template_of(table)
        }
        _ => {
            if args.prefix.is_empty()
                && args.key_template.as_ref().is_none_or(|own| own.start.is_empty())
            {
                args.prefix = start.unwrap_or_else(|| format!("{name}/"));
            }
            format!("{{{}}}", args.key.take().unwrap_or_default())
        }
    };
    let mut template = match args.key_template.take() {
        Some(template) => template,
        None => text
            .parse()
            .map_err(|_| Failure::usage("with --table, give a --key with braces by its number"))?,
    };
    template.parsed = template.parsed.escaping();
    (args.key_template, args.record) = (Some(template), true);
    Ok(())
}

/// The table of an import.
pub struct Declaration {
    name: String,
    /// The text that precedes the template in each key.
    prefix: String,
    template: KeyTemplate,
    /// The table, if it was declared before. It then stays as it is.
    known: Option<Table>,
    /// The columns that `--type` names.
    named: Vec<Column>,
    fields: Fields,
    /// The table that the rows prove, if none is known.
    new: Option<Table>,
}

impl Declaration {
    /// Completes `args` for `--table`, and returns `None` without that flag. Fails if the name is invalid, or if no key of
    /// this import can belong to the table.
    pub async fn new(
        global: &Global,
        client: Option<&Client>,
        args: &mut Import,
    ) -> Result<Option<Self>, Failure> {
        let Some(name) = args.table.clone() else { return Ok(None) };
        Table::check_name(&name).map_err(Failure::usage)?;
        if global.encoding() != Encoding::Text {
            return Err(Failure::usage("--table needs keys of text: leave out --hex and --base64"));
        }
        let known = match client {
            Some(client) => declared(client).await?.get(&name).cloned(),
            None => None,
        };
        let is_key_implied = !has_key(args);
        complete(args, &name, known.as_ref())?;
        let numbers_rows =
            args.key_template.as_ref().is_some_and(|own| own.parsed.has_row_number());
        let start = first_query::prefix(global, args);
        match (&known, client) {
            (Some(table), _) if start.iter().zip(table.key().prefix()).any(|(a, b)| *a != b) => {
                return Err(Failure::usage(format!(
                    "the table {name} has the keys {:?}: give --prefix or --key-template for those, or use another name",
                    table.key().to_string()
                )));
            }
            (Some(table), Some(client)) if is_key_implied && numbers_rows => {
                check_is_numbered(client, &name, table).await?;
            }
            (None, Some(client)) => check_hides_nothing(client, &name, &start).await?,
            _ => {}
        }
        Ok(args.key_template.as_ref().map(|template| Self {
            name,
            prefix: args.prefix.clone(),
            template: template.parsed.clone(),
            known,
            named: Vec::new(),
            fields: Fields::new(Vec::new()),
            new: None,
        }))
    }

    /// A profile with the columns of the table, if it exists.
    pub fn profile(&self) -> DataProfile {
        let mut profile = DataProfile::default();
        for (column, _) in self.known.iter().flat_map(Table::columns) {
            let kind = KINDS.iter().find(|own| own.1 == widened(column.kind));
            kind.into_iter().for_each(|own| profile.declare(&column.name, own.0));
        }
        profile
    }

    /// To be called after the files are profiled, because the profile knows which columns the flags name.
    pub fn begin(&mut self, options: &Options) {
        let column = |(name, kind): (&str, Kind)| {
            let own = KINDS.iter().find(|own| own.0 == kind)?;
            Some(Column::new(name, own.1))
        };
        self.named = options.profile.named_types(&options.types).filter_map(column).collect();
        let stored = |own: &Column| Column::new(own.stored_name(), own.kind);
        let known = self.known.as_ref().map(|table| table.fields().map(stored).collect());
        self.fields = Fields::new(known.unwrap_or_else(|| self.named.clone()));
    }

    /// Fails for a row that the known table would leave out, or show with another key than its fields have.
    pub fn add(&mut self, key: &[u8], value: &[u8], place: &FileLine) -> Result<(), Failure> {
        let Some(table) = &self.known else {
            self.fields.add(value, ValueKind::String, || place.to_string(), |_, _| {});
            return Ok(());
        };
        let refuse = |why: String| {
            let (key, pattern) = (Encoding::Text.show(key), table.key().to_string());
            let advice = "give a --key-template for that pattern, or no flag for the key";
            let name = &self.name;
            let why = format!(
                "{place}: the key {key} {why}; the table {name} has the keys {pattern:?}: {advice}"
            );
            Err(Failure::new(UNEXPECTED, why))
        };
        let Some(parts) = table.parts_of(key) else {
            return refuse("has another shape".to_owned());
        };
        let mut odd = parts.iter().find(|part| !part.fits()).map(|part| {
            format!("has no {} for its part {:?}", part.column.kind.name(), part.column.name)
        });
        self.fields.add(
            value,
            ValueKind::String,
            || place.to_string(),
            |name, cell| {
                if let Some(part) = parts.iter().find(|part| part.contradicts(name, cell)) {
                    odd = Some(format!(
                        "differs in its part {:?} from the field of that name",
                        part.column.name
                    ));
                }
            },
        );
        odd.map_or(Ok(()), refuse)?;
        // `Fields` sees only the members of the record itself.
        let is_no_member = |own: &Column| own.name == Column::VALUE || own.name.contains('.');
        if table.fields().any(is_no_member)
            && let Some(Misfit::Value(column, text)) =
                table.misfits(key, value, ValueKind::String).first()
        {
            let text =
                String::from_iter(String::from_utf8_lossy(text).chars().take(SHOWN_CHARS_MAX));
            let why = format!(
                "{text:?} in {place} does not fit the {} column {:?}",
                column.kind.name(),
                column.name
            );
            return Err(Failure::new(UNEXPECTED, self.with_advice(&why)));
        }
        Ok(())
    }

    fn with_advice(&self, misfit: &str) -> String {
        format!(
            "{misfit} of the table {}: correct the line, or change the type with `isotherm table alter`",
            self.name
        )
    }

    /// To be called after the last row. Fails if the rows do not fit the known table, or prove no new one.
    pub fn finish(&mut self, note: impl Fn(&str)) -> Result<(), Failure> {
        if self.fields.is_empty() {
            return Ok(());
        }
        let has_field = |name: &str| self.fields.names().any(|own| own == name);
        if let Some(unknown) = self.named.iter().find(|own| !has_field(&own.name)) {
            return Err(Failure::usage(format!(
                "no row has the field {:?}, which --type names",
                unknown.name
            )));
        }
        let refusal = |why: String| Failure::new(UNEXPECTED, why);
        let lacks_fields = match &self.known {
            Some(known) => self.check(known).map_err(refusal)?,
            None => {
                let (table, lacks_fields) = self.proven().map_err(refusal)?;
                self.new = Some(table);
                lacks_fields
            }
        };
        if lacks_fields {
            note(&format!(
                "warning: the table has no columns for some fields, which only _value has: see `isotherm table show {}`",
                self.name
            ));
        }
        Ok(())
    }

    /// Checks the fields against a known table. Returns whether a field has no column.
    fn check(&self, table: &Table) -> Result<bool, String> {
        let (name, fields) = (&self.name, &self.fields);
        if let Some(misfit) = fields.misfit() {
            return Err(self.with_advice(&misfit));
        }
        table.fields().try_for_each(|own| fields.check_spelling(own.stored_name()))?;
        let extra =
            fields.names().find(|own| table.columns().all(|(column, _)| !reads(column, own)));
        let is_absent =
            |own: &&Column| !own.is_whole_value() && fields.names().all(|name| !reads(own, name));
        match (extra, table.fields().find(is_absent)) {
            (Some(extra), Some(Column { name: absent, .. })) => Err(format!(
                "the rows lack the column {absent:?} of the table {name}, and have {extra:?}, which that lacks: rename it in \
                 the file, or add it with `isotherm table alter {name} --column`"
            )),
            _ => Ok(extra.is_some()),
        }
    }

    /// The table that the rows prove, and whether a field has no column in it.
    fn proven(&self) -> Result<(Table, bool), String> {
        let id = self.template.stretches().0.last().and_then(|(_, column)| *column);
        let (mut columns, lacks_any) = self.fields.columns(id, type_flag)?;
        columns.iter_mut().for_each(|own| own.kind = widened(own.kind));
        let (table, has_dropped) =
            Table::with_first_columns(&self.pattern(&columns).parse()?, columns)?;
        Ok((table, lacks_any || has_dropped))
    }

    /// The key pattern of a new table. A part replaces its field only if that is text, because the key has the cell as the
    /// file spells it.
    fn pattern(&self, fields: &[Column]) -> String {
        let ((stretches, end), mut names) = (self.template.stretches(), Vec::<String>::new());
        let mut pattern = with_doubled_braces(&self.prefix);
        for (at, (before, column)) in stretches.iter().enumerate() {
            let is_twin = |own: &&Column| {
                Some(own.name.as_str()) == *column
                    && own.kind == ColumnType::Text
                    && own.name.parse::<usize>().is_err()
                    && !own.name.contains('/')
                    && !names.contains(&own.name)
            };
            let mut free =
                if stretches.len() == 1 { "key".to_owned() } else { format!("key{}", at + 1) };
            while fields.iter().any(|own| own.name.eq_ignore_ascii_case(&free)) {
                free.insert_str(0, "row_");
            }
            let name = fields.iter().find(is_twin).map_or(free, |own| own.name.clone());
            pattern += &format!("{}{{{name}}}", with_doubled_braces(before));
            names.push(name);
        }
        pattern + &with_doubled_braces(end)
    }

    /// Declares a new table. It comes before the rows, so that none is written if that fails.
    pub async fn store(self, client: &Client) -> Result<(), Failure> {
        match self.new {
            Some(table) => create(client, &self.name, table).await,
            None => Ok(()),
        }
    }
}
