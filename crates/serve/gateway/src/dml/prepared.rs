//! A statement that writes, and its plan for the present declarations.

use super::call::{Call, Setback};
use super::options::WriteOptions;
use crate::authorize::Authorized;
use crate::declarations::{check_visible, may_read_any};
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::request::{Now, Searched};
use crate::statement_text::{PACER_CHECKPOINT, off_thread};
use futures::future::BoxFuture;
use isotherm_pgtypes::{Datum, Description, PgError, SqlState, Type, Zone};
use isotherm_schema::Tables;
use isotherm_sql::ddl::Ddl;
use isotherm_sql::dml::{Rights, StatementKind, WritePlan};
use isotherm_sql::{Context, Postgres, Statement};
use isotherm_transport::Principal;
use isotherm_types::{KeyRange, Timestamp};
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;

/// The memory for planning each byte of a long statement, beside the syntax tree of one of its pieces.
const PLANNING_BYTES_PER_CHARACTER: usize = 16;

/// `INSERT`, `UPDATE`, `DELETE`, or a statement that changes a declaration. Its clones share the plan.
#[derive(Clone)]
pub struct PreparedWrite(Arc<Prepared>);

struct Prepared {
    sql: Arc<str>,
    description: Description,
    size_bytes: usize,
    work: Work,
}

enum Work {
    /// With its tag.
    Definition(&'static str),
    Rows(Mutex<Arc<Planned>>),
}

/// A plan, and what it was made for.
pub(super) struct Planned {
    pub plan: WritePlan,
    pub table: Arc<str>,
    pub tables: Arc<Tables>,
    pub zone: Zone,
    zone_name: Option<String>,
}

impl Planned {
    pub fn new(plan: WritePlan, context: &Context) -> Result<Arc<Self>, PgError> {
        let zone_name = context.postgres.as_ref().and_then(|own| own.zone.clone());
        let zone = zone_name.as_deref().map(Zone::named).transpose()?.unwrap_or_default();
        let (table, tables) = (plan.table().name().into(), context.tables.clone());
        Ok(Self { plan, table, tables, zone, zone_name }.into())
    }
}

impl fmt::Debug for PreparedWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PreparedWrite").field(self.description()).finish()
    }
}

impl PreparedWrite {
    /// The types of its parameters, and the columns of `RETURNING`.
    pub fn description(&self) -> &Description {
        &self.0.description
    }

    /// Its memory.
    pub fn size_bytes(&self) -> usize {
        self.0.size_bytes
    }

    pub(super) fn sql(&self) -> &str {
        &self.0.sql
    }

    pub(super) fn types(&self) -> Vec<Option<Type>> {
        self.description().parameters.iter().copied().map(Some).collect()
    }

    /// Its tag, if it changes a declaration.
    pub(super) fn definition(&self) -> Option<&'static str> {
        if let Work::Definition(tag) = self.0.work { Some(tag) } else { None }
    }
}

/// Keeps a sender from learning the columns of a table of which it may read no key.
pub(super) struct Visibility<'a> {
    pub context: &'a Context,
    pub sender: &'a Principal,
}

impl Rights for Visibility<'_> {
    fn check_table(&self, name: &str) -> Result<(), PgError> {
        let Context { tables, namespace, .. } = self.context;
        let of_name = || [namespace, name.as_bytes(), b"/"].concat();
        let prefix = tables.readable(name).map_or_else(of_name, |own| own.key().prefix());
        if may_read_any(self.sender, &KeyRange::prefix(&prefix)) {
            return Ok(());
        }
        // The usual error does not tell that the table exists.
        Authorized::new(Searched(vec![KeyRange::prefix(&of_name())]), self.sender)?;
        Err(SqlState::INSUFFICIENT_PRIVILEGE.error(format!("you may not write the table {name}")))
    }

    fn check_source(&self, source: &Statement) -> Result<(), PgError> {
        Ok(check_visible(source, self.sender)?)
    }
}

impl Call<'_> {
    /// The context of a statement. With `values` it has those of the parameters, and `now()`.
    pub fn context(
        self,
        tables: Arc<Tables>,
        types: Vec<Option<Type>>,
        values: Option<(Vec<Datum>, Timestamp)>,
    ) -> Context {
        let WriteOptions { namespace, zone, .. } = self.options;
        let (values, began) = values.unzip();
        Context {
            at: began.unwrap_or_default(),
            namespace: namespace.clone(),
            postgres: Some(Postgres { zone: zone.clone(), began, types, values, is_source: false }),
            tables,
            checkpoint: PACER_CHECKPOINT,
            ..Context::default()
        }
    }

    async fn plan(self, sql: &Arc<str>, context: Context) -> Result<Arc<Planned>, Setback> {
        let memory =
            self.gateway.tree_memory(sql, PLANNING_BYTES_PER_CHARACTER * sql.len()).await?;
        let (sql, sender) = (sql.clone(), self.sender.clone());
        let planning = off_thread(move || {
            let (_memory, rights) = (memory, Visibility { context: &context, sender: &sender });
            Ok(WritePlan::new(&sql, &context, &rights).and_then(|own| Planned::new(own, &context)))
        });
        Ok(self.gateway.account(self.sender).scope(planning).await??)
    }

    /// Runs `work` with the known tables, and again if newer ones may take what those refuse.
    pub async fn with_tables<T, F: Future<Output = Result<T, Setback>>>(
        self,
        work: impl Fn(Arc<Tables>) -> F,
    ) -> Result<T, GatewayError> {
        let tables = self.gateway.tables_for_writes().await?;
        Ok(match work(tables.clone()).await {
            Err(Setback::Refused(error)) => match self.newer_tables(&tables).await {
                Some(newer) => work(newer).await,
                None => Err(error.into()),
            },
            outcome => outcome,
        }?)
    }

    /// The newest tables, if they can be found out and differ from the `known` ones.
    pub async fn newer_tables(self, known: &Tables) -> Option<Arc<Tables>> {
        self.gateway.newest_tables().await.ok().filter(|own| own.digest() != known.digest())
    }

    /// The plan of a statement for these `tables` and `values`. Most plans hold for any values, and are kept.
    pub async fn planned(
        self,
        statement: &PreparedWrite,
        tables: &Arc<Tables>,
        (values, now): (&[Datum], Timestamp),
    ) -> Result<Arc<Planned>, Setback> {
        let Prepared { sql, description, work: Work::Rows(kept), .. } = &*statement.0 else {
            return Err(GatewayError::invalid("the statement changes no rows").into());
        };
        let mut planned = kept.lock().clone();
        if planned.tables.digest() != tables.digest() || planned.zone_name != self.options.zone {
            let context = self.context(tables.clone(), statement.types(), None);
            planned = Box::pin(self.plan(sql, context)).await?;
            // The client would decode the rows by the types that it was told.
            let [told, found] = [description, planned.plan.description()]
                .map(|all| all.columns.iter().map(|own| (&own.name, own.kind.oid())));
            if !told.eq(found) {
                let why = "cached plan must not change result type: prepare the statement again";
                return Err(SqlState::FEATURE_NOT_SUPPORTED.error(why).into());
            }
            *kept.lock() = planned.clone();
        }
        if planned.plan.needs_values() {
            let values = Some((values.to_vec(), now));
            let context = self.context(tables.clone(), statement.types(), values);
            planned = Box::pin(self.plan(sql, context)).await?;
        }
        Ok(planned)
    }

    async fn prepare(
        self,
        sql: Arc<str>,
        types: Vec<Option<Type>>,
    ) -> Result<Prepared, GatewayError> {
        if StatementKind::of(&sql) == StatementKind::Definition {
            let (memory, text) = (self.gateway.tree_memory(&sql, 0).await?, sql.clone());
            let parsing = off_thread(move || Ok((Ddl::parse(&text).map(|ddl| ddl.tag()), memory)));
            let work = Work::Definition(parsing.await?.0.map_err(GatewayError::Statement)?);
            let (size_bytes, description) = (sql.len(), Description::default());
            return Ok(Prepared { sql, description, size_bytes, work });
        }
        let plan = |tables| self.plan(&sql, self.context(tables, types.clone(), None));
        let planned = self.with_tables(plan).await?;
        // The plan has the texts of the statement once more.
        let size_bytes = 2 * sql.len() + planned.plan.size_bytes();
        let description = planned.plan.description().clone();
        Ok(Prepared { sql, description, size_bytes, work: Work::Rows(planned.into()) })
    }
}

impl Gateway {
    /// Checks and plans a statement that is no query. `types` are those of its first parameters, as far as they are given.
    pub fn prepare_write<'a>(
        &'a self,
        sql: &'a str,
        types: Vec<Option<Type>>,
        options: &'a WriteOptions,
        sender: &'a Principal,
    ) -> BoxFuture<'a, Result<PreparedWrite, GatewayError>> {
        Box::pin(async move {
            Authorized::precheck(&Now, sender)?;
            let prepared =
                Call { gateway: self, options, sender }.prepare(sql.into(), types).await?;
            Ok(PreparedWrite(prepared.into()))
        })
    }
}
