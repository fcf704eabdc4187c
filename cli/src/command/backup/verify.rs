//! `backup verify`: reads the files of a backup, and of those that it is based on.

use super::size;
use crate::args::Global;
use crate::command::import::bar;
use crate::failure::{Failure, UNHEALTHY};
use crate::output::{self, Format};
use isotherm_backup::{Manifest, Place, Rows};
use isotherm_client::KeyRange;
use isotherm_client::aggregate::Digest;
use serde_json::json;

pub fn run(global: &Global, place: &Place, deep: bool) -> Result<(), Failure> {
    let chain = place.chain()?;
    let manifest = &chain[0].1;
    let objects = || chain.iter().flat_map(|(_, manifest)| &manifest.objects);
    let bar = bar(Some(objects().count() as u64), "objects");
    let mut damage = Vec::new();
    for (place, manifest) in &chain {
        for object in &manifest.objects {
            damage.extend(place.check_object(object).err().map(|error| error.to_string()));
            bar.inc(1);
        }
    }
    bar.finish_and_clear();
    if deep && damage.is_empty() {
        match digest_of(&chain) {
            Ok(found) if found == manifest.digest => {}
            Ok(found) => damage.push(format!(
                "the rows have the digest {found}, and not {} as in the manifest",
                manifest.digest
            )),
            Err(error) => damage.push(error.to_string()),
        }
    }
    match global.format() {
        Format::Json => output::json(&json!({"ok": damage.is_empty(), "damage": damage}))?,
        Format::Table => damage.iter().try_for_each(|why| output::line(why))?,
    }
    if !damage.is_empty() {
        let count = output::count(damage.len(), "problem");
        return Err(Failure::new(
            UNHEALTHY,
            format!("{count}: this backup cannot be restored completely"),
        ));
    }
    match global.format() {
        Format::Json => Ok(()),
        Format::Table => {
            let bytes = chain.iter().map(|(_, manifest)| size(manifest)).sum();
            let (count, bytes) = (output::count(objects().count(), "object"), output::bytes(bytes));
            output::line(&format!("{count} with {} rows, {bytes}: no damage", manifest.rows))
        }
    }
}

/// Reads all rows of a chain of backups, and computes their digest.
fn digest_of(chain: &[(Place, Manifest)]) -> isotherm_backup::Result<String> {
    let (mut digest, mut buffer) = (Digest::default(), Vec::new());
    let prefix_len = chain[0].1.prefix().len();
    for row in Rows::new(chain, &KeyRange::all())? {
        let row = row?;
        digest.add_typed(
            row.key.get(prefix_len..).unwrap_or_default(),
            &row.value,
            row.kind,
            row.expires_at,
            &mut buffer,
        );
    }
    Ok(digest.to_string())
}
