//! What a release has stored keeps its meaning.

use super::{Body, Envelope};
use crate::state::DedupRow;
use isotherm_compat::check_stored;

#[test]
fn log_entries_keep_their_bytes() {
    // No release stores it. `numbers_of_log_commands_stay` pins its number.
    check_stored::<_, Envelope>("stored-range-commands", |entry| entry.body != Body::Rehearsal);
}

#[test]
fn remembered_results_keep_their_bytes() {
    check_stored::<_, DedupRow>("stored-range-results", |_| true);
}
