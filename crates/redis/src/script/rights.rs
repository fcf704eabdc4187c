//! Who may run scripts, and on which keys. The commands inside of a script are checked when they run.

use crate::command::Script;
use crate::data::{Database, error_reply};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_gateway::Authorized;
use isotherm_gateway::request::{Access, KeyUse};
use isotherm_transport::Principal;
use isotherm_types::ScriptAccess;

/// Fails if the setting of the cluster allows `sender` no scripts.
pub(super) fn check_setting(setting: ScriptAccess, sender: &Principal) -> Result<(), Reply> {
    let for_whom = match setting {
        ScriptAccess::Off => "",
        ScriptAccess::FullRights if !has_full_rights(sender) => {
            " for users without rights to all data"
        }
        ScriptAccess::FullRights | ScriptAccess::On => return Ok(()),
    };
    Err(Reply::error(format!(
        "ERR scripts are turned off{for_whom}: run `isotherm config set redis.scripts true`"
    )))
}

fn has_full_rights(sender: &Principal) -> bool {
    sender
        .grants()
        .is_none_or(|grants| grants.iter().any(|grant| grant.may_write && grant.prefix.is_empty()))
}

pub(super) fn authorize(database: &Database, script: &Script) -> Result<(), Reply> {
    match script {
        Script::Eval(eval) => authorize_keys(database, &eval.keys, eval.read_only),
        Script::Flush if !has_full_rights(&database.sender) => {
            Err(Reply::error("NOPERM only a user with rights to all data may flush the scripts"))
        }
        // Refuses a user without any grant.
        Script::Flush | Script::Load(_) | Script::Exists(_) => authorize_keys(database, &[], true),
    }
}

/// A script that may write needs that right for all keys that it declares, as in Redis. This also keeps readers out of
/// the queues of writers.
pub(super) fn authorize_keys(
    database: &Database,
    keys: &[Bytes],
    read_only: bool,
) -> Result<(), Reply> {
    if database.sender.grants().is_none() {
        return Ok(());
    }
    let access = if read_only { Access::Read } else { Access::Write };
    let uses = keys.iter().map(|key| database.row_key(key).map(|key| KeyUse { key, access }));
    Authorized::precheck(&uses.collect::<Result<Vec<_>, _>>()?, &database.sender)
        .map_err(|error| error_reply(error, false))
}
