//! Reads the rows of a Parquet file.

use super::column::ParquetColumn;
use super::nesting::NestedField;
use super::{bounds, export, pandas};
use crate::cell::Origin;
use crate::columns::NO_HEADER;
use crate::message::problem;
use crate::options::Options;
use crate::partition::Partition;
use crate::sink::Sink;
use crate::typed::damage::{damaged, guarded};
use crate::typed::rows::Rows;
use crate::typed::value::{ROW_BYTES_MAX, TypedValue};
use std::fs::File;
use std::io;
use std::sync::Arc;

/// Sends every row, until the sink closes. The line of a row is its number.
pub fn read(file: File, sink: &mut Sink<'_>) -> io::Result<()> {
    let file = Arc::new(file);
    let footer = guarded(|| bounds::footer(&file))?;
    let schema = footer.file_metadata().schema();
    let fields = guarded(|| NestedField::all_of(schema, (0, 0), 0))?;
    if fields.is_empty() {
        return Err(problem("the Parquet file has no columns"));
    }
    let mut names: Vec<_> =
        schema.get_fields().iter().map(|field| field.name().to_owned()).collect();
    let notes = pandas::Notes::of(footer.file_metadata().key_value_metadata());
    let is_export = export::is_export(&names, sink.options);
    let index = notes.index().filter(|index| !names.contains(&index.name));
    names.extend(index.as_ref().map(|index| index.name.clone()));
    let (added, of_folders): (Vec<_>, Vec<_>) = partition(&names, sink.options).unzip();
    names.extend(added);
    let mut rows = Rows::new(&names, Origin::Exact, sink)
        .map_err(|why| problem(why.replace(NO_HEADER, "")))?;
    for (name, why) in notes.disguised() {
        if names.iter().position(|own| own == name).is_some_and(|at| rows.needs_confirmation(at)) {
            sink.refuse(1, name.as_bytes(), why);
        }
    }
    for group in footer.row_groups().iter().filter(|group| group.num_rows() != 0) {
        let mut columns: Vec<_> = guarded(|| {
            bounds::check_pages(&file, group)?;
            group
                .columns()
                .iter()
                .map(|chunk| ParquetColumn::open(&file, chunk, group.num_rows() as usize))
                .collect()
        })?;
        for row in 1..=group.num_rows() {
            let mut cells = guarded(|| cells(&fields, &mut columns, row))?;
            sink.row += 1;
            if is_export {
                export::send(&cells, sink);
            } else {
                cells.extend(
                    index.as_ref().map(|index| TypedValue::Number(index.at(sink.row).to_string())),
                );
                cells.extend(of_folders.iter().cloned());
                let parsed = rows.row(sink.row, cells, sink);
                sink.send(sink.row, parsed);
            }
            if !sink.is_open {
                return Ok(());
            }
        }
        if !columns.iter().all(ParquetColumn::has_ended) {
            return Err(damaged("a column has too many values"));
        }
    }
    if footer.file_metadata().num_rows() > sink.row as i64 {
        return Err(damaged("it has fewer rows than its footer says"));
    }
    rows.finish(sink);
    Ok(())
}

/// The columns that the folders of a file add to those with these `names`.
fn partition(
    names: &[String],
    options: &Options,
) -> impl Iterator<Item = (String, TypedValue)> + use<> {
    let of_named_file = || options.path.as_deref().filter(|_| options.record).map(Partition::above);
    let partition = options.partition.clone().or_else(of_named_file).unwrap_or_default();
    let cell =
        |(name, text): (_, Option<_>)| (name, text.map_or(TypedValue::Null, TypedValue::Untyped));
    partition.beside(names).0.into_iter().map(cell)
}

fn cells(
    fields: &[NestedField],
    columns: &mut [ParquetColumn],
    row: i64,
) -> io::Result<Vec<TypedValue>> {
    let mut bytes = 0;
    let cell = |field: &NestedField| {
        let value = field.read(columns, row)?;
        bytes += value.bytes().len();
        Ok(if bytes > ROW_BYTES_MAX { TypedValue::TOO_LARGE } else { value })
    };
    fields.iter().map(cell).collect()
}
