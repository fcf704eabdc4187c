//! `recover meta`: continues the meta service with one member.

use crate::args::{Global, RecoverMeta};
use crate::command::data::confirm;
use crate::command::file_modes::restrict_new_files;
use crate::command::local::WithoutMeta;
use crate::failure::{CONDITION, Failure, UNEXPECTED, UNREACHABLE, USAGE};
use crate::output::{self, OutputFormat};
use isotherm_meta::recovery::{MetaRecovery, MetaRecoveryError, RecoveryOptions, RecoverySummary};
use isotherm_types::NodeId;
use serde_json::json;
use std::path::PathBuf;

/// What was found, and where the former log of the member is.
type Recovered = (RecoverySummary, Option<PathBuf>);

pub async fn run(global: &Global, args: RecoverMeta) -> Result<(), Failure> {
    let RecoverMeta { data_dir, advertise, id, node, dir, yes } = args;
    if let Some(dir) = dir {
        let mut local = WithoutMeta::open(global, &dir).await?;
        let recovered = match local.start_nodes().await {
            Ok(options) => recover(options, yes).await,
            Err(failure) => Err(failure),
        };
        local.close(recovered.is_ok()).await?;
        return print(global, recovered?, &format!("run `isotherm up --dir {}`", dir.display()));
    }
    let (Some(data_dir), Some(address)) = (data_dir, advertise) else {
        return Err(Failure::usage(
            "name the member that continues with --data-dir and --advertise, or a cluster of `isotherm up` with --dir",
        ));
    };
    let place = format!("at {address} with --data-dir {}", data_dir.display());
    let recovered = recover(RecoveryOptions { data_dir, id, address, nodes: node }, yes).await?;
    let next = format!(
        "start the member {place} --id {}, and add others with `isotherm meta add`",
        recovered.0.member
    );
    print(global, recovered, &next)
}

async fn recover(options: RecoveryOptions, yes: bool) -> Result<Recovered, Failure> {
    let address = options.address.clone();
    restrict_new_files([options.data_dir.as_path()].into_iter());
    // Boxed: they would be a part of the future of every command.
    let recovery = Box::pin(MetaRecovery::plan(options)).await.map_err(failure)?;
    let found = recovery.summary().clone();
    show(&found);
    let member = found.member;
    confirm(
        &format!(
            "continue the meta service with member {member} at {address}, and exclude all others for ever"
        ),
        yes,
    )?;
    Ok((found, Box::pin(recovery.apply()).await.map_err(failure)?))
}

fn failure(error: MetaRecoveryError) -> Failure {
    let code = match error {
        MetaRecoveryError::Invalid(_) => USAGE,
        MetaRecoveryError::Refused(_) => CONDITION,
        MetaRecoveryError::Unreachable(_) => UNREACHABLE,
        MetaRecoveryError::Storage(_) => UNEXPECTED,
    };
    Failure::new(code, error)
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

fn show(found: &RecoverySummary) {
    let RecoverySummary { cluster, version, ranges, settings, users, tokens, indexes, .. } = found;
    let survivor = if found.has_survivor { "the surviving member and " } else { "" };
    output::stderr_line(&format!(
        "cluster {cluster} at version {version}, from {survivor}{}",
        names(&found.nodes)
    ));
    output::stderr_line(&format!(
        "ranges: {ranges}, changed settings: {settings}, users: {users}, tokens: {tokens}, indexes: {indexes}"
    ));
    if let Some(damage) = &found.damage {
        output::stderr_line(&format!("the log in the directory cannot be read: {damage}"));
    }
    if !found.missing_nodes.is_empty() {
        output::stderr_line(&format!(
            "no response from {}: start every node that is not lost, because it may know a newer state. For lost ones, run \
             `isotherm recover plan` afterwards",
            names(&found.missing_nodes)
        ));
    }
    for span in &found.unknown_spans {
        output::stderr_line(&format!("no range is known for {span}: these keys stay unavailable"));
    }
}

fn print(global: &Global, (found, kept): Recovered, next: &str) -> Result<(), Failure> {
    let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.get()).collect::<Vec<_>>();
    let kept = kept.map(|path| path.display().to_string());
    match global.plain() {
        OutputFormat::Json => output::json(&json!({
            "cluster_id": found.cluster.get().to_string(),
            "generation": found.generation,
            "member": found.member,
            "source": if found.has_survivor { "member" } else { "nodes" },
            "nodes": ids(&found.nodes),
            "missing_nodes": ids(&found.missing_nodes),
            "ranges": found.ranges,
            "unknown_spans": found.unknown_spans.len(),
            "former_log": kept,
            "next": next,
        })),
        OutputFormat::Table => {
            let kept = kept.map_or(String::new(), |path| format!("; the former log is in {path}"));
            output::line(&format!("recovered as generation {}{kept}\nnow {next}", found.generation))
        }
    }
}
