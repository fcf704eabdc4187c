//! The rows that a sliding bound may still cross. Each query folds them under its own bounds.

use isotherm_plan::batch::{Batch, Cell, Cells, Column};
use std::collections::HashSet;
use std::sync::Arc;

/// Rows per packed batch. Each query packs the rows that do not fill a batch yet.
const BATCH_ROWS: usize = 1024;

/// Rows whose last column has their keys. A clone shares the packed batches.
#[derive(Clone, Default)]
pub(crate) struct ResidualRows {
    packed: Vec<Batch>,
    /// The rows that are not packed yet, as cells per column; empty without such rows.
    open: Vec<Cells>,
    /// Memory of the packed batches.
    bytes: usize,
}

fn pack(columns: &[Cells]) -> Option<Batch> {
    let (keys, fields) = columns.split_last()?;
    let columns = fields.iter().map(Column::of).chain([Column::Cells(keys.clone())]);
    Some(Batch { rows: keys.count(), columns: columns.map(Arc::new).collect(), hidden: Vec::new() })
}

fn key<'b>(batch: &'b Batch, row: u16, buffer: &'b mut Vec<u8>) -> &'b [u8] {
    let keys = batch.columns.last().expect("a total with a margin reads the keys");
    Cell::bytes(keys.cell(row.into(), buffer)).unwrap_or_default()
}

impl FromIterator<Batch> for ResidualRows {
    fn from_iter<I: IntoIterator<Item = Batch>>(batches: I) -> Self {
        let mut all = Self::default();
        batches.into_iter().for_each(|batch| all.push(batch));
        all
    }
}

impl ResidualRows {
    /// Number of rows, including removed ones, which still take memory and time.
    pub fn rows(&self) -> usize {
        let packed: usize = self.packed.iter().map(|batch| batch.rows).sum();
        packed + self.open.first().map_or(0, Cells::count)
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes + self.open.iter().map(Cells::heap_bytes).sum::<usize>()
    }

    pub fn batches(&self) -> impl Iterator<Item = Batch> {
        self.packed.iter().cloned().chain(pack(&self.open))
    }

    /// Copies some `rows` of a batch.
    pub fn add(&mut self, batch: &Batch, rows: &[u16]) {
        let mut buffer = Vec::new();
        for row in rows {
            self.open.resize_with(batch.columns.len(), Cells::default);
            for (cells, column) in self.open.iter_mut().zip(&batch.columns) {
                cells.push(column.cell((*row).into(), &mut buffer));
            }
            if self.open[0].count() == BATCH_ROWS {
                self.close();
            }
        }
    }

    fn close(&mut self) {
        if let Some(batch) = pack(&std::mem::take(&mut self.open)) {
            self.push(batch);
        }
    }

    fn push(&mut self, batch: Batch) {
        self.bytes += batch.columns.iter().map(|column| column.size_bytes()).sum::<usize>();
        self.packed.push(batch);
    }

    /// Removes the rows with the keys of some `rows` of a batch. Returns whether it had them all.
    pub fn remove(&mut self, batch: &Batch, rows: &[u16]) -> bool {
        let mut buffer = Vec::new();
        let mut keys: HashSet<Vec<u8>, foldhash::fast::FixedState> =
            rows.iter().map(|row| key(batch, *row, &mut buffer).to_vec()).collect();
        if !keys.is_empty()
            && let Some(open) = pack(&std::mem::take(&mut self.open))
        {
            let stays = |row: &u16| !keys.remove(key(&open, *row, &mut buffer));
            self.add(&open, &Vec::from_iter(open.visible().filter(stays)));
        }
        for own in self.packed.iter_mut() {
            if keys.is_empty() {
                break;
            }
            let goes = |row: &u16| keys.remove(key(own, *row, &mut buffer));
            let gone = Vec::from_iter(own.visible().filter(goes));
            own.hidden.extend(gone);
            own.hidden.sort_unstable();
        }
        keys.is_empty()
    }
}
