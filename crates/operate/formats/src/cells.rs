//! Builds a key and a value from the cells of a row of CSV or TSV.

use crate::cell::{Cell, Origin};
use crate::evidence::Choice;
use crate::fields::Fields;
use crate::header::Layout;
use crate::message::utf8;
use crate::numbers::Numbers;
use crate::options::CellEncoding;
use crate::record::Records;
use crate::sink::{Parsed, Sink};

/// The name under which the profile keeps the column that has the whole value.
const VALUE: &str = "";

pub struct Cells<'a> {
    layout: &'a Layout,
    /// `None` if one column is the value.
    records: Option<Records>,
    /// How the column of the value spells its numbers.
    numbers: Numbers,
}

impl Layout {
    /// The cell `at` of a row. Positions after the last cell have the values of the folders.
    fn cell<'t>(&'t self, fields: &'t Fields, at: usize) -> Result<Cell<'t>, String> {
        if let Some((_, value)) =
            at.checked_sub(self.header.count()).and_then(|at| self.folders.get(at))
        {
            let origin = if value.is_some() { Origin::Bare } else { Origin::Null };
            return Ok(Cell { text: value.as_deref().unwrap_or_default(), origin });
        }
        let origin = if fields.is_quoted(at) { Origin::Quoted } else { Origin::Bare };
        Ok(Cell { text: utf8(fields.get(at))?, origin })
    }

    /// Quotes are ordinary characters in TSV, but many programs write them as in CSV.
    fn check_quotes(&self, line: u64, cell: Cell<'_>, sink: &mut Sink<'_>) {
        let (options, text) = (sink.options, cell.text.as_bytes());
        if self.dialect.quotes || options.quotes.is_some() || !matches!(text, [b'"', .., b'"']) {
            return;
        }
        let advice = "--quotes removes them, --no-quotes keeps them";
        match options.is_list() {
            true => sink.warn(
                ("quotes", 0),
                line,
                text,
                &format!("is stored with its quotes: {advice}"),
            ),
            false => {
                sink.refuse(line, text, &format!("has quotes, which TSV does not need: {advice}"))
            }
        }
    }
}

impl<'a> Cells<'a> {
    /// Fails if the header cannot name the fields of records.
    pub fn new(layout: &'a Layout, sink: &mut Sink<'_>) -> Result<Self, String> {
        let (options, profile) = (sink.options, &sink.options.profile);
        let mut numbers = options.numbers(layout.dialect.separator);
        let names = layout.header.iter().chain(layout.folders.iter().map(|own| own.0.as_bytes()));
        let records = match options.record {
            true => Some(Records::new(names, &layout.columns, numbers.clone(), sink)?),
            false => None,
        };
        if let Some(id) = profile.find(VALUE, false).filter(|_| !layout.is_like_export(options))
            && let evidence = &profile.column(id).evidence
            && evidence.choice(None, &numbers) == Choice::Number
        {
            numbers = numbers.proven_by(evidence.marks(&numbers), profile.decimals(&numbers));
        }
        Ok(Self { layout, records, numbers })
    }

    /// Adds the types to the summary.
    pub fn finish(self, sink: &mut Sink<'_>) {
        self.records.into_iter().for_each(|records| records.finish(sink));
    }

    pub fn row(&mut self, line: u64, fields: &Fields, sink: &mut Sink<'_>) -> Parsed {
        let key = if sink.profile.is_some() { Vec::new() } else { self.key(line, fields, sink)? };
        let layout = self.layout;
        let Some(records) = &mut self.records else {
            let cell = layout.cell(fields, layout.columns.value.unwrap_or_default())?;
            return Ok((key, self.value(line, cell, sink)?));
        };
        let count = match layout.folders.len() {
            0 => fields.count(),
            folders => layout.header.count() + folders,
        };
        let cells = (0..count).map(|at| layout.cell(fields, at));
        if !layout.dialect.quotes {
            cells.clone().flatten().for_each(|cell| layout.check_quotes(line, cell, sink));
        }
        Ok((key, records.row(line, cells, sink)?))
    }

    fn key(&self, line: u64, fields: &Fields, sink: &mut Sink<'_>) -> Result<Vec<u8>, String> {
        let (options, layout) = (sink.options, self.layout);
        for at in &layout.columns.key {
            let cell = layout.cell(fields, *at)?;
            layout.check_quotes(line, cell, sink);
            sink.check_padding(line, cell);
        }
        let part = |at: usize| layout.cell(fields, layout.columns.key[at]).map(|cell| cell.text);
        match &options.key_template {
            Some(template) => options.cells.decode(&template.fill(part, || sink.row_number())?),
            None if layout.columns.key.is_empty() => Ok(sink.row_number().into_bytes()),
            None => options.cells.decode(part(0)?),
        }
    }

    /// The value in a single column. It keeps its bytes, except for the marks of a number.
    fn value(&self, line: u64, cell: Cell<'_>, sink: &mut Sink<'_>) -> Result<Vec<u8>, String> {
        let (options, numbers, text) = (sink.options, &self.numbers, cell.text);
        self.layout.check_quotes(line, cell, sink);
        if options.cells != CellEncoding::Text {
            return options.cells.decode(text);
        }
        if let Some(profile) = &mut sink.profile {
            let id = profile.find_or_add(VALUE, false)?;
            options.add_to(profile, id, cell, numbers);
            return Ok(Vec::new());
        }
        let number = options.trimmed(cell);
        let plain = numbers.read(number);
        if let Some(ways) = numbers.ambiguity(number, plain.is_some()) {
            let ways = format!("{ways}; `--thousands none` keeps it");
            if numbers.is_named || !self.layout.is_like_export(options) {
                sink.refuse(line, text.as_bytes(), &format!("needs its marks named: {ways}"));
            } else {
                let why = format!("is stored as written, which cannot be added up: {ways}");
                sink.warn(("marks", 0), line, text.as_bytes(), &why);
            }
        }
        if let Some(plain) = plain.filter(|plain| plain != number) {
            if let Some(flags) = numbers.proven_flags() {
                sink.recognized(&format!("the marks of the numbers ({flags})"));
            }
            return Ok(plain.into_owned().into_bytes());
        }
        sink.check_padding(line, cell);
        Ok(text.as_bytes().to_vec())
    }
}
