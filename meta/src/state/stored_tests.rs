//! What a release has stored keeps its meaning.

use super::{Command, Merge, Move, Reply};
use isotherm_compat::check_stored;
use serde::{Deserialize, Serialize};

/// The operations, which are stored only inside of the whole state.
#[derive(Debug, Serialize, Deserialize)]
struct Operations(Move, Merge);

isotherm_codec::records! {
    _RECORDS of Operations:
    Operations = 4096, "a test";
}

#[test]
fn meta_commands_keep_their_bytes() {
    check_stored::<_, Command>("stored-meta-commands", |_| true);
}

#[test]
fn meta_replies_keep_their_bytes() {
    check_stored::<_, Reply>("stored-meta-replies", |_| true);
}

#[test]
fn moves_and_merges_keep_their_bytes() {
    check_stored::<_, Operations>("stored-meta-operations", |_| true);
}
