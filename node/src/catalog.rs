//! The copy that a node has of the catalog of the meta service (ADR 0028).

use bytes::Bytes;
use isotherm_index::IndexDefinition;
use isotherm_net::Policy;
use isotherm_proto::internal::{HeartbeatResponse, KeptMetaCopy};
use isotherm_schema::Table;
use isotherm_types::{ClusterVersion, HistoryProtection};
use std::collections::{BTreeMap, HashMap};

/// The policy, the indexes and the tables of the cluster, as settings.
#[derive(Debug, Default)]
pub struct CatalogCopy {
    /// What the meta service calls this content; empty if it has sent no catalog.
    pub digest: Bytes,
    pub policy: BTreeMap<String, String>,
    pub indexes: BTreeMap<String, String>,
    pub tables: BTreeMap<String, String>,
    protections: BTreeMap<String, String>,
    /// The revision of the last copy of the state that the meta service has sent.
    pub revision: u64,
}

impl CatalogCopy {
    /// Applies the response to a heartbeat that named [`Self::digest`]. Returns whether the policy may have changed.
    pub fn learn(&mut self, response: &HeartbeatResponse) -> bool {
        if ClusterVersion::from_wire(response.cluster_version) < ClusterVersion::CATALOG {
            // Every response has everything.
            let before = std::mem::take(self);
            self.set_all(&response.settings);
            return self.policy != before.policy;
        }
        let mut has_changed = false;
        if let Some(update) = &response.catalog {
            if update.is_whole {
                *self = Self::default();
            }
            self.digest = update.digest.clone();
            has_changed = self.set_all(&update.entries) || update.is_whole;
        }
        // The only part of the policy that is an ordinary setting.
        let audited = response.settings.get(Policy::AUDITED).map_or("", String::as_str);
        self.set(Policy::AUDITED, audited) || has_changed
    }

    /// The copy of the state in a response, if it has one, with the catalog. Call it after [`Self::learn`].
    pub fn complete_copy(&mut self, response: &HeartbeatResponse) -> Option<KeptMetaCopy> {
        let copy = response.copy.clone()?;
        self.revision = copy.revision;
        let entries =
            self.policy.iter().chain(&self.indexes).chain(&self.tables).chain(&self.protections);
        let entries = entries.filter(|(name, _)| name.as_str() != Policy::AUDITED);
        let catalog = entries.map(|(name, value)| (name.clone(), value.clone())).collect();
        Some(KeptMetaCopy { copy: Some(copy), catalog })
    }

    fn set_all(&mut self, entries: &HashMap<String, String>) -> bool {
        let mut has_changed = false;
        for (name, value) in entries {
            has_changed |= self.set(name, value);
        }
        has_changed
    }

    /// Returns whether the policy has changed. An empty value removes the entry.
    fn set(&mut self, name: &str, value: &str) -> bool {
        let is_policy = Policy::has_setting(name);
        let entries = if is_policy {
            &mut self.policy
        } else if name.starts_with(IndexDefinition::SETTING) {
            &mut self.indexes
        } else if name.starts_with(Table::SETTING) {
            &mut self.tables
        } else if name.starts_with(HistoryProtection::SETTING) {
            &mut self.protections
        } else {
            return false;
        };
        let old = match value.is_empty() {
            true => entries.remove(name),
            false => entries.insert(name.to_owned(), value.to_owned()),
        };
        is_policy && old.unwrap_or_default() != value
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_proto::internal::CatalogUpdate;

    fn map<M: FromIterator<(String, String)>>(entries: &[(&str, &str)]) -> M {
        entries.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn update(is_whole: bool, entries: &[(&str, &str)]) -> HeartbeatResponse {
        HeartbeatResponse {
            cluster_version: ClusterVersion::CATALOG.to_wire(),
            settings: map(&[(Policy::AUDITED, "k"), (Policy::REVOKED, "")]),
            catalog: Some(CatalogUpdate { digest: "d".into(), is_whole, entries: map(entries) }),
            ..Default::default()
        }
    }

    #[test]
    fn copy_follows_settings_whole_catalogs_and_changes() {
        let mut copy = CatalogCopy::default();
        let older = HeartbeatResponse { settings: map(&[("user.old", "1")]), ..Default::default() };
        assert!(copy.learn(&older));
        assert!(!copy.learn(&older));
        assert!(copy.learn(&update(true, &[("user.a", "1"), (Policy::REVOKED, "lost")])));
        assert!(!copy.learn(&HeartbeatResponse { catalog: None, ..update(false, &[]) }));
        assert!(!copy.learn(&update(false, &[("index.i", "1"), ("protected.p", "1")])));
        assert!(copy.learn(&update(false, &[("user.a", ""), ("user.b", "2")])));
        let policy = [(Policy::AUDITED, "k"), (Policy::REVOKED, "lost"), ("user.b", "2")];
        assert_eq!(copy.policy, map::<BTreeMap<_, _>>(&policy));
        assert_eq!(copy.indexes, map::<BTreeMap<_, _>>(&[("index.i", "1")]));
        // The meta service has started from a copy from before the upgrade.
        assert!(copy.learn(&older));
        assert!(copy.digest.is_empty() && copy.indexes.is_empty() && copy.policy.len() == 1);
    }
}
