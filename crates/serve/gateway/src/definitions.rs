//! Executes the statements that change declarations.
//!
//! A statement stores all its changes in one step, marked with the digest of its text. [`TableWriter::finish`] does the rest. If
//! that is interrupted, the same text finds the mark and goes on.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::request::{Access, UsesData};
use crate::table_writes::time_of;
use isotherm_client::{ErrorKind, ScanOptions};
use isotherm_net::{AuditKind, Role};
use isotherm_pgtypes::{PgError, SqlState, Zone};
use isotherm_schema::{CounterState, Declaration, Table, TableState, Tables, statement_digest};
use isotherm_sql::ddl::{Change, Ddl, DdlPlan};
use isotherm_table_writer::{DefineError, Edits, TableWriter};
use isotherm_transport::Principal;
use isotherm_types::{KeyRange, Timestamp};
use std::ops::ControlFlow;

/// Memory of the pages that a statement reads, and of the groups that a build keeps beside them.
const PAGES_BYTES: usize = 2 << 20;
const BUILD_BYTES: usize = 14 << 20;
/// Most unfinished statements of others that one statement completes first.
const PREDECESSORS_MAX: usize = 16;

/// The rows that a statement reads or deletes.
struct Defines(Vec<(Access, KeyRange)>);

impl UsesData for Defines {
    const ROLE: Role = Role::Admin;

    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.0.clone()
    }
}

/// What follows the first step of a statement.
#[derive(Default)]
struct Begun {
    /// The digest of a statement that has to be finished before this one can be planned.
    predecessor: Option<u64>,
    has_work: bool,
    truncated: Vec<Table>,
    notices: Vec<String>,
}

/// The table as it is now, and what the statement does with its rows.
fn subject(change: &Change) -> (&Table, Access) {
    match change {
        Change::Drop { table } | Change::Truncate { table } => (table, Access::Write),
        Change::Create { table: old, .. }
        | Change::Alter { old, .. }
        | Change::CreateCounter { old, .. }
        | Change::AlterCounter { old, .. }
        | Change::DropCounter { old, .. } => (old, Access::Read),
    }
}

/// A check of rows whose result could take back a table or a column that the `change` relies on.
fn unfinished_check(tables: &Tables, change: &Change) -> Option<u64> {
    let mut names = vec![subject(change).0.name()];
    match change {
        // The keys that a new table has found are its rows only once they have passed its check.
        Change::Drop { table } => {
            return match &table.declaration().state {
                TableState::Validating { statement, before: None } => Some(*statement),
                _ => None,
            };
        }
        Change::CreateCounter { new, .. } | Change::AlterCounter { new, .. } => {
            let counters = new.declaration().counters.iter();
            names.extend(counters.flat_map(|own| own.bound_columns().map(|(table, _)| table)));
        }
        _ => {}
    }
    names.into_iter().find_map(|name| match tables.get(name)?.declaration().state {
        TableState::Validating { statement, .. } => Some(statement),
        _ => None,
    })
}

/// Adds the declarations with which `change` begins to the `edits`.
fn begin_change(
    change: Change,
    (statement, at): (u64, Timestamp),
    edits: &mut Edits,
    begun: &mut Begun,
) -> Result<(), PgError> {
    let validating = |before| TableState::Validating { statement, before };
    let (name, declaration) = match change {
        Change::Create { table, .. } => (
            table.name().to_owned(),
            Declaration { state: validating(None), ..table.declaration().clone() },
        ),
        Change::Alter { old, new, validates } => {
            let mut declaration = new.declaration().clone();
            if validates {
                // The counters can change meanwhile, and stay as they are then.
                let before =
                    Table::of(Declaration { counters: Vec::new(), ..old.declaration().clone() });
                let before = before.map_err(|why| SqlState::INVALID_TABLE_DEFINITION.error(why))?;
                declaration.state = validating(Some(before.to_string()));
            }
            edits.insert(old.name().to_owned(), None);
            (new.name().to_owned(), declaration)
        }
        Change::Drop { table } => {
            let state = TableState::Dropping { statement, begun_at: at.get() };
            (table.name().to_owned(), Declaration { state, ..table.declaration().clone() })
        }
        Change::Truncate { table } => {
            begun.truncated.push(table);
            return Ok(());
        }
        Change::CreateCounter { new, counter, .. } | Change::AlterCounter { new, counter, .. } => {
            let mut declaration = new.declaration().clone();
            for own in declaration.counters.iter_mut().filter(|own| own.name == counter) {
                own.statement = (own.needs_build() || own.statement.is_some()).then_some(statement);
            }
            (new.name().to_owned(), declaration)
        }
        Change::DropCounter { old, counter, .. } => {
            let earlier = edits.remove(old.name()).flatten();
            let mut declaration = earlier.unwrap_or_else(|| old.declaration().clone());
            for own in declaration.counters.iter_mut().filter(|own| own.name == counter) {
                (own.state, own.statement) = (CounterState::Dropping, Some(statement));
                own.builder = at.get();
            }
            (old.name().to_owned(), declaration)
        }
    };
    edits.insert(name, Some(declaration));
    Ok(())
}

/// Refuses to empty the table of a bound alone, which would stop all writes that the bound limits.
fn check_truncated(tables: &Tables, truncated: &[Table]) -> Result<(), PgError> {
    for name in truncated.iter().map(Table::name) {
        let mut dependents = tables.counters_fed_by(name);
        if let Some((_, counter)) =
            dependents.find(|(table, _)| !truncated.iter().any(|own| own.name() == table.name()))
        {
            return Err(SqlState::DEPENDENT_OBJECTS_STILL_EXIST.error(format!(
                "cannot truncate table {name} because the counter {} takes a bound from it: use DELETE",
                counter.name
            )));
        }
    }
    Ok(())
}

/// A statement with all that its plan depends on.
struct Definition<'a> {
    ddl: Ddl,
    digest: u64,
    at: Timestamp,
    zone: Zone,
    sender: &'a Principal,
}

impl Definition<'_> {
    /// The first step by these `tables`, and what has to follow it.
    fn begin(&self, tables: &Tables, begun: &mut Begun) -> Result<Edits, PgError> {
        let (mut edits, taking_back) = (Edits::new(), TableWriter::taking_back(self.digest));
        *begun = Begun::default();
        begun.predecessor = tables.awaits(taking_back).then_some(taking_back);
        begun.has_work = tables.awaits(self.digest);
        if begun.predecessor.is_some() || begun.has_work {
            return Ok(edits);
        }
        let DdlPlan { changes, notices } = self.ddl.plan(tables, time_of(self.at)?, &self.zone)?;
        begun.predecessor = changes.iter().find_map(|change| unfinished_check(tables, change));
        if begun.predecessor.is_some() {
            return Ok(edits);
        }
        let used = changes
            .iter()
            .map(subject)
            .map(|(table, access)| (access, KeyRange::prefix(&table.key().prefix())));
        Authorized::new(Defines(used.collect()), self.sender)?;
        for change in changes {
            if !matches!(change, Change::Create { .. } | Change::Drop { .. }) {
                tables.writable(subject(&change).0.name())?;
            }
            begin_change(change, (self.digest, self.at), &mut edits, begun)?;
        }
        check_truncated(tables, &begun.truncated)?;
        begun.has_work = edits.values().flatten().any(|own| own.awaits(self.digest));
        begun.notices = notices;
        Ok(edits)
    }
}

fn failure(error: DefineError) -> GatewayError {
    match error {
        DefineError::Statement(error) => GatewayError::Statement(error),
        DefineError::Failed(error) if error.kind == ErrorKind::Indeterminate => {
            let why = format!("it is unknown whether the statement has taken effect: {error}");
            GatewayError::Statement(SqlState::STATEMENT_COMPLETION_UNKNOWN.error(why))
        }
        DefineError::Failed(error) => GatewayError::Failed(error),
    }
}

/// The same for a statement that has begun to take effect.
fn interruption(error: DefineError) -> GatewayError {
    let DefineError::Failed(error) = error else { return failure(error) };
    let why = format!(
        "the statement has begun, and is completed when you repeat it with the same text: {error}"
    );
    GatewayError::Statement(SqlState::STATEMENT_COMPLETION_UNKNOWN.error(why))
}

/// The error of a `TRUNCATE` that has begun. Its own code would tell a client that nothing is deleted, or to repeat it.
fn partly_truncated(error: DefineError) -> DefineError {
    let DefineError::Statement(error) = error else { return error };
    let why = format!("TRUNCATE has stopped, and may have deleted rows: {}", error.message);
    SqlState::STATEMENT_COMPLETION_UNKNOWN.error(why).into()
}

impl Gateway {
    /// Executes `CREATE`, `ALTER`, `DROP` or `TRUNCATE` for an administrator, and returns the notices. Dropping the future leaves a
    /// safe state, from which the same `text` goes on.
    pub async fn define(
        &self,
        text: &str,
        zone: Option<&str>,
        namespace: &[u8],
        sender: &Principal,
    ) -> Result<Vec<String>, GatewayError> {
        Authorized::precheck(&Defines(Vec::new()), sender)?;
        if !namespace.is_empty() {
            let why = "tables are declared for the whole cluster: send this statement without a namespace";
            return Err(GatewayError::Statement(SqlState::FEATURE_NOT_SUPPORTED.error(why)));
        }
        // This fails before the cluster checks writes.
        self.tables_for_writes().await?;
        let at = self.client.timestamp().await?;
        let definition = (|| {
            let (ddl, zone) =
                (Ddl::parse(text)?, zone.map(Zone::named).transpose()?.unwrap_or_default());
            Ok(Definition { ddl, digest: statement_digest(text), at, zone, sender })
        })();
        let definition = definition.map_err(GatewayError::Statement)?;
        sender.audit(AuditKind::Admin, &[("statement", text)]);
        let builds = definition.ddl.tag().ends_with("COUNTER");
        let drops = definition.ddl.tag().starts_with("DROP");
        let _memory = self.try_reserve(if builds { BUILD_BYTES } else { PAGES_BYTES }, 0)?;
        if definition.ddl.tag() == "CREATE TABLE" {
            self.check_keys_are_free(&definition).await?;
        }
        let (mut begun, mut notices) = (Begun::default(), Vec::new());
        for _ in 0..PREDECESSORS_MAX {
            let mut begin = |tables: &Tables| Ok(definition.begin(tables, &mut begun)?);
            self.writer.change_catalog(&mut begin).await.map_err(failure)?;
            let Some(predecessor) = begun.predecessor else {
                self.finish_definition(definition.digest, drops, &begun)
                    .await
                    .map_err(interruption)?;
                notices.append(&mut begun.notices);
                return Ok(notices);
            };
            match self.writer.finish(predecessor).await {
                Err(DefineError::Statement(error)) => {
                    notices.push(format!("an unfinished statement has failed: {error}"))
                }
                other => other.map(drop).map_err(failure)?,
            }
        }
        Err(GatewayError::busy("other statements keep changing the table: try again"))
    }

    /// Refuses a new table that would take over keys without being told to. `DROP TABLE` would delete them.
    async fn check_keys_are_free(&self, definition: &Definition<'_>) -> Result<(), GatewayError> {
        let tables = self.writer.tables().await?;
        // The first step plans again, and reports the errors.
        let plan = time_of(definition.at)
            .and_then(|now| definition.ddl.plan(&tables, now, &definition.zone));
        let Some(Change::Create { table, adopts: false }) = plan.unwrap_or_default().changes.pop()
        else {
            return Ok(());
        };
        let span = KeyRange::prefix(&table.key().prefix());
        Authorized::new(Defines(vec![(Access::Read, span.clone())]), definition.sender)?;
        let mut scan =
            self.client.scan(ScanOptions { span, keys_only: true, ..ScanOptions::default() });
        while let Some(page) = scan.next_page().await? {
            let Some(at) = page.rows.iter().position(|(key, _)| table.has_key(key)) else {
                continue;
            };
            // Another statement may have created the table meanwhile, and its rows are no obstacle.
            if self.writer.tables().await?.get(table.name()).is_some() {
                break;
            }
            let why = format!(
                "the key {} would become a row of \"{}\", which DROP TABLE deletes: choose another name, or add WITH (key = '{}') to take over such keys",
                page.rows[at].0.escape_ascii(),
                table.name(),
                table.key().to_string().replace('\'', "''")
            );
            return Err(GatewayError::Statement(SqlState::DUPLICATE_TABLE.error(why)));
        }
        Ok(())
    }

    async fn finish_definition(
        &self,
        digest: u64,
        drops: bool,
        begun: &Begun,
    ) -> Result<(), DefineError> {
        // Clients repeat a statement after 40001, when its name may be that of a new table. Nothing takes back a `DROP`.
        if begun.has_work && !self.writer.finish(digest).await? && !drops {
            let why = "another statement has completed this one, or taken it back: look at the table, or repeat the statement";
            return Err(SqlState::SERIALIZATION_FAILURE.error(why).into());
        }
        for table in &begun.truncated {
            self.truncate_table(table).await.map_err(partly_truncated)?;
        }
        Ok(())
    }

    /// Deletes the rows of the `table` that was checked and authorized, and not those of another that has got its name since.
    async fn truncate_table(&self, table: &Table) -> Result<(), DefineError> {
        let (name, tables) = (table.name(), self.writer.tables().await?);
        if tables.writable(name)?.key().shape() != table.key().shape() {
            let why = format!("another table has got the name {name} meanwhile");
            return Err(SqlState::SERIALIZATION_FAILURE.error(why).into());
        }
        let keys = KeyRange::prefix(&table.key().prefix());
        self.writer.delete_rows(name, &keys, &mut |_| ControlFlow::Continue(())).await?;
        Ok(())
    }
}
