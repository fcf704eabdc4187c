//! Reads the rows of a Parquet file.

use super::column::Column;
use super::nesting::Field;
use super::{bounds, export, pandas};
use crate::columns::NO_HEADER;
use crate::message::{problem, quoted};
use crate::partition::Partition;
use crate::sink::Sink;
use crate::typed::damage::{damaged, guarded};
use crate::typed::rows::Rows;
use crate::typed::value::{ROW_BYTES_MAX, Value};
use std::fs::File;
use std::io;
use std::sync::Arc;

/// Sends every row, until the sink closes. The line of a row is its number.
pub fn read(file: File, sink: &mut Sink<'_>) -> io::Result<()> {
    let file = Arc::new(file);
    let footer = guarded(|| bounds::footer(&file))?;
    let schema = footer.file_metadata().schema();
    let fields = guarded(|| Field::all_of(schema, (0, 0), 0))?;
    if fields.is_empty() {
        return Err(problem("the Parquet file has no columns"));
    }
    let mut names: Vec<_> =
        schema.get_fields().iter().map(|field| field.name().to_owned()).collect();
    if let Some(notes) = footer.file_metadata().key_value_metadata() {
        pandas::warn(notes, sink);
    }
    let is_export = export::is_export(&names, sink.options);
    let (added, of_folders): (Vec<_>, Vec<_>) = partition(&names, sink).into_iter().unzip();
    names.extend(added);
    let mut rows = Rows::new(&names, 1, sink).map_err(|why| problem(why.replace(NO_HEADER, "")))?;
    for group in footer.row_groups().iter().filter(|group| group.num_rows() != 0) {
        let mut columns: Vec<_> = guarded(|| {
            bounds::check_pages(&file, group)?;
            group
                .columns()
                .iter()
                .map(|chunk| Column::open(&file, chunk, group.num_rows() as usize))
                .collect()
        })?;
        for row in 1..=group.num_rows() {
            let mut cells = guarded(|| cells(&fields, &mut columns, row))?;
            sink.row += 1;
            if is_export {
                export::send(&cells, sink);
            } else {
                cells.extend(of_folders.iter().cloned());
                let parsed = rows.row(sink.row, cells, sink);
                sink.send(sink.row, parsed);
            }
            if !sink.is_open {
                return Ok(());
            }
        }
        if !columns.iter().all(Column::has_ended) {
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
fn partition(names: &[String], sink: &mut Sink<'_>) -> Vec<(String, Value)> {
    let options = sink.options;
    if let Some(partition) = options.partition.clone() {
        let cell = |(name, text): (_, Option<_>)| (name, text.map_or(Value::Null, Value::Text));
        return partition.beside(names).0.into_iter().map(cell).collect();
    }
    let left_out = options.path.as_deref().map(Partition::of).unwrap_or_default().beside(names);
    if let Some((name, _)) = left_out.0.last().filter(|_| options.record) {
        sink.warn_of_file(&format!(
            "the column {} is only in the name of a folder, and is left out: import the folder above that one",
            quoted(name)
        ));
    }
    Vec::new()
}

fn cells(fields: &[Field], columns: &mut [Column], row: i64) -> io::Result<Vec<Value>> {
    let mut bytes = 0;
    let cell = |field: &Field| {
        let value = field.read(columns, row)?;
        bytes += value.bytes().len();
        Ok(if bytes > ROW_BYTES_MAX { Value::TOO_LARGE } else { value })
    };
    fields.iter().map(cell).collect()
}
