//! `erase`: makes the deleted values of a prefix leave the files of all nodes.

mod obstacles;

use super::at::{time, timestamp_of};
use super::client;
use super::edge_keys::{Edge, edge_keys, quoted};
use super::wait::Wait;
use crate::args::{self, Global};
use crate::failure::{CONDITION, Failure, REFUSED, UNKNOWN};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, Erasure, ErasureWait, NodeState};
use isotherm_types::{Key, KeyRange, NodeId, Timestamp};
use obstacles::EraseObstacle;
use serde_json::{Value, json};
use std::time::Duration;

/// Pause between two polls, each of which lets the nodes take a step.
const POLL: Duration = Duration::from_secs(1);
/// The pause in waits that can last for days, because every poll is a line in the audit logs.
const SLOW_POLL: Duration = Duration::from_secs(5);

/// What the command has found out.
struct EraseReport {
    before: Timestamp,
    is_done: bool,
    /// `None` if the rows could not be read.
    has_rows: Option<bool>,
    obstacles: Vec<EraseObstacle>,
    decommissioned: Vec<NodeId>,
}

pub async fn run(global: &Global, args: args::Erase) -> Result<(), Failure> {
    let prefix = global.encoding().parse(&args.prefix)?;
    if prefix.is_empty() {
        return Err(Failure::usage(
            "an empty prefix matches every key: erase one prefix at a time",
        ));
    }
    let (client, span) = (client(global)?, KeyRange::prefix(&prefix));
    let now = client.timestamp().await?;
    let before = args.before.as_ref().map_or(now, |typed| timestamp_of(typed, now));
    if before > now {
        let why = format!("--before is in the future: now is {}", time(now.physical_ms()));
        return Err(Failure::new(REFUSED, why));
    } else if before == Timestamp::ZERO {
        return Err(Failure::usage("--before is too long ago: name a time after the delete"));
    }
    // A range without a quorum must not keep the command from naming the absent nodes. The rows are read again at the end.
    let first = edge_keys(&client, &span, Edge::First, 1).await.ok();
    if let Some(found) = &first {
        check_rows(global, &args, found)?;
    }
    let has_rows = first.map(|found| !found.is_empty());
    let mut report = EraseReport {
        before,
        is_done: false,
        has_rows,
        obstacles: Vec::new(),
        decommissioned: vec![],
    };
    let nodes = client.admin().nodes().await?;
    let in_state =
        |state: NodeState| nodes.iter().filter(move |node| node.state == state).map(|node| node.id);
    if args.dry_run {
        let absent = |node| (node, ErasureWait::Absent("it sends no heartbeats".to_owned()));
        let waits: Vec<_> = in_state(NodeState::Down).map(absent).collect();
        report.obstacles = name(&client, &waits, before).await?;
        report.decommissioned = in_state(NodeState::Decommissioned).collect();
        return report.print(global);
    }
    output::stderr_line(&format!("If this is interrupted, repeat it with --before {before}"));
    let result = async {
        erase(global, &client, span.clone(), &mut report).await?;
        // An erasure takes minutes, in which a program can have written to the prefix.
        let found = edge_keys(&client, &span, Edge::First, 1).await?;
        report.has_rows = Some(!found.is_empty());
        check_rows(global, &args, &found)
    };
    let result = result.await;
    // Nodes may have been decommissioned meanwhile, because the erasure waited for them.
    let nodes = if result.is_ok() { client.admin().nodes().await? } else { nodes };
    let gone = nodes.iter().filter(|node| node.state == NodeState::Decommissioned);
    report.decommissioned = gone.map(|node| node.id).collect();
    report.is_done = result.is_ok();
    report.print(global)?;
    result
}

/// Fails if a key was `found`, because its value can still be read after the erasure.
fn check_rows(global: &Global, args: &args::Erase, found: &[Key]) -> Result<(), Failure> {
    let Some(key) = found.first().filter(|_| !args.keep_rows) else { return Ok(()) };
    let why = format!(
        "the prefix has rows, such as {}, which an erasure leaves readable: remove them with `isotherm delete --prefix` \
         first, or erase only deleted and replaced values with --keep-rows",
        quoted(global, key)
    );
    Err(Failure::new(CONDITION, why))
}

async fn name(
    client: &Client,
    waits: &[(NodeId, ErasureWait)],
    before: Timestamp,
) -> Result<Vec<EraseObstacle>, Failure> {
    let settings = client.admin().settings_without_users().await?;
    Ok(obstacles::list(&settings, waits, before, client.timestamp().await?))
}

/// Returns when the erasure is done, and keeps the obstacles of `report` current.
async fn erase(
    global: &Global,
    client: &Client,
    span: KeyRange,
    report: &mut EraseReport,
) -> Result<(), Failure> {
    let (admin, before) = (client.admin(), report.before);
    let (mut erasure, mut wait) = (Erasure::new(span, before), Wait::new(global));
    // `Wait` would say that the cluster continues.
    let stopped = |failure: Failure| match failure.code {
        UNKNOWN => Failure::new(
            UNKNOWN,
            format!("the erasure is not done, and has stopped: repeat it with --before {before}"),
        ),
        _ => failure,
    };
    let mut has_paused = false;
    loop {
        let progress = wait.step(admin.advance_erasure(&mut erasure)).await.map_err(stopped)?;
        if progress.is_done {
            report.obstacles.clear();
            return Ok(());
        } else if progress.waits.is_empty() {
            continue;
        }
        report.obstacles =
            wait.step(name(client, &progress.waits, before)).await.map_err(stopped)?;
        let texts: Vec<_> = report.obstacles.iter().map(|own| own.text.as_str()).collect();
        let is_brief = report.obstacles.iter().all(EraseObstacle::is_brief);
        // At the first poll, even healthy followers lack the entry that their leader has just written.
        if std::mem::replace(&mut has_paused, true) || !is_brief {
            wait.report(texts.join("; "));
        }
        wait.pause(if is_brief { POLL } else { SLOW_POLL }).await.map_err(stopped)?;
    }
}

impl EraseReport {
    fn print(&self, global: &Global) -> Result<(), Failure> {
        if let OutputFormat::Json = global.format() {
            return output::json(&self.to_json());
        }
        let at = format!("{} (timestamp {})", time(self.before.physical_ms()), self.before);
        output::line(&match self.is_done {
            true => format!("No file of any node has the values that were deleted before {at}."),
            false => format!("The values that were deleted before {at} may still be in files."),
        })?;
        for obstacle in &self.obstacles {
            output::line(&format!("waiting: {}", obstacle.text))?;
        }
        for node in &self.decommissioned {
            output::line(&format!("{node} is decommissioned and was left out: wipe its disk."))?;
        }
        output::line("Backups and exports keep what they have.")
    }

    fn to_json(&self) -> Value {
        let obstacle = |own: &EraseObstacle| json!({"kind": own.kind, "node": own.node.map(|node| node.get()), "text": own.text});
        json!({
            "before": self.before.get().to_string(),
            "done": self.is_done,
            "has_rows": self.has_rows,
            "waits_for": self.obstacles.iter().map(obstacle).collect::<Vec<_>>(),
            "decommissioned": self.decommissioned.iter().map(|node| node.get()).collect::<Vec<_>>(),
        })
    }
}
