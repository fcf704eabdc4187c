//! Reads samples. In PostgreSQL's dialect the sample of a whole table is its *schema*: it gives the fields their types.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::recent::{Kept, View};
use crate::statement_text::off_thread;
use crate::tables::Searched;
use isotherm_client::ScanOptions;
use isotherm_pgtypes::{Column, SqlState};
use isotherm_sql::{Sample, Samples};
use isotherm_transport::Principal;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// After this time a schema is read again.
const FRESH_FOR: Duration = Duration::from_secs(5);
/// If that takes longer, the old one is used, because the statement may not need the range that is slow.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);
/// New fields appear in new rows, which usually have the last keys.
const LAST_ROWS: u64 = 200;

type Schema = Arc<Kept<Arc<Sample>>>;

/// The schemas of the tables of one statement. A prepared statement keeps them, so that its types and its `*` stay the same.
#[derive(Clone, Default)]
pub struct Schemas {
    declared: Vec<Key>,
    known: Vec<(KeyRange, Schema)>,
}

impl fmt::Debug for Schemas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.known.iter().map(|(table, _)| table)).finish()
    }
}

impl Schemas {
    /// None yet. The `declared` prefixes are tables even if no key has them.
    pub fn new(declared: Vec<Key>) -> Self {
        Self { declared, known: Vec::new() }
    }

    /// Only what a statement needs that was planned already.
    pub(crate) fn completed(self) -> Self {
        Self { declared: Vec::new(), ..self }
    }

    pub(crate) fn samples(&self) -> Samples {
        self.known.iter().map(|(table, kept)| (table.clone(), kept.value.clone())).collect()
    }
}

/// Who reads schemas, and when.
pub(crate) struct SchemaReader<'a> {
    pub gateway: &'a Gateway,
    pub sender: &'a Principal,
    pub namespace: &'a [u8],
    /// The snapshot of a transaction, in which a table may have rows that are deleted now.
    pub at: Option<Timestamp>,
}

impl SchemaReader<'_> {
    /// Fails for a table without keys, whose name is more likely misspelled than its total is zero.
    pub async fn add(
        &self,
        schemas: &mut Schemas,
        tables: Vec<KeyRange>,
    ) -> Result<(), GatewayError> {
        for table in tables {
            let view = self.view(&table);
            Authorized::precheck(&Searched(view.spans.clone()), self.sender)?;
            let mut schema = self.schema(&view).await?;
            if schema.value.rows() == 0 && self.at.is_some() {
                schema = self.keep(&view, self.read(&view, self.at).await?)?;
            }
            if schema.value.rows() == 0 && !schemas.declared.contains(table.start()) {
                let prefix = String::from_utf8_lossy(table.start());
                let name = String::from_utf8_lossy(&table.start()[self.namespace.len()..]);
                let name = name.strip_suffix('/').unwrap_or(&name);
                return Err(GatewayError::Statement(SqlState::UNDEFINED_TABLE.error(format!(
                    "relation \"{name:.100}\" does not exist: no key begins with \"{prefix:.100}\"; SHOW TABLES lists the tables, and the setting sql.tables declares those that may be empty"
                ))));
            }
            schemas.known.push((table, schema));
        }
        Ok(())
    }

    /// The keys of a table that the sender may read. If there are none, it is the whole table, which is then refused.
    fn view(&self, table: &KeyRange) -> View {
        let grants = self.sender.grants().unwrap_or_default().iter();
        let mut spans = Vec::from_iter(
            grants.filter_map(|own| table.intersect(&KeyRange::prefix(&own.prefix))),
        );
        spans.sort_by(|a, b| a.start().cmp(b.start()));
        spans.dedup_by(|later, earlier| earlier.covers(later));
        if spans.is_empty() {
            spans.push(table.clone());
        }
        View { namespace_bytes: self.namespace.len(), spans }
    }

    async fn schema(&self, view: &View) -> Result<Schema, GatewayError> {
        let recent = &self.gateway.schemas;
        let schema = match recent.get(view).filter(|(old, _)| old.value.rows() > 0) {
            Some((fresh, true)) => return Ok(fresh),
            Some((old, false)) => {
                // The other panels of a dashboard need not read it too.
                recent.insert(view.clone(), old.clone(), REFRESH_TIMEOUT);
                match tokio::time::timeout(REFRESH_TIMEOUT, self.read(view, None)).await {
                    Ok(Ok(new)) if !new.has_types_of(&old.value) => self.keep(view, new)?,
                    // So prepared statements of any age share one.
                    _ => old,
                }
            }
            None => self.keep(view, self.read(view, None).await?)?,
        };
        recent.insert(view.clone(), schema.clone(), FRESH_FOR);
        Ok(schema)
    }

    fn keep(&self, view: &View, sample: Sample) -> Result<Schema, GatewayError> {
        let bytes = sample.size_bytes();
        self.gateway.schemas.keep(view, sample.into(), bytes)
    }

    async fn read(&self, view: &View, at: Option<Timestamp>) -> Result<Sample, GatewayError> {
        let mut sample = Sample::default();
        for (reverse, rows) in [(false, Sample::ROWS_MAX), (true, LAST_ROWS)] {
            let (mut spans, wanted) = (view.spans.clone(), sample.rows() + rows);
            if reverse {
                spans.reverse();
                sample.make_room();
            }
            for span in spans {
                if sample.rows() < wanted {
                    let limit = Some(wanted - sample.rows());
                    let options =
                        ScanOptions { span, limit, reverse, at, ..ScanOptions::default() };
                    sample =
                        Box::pin(add_rows(self.gateway, sample, options, self.namespace.len()))
                            .await?;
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
        namespace: &[u8],
        prefix: &[u8],
        sender: &Principal,
    ) -> Result<Vec<Column>, GatewayError> {
        let reader = SchemaReader { gateway: self, sender, namespace, at: None };
        let view = reader.view(&KeyRange::prefix(&[namespace, prefix].concat()));
        Authorized::new(Searched(view.spans.clone()), sender)?;
        Ok(reader.schema(&view).await?.value.typed_columns())
    }
}

/// Adds the rows of a scan until the sample is full. So many bytes of each key are `skipped`.
pub(crate) async fn add_rows(
    gateway: &Gateway,
    mut sample: Sample,
    options: ScanOptions,
    skipped: usize,
) -> Result<Sample, GatewayError> {
    let mut scan = gateway.client.scan(options);
    while !sample.is_full()
        && let Some(page) = scan.next_entries().await?
    {
        let bytes = page.entries.iter().map(|(key, row)| key.len() + row.value.len());
        let _memory = gateway.try_reserve(bytes.sum(), 0)?;
        let add = move || {
            page.entries
                .iter()
                .for_each(|(key, row)| sample.add(&key[skipped..], &row.value, row.kind));
            Ok(sample)
        };
        sample = off_thread(add).await?;
    }
    Ok(sample)
}
