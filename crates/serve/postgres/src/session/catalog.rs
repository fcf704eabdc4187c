//! Runs statements about the catalog, which lists the declared tables that the user may read.

use super::rows::ResultRows;
use super::state::Session;
use isotherm_gateway::{Gateway, PACER_CHECKPOINT};
use isotherm_memory::Pool;
use isotherm_pgcatalog::{Effect, Facts, Outcome};
use isotherm_pgtypes::{Column, Datum, Description, PgError, SqlState, TableRules, Type};
use isotherm_transport::Principal;
use isotherm_types::Timestamp;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

async fn off_thread<T: Send + 'static>(
    gateway: &Gateway,
    sender: &Principal,
    sql: &str,
    work: impl FnOnce(&str) -> Result<T, PgError> + Send + 'static,
) -> Result<T, PgError> {
    let (tree, sql) = (gateway.tree_memory(sql, 0).await?, sql.to_owned());
    let done = gateway.account(sender).run(move || (work(&sql), tree).0).await;
    done.map_err(|error| SqlState::INTERNAL_ERROR.error(error.to_string()))?
}

pub(super) async fn describe(
    gateway: &Gateway,
    sender: &Principal,
    sql: &str,
    types: Vec<Option<Type>>,
) -> Result<Description, PgError> {
    let describe = move |sql: &str| isotherm_pgcatalog::describe(sql, &types, PACER_CHECKPOINT);
    gateway.listed(sql, sender, Box::pin(off_thread(gateway, sender, sql, describe))).await
}

impl Session {
    fn facts(&self, tables: BTreeMap<String, (Vec<Column>, TableRules)>) -> Facts {
        let split = |(name, (columns, rules)): (String, (Vec<Column>, TableRules))| {
            ((name.clone(), columns), (name, rules))
        };
        let (tables, rules) = tables.into_iter().map(split).unzip();
        let clock = || {
            Timestamp::from_physical_ms(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64)
        };
        Facts {
            user: self.login.user.clone(),
            database: self.login.database.clone(),
            pid: self.backend.pid(),
            now: self.state.began().unwrap_or_else(clock),
            zone: self.state.zone().clone(),
            settings: self.state.all(),
            backends: self.backend.siblings(),
            tables,
            rules,
        }
    }

    pub(super) async fn ask_catalog(
        &mut self,
        sql: &str,
        description: Description,
        values: Vec<Datum>,
    ) -> Result<ResultRows, PgError> {
        let (gateway, sender) = (&self.gateway, &self.login.sender);
        let facts = self.facts(gateway.declared_tables(&self.login.namespace, sender).await?);
        let bytes = facts.tables.values().flatten().map(|own| size_of::<Column>() + own.name.len());
        let mut facts_memory = gateway.read_memory();
        facts_memory
            .grow_to(bytes.chain(facts.rules.values().map(TableRules::size_bytes)).sum())?;
        // The rest of the pool stays for the reads of other clients.
        let bytes_max = gateway.memory_plan().bytes(Pool::Reads) / 2;
        // The interpreter stops when a cancel has dropped this future.
        let waiting = Arc::new(());
        let (types, caller) = (description.parameters, Arc::downgrade(&waiting));
        let memory = RefCell::new(gateway.read_memory());
        let run = move |sql: &str| {
            let admits = |bytes| {
                bytes <= bytes_max && memory.borrow_mut().grow_to(bytes).is_ok() && {
                    isotherm_pacer::checkpoint();
                    caller.strong_count() > 0
                }
            };
            isotherm_pgcatalog::run(sql, &types, &values, &facts, PACER_CHECKPOINT, &admits)
        };
        let Outcome { rows, effects } = off_thread(gateway, sender, sql, run).await?;
        let rows = ResultRows::of_list(gateway, description.columns, rows)?;
        for effect in effects {
            self.take_effect(effect).await?;
        }
        Ok(rows)
    }

    async fn take_effect(&mut self, effect: Effect) -> Result<(), PgError> {
        let (pid, terminates) = match effect {
            Effect::Set { name, value, is_local } => {
                return self.state.set(&name, value.as_deref(), is_local);
            }
            Effect::Cancel(pid) => (pid, false),
            Effect::Terminate(pid) => (pid, true),
        };
        if self.backend.signal(pid, terminates).await {
            return Ok(());
        }
        Err(SqlState::INSUFFICIENT_PRIVILEGE
            .error(format!("no connection of yours with the process id {pid} was reached")))
    }
}
