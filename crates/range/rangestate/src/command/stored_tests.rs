//! What a release has stored keeps its meaning.

use super::{Body, Envelope};
use crate::locks::{Intent, TxnRecord};
use crate::state::DedupRow;
use crate::txn::StepReply;
use isotherm_compat::check_stored;

#[test]
fn log_entries_keep_their_bytes() {
    // No release stores it. `numbers_of_log_commands_stay` pins its number.
    check_stored::<_, Envelope>("stored-range-commands", |entry| entry.body != Body::Rehearsal);
}

#[test]
fn dedup_records_keep_their_bytes() {
    check_stored::<_, DedupRow>("stored-range-results", |_| true);
}

#[test]
fn intents_records_and_replies_to_steps_keep_their_bytes() {
    check_stored::<_, Intent>("stored-range-intents", |_| true);
    check_stored::<_, TxnRecord>("stored-range-records", |_| true);
    check_stored::<_, StepReply>("stored-range-step-replies", |_| true);
}
