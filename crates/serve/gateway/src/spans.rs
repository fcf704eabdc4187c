//! Requests over spans, for protocols that answer with one message. Dropping a future ends its work.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::{Gateway, check_bounds};
use crate::request::{Access, UsesData};
use isotherm_client::{
    AggregateOptions, AggregatedGroups, BulkPace, ClientError, Scan, ScanOptions, Write,
};
use isotherm_types::{Key, KeyRange};
use tokio::sync::SemaphorePermit;

/// Bytes of the keys that are deleted together, and the memory for them with their actions and results.
const DELETE_PAGE_BYTES: u32 = 256 << 10;
const DELETE_MEMORY: u32 = 4 << 20;
/// More deletes than these yield to other clients. Fewer are not worth the wait.
const PROMPT_DELETES_MAX: usize = 256;

/// Deletes every key that begins with one of these prefixes.
#[derive(Debug)]
pub struct DeletePrefixes(pub Vec<Key>);

impl UsesData for DeletePrefixes {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.0.iter().map(|prefix| (Access::Write, KeyRange::prefix(prefix))).collect()
    }
}

/// How far a [`DeletePrefixes`] has got.
#[derive(Debug, Default, Clone, Copy)]
pub struct DeleteProgress {
    /// Keys whose deletion was acknowledged.
    pub deleted: usize,
    /// Further keys that may have been deleted.
    pub unknown: usize,
}

impl Gateway {
    /// A scan that the caller drives, and `memory_bytes` for what it keeps of the pages.
    pub async fn open_scan(
        &self,
        request: Authorized<ScanOptions>,
        memory_bytes: u32,
    ) -> Result<(Scan, SemaphorePermit<'_>), GatewayError> {
        let options = request.into_inner();
        check_bounds(options.span.start(), options.span.end())?;
        let memory = self.reserve(memory_bytes).await?;
        Ok((self.client.scan(options), memory))
    }

    /// The groups of an aggregate. Iterating over them may block.
    pub async fn aggregate_groups(
        &self,
        request: Authorized<AggregateOptions>,
    ) -> Result<AggregatedGroups, GatewayError> {
        let options = request.into_inner();
        check_bounds(options.span.start(), options.span.end())?;
        Ok(self.client.aggregate_within(options, self.memory.clone(), |_| ()).await?)
    }

    /// Deletes in batches, each within the time limit of the client. The keys of a prefix are listed at one
    /// timestamp, so that other writers cannot keep it from ending.
    pub async fn delete_prefixes(
        &self,
        request: Authorized<DeletePrefixes>,
        progress: &mut DeleteProgress,
    ) -> Result<(), GatewayError> {
        let DeletePrefixes(prefixes) = request.into_inner();
        for prefix in &prefixes {
            if prefix.is_empty() {
                return Err(GatewayError::invalid(
                    "an empty prefix would delete all data of the cluster",
                ));
            }
            check_bounds(prefix, &[])?;
        }
        let _memory = self.reserve(DELETE_MEMORY).await?;
        let pace = BulkPace::default();
        for prefix in prefixes {
            // A scan refuses a page with a key outside of its span.
            let mut scan = self.client.scan(ScanOptions {
                span: KeyRange::prefix(&prefix),
                keys_only: true,
                page_bytes_max: DELETE_PAGE_BYTES,
                ..ScanOptions::default()
            });
            let mut hold = None;
            while let Some(page) = scan.next_page().await? {
                // The scan protects its timestamp only at its next page, which can be too late after many deletes.
                if hold.is_none() && page.rows.len() > PROMPT_DELETES_MAX && scan.left().is_some() {
                    // Without the protection, the scan still succeeds within the retention time.
                    hold = Some(self.client.hold(page.at).await.ok());
                }
                let deletes: Vec<_> =
                    page.rows.into_iter().map(|(key, _)| Write::delete(key)).collect();
                progress.unknown = deletes.len();
                self.delete_page(deletes, &pace).await?;
                progress.deleted += std::mem::take(&mut progress.unknown);
            }
        }
        Ok(())
    }

    /// Both calls divide a page whose values are too large for one entry, or for the free disk space.
    async fn delete_page(&self, deletes: Vec<Write>, pace: &BulkPace) -> Result<(), ClientError> {
        if deletes.len() > PROMPT_DELETES_MAX {
            self.client.write_bulk(deletes, pace).await?;
        } else if !deletes.is_empty() {
            self.client.write_all(deletes).await?;
        }
        Ok(())
    }
}
