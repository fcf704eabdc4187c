//! Reads samples. In PostgreSQL's dialect the sample of a whole table is its *schema*: it gives the fields their types.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::recent::View;
use crate::request::Searched;
use crate::statement_text::off_thread;
use crate::tables::granted_parts;
use isotherm_client::ScanOptions;
use isotherm_pgtypes::{Column, SqlState};
use isotherm_sql::Sample;
use isotherm_transport::Principal;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::sync::Arc;
use std::time::Duration;

/// After this time a schema is read again.
const FRESH_FOR: Duration = Duration::from_secs(5);
/// If that takes longer, the old one is used, because the statement may not need the range that is slow.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);
/// New fields appear in new rows, which usually have the last keys.
const LAST_ROWS: u64 = 200;

/// Reads the schemas of one user's statement.
pub(crate) struct SchemaReader {
    pub gateway: Gateway,
    pub sender: Principal,
    pub namespace: Key,
    /// The snapshot of a transaction, whose types must not change either.
    pub at: Option<Timestamp>,
}

impl SchemaReader {
    /// Fails for a table that has no keys and is not `declared`. Its name is more likely misspelled than its total is zero.
    pub async fn existing(
        &self,
        table: &KeyRange,
        declared: &[Key],
    ) -> Result<Arc<Sample>, GatewayError> {
        let schema = self.schema(table).await?;
        let is_own_part = || granted_parts(declared, &self.sender).any(|own| own == table.start());
        if schema.rows() > 0 || declared.contains(table.start()) || is_own_part() {
            return Ok(schema);
        }
        let prefix = String::from_utf8_lossy(table.start());
        let name = String::from_utf8_lossy(&table.start()[self.namespace.len()..]);
        let name = name.strip_suffix('/').unwrap_or(&name);
        Err(GatewayError::Statement(SqlState::UNDEFINED_TABLE.error(format!(
            "relation \"{name:.100}\" does not exist: no key begins with \"{prefix:.100}\"; capital letters need double quotes, SHOW TABLES lists the tables, and `isotherm table create` or the setting sql.tables declares one that may be empty"
        ))))
    }

    /// Waits until the node knows the schemas of these tables.
    pub async fn prefetch(&self, tables: &[KeyRange]) -> Result<(), GatewayError> {
        for table in tables {
            self.schema(table).await?;
        }
        Ok(())
    }

    /// The keys of a table that the sender may read. Fails if there are none. It is audited as a scan, even if a schema is at hand.
    fn view(&self, table: &KeyRange) -> Result<View, GatewayError> {
        let grants = self.sender.grants().unwrap_or_default().iter();
        let mut spans = Vec::from_iter(
            grants.filter_map(|own| table.intersect(&KeyRange::prefix(&own.prefix))),
        );
        spans.sort_by(|a, b| a.start().cmp(b.start()));
        spans.dedup_by(|later, earlier| earlier.covers(later));
        if spans.is_empty() {
            spans.push(table.clone());
        }
        let Searched(spans) = Authorized::new(Searched(spans), &self.sender)?.into_inner();
        Ok(View { namespace_bytes: self.namespace.len(), spans, at: self.at })
    }

    async fn schema(&self, table: &KeyRange) -> Result<Arc<Sample>, GatewayError> {
        let (view, recent) = (self.view(table)?, &self.gateway.schemas);
        let schema = match recent.get(&view).filter(|(old, _)| old.rows() > 0) {
            Some((known, is_fresh)) if is_fresh || view.at.is_some() => return Ok(known),
            Some((old, _)) => {
                // The other panels of a dashboard need not read it too.
                recent.insert(&view, &old, old.kept_bytes(), REFRESH_TIMEOUT);
                match tokio::time::timeout(REFRESH_TIMEOUT, self.read(&view, Some(&old))).await {
                    Ok(Ok(new)) => new.into(),
                    _ => old,
                }
            }
            None => self.read(&view, None).await?.into(),
        };
        recent.insert(&view, &schema, schema.kept_bytes(), FRESH_FOR);
        Ok(schema)
    }

    async fn read(&self, view: &View, old: Option<&Arc<Sample>>) -> Result<Sample, GatewayError> {
        let mut sample = Sample::default();
        for (reverse, rows) in [(false, Sample::ROWS_MAX), (true, LAST_ROWS)] {
            let (mut spans, wanted) = (view.spans.clone(), sample.rows() + rows);
            if reverse {
                spans.reverse();
                sample.make_room();
            }
            for span in spans {
                if sample.rows() < wanted {
                    let (limit, at) = (Some(wanted - sample.rows()), view.at);
                    let options =
                        ScanOptions { span, limit, reverse, at, ..ScanOptions::default() };
                    let (skipped, old) = (self.namespace.len(), old.cloned());
                    sample =
                        Box::pin(add_rows(&self.gateway, sample, options, skipped, old)).await?;
                }
            }
            if !sample.is_full() {
                break;
            }
        }
        Ok(sample)
    }
}

impl Gateway {
    /// The columns of the table with this `prefix` within `namespace`, from the rows that `sender` may read. It is audited as a scan.
    pub async fn columns(
        &self,
        namespace: &Key,
        prefix: &[u8],
        sender: &Principal,
    ) -> Result<Vec<Column>, GatewayError> {
        let reader = SchemaReader {
            gateway: self.clone(),
            sender: sender.clone(),
            namespace: namespace.clone(),
            at: None,
        };
        Ok(reader.schema(&KeyRange::prefix(&[namespace, prefix].concat())).await?.typed_columns())
    }
}

/// Adds the rows of a scan until the sample is full. So many bytes of each key are `skipped`. It may replace an `old` one.
pub(crate) async fn add_rows(
    gateway: &Gateway,
    mut sample: Sample,
    options: ScanOptions,
    skipped: usize,
    mut old: Option<Arc<Sample>>,
) -> Result<Sample, GatewayError> {
    let mut scan = gateway.client.scan(options);
    while !sample.is_full()
        && let Some(page) = scan.next_entries().await?
    {
        let bytes = page.entries.iter().map(|(key, row)| key.len() + row.value.len());
        let _memory = gateway.try_reserve(bytes.sum(), 0)?;
        let old = old.take_if(|_| sample.rows() == 0 && !page.entries.is_empty());
        let add = move || {
            let rows =
                page.entries.iter().map(|(key, row)| (&key[skipped..], &row.value[..], row.kind));
            match old {
                Some(old) => sample = old.begin_renewal(rows),
                None => rows.for_each(|(key, value, kind)| sample.add(key, value, kind)),
            }
            Ok(sample)
        };
        sample = off_thread(add).await?;
    }
    Ok(sample)
}
