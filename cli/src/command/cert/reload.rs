//! `cert reload`: makes every process read its certificates again.

use super::time_text;
use crate::args::Global;
use crate::command::{client, upgrade};
use crate::failure::{Failure, UNHEALTHY};
use crate::output::{self, OutputFormat};
use isotherm_client::ReloadedCertificates;
use serde_json::{Value, json};

pub async fn run(global: &Global) -> Result<(), Failure> {
    let all = client(global)?.admin().reload_certificates().await?;
    match global.format() {
        OutputFormat::Json => all.iter().try_for_each(|one| output::json(&process_json(one)))?,
        OutputFormat::Table => {
            let header = ["PROCESS", "RESULT", "VALID UNTIL"];
            output::table(&header, all.iter().map(row).collect())?;
        }
    }
    let failed = all.iter().filter(|one| one.has_changed.is_err()).count();
    if failed > 0 {
        let processes = output::count(failed, "process");
        let why = format!("{processes} refused the new files or did not answer");
        return Err(Failure::new(UNHEALTHY, why));
    }
    Ok(())
}

fn process_json(reloaded: &ReloadedCertificates) -> Value {
    let ReloadedCertificates { process, has_changed, valid_until } = reloaded;
    json!({
        "kind": process.kind.as_str(),
        "id": process.id.get(),
        "address": process.address,
        "ok": has_changed.is_ok(),
        "changed": matches!(has_changed, Ok(true)),
        "reason": has_changed.as_ref().err(),
        "valid_until": valid_until.map(time_text),
    })
}

fn row(reloaded: &ReloadedCertificates) -> Vec<String> {
    let result = match &reloaded.has_changed {
        Ok(true) => "changed",
        Ok(false) => "unchanged",
        Err(why) => why.as_str(),
    };
    let until = reloaded.valid_until.map_or_else(|| "-".to_owned(), time_text);
    vec![upgrade::name(&reloaded.process), result.to_owned(), until]
}
