//! Who may run scripts, and on which keys. The commands inside of a script are checked when they run.

use crate::command::Script;
use crate::data::{Database, error_reply, may_write};
use crate::resp::Reply;
use isotherm_gateway::Authorized;
use isotherm_gateway::request::GetMany;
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
    may_write(sender, b"")
}

/// A user with grants must be able to read the keys that a script declares, and cannot drop the scripts of others.
pub(super) fn authorize(database: &Database, script: &Script) -> Result<(), Reply> {
    if database.sender.grants().is_none() {
        return Ok(());
    }
    let keys = match script {
        Script::Eval(eval) => {
            eval.keys.iter().map(|key| database.row_key(key)).collect::<Result<Vec<_>, _>>()?
        }
        Script::Flush if !has_full_rights(&database.sender) => {
            return Err(Reply::error(
                "NOPERM only a user with rights to all data may flush the scripts",
            ));
        }
        Script::Flush | Script::Load(_) | Script::Exists(_) => Vec::new(),
    };
    let allowed = Authorized::new(GetMany { keys, at: None }, &database.sender);
    allowed.map(drop).map_err(|error| error_reply(error, false))
}
