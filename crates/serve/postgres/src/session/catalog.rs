//! Runs statements about the catalog, and reads the tables and columns that they ask for with the rights of the user.

use super::rows::Rows;
use super::state::Session;
use isotherm_catalog::{Effect, Facts, Outcome};
use isotherm_gateway::{Gateway, Relations};
use isotherm_memory::Pool;
use isotherm_pgtypes::{Column, Datum, Description, PgError, SqlState, Type};
use isotherm_transport::Principal;
use isotherm_types::Timestamp;
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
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
    off_thread(gateway, sender, sql, move |sql| isotherm_catalog::describe(sql, &types)).await
}

impl Session {
    fn facts(&self) -> Facts {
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
            tables: None,
            columns: HashMap::new(),
        }
    }

    pub(super) async fn ask_catalog(
        &mut self,
        sql: &str,
        description: Description,
        values: Vec<Datum>,
    ) -> Result<Rows, PgError> {
        let (mut facts, mut relations) = (self.facts(), Relations::default());
        let (gateway, namespace, sender) =
            (&self.gateway, &self.login.namespace, &self.login.sender);
        let mut facts_memory = gateway.read_memory();
        // The rest of the pool stays for the reads of other clients.
        let bytes_max = gateway.memory_plan().bytes(Pool::Reads) / 2;
        // The interpreter stops when a cancel has dropped this future.
        let waiting = Arc::new(());
        let (rows, effects) = loop {
            let (types, values, caller) =
                (description.parameters.clone(), values.clone(), Arc::downgrade(&waiting));
            let memory = RefCell::new(gateway.read_memory());
            let run = move |sql: &str| {
                let admits = |bytes| {
                    bytes <= bytes_max && memory.borrow_mut().grow_to(bytes).is_ok() && {
                        isotherm_pacer::checkpoint();
                        caller.strong_count() > 0
                    }
                };
                Ok((isotherm_catalog::run(sql, &types, &values, &facts, &admits)?, facts))
            };
            let outcome;
            (outcome, facts) = off_thread(gateway, sender, sql, run).await?;
            match outcome {
                Outcome::Rows(rows, effects) => break (rows, effects),
                Outcome::NeedsTables => {
                    relations =
                        gateway.relations(namespace, &self.host.declared_tables(), sender).await?;
                    let names = relations.prefixes.keys().chain(relations.declared.keys());
                    facts.tables = Some(BTreeSet::from_iter(names).into_iter().cloned().collect());
                }
                Outcome::NeedsColumns(tables) => {
                    for table in tables {
                        let columns = match relations.prefixes.get(&table) {
                            Some(prefix) => gateway.columns(namespace, prefix, sender).await?,
                            None => relations.declared.get(&table).cloned().unwrap_or_default(),
                        };
                        let bytes = columns.iter().map(|own| size_of::<Column>() + own.name.len());
                        facts_memory.grow_to(facts_memory.bytes() + bytes.sum::<usize>())?;
                        facts.columns.insert(table, columns);
                    }
                }
            }
        };
        let mut rows = Rows::of_list(gateway, description.columns, rows)?;
        rows.notices.extend(relations.warning.map(|warning| warning.message));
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
