//! Requests over spans, for protocols that answer with one message. Dropping a future ends its work.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::{Gateway, check_bounds};
use crate::request::{Access, UsesData};
pub use isotherm_client::DeleteProgress;
use isotherm_client::{AggregateOptions, AggregatedGroups, DeleteKind, Scan, ScanOptions};
use isotherm_types::{Key, KeyRange};
use std::ops::ControlFlow;

/// Deletes every key that begins with one of these prefixes.
#[derive(Debug)]
pub struct DeletePrefixes(pub Vec<Key>);

impl UsesData for DeletePrefixes {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.0.iter().map(|prefix| (Access::Write, KeyRange::prefix(prefix))).collect()
    }
}

impl Gateway {
    /// A scan that the caller drives. It takes [`Self::read_memory`] for what it keeps of the pages.
    pub fn open_scan(&self, request: Authorized<ScanOptions>) -> Result<Scan, GatewayError> {
        let options = request.into_inner();
        check_bounds(options.span.start(), options.span.end())?;
        Ok(self.client.scan(options))
    }

    /// The groups of an aggregate. Iterating over them may block.
    pub async fn aggregate_groups(
        &self,
        request: Authorized<AggregateOptions>,
    ) -> Result<AggregatedGroups, GatewayError> {
        let options = request.into_inner();
        check_bounds(options.span.start(), options.span.end())?;
        Ok(self.client.aggregate_in_pool(options, &self.pools.queries, |_| ()).await?)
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
            self.check_uncounted(&KeyRange::prefix(prefix)).await?;
        }
        for prefix in prefixes {
            let (span, mut go_on) = (KeyRange::prefix(&prefix), |_| ControlFlow::Continue(()));
            // It cannot have been stopped.
            let _ = self.client.delete_span(span, DeleteKind::Flush, progress, &mut go_on).await?;
        }
        Ok(())
    }

    /// Refuses a span that has keys of a table on which a counter depends. Its leader would refuse those only after others are gone.
    async fn check_uncounted(&self, span: &KeyRange) -> Result<(), GatewayError> {
        // A node learns of a counter only with its next timestamp.
        let tables = self.tables_at(self.client.timestamp().await?).await?;
        let counted = Vec::from_iter(
            tables.iter().filter(|table| !tables.groupings(table.name()).is_empty()),
        );
        for table in counted {
            let Some(span) = KeyRange::prefix(&table.key().prefix()).intersect(span) else {
                continue;
            };
            let mut scan =
                self.client.scan(ScanOptions { span, keys_only: true, ..ScanOptions::default() });
            while let Some(page) = scan.next_page().await? {
                if page.rows.iter().any(|(key, _)| tables.is_counted(key)) {
                    let name = table.name();
                    return Err(GatewayError::invalid(format!(
                        "a counter depends on the rows of the table {name}: remove them with DELETE FROM {name} first"
                    )));
                }
            }
        }
        Ok(())
    }
}
