//! Reads the rows of pieces from the cluster.

use crate::piece_writer::PieceWriter;
use crate::{BegunBackup, CopyError, Result};
use isotherm_backup::{BackupRow, Piece};
use isotherm_client::{Client, Entry, ScanOptions};
use isotherm_task::blocking;
use std::sync::Arc;

/// Copies pieces of a backup that was begun.
pub struct Copier {
    client: Client,
    backup: Arc<BegunBackup>,
    /// 0: as many as the nodes allow.
    page_bytes: u32,
}

impl Copier {
    /// A copier that reads rows with `client`.
    pub fn new(client: Client, backup: Arc<BegunBackup>) -> Self {
        Self { client, backup, page_bytes: 0 }
    }

    /// Makes it read `page_bytes` of rows at a time. On a node, each page waits for the pacer.
    pub fn with_page_bytes(self, page_bytes: u32) -> Self {
        Self { page_bytes, ..self }
    }

    /// Copies a piece, unless an earlier attempt has completed it. With a base, copies what differs from it. Calls `on_page`
    /// with the number of rows of each page; the copy ends if that returns `false`.
    ///
    /// If the returned future is dropped, work on files that has begun is still completed.
    pub async fn piece(
        &self,
        number: usize,
        on_page: &(dyn Fn(u64) -> bool + Sync),
    ) -> Result<Piece> {
        let span = self.backup.spans.get(number).ok_or(CopyError::NoPiece(number))?;
        let backup = self.backup.clone();
        if let Some(done) = blocking(move || backup.place.piece(&backup.plan, number)).await?? {
            return Ok(done);
        }
        let (backup, own) = (self.backup.clone(), span.clone());
        let mut writer = blocking(move || PieceWriter::new(backup, number, own)).await??;
        let at = Some(self.backup.at);
        let mut scan = self.client.scan(ScanOptions {
            span: span.clone(),
            at,
            page_bytes_max: self.page_bytes,
            ..ScanOptions::default()
        });
        while let Some(page) = scan.next_entries().await? {
            let rows = page.entries.len() as u64;
            let entries = page.entries.into_iter().map(|(key, entry)| {
                let Entry { value, kind, expires_at, ts, .. } = entry;
                (BackupRow { key, value, kind, expires_at }, ts)
            });
            // Comparing, compressing and writing rows would delay other tasks.
            writer = isotherm_pacer::run_blocking(move || writer.add(entries)).await??;
            if !on_page(rows) {
                return Err(CopyError::Cancelled);
            }
        }
        Ok(blocking(move || writer.finish()).await??)
    }
}
