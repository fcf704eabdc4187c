//! `recover plan`, `apply` and `acknowledge`: the file, the question and the report around `isotherm_recovery::ranges`.

use super::restore_advice::RestoreAdvice;
use crate::args::Global;
use crate::command::data::confirm;
use crate::failure::{CONDITION, Failure, UNEXPECTED, UNREACHABLE, USAGE};
use crate::output::{self, OutputFormat};
use isotherm_recovery::ranges::{
    InDoubtTransaction, LostPart, Piece, Plan, Progress, RangeRecovery, RecoveryError,
};
use serde_json::json;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Enough for the largest number of ranges with bounds of a kilobyte.
const FILE_BYTES_MAX: u64 = 512 << 20;
/// Most transactions that `plan` prints, so that its ranges stay in view. Its file has all.
const TRANSACTIONS_SHOWN: usize = 20;

impl From<RecoveryError> for Failure {
    fn from(error: RecoveryError) -> Self {
        let code = match error {
            RecoveryError::Unreadable(_) => USAGE,
            RecoveryError::Unavailable(_) => UNREACHABLE,
            RecoveryError::Failed(_) => UNEXPECTED,
            _ => CONDITION,
        };
        Self::new(code, error)
    }
}

fn recovery(global: &Global) -> RangeRecovery {
    RangeRecovery::new(global.meta.clone(), global.timeout())
}

fn read(file: &Path) -> Result<Plan, Failure> {
    let mut json = Vec::new();
    File::open(file)
        .and_then(|opened| opened.take(FILE_BYTES_MAX).read_to_end(&mut json))
        .map_err(|error| Failure::usage(format!("cannot read {}: {error}", file.display())))?;
    Ok(Plan::from_json(&json)?)
}

/// Keeps the file of an earlier plan, because an applied plan is the only list of the spans that may lack writes.
fn keep_earlier(file: &Path) -> Result<(), Failure> {
    let mut kept = file.to_owned();
    while kept.symlink_metadata().is_ok() {
        kept.as_mut_os_string().push("~");
    }
    let name = kept.display();
    std::fs::rename(file, &kept)
        .map_err(|error| Failure::new(UNEXPECTED, format!("cannot write {name}: {error}")))?;
    output::stderr_line(&format!("the earlier plan is now {name}"));
    Ok(())
}

pub async fn plan(global: &Global, file: &Path) -> Result<(), Failure> {
    let name = file.display();
    let exists = file.metadata().is_ok_and(|found| found.len() > 0);
    if exists && read(file).is_err() {
        return Err(Failure::usage(format!("{name} exists and is not a plan: name another file")));
    }
    let plan = recovery(global).plan().await?;
    if exists {
        keep_earlier(file)?;
    }
    std::fs::write(file, plan.to_json())
        .map_err(|error| Failure::new(UNEXPECTED, format!("cannot write {name}: {error}")))?;
    if !plan.damaged.is_empty() {
        output::stderr_line(&format!(
            "{name} lists damaged replicas, which the recovery deletes. Some of their rows may be readable: to keep \
             them, copy the data directories of their nodes first, while these are stopped."
        ));
    }
    if global.format() == OutputFormat::Json {
        return report(file, &plan, false, &[]);
    }
    let encoding = global.encoding();
    let row = |piece: &Piece| {
        let (copy, missing) = match piece.survivor {
            Some(survivor) => (
                format!("{} on {}", survivor.range, survivor.node),
                survivor
                    .time()
                    .map_or_else(|| "any write".to_owned(), |time| format!("writes after {time}")),
            ),
            None => ("no copy".to_owned(), "all rows".to_owned()),
        };
        vec![encoding.show(piece.span.start()), encoding.show(piece.span.end()), copy, missing]
    };
    output::table(
        &["FROM", "TO", "CONTINUES FROM", "MAY LACK"],
        plan.pieces.iter().map(row).collect(),
    )?;
    show_transactions(global, &plan, TRANSACTIONS_SHOWN)?;
    output::line(&format!(
        "Nothing was changed. `isotherm recover apply {name}` will {}.",
        effect(&plan)
    ))
}

fn show_transactions(global: &Global, plan: &Plan, limit: usize) -> Result<(), Failure> {
    let (encoding, count) = (global.encoding(), plan.transactions.len());
    let row = |transaction: &InDoubtTransaction| {
        let lost = match transaction.lost {
            LostPart::Primary => "primary",
            LostPart::Participant => "participant",
        };
        let keys: Vec<_> = transaction.keys.iter().map(|key| encoding.show(key)).collect();
        vec![
            transaction.time().unwrap_or_default(),
            lost.to_owned(),
            encoding.show(&transaction.primary),
            keys.join("\n"),
        ]
    };
    if count > 0 {
        output::line(&format!(
            "{} may have committed, and yet be missing wholly or in part. Check these keys after the recovery:",
            output::count(count, "transaction")
        ))?;
        let rows = plan.transactions.iter().take(limit).map(row).collect();
        output::table(&["TIME", "LOST", "FIRST KEY", "OTHER KEYS"], rows)?;
    }
    if count > limit {
        output::line(&format!("The file lists {} more.", count - limit))?;
    }
    if plan.omits_transactions {
        output::line("Not all transactions in doubt could be listed.")?;
    }
    Ok(())
}

fn effect(plan: &Plan) -> String {
    let lost: Vec<_> = plan.lost.iter().map(ToString::to_string).collect();
    let damaged = match plan.damaged.len() {
        0 => String::new(),
        count => format!("delete {}, ", output::count(count, "damaged replica")),
    };
    let doubtful = match plan.transactions.len() {
        0 => String::new(),
        count => format!("end {} in doubt, ", output::count(count, "transaction")),
    };
    format!(
        "exclude {} for ever, end all reads, undos and unfinished backups of earlier times, {damaged}{doubtful}continue {} that may lack writes, and leave {} empty",
        if lost.is_empty() { "no further node".to_owned() } else { lost.join(", ") },
        output::count(plan.pieces.len() - plan.emptied(), "range"),
        output::count(plan.emptied(), "span"),
    )
}

fn report(file: &Path, plan: &Plan, has_changed: bool, restores: &[String]) -> Result<(), Failure> {
    output::json(&json!({
        "file": file.display().to_string(),
        "lost_nodes": plan.lost,
        "ranges": plan.pieces.len() - plan.emptied(),
        "spans_without_copy": plan.emptied(),
        "transactions_in_doubt": plan.transactions_json(),
        "omits_transactions": plan.omits_transactions,
        "changed": has_changed,
        "restore_commands": restores,
    }))
}

pub async fn apply(
    global: &Global,
    file: &Path,
    allow_empty: bool,
    yes: bool,
) -> Result<(), Failure> {
    let (mut plan, recovery) = (read(file)?, recovery(global));
    let is_due = recovery.check(&plan, allow_empty).await? != Progress::Complete;
    if is_due {
        plan = recovery.refresh(&plan).await?;
        if global.format() == OutputFormat::Table {
            show_transactions(global, &plan, usize::MAX)?;
        }
        confirm(&effect(&plan), yes)?;
        recovery.apply(&plan, allow_empty).await.map_err(|error| match error {
            RecoveryError::Unavailable(why) => RecoveryError::Unavailable(format!(
                "{why}\nRepeat the command to complete the recovery."
            )),
            other => other,
        })?;
    }
    // The recovery has succeeded, whatever happens here.
    let advice = RestoreAdvice::of(global, &plan).await.unwrap_or_else(|failure| {
        let why = failure.message;
        output::stderr_line(&format!(
            "repeat this command to see how to fill the empty spans: {why}"
        ));
        RestoreAdvice::default()
    });
    match global.format() {
        OutputFormat::Json => return report(file, &plan, is_due, &advice.commands),
        OutputFormat::Table if is_due => output::line(
            "all ranges have a quorum again; `isotherm status` names the possible loss and the missing replicas",
        )?,
        OutputFormat::Table => output::line("nothing to do: this plan was applied")?,
    }
    advice.print()
}

pub async fn acknowledge(global: &Global) -> Result<(), Failure> {
    let had_loss = recovery(global).acknowledge().await?;
    match global.plain() {
        OutputFormat::Json => output::json(&json!({ "acknowledged": had_loss })),
        OutputFormat::Table if had_loss => output::line("the possible loss is acknowledged"),
        OutputFormat::Table => output::line("nothing to do: no possible loss is recorded"),
    }
}
