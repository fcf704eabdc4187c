//! What `grant` gives to a user, and `revoke` takes away.

use crate::{Grant, Peer, Role};

/// One right of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Right {
    /// To administer the cluster, and to read and write all keys. It replaces all other rights.
    Admin,
    /// To use the keys with a prefix.
    Keys(Grant),
}

impl Peer {
    /// This user after `right` was given or taken away. The error says why that is not possible.
    ///
    /// The state machine of the meta service calls this, so another result needs a new cluster version.
    pub fn with_right(&self, right: &Right, is_given: bool) -> Result<Self, String> {
        let name = &self.name;
        let limited = |grants: Vec<Grant>| Self {
            role: Role::Client,
            name: name.clone(),
            grants: Some(grants.into()),
        };
        match (right, self.role == Role::Admin) {
            (Right::Admin, _) if is_given => {
                Ok(Self { role: Role::Admin, name: name.clone(), grants: None })
            }
            (Right::Admin, true) => Ok(limited(Vec::new())),
            (Right::Admin, false) => Err(format!("{name} is not an administrator")),
            (Right::Keys(_), true) => Err(format!(
                "{name} is an administrator, who may read and write all keys: first revoke admin"
            )),
            (Right::Keys(grant), false) => {
                let all_keys = [Grant { prefix: Vec::new(), may_write: true }];
                let mut grants = self.grants.as_deref().unwrap_or(&all_keys).to_vec();
                match (is_given, grants.contains(grant)) {
                    (true, true) => {}
                    (true, false) => grants.push(grant.clone()),
                    (false, true) => grants.retain(|known| known != grant),
                    (false, false) => return Err(format!("{name} does not have this right")),
                }
                Ok(limited(grants))
            }
        }
    }
}
