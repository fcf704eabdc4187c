//! Runs SQL statements: plans them, authorizes their keys, and reads what their cursor asks for.

use crate::authorize::Authorized;
use crate::declarations::check_visible;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::explain::WorkDone;
use crate::own_rows::{DividedRead, OwnRows, add_own};
use crate::pools::SMALL_BYTES;
use crate::request::{Access, Now, UsesData};
use crate::responses::ResponseSender;
use crate::running::Running;
use crate::samples::read_sample;
use crate::spill::SpillSpace;
use crate::sql_ahead::ReadAhead;
use crate::sql_check::{confirm, readable};
use crate::sql_step::{Execution, Step};
use crate::statement_text::{
    PACER_CHECKPOINT, PLAN_BYTES_PER_CHARACTER, TREE_BYTES_PER_CHARACTER, Text, TextMemory,
    off_thread,
};
use crate::tables::find_tables;
use futures::FutureExt;
use futures::future::BoxFuture;
use isotherm_client::{
    Client, ClientError, ErrorKind, PlanReader, PlanResult, QueryTag, StatementMemory,
};
use isotherm_memory::{BytesHeld, Charge};
use isotherm_pacer::{Account, Class};
use isotherm_pgtypes::{SqlState, Type};
use isotherm_plan::value::Value;
use isotherm_schema::Tables;
use isotherm_sql::{Context, Cursor, Mode, Planning, Postgres, Samples, Statement, Warning};
use isotherm_transport::Principal;
use isotherm_types::limits::QUERY_TAG_BYTES_MAX;
use std::future::pending;
use std::pin::pin;

use isotherm_types::{Key, KeyRange, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) const EXPLAIN_COLUMNS: [&str; 2] = ["topic", "detail"];
/// Rows that wait for their client go to a file when another query has waited this long for memory.
const SPILL_AFTER: Duration = Duration::from_millis(200);

/// A statement. Its keys are known only after it is parsed, so [`Gateway::query`] authorizes it.
#[derive(Debug, Default)]
pub struct SqlRequest {
    /// The text.
    pub sql: String,
    /// The values of `$1`, `$2` and so on.
    pub parameters: Vec<Value>,
    /// `None`: now.
    pub at: Option<Timestamp>,
    /// Read the stored rows, even if something quicker has the result.
    pub no_index: bool,
    /// A shorter time limit for each step than that of the node.
    pub timeout: Option<Duration>,
    /// Precedes the prefix of the table, and is no part of `_key`.
    pub namespace: Key,
    /// With it, the statement is in PostgreSQL's dialect.
    pub postgres: Option<Postgres>,
    /// The digest of the declared tables, if the statement must run with certain ones.
    pub tables: Option<u64>,
}

/// What is known after the last row.
#[derive(Debug)]
pub struct SqlSummary {
    /// What a user may want to know about the result.
    pub warnings: Vec<Warning>,
    /// Number of rows that were read because no index had their result.
    pub rows_read: u64,
    /// Number of ranges that answered.
    pub ranges: u64,
}

impl UsesData for Statement {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        Vec::from_iter(self.spans().into_iter().map(|span| (Access::Read, span)))
    }
}

/// A running statement. Dropping it, or one of its futures, ends the statement on all nodes.
pub struct SqlRun {
    gateway: Gateway,
    reader: PlanReader,
    account: Account,
    pub(crate) running: Arc<Running>,
    /// The authorized keys.
    spans: Vec<KeyRange>,
    /// The names of its declared tables.
    declared: Vec<String>,
    /// The writes of its block, which it reads in place of the stored rows.
    pub(crate) own_rows: Option<Arc<OwnRows>>,
    sender: Principal,
    text: Arc<Text>,
    pub(crate) mode: Mode,
    is_explained: bool,
    columns: Vec<String>,
    /// `None` while another thread has it.
    execution: Option<Box<Execution>>,
    /// The read of the first step, if that has begun already.
    ahead: Option<ReadAhead>,
    /// `None` once it was tried.
    spill: Option<Arc<SpillSpace>>,
    samples: Samples,
    /// The tables that are known to exist, although they have shown no row.
    confirmed: Vec<KeyRange>,
    /// Set when the whole result has passed its check.
    warnings: Option<Vec<Warning>>,
    work: WorkDone,
    memory: TextMemory,
    samples_memory: Vec<BytesHeld>,
}

fn interrupted() -> GatewayError {
    GatewayError::new(ErrorKind::Internal, "the statement was interrupted")
}

/// A valid plan is only invalid for its leaders if it exceeds a limit, or if they are too old.
fn read_failed(error: ClientError) -> GatewayError {
    if error.kind != ErrorKind::Invalid || PlanReader::is_too_new(&error) {
        return error.into();
    }
    GatewayError::Statement(SqlState::PROGRAM_LIMIT_EXCEEDED.error(error.message))
}

/// Authorizes a statement without parameters that another process will run for `sender`. It must run at `at`, because its keys can
/// depend on the time. That process would list tables by its own rights, so the search of `SHOW TABLES` is completed here.
/// Also returns the digest of the declared tables, which decide about its keys too. There is none if `client` has the limited rights
/// of a user: then the search is left to the other process, which knows them.
pub async fn authorize_statement(
    client: &Client,
    sql: String,
    at: Timestamp,
    sender: &Principal,
) -> Result<(Statement, Option<u64>), GatewayError> {
    Authorized::precheck(&Now, sender)?;
    let settings = match client.admin().settings_without_users().await {
        // The client is that of a user who is no administrator, and whose rights the node checks.
        Err(error) if error.kind == ErrorKind::Condition && sender.peer().is_none() => None,
        settings => Some(settings?),
    };
    let all = settings.iter().flatten().map(|own| (&own.name, &own.value));
    let tables = Arc::new(Tables::of_settings(all));
    let digest = settings.is_some().then(|| tables.digest());
    let context = Context { at, tables, checkpoint: PACER_CHECKPOINT, ..Context::default() };
    let mut statement = off_thread(move || Statement::parse(&sql, context)).await?;
    check_visible(&statement, sender)?;
    match statement.table_search() {
        Some(_) if digest.is_none() => {}
        Some(search) => find_tables(client, search, at, sender).await?,
        None => statement = Authorized::new(statement, sender)?.into_inner(),
    }
    Ok((statement, digest))
}

impl Gateway {
    /// Plans a statement of `sender`, who needs the right to read all keys that its conditions on `_key` leave.
    pub async fn query(
        &self,
        request: SqlRequest,
        sender: &Principal,
    ) -> Result<SqlRun, GatewayError> {
        self.tagged_query(request, sender, QueryTag::default()).await
    }

    /// The same for a statement to which its client has given an id, an age or a user.
    pub(crate) async fn tagged_query(
        &self,
        request: SqlRequest,
        sender: &Principal,
        tag: QueryTag,
    ) -> Result<SqlRun, GatewayError> {
        self.begin_query(request, sender, tag, true).await
    }

    /// The same for a statement that may never run. It reads nothing ahead.
    pub(crate) async fn idle_query(
        &self,
        request: SqlRequest,
        sender: &Principal,
    ) -> Result<SqlRun, GatewayError> {
        self.begin_query(request, sender, QueryTag::default(), false).await
    }

    async fn begin_query(
        &self,
        request: SqlRequest,
        sender: &Principal,
        tag: QueryTag,
        reads_ahead: bool,
    ) -> Result<SqlRun, GatewayError> {
        let text = request.sql.chars().take(QUERY_TAG_BYTES_MAX + 1).collect();
        let running = Arc::new(self.running().register(QueryTag { text, ..tag }, sender, true));
        let account = self.pacer().account_of(Class::Queries, running.user());
        tokio::select! {
            biased;
            error = running.stopped() => Err(error),
            run = account.scope(self.plan_query(request, sender, running.clone(), reads_ahead)) => run,
        }
    }

    /// Lists the `work` on a statement of `sender` among the running queries, and drops it if that query is stopped.
    pub async fn listed<T, E: From<GatewayError>>(
        &self,
        sql: &str,
        sender: &Principal,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let text = sql.chars().take(QUERY_TAG_BYTES_MAX + 1).collect();
        let running =
            self.running().register(QueryTag { text, ..QueryTag::default() }, sender, true);
        tokio::select! {
            biased;
            error = running.stopped() => Err(error.into()),
            done = work => done,
        }
    }

    /// Plans a statement while a quorum confirms its timestamp, and again if that fails.
    async fn plan_query(
        &self,
        request: SqlRequest,
        sender: &Principal,
        running: Arc<Running>,
        reads_ahead: bool,
    ) -> Result<SqlRun, GatewayError> {
        let SqlRequest { sql, parameters, at, no_index, timeout, namespace, postgres, tables } =
            request;
        Authorized::precheck(&Now, sender)?;
        let new_reader = || PlanReader::new(self.client.clone(), at, no_index, timeout);
        let (reader, confirmation) = match at {
            Some(_) => (new_reader().await?, std::future::ready(true).boxed()),
            None => PlanReader::early(self.client.clone(), no_index, timeout).await?,
        };
        let tables = match (self.tables_at(reader.at()).await?, tables) {
            (newest, None) => newest,
            (_, digest) => self.declarations.get(digest).await?,
        };
        let context = Context {
            parameters,
            at: reader.at(),
            namespace,
            postgres,
            tables,
            checkpoint: PACER_CHECKPOINT,
        };
        let text = Arc::new(Text { sql, context });
        let mut planned =
            Box::pin(self.plan_text(text.clone(), reader, sender, running.clone())).await;
        // An error has to wait too, because it can depend on rows.
        let is_confirmed = match &mut planned {
            Ok(run) if reads_ahead && at.is_none() => run.read_during(confirmation).await,
            _ => confirmation.await,
        };
        if is_confirmed {
            return planned;
        }
        drop(planned);
        let reader = new_reader().await?;
        let context = Context { at: reader.at(), ..text.context.clone() };
        let text = Arc::new(Text { sql: text.sql.clone(), context });
        Box::pin(self.plan_text(text, reader, sender, running)).await
    }

    async fn plan_text(
        &self,
        text: Arc<Text>,
        reader: PlanReader,
        sender: &Principal,
        running: Arc<Running>,
    ) -> Result<SqlRun, GatewayError> {
        let memory = self.tree_memory(&text.sql, text.parameter_bytes()).await?;
        let (mut statement, mut memory) = text.clone().parse(memory).await?;
        check_visible(&statement, sender)?;
        match statement.table_search() {
            Some(search) => {
                // It has no syntax tree, and can wait for a dead range.
                memory.shrink_to(text.sql.len());
                self.find_tables(search, reader.at(), sender).await?;
            }
            None => statement = Authorized::new(statement, sender)?.into_inner(),
        }
        let spans = statement.spans();
        let probe = async {
            for span in &spans {
                reader.probe(span.clone()).await?;
            }
            Ok(())
        };
        let (statement, memory) = self.admit_statement(&text, (statement, memory), probe).await?;
        let mut run = SqlRun {
            gateway: self.clone(),
            reader,
            account: self.pacer().current_or(Class::Queries),
            running,
            spans,
            declared: statement.declared_names(),
            own_rows: None,
            sender: sender.clone(),
            text,
            mode: statement.mode(),
            is_explained: false,
            columns: EXPLAIN_COLUMNS.map(str::to_owned).into(),
            execution: None,
            ahead: None,
            spill: self.spill.clone(),
            samples: Samples::default(),
            confirmed: Vec::new(),
            warnings: None,
            work: WorkDone::default(),
            memory,
            samples_memory: Vec::new(),
        };
        let cursor = run.plan(statement).await?;
        if run.mode == Mode::Rows {
            run.columns = cursor.columns().to_vec();
        }
        run.memory.shrink_to(run.text.bytes(PLAN_BYTES_PER_CHARACTER));
        let memory = StatementMemory::new(&self.pools.queries, cursor.has_stages());
        run.execution = Some(Execution::new(cursor, memory));
        Ok(run)
    }
}

impl SqlRun {
    /// Begins the first read, and returns the result of `confirmation`.
    async fn read_during(&mut self, confirmation: BoxFuture<'static, bool>) -> bool {
        if self.mode == Mode::Rows
            && let Some(execution) = &mut self.execution
        {
            let Execution { cursor, memory, .. } = &mut **execution;
            let memory = (memory, StatementMemory::new(&self.gateway.pools.queries, false));
            self.ahead = ReadAhead::begin(cursor, &mut self.reader, memory, self.running.tag());
        }
        match &mut self.ahead {
            Some(ahead) => ahead.during(confirmation).await,
            None => confirmation.await,
        }
    }

    async fn plan(&mut self, statement: Statement) -> Result<Cursor, GatewayError> {
        let mut unplanned = Some(statement);
        loop {
            let (statement, samples) = (unplanned.ok_or_else(interrupted)?, self.samples.clone());
            let plan = move || {
                let planning = statement.plan(&samples)?;
                // The syntax tree is freed on this thread too.
                Ok(((!matches!(planning, Planning::Ready(_))).then_some(statement), planning))
            };
            let planning;
            (unplanned, planning) = off_thread(plan).await?;
            match planning {
                Planning::Ready(cursor) => return Ok(*cursor),
                Planning::NeedsSamples(spans) => self.sample(spans).await?,
            }
        }
    }

    /// The text, the timestamp and the samples are the same, and so are the authorized keys and the columns.
    async fn begin_again(&mut self, mut memory: StatementMemory) -> Result<(), GatewayError> {
        self.reader.queue(&mut memory).await?;
        // Only the statement with the grant gets here, and it must not wait for those that wait for the grant.
        let tree = self.memory.budget().take(self.text.bytes(TREE_BYTES_PER_CHARACTER));
        let (statement, _tree) = self.text.clone().parse(tree).await?;
        let cursor = self.plan(statement).await?;
        self.execution = Some(Execution::new(cursor, memory));
        self.work = WorkDone::default();
        Ok(())
    }

    /// The timestamp of all rows.
    pub fn at(&self) -> Timestamp {
        self.reader.at()
    }

    /// The keys that it reads.
    pub(crate) fn spans(&self) -> Vec<KeyRange> {
        self.spans.clone()
    }

    /// The declarations by which it runs.
    pub(crate) fn tables(&self) -> &Arc<Tables> {
        &self.text.context.tables
    }

    pub(crate) fn declared_names(&self) -> &[String] {
        &self.declared
    }

    /// Keeps the history of its timestamp during `work`.
    pub(crate) async fn protect_during<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, ClientError> {
        self.reader.protect_during(work).await
    }

    pub(crate) fn cursor(&self) -> Result<&Cursor, GatewayError> {
        Ok(&self.execution.as_ref().ok_or_else(interrupted)?.cursor)
    }

    /// Sends a part of its result. Returns whether it should go on.
    pub(crate) async fn send<T: Send + 'static, E: From<GatewayError> + Send + 'static>(
        &mut self,
        responses: &ResponseSender<T, E>,
        (message, bytes): (T, usize),
    ) -> bool {
        let (running, plans) = (self.running.clone(), self.memory.budget().clone());
        let charge = self.take_page_charge(bytes);
        let sending = async {
            let mut sending = pin!(responses.send_charged(message, bytes, charge));
            if let Some(is_sent) = self.spill_during(&mut sending).await {
                return is_sent;
            }
            let held = self.holds_rows().then(|| self.gateway.pools.queries.budget());
            responses.giving_way(held, sending).await
        };
        tokio::select! {
            biased;
            is_sent = responses.giving_way(Some(&plans), sending) => is_sent,
            error = running.stopped() => {
                // Behind unread rows the error could turn into that of an idle stream, which clients resume.
                responses.abort(error);
                false
            }
        }
    }

    /// What covers the `bytes` of the last [`Self::next_rows`], unless the statement goes on counting them.
    pub(crate) fn take_page_charge(&mut self, bytes: usize) -> Option<Charge> {
        let mut charge = self.execution.as_mut()?.page.take()?;
        charge.set(bytes.min(charge.bytes()));
        Some(charge)
    }

    fn holds_rows(&self) -> bool {
        self.execution.as_ref().is_some_and(|own| own.memory.exceeds(SMALL_BYTES))
    }

    /// Moves its rows to a file if their memory is needed before `sending` ends. Returns the result of that, if it has ended.
    async fn spill_during(
        &mut self,
        sending: &mut (impl Future<Output = bool> + Unpin),
    ) -> Option<bool> {
        if self.spill.is_none() || !self.holds_rows() || self.cursor().ok()?.last_rows().is_none() {
            return None;
        }
        tokio::select! {
            biased;
            is_sent = &mut *sending => return Some(is_sent),
            () = self.gateway.pools.queries.budget().wanted_for(SPILL_AFTER) => {}
        }
        let (space, execution, mut is_sent) = (self.spill.take()?, self.execution.take()?, None);
        // It may be the first in the queue for the memory of streams.
        let sending = sending.map(|sent| is_sent = Some(sent)).then(|()| pending());
        self.execution = tokio::select! {
            biased;
            spilled = isotherm_task::blocking(move || execution.spill(&space)) => spilled.ok(),
            never = sending => never,
        };
        is_sent
    }

    /// The names of the columns.
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// The types of the columns, as far as the statement fixes them. The list is empty if it fixes none.
    pub(crate) fn column_types(&self) -> &[Option<Type>] {
        let cursor = self.cursor().ok().filter(|_| self.mode == Mode::Rows);
        cursor.map_or(&[], Cursor::column_types)
    }

    /// As many further rows as fit into a message, at least one; `None` at the end. `convert` runs on another thread.
    /// The result is whole only when it has ended, because a later row can still make it fail.
    pub async fn next_rows<T: Send + 'static>(
        &mut self,
        convert: fn(Vec<Vec<Value>>) -> T,
    ) -> Result<Option<T>, GatewayError> {
        let running = self.running.clone();
        running.note_rows_read(self.work.rows);
        tokio::select! {
            biased;
            error = running.stopped() => Err(error),
            rows = self.account.clone().scope(self.rows_or_explanation(convert)) => rows,
        }
    }

    async fn rows_or_explanation<T: Send + 'static>(
        &mut self,
        convert: fn(Vec<Vec<Value>>) -> T,
    ) -> Result<Option<T>, GatewayError> {
        if self.mode == Mode::Rows {
            return self.rows(convert).await;
        }
        if self.is_explained {
            return Ok(None);
        }
        let mut work = Vec::new();
        if self.mode == Mode::Analyze {
            let (started, mut returned) = (Instant::now(), 0);
            while let Some(more) = self.rows(|rows| rows.len()).await? {
                returned += more;
            }
            work = self.work.explain(returned, started.elapsed());
        }
        let mut lines = self.cursor()?.explain();
        lines.extend(work);
        self.is_explained = true;
        Ok(Some(convert(
            lines
                .into_iter()
                .map(|(topic, text)| vec![Value::text(topic), Value::text(text)])
                .collect(),
        )))
    }

    async fn rows<T: Send + 'static>(
        &mut self,
        convert: fn(Vec<Vec<Value>>) -> T,
    ) -> Result<Option<T>, GatewayError> {
        while !self.cursor()?.is_done() {
            match self.step(convert).await? {
                Step::Advanced(execution, rows) => {
                    self.execution = Some(execution);
                    if rows.is_some() {
                        Box::pin(self.check()).await?;
                        return Ok(rows);
                    }
                }
                Step::GaveWay(memory) => Box::pin(self.begin_again(*memory)).await?,
            }
        }
        Box::pin(self.check()).await.map(|_| None)
    }

    /// Fails if a name or a value makes the rows so far wrong. Otherwise it returns their warnings.
    async fn check(&mut self) -> Result<Vec<Warning>, GatewayError> {
        if let Some(warnings) = &self.warnings {
            return Ok(warnings.clone());
        }
        for table in self.cursor()?.unconfirmed_tables() {
            if !self.confirmed.contains(&table.span) {
                let span = table.span.clone();
                let probe = confirm(&self.gateway.client, table, self.at(), &self.sender);
                self.reader.protect_during(probe).await??;
                self.confirmed.push(span);
            }
        }
        let sampled = self.cursor()?.sampled();
        let is_quick = sampled.is_empty() && !self.cursor()?.has_stages();
        self.sample(sampled).await?;
        let (execution, samples) =
            (self.execution.take().ok_or_else(interrupted)?, self.samples.clone());
        let check = move || execution.cursor.check(&samples).map(|all| (all, execution));
        let (warnings, execution) = match is_quick {
            true => check().map_err(|error| GatewayError::Statement(error.into()))?,
            false => off_thread(check).await?,
        };
        self.warnings = execution.cursor.is_done().then(|| warnings.clone());
        self.execution = Some(execution);
        Ok(warnings)
    }

    /// Reads what the cursor asks for, if anything, and lets it work.
    async fn step<T: Send + 'static>(
        &mut self,
        convert: fn(Vec<Vec<Value>>) -> T,
    ) -> Result<Step<T>, GatewayError> {
        let mut execution = self.execution.take().ok_or_else(interrupted)?;
        execution.page = None;
        let Execution { cursor, memory, .. } = &mut *execution;
        let mut read = match cursor.next_read().filter(|_| !cursor.has_rows()) {
            Some((plan, Some(_))) => {
                let mut spans = cursor.next_spans();
                let own_rows = self.own_rows.as_ref();
                let divided = own_rows.and_then(|rows| DividedRead::of(rows, plan, &mut spans));
                let read = match self.ahead.take() {
                    Some(ahead) => ahead.finish(&mut self.reader, memory).await,
                    None if divided.is_some() && spans.is_empty() => {
                        Ok(Some(PlanResult::default()))
                    }
                    None => {
                        let tag = self.running.tag();
                        self.reader.read(plan, spans, cursor.copies(), memory, tag).await
                    }
                };
                let Some(mut read) = read.map_err(read_failed)? else {
                    return off_thread(move || Ok(execution.give_way())).await;
                };
                if let Some(DividedRead { own, span }) = divided {
                    let adding = add_own(read.partial, plan.clone(), (own, self.reader.at()));
                    (read.partial, read.span) = (Box::pin(adding).await?, span);
                }
                Some(read)
            }
            Some((_, None)) => Some(PlanResult::default()),
            None => None,
        };
        read.iter_mut().flat_map(|read| read.work.drain(..)).for_each(|work| self.work.add(work));
        self.running.note_rows_read(self.work.rows);
        let may_read_later = cursor.has_stages() && !self.spans.is_empty();
        // A cancel and the time limit drop this future, as a client that leaves does.
        let waiting = Arc::new(());
        let (caller, files) = (Arc::downgrade(&waiting), self.gateway.spill.clone());
        let step = off_thread(move || execution.step(read, (&caller, files.as_deref()), convert));
        if may_read_later { self.reader.protect_during(step).await? } else { step.await }
    }

    /// Ends the statement, after its last rows.
    pub async fn summary(mut self) -> Result<SqlSummary, GatewayError> {
        let warnings = self.account.clone().scope(Box::pin(self.check())).await?;
        Ok(SqlSummary {
            warnings,
            rows_read: self.work.rows,
            ranges: self.work.ranges.len() as u64,
        })
    }

    /// Reads those samples that it does not have yet.
    async fn sample(&mut self, spans: Vec<KeyRange>) -> Result<(), GatewayError> {
        for span in spans {
            if self.samples.contains_key(&span) {
                continue;
            }
            let namespace_bytes = self.text.context.namespace.len();
            let parts = readable(&span, &self.sender);
            let reading = read_sample(&self.gateway, parts, self.at(), namespace_bytes);
            let sample = Arc::new(self.reader.protect_during(Box::pin(reading)).await??);
            let before = self.samples_memory.iter().map(BytesHeld::bytes).sum();
            self.samples_memory.push(self.gateway.try_reserve(sample.size_bytes(), before)?);
            self.samples.insert(span, sample);
        }
        Ok(())
    }
}
