//! Runs requests of a pipeline in one draft, whatever they mix: scripts with different keys, blocks and other commands.
//!
//! A draft can conflict, and nothing obliges it to take all requests. So it never reports a failure of its own: it commits the
//! requests before the one that has failed, and that one then runs in another way.

use super::client::Client;
use super::exec::{Kept, evaluate};
use super::unit::{Unit, Work};
use crate::command::Script;
use crate::data::{Contention, Database, Draft};
use crate::resp::Reply;
use crate::script::declared_rows;
use isotherm_types::Key;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Time for the rows and the evaluation of an attempt. With that of a request that then fails alone, it stays below the five seconds
/// of common clients.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(400);
/// After this time of evaluation a draft takes no further request, so that the earlier ones get their replies.
const EVALUATION_TIME: Duration = Duration::from_millis(100);
/// Bytes of replies after which a draft takes no further request.
const REPLY_BYTES: usize = 4 << 20;
/// After this many conflicts, each further one halves the requests.
const CONFLICTS_MAX: u32 = 3;

/// How a draft of requests has ended.
pub(super) struct Drafted {
    /// The replies to the first requests. The others had no effect.
    pub replies: Vec<Reply>,
    /// The first requests had one commit, and this is its error.
    pub failed: Option<(usize, Reply)>,
    /// Whether it has met rows that are unavailable or contended, so that another draft would probably lose time, too.
    pub was_slow: bool,
}

/// Runs the first of `units`.
pub(super) async fn run(client: &Client, database: &Database, mut units: &[&Unit]) -> Drafted {
    let (started, mut contention) = (Instant::now(), Contention::default());
    loop {
        let deadline = Instant::now() + ATTEMPT_TIMEOUT;
        let Ok(Some(mut draft)) = timeout_at(deadline, begin(client, database, units)).await else {
            break;
        };
        let mut kept = Kept::default();
        let (replies, was_slow) =
            evaluate_all(client, &mut draft, units, deadline, &mut kept).await;
        if replies.is_empty() {
            return Drafted { replies, failed: None, was_slow };
        }
        let began = Instant::now();
        match draft.commit().await {
            Ok(None) => return Drafted { replies, failed: None, was_slow },
            Ok(Some(conflict)) => {
                if contention.conflicts() >= CONFLICTS_MAX {
                    units = &units[..replies.len() / 2];
                }
                // Reading a row is no reason to hold up its writers. The ranges can evaluate such reads without conflicts.
                let only_reads_it = !conflict.is_written && contention.conflicts() > 0;
                if only_reads_it || units.len() <= 1 || started.elapsed() >= ATTEMPT_TIMEOUT {
                    break;
                }
                database.resolve(&mut contention, conflict).await;
            }
            Err(Reply::NotApplied(_)) if began.elapsed() < ATTEMPT_TIMEOUT => break,
            Err(error) => {
                return Drafted {
                    replies: Vec::new(),
                    failed: Some((replies.len(), error)),
                    was_slow: true,
                };
            }
        }
    }
    Drafted { replies: Vec::new(), failed: None, was_slow: true }
}

/// A draft with the rows that `units` are known to need.
async fn begin(client: &Client, database: &Database, units: &[&Unit]) -> Option<Draft> {
    let mut rows: Vec<Key> = Vec::new();
    for work in units.iter().flat_map(|unit| unit.work()) {
        match work {
            Work::Plan(plan) => rows.extend(plan.read_rows().cloned()),
            Work::Script(number, Script::Eval(eval)) => {
                rows.extend(declared_rows(&client.database(*number).ok()?, &eval.keys));
            }
            Work::Script(..) => {}
        }
    }
    let mut draft = Draft::begin(database).await.ok()?;
    draft.prefetch(rows).await.ok()?;
    Some(draft)
}

/// Evaluates the first of `units`. Returns their replies, and whether the time ran out.
/// Without any reply, `draft` must not be committed.
async fn evaluate_all(
    client: &Client,
    draft: &mut Draft,
    units: &[&Unit],
    deadline: Instant,
    kept: &mut Kept,
) -> (Vec<Reply>, bool) {
    let (began, mut replies) = (Instant::now(), Vec::with_capacity(units.len()));
    for unit in units {
        // A single command hardly fails on rows that have arrived, and copying the draft for each would take quadratic time.
        let savepoint = (!matches!(unit, Unit::Command(Work::Plan(_)))).then(|| draft.savepoint());
        let evaluating = evaluate(client, draft, (unit.work(), unit.is_block()), began, kept);
        match timeout_at(deadline, evaluating).await {
            Ok(Ok(results)) => replies.push(unit.reply(&mut results.into_iter())),
            failed => {
                match savepoint {
                    Some(savepoint) => draft.rollback(savepoint),
                    None => replies.clear(),
                }
                return (replies, failed.is_err());
            }
        }
        if draft.is_half_full() || kept.bytes() >= REPLY_BYTES || began.elapsed() >= EVALUATION_TIME
        {
            break;
        }
    }
    (replies, false)
}
