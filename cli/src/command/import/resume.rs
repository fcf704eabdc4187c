//! `--resume`: checks that the file is the one whose rows it will write over.

use crate::failure::{CONDITION, Failure};
use crate::output;
use isotherm_client::Client;
use isotherm_tables::Line;

/// Number of lines that are compared with the cluster.
pub const LINES: usize = 100;

/// Fails if the import `id` has stored another value for one of the `first` lines.
pub async fn check(client: &Client, id: u64, first: &[Line]) -> Result<(), Failure> {
    let (mark, mut is_found) = (id.to_string(), false);
    for line in first.iter().take(LINES) {
        let Line::Row(number, key, value, ..) = line else { continue };
        if !String::from_utf8_lossy(key).contains(&mark) {
            // The file has keys of its own, whose values it is meant to replace.
            return Ok(());
        }
        let Some(stored) = client.get(key.clone()).await? else { continue };
        if stored.value != *value {
            let why = format!(
                "line {number} differs from its row in the import {id}, and nothing was written: \
                 --resume needs the same file and flags"
            );
            return Err(Failure::new(CONDITION, why));
        }
        is_found = true;
    }
    // No error, because an import can be interrupted before its first batch.
    if !is_found {
        output::stderr_line(&format!(
            "warning: the first rows of the import {id} do not exist: with a wrong id, all rows are added again"
        ));
    }
    Ok(())
}
