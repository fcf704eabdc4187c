//! Runs commands atomically, in the cheapest way that they allow: at a snapshot, as one transaction, or as a draft.

use super::block::{Block, NOT_IN_MULTI};
use super::client::Client;
use super::unit::{Element, Unit, Work, aborted};
use crate::command::Command;
use crate::data::{
    Bulk, Contention, Database, Draft, Ops, Plan, TIMEOUT, Watched, Written, check_read_bytes,
    error_reply, is_too_large, read_all, read_one, write_block, write_bulk, write_one,
};
use crate::resp::Reply;
use isotherm_gateway::{GatewayError, ReadMemory};
use tokio::time::Instant;

/// A transaction makes all replies at once and after its commit, so a block with more costly ones runs as a draft.
const COSTLY_REPLIES_MAX: usize = 4;

/// Takes the commands of `block`, and checks them.
pub(super) fn plan_block(
    client: &Client,
    block: &mut Block,
) -> Result<(Vec<Work>, Vec<Element>), Reply> {
    if block.has_failed {
        return Err(Reply::error("EXECABORT Transaction discarded because of previous errors."));
    }
    let (mut work, mut elements) = (Vec::new(), Vec::new());
    for (number, command) in std::mem::take(&mut block.commands) {
        elements.push(match command {
            Command::Reply(reply) => Element::Known(reply),
            Command::Session(command) => Element::Session(command),
            Command::Span(_) => return Err(Reply::error(NOT_IN_MULTI)),
            Command::Data(data) => {
                work.push(Work::Plan(Plan::new(&client.database(number)?, data)?));
                Element::Work
            }
            Command::Script(script) => {
                work.push(Work::Script(number, script));
                Element::Work
            }
        });
    }
    Ok((work, elements))
}

/// Runs `EXEC`.
pub(super) async fn run_block(client: &mut Client, mut block: Block) -> Result<Reply, Reply> {
    let (work, elements) = plan_block(client, &mut block)?;
    let Some(results) = run(client, &work, &block.watched).await? else {
        return Ok(Reply::NullArray);
    };
    let (mut results, mut replies) = (results.into_iter(), Vec::with_capacity(elements.len()));
    for element in elements {
        match element {
            Element::Known(reply) => replies.push(reply),
            Element::Work => replies.extend(results.next()),
            Element::Session(command) => {
                replies.push(client.run(command).await.unwrap_or_else(|error| error))
            }
        }
    }
    Ok(Reply::Array(replies))
}

/// Runs a unit by itself.
pub(super) async fn run_alone(client: &Client, database: &Database, unit: &Unit) -> Reply {
    match unit {
        Unit::Command(Work::Plan(Plan::Ops(ops))) if ops.writes() => {
            write_one(&database.gateway, ops).await
        }
        Unit::Command(Work::Plan(Plan::Ops(ops))) => read_one(database, ops).await,
        Unit::Command(Work::Script(_, script)) => {
            Box::pin(client.shared.scripts.run(database, script)).await
        }
        _ => match Box::pin(run(client, unit.work(), &Watched::default())).await {
            Ok(replies) => unit.reply(&mut replies.expect("nothing is watched").into_iter()),
            Err(error) => error,
        },
    }
}

/// One reply for each command; `None`: a watched row has changed.
async fn run(
    client: &Client,
    work: &[Work],
    watched: &Watched,
) -> Result<Option<Vec<Reply>>, Reply> {
    if work.is_empty() && watched.is_empty() {
        return Ok(Some(Vec::new()));
    }
    let database = client.database(client.selected)?;
    if let Some(commands) = work.iter().map(Work::as_ops).collect::<Option<Vec<_>>>() {
        let writes = commands.iter().any(|command| command.writes());
        if !writes {
            return read(&database, &commands, watched)
                .await
                .map_err(|error| error_reply(error, false));
        }
        if watched.is_empty()
            && let Some(bulk) = Bulk::of(&commands)
        {
            let refusal = match write_bulk(&database.gateway, &commands, bulk).await {
                Err(error) if is_too_large(&error) => error_reply(error, true),
                replies => return replies.map(Some).map_err(|error| error_reply(error, true)),
            };
            // A draft takes more keys if it changes none, but its own limit would be the wrong one to report.
            return match run_drafts(client, &database, work, watched).await {
                Err(Reply::NotApplied(_)) => Err(refusal),
                outcome => outcome,
            };
        }
        if commands.iter().filter(|command| command.is_costly()).count() <= COSTLY_REPLIES_MAX {
            match write_block(&database.gateway, &commands, watched).await {
                Ok(Written::All(replies)) => return Ok(Some(replies)),
                Ok(Written::Changed) => return Ok(None),
                Ok(Written::Cancelled(_, error)) => return Err(aborted(&error)),
                // A draft may still fit: it sends one write for each row, and needs no results.
                Err(error) if is_too_large(&error) => {}
                Err(error) => return Err(error_reply(error, true)),
            }
        }
    }
    run_drafts(client, &database, work, watched).await
}

async fn read(
    database: &Database,
    commands: &[&Ops],
    watched: &Watched,
) -> Result<Option<Vec<Reply>>, GatewayError> {
    let at = database.now().await?;
    if !watched.holds_at(&database.gateway, at).await? {
        return Ok(None);
    }
    read_all(&database.gateway, commands, at).await.map(Some)
}

async fn run_drafts(
    client: &Client,
    database: &Database,
    work: &[Work],
    watched: &Watched,
) -> Result<Option<Vec<Reply>>, Reply> {
    let (started, mut contention) = (Instant::now(), Contention::default());
    loop {
        let mut draft = Draft::begin(database).await?;
        if !draft.watch(watched).await? {
            return Ok(None);
        }
        let mut kept = Kept::default();
        let replies = evaluate(client, &mut draft, (work, true), started, &mut kept).await?;
        let Some(conflict) = draft.commit().await? else { return Ok(Some(replies)) };
        if started.elapsed() >= TIMEOUT {
            let text = "ERR the write was not applied: other clients kept changing its keys; send it again";
            return Err(Reply::NotApplied(text.into()));
        }
        // The next attempt only finds that a watched row has changed.
        if !watched.contains(&conflict.row) {
            database.resolve(&mut contention, conflict).await;
        }
    }
}

/// The memory of the replies that wait for the commit of a draft.
#[derive(Default)]
pub(super) struct Kept(Option<ReadMemory>);

impl Kept {
    pub fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, ReadMemory::bytes)
    }

    fn add(&mut self, client: &Client, reply: &mut Reply) -> Result<(), GatewayError> {
        let bytes = self.bytes() + reply.size_bytes();
        check_read_bytes(bytes)?;
        self.0.get_or_insert_with(|| client.shared.gateway.read_memory()).grow_to(bytes)?;
        // Each reply could keep another version of a row.
        reply.detach();
        Ok(())
    }
}

/// Runs `work`, which may be a block, in `draft`, with the time that is left since it `started`. After `Err` a part of it may have changed the draft.
pub(super) async fn evaluate(
    client: &Client,
    draft: &mut Draft,
    (work, is_block): (&[Work], bool),
    started: Instant,
    kept: &mut Kept,
) -> Result<Vec<Reply>, Reply> {
    let mut replies = Vec::with_capacity(work.len());
    for command in work {
        let mut reply = match command {
            Work::Plan(plan) => draft.run_plan(plan).await?,
            Work::Script(number, script) => {
                client
                    .shared
                    .scripts
                    .run_in(draft, &client.database(*number)?, script, started)
                    .await?
            }
        };
        if is_block
            && matches!(reply, Reply::Error(_))
            && command.as_ops().is_some_and(Ops::is_guard)
        {
            return Err(aborted(&reply));
        }
        kept.add(client, &mut reply).map_err(|error| error_reply(error, true))?;
        replies.push(reply);
        // Commands on loaded rows never wait, and thousands of them can each copy a large value.
        if draft.is_large() || command.as_ops().is_some_and(Ops::is_costly) {
            tokio::task::yield_now().await;
        }
        tokio::task::coop::consume_budget().await;
    }
    Ok(replies)
}
