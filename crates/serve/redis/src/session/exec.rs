//! Runs commands atomically, in the cheapest way that they allow: at a snapshot, as one transaction, or as a draft.

use super::block::{Block, NOT_IN_MULTI};
use super::client::Client;
use crate::command::{Command, Script, SessionCommand};
use crate::data::{
    Bulk, Database, Draft, Ops, Plan, Retries, Watched, check_read_bytes, error_reply,
    is_too_large, kind_of, read_all, write_all, write_bulk,
};
use crate::resp::Reply;
use isotherm_client::ErrorKind;
use isotherm_gateway::GatewayError;
use isotherm_types::ClusterVersion;

/// A transaction makes all replies at once and after its commit, so a block with more costly ones runs as a draft.
const COSTLY_REPLIES_MAX: usize = 4;

/// A command that uses data.
enum Work {
    Plan(Plan),
    Script(Database, Script),
}

/// Where an element of the reply to `EXEC` comes from.
enum Element {
    Known(Reply),
    Work,
    /// Runs after the commit, because it cannot be undone.
    Session(SessionCommand),
}

/// Runs `EXEC`.
pub(super) async fn run_block(client: &mut Client, mut block: Block) -> Result<Reply, Reply> {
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
                work.push(Work::Script(client.database(number)?, script));
                Element::Work
            }
        });
    }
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

/// Runs one command outside of `MULTI`.
pub(super) async fn run_plan(client: &Client, plan: Plan) -> Result<Reply, Reply> {
    let replies = run(client, &[Work::Plan(plan)], &Watched::default()).await?;
    Ok(replies.and_then(|mut replies| replies.pop()).expect("nothing is watched"))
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
    if let Some(commands) = independent(work) {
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
                Err(error) if may_fit_as_draft(client, &error) => error_reply(error, true),
                replies => return replies.map(Some).map_err(|error| error_reply(error, true)),
            };
            // A draft takes more keys if it changes none, but its own limit would be the wrong one to report.
            return match run_drafts(client, &database, work, watched).await {
                Err(Reply::NotApplied(_)) => Err(refusal),
                outcome => outcome,
            };
        }
        if commands.iter().filter(|command| command.is_costly()).count() <= COSTLY_REPLIES_MAX {
            match write_all(&database.gateway, &commands, watched).await {
                // A draft may still fit: it sends one write for each row, and needs no results.
                Err(error) if may_fit_as_draft(client, &error) => {}
                outcome => return outcome.map_err(|error| error_reply(error, true)),
            }
        }
    }
    run_drafts(client, &database, work, watched).await
}

/// Whether a transaction was refused for its size. Until an upgrade is finished, its coordinator refuses a bulk
/// transaction, with an error that depends on its software.
fn may_fit_as_draft(client: &Client, error: &GatewayError) -> bool {
    is_too_large(error)
        || (client.shared.host.cluster_version() < ClusterVersion::CONTAINMENT
            && matches!(kind_of(error), Some(ErrorKind::Invalid | ErrorKind::Condition)))
}

/// `None` if one row can decide about another.
fn independent(work: &[Work]) -> Option<Vec<&Ops>> {
    let commands = work.iter().map(|work| match work {
        Work::Plan(Plan::Ops(ops)) => Some(ops),
        _ => None,
    });
    commands.collect()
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
    let mut retries = Retries::start();
    let started = tokio::time::Instant::now();
    loop {
        let mut draft = Draft::begin(database).await?;
        if !draft.watch(watched).await? {
            return Ok(None);
        }
        let (mut replies, mut bytes) = (Vec::with_capacity(work.len()), 0);
        let reserve =
            |bytes| database.gateway.try_reserve(bytes).map_err(|error| error_reply(error, true));
        let mut memory = reserve(0)?;
        for command in work {
            let mut reply = match command {
                Work::Plan(plan) => draft.run_plan(plan).await?,
                Work::Script(database, script) => {
                    client
                        .shared
                        .scripts
                        .run_in(&mut draft, database, script.clone(), started)
                        .await?
                }
            };
            bytes += reply.size_bytes();
            check_read_bytes(bytes).map_err(|error| error_reply(error, true))?;
            memory.merge(reserve(reply.size_bytes())?);
            // Each reply could keep another version of a row.
            reply.detach();
            replies.push(reply);
            // Commands on loaded rows never wait, and thousands of them can each copy a large value.
            tokio::task::yield_now().await;
        }
        if draft.commit().await? {
            return Ok(Some(replies));
        }
        retries.pause().await?;
    }
}
