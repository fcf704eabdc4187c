//! Names what an erasure waits for.

use crate::command::at::time;
use isotherm_client::{ErasureWait, Setting};
use isotherm_types::settings::HISTORY_RETENTION;
use isotherm_types::{HistoryProtection, NodeId, Timestamp};
use std::collections::BTreeMap;

/// The safe point rises in steps, and reaches the nodes with their heartbeats.
const SAFE_POINT_LAG_MS: u64 = 15_000;

/// Something that an erasure waits for.
#[derive(Debug)]
pub struct EraseObstacle {
    /// A word for scripts.
    pub kind: &'static str,
    pub node: Option<NodeId>,
    pub text: String,
}

impl EraseObstacle {
    /// Whether it usually ends within seconds.
    pub fn is_brief(&self) -> bool {
        self.kind == "work"
    }
}

/// What keeps the history from `before`, according to the `settings` at the time `now`, and to the nodes.
pub fn list(
    settings: &[Setting],
    waits: &[(NodeId, ErasureWait)],
    before: Timestamp,
    now: Timestamp,
) -> Vec<EraseObstacle> {
    let values: BTreeMap<String, String> =
        settings.iter().map(|setting| (setting.name.clone(), setting.value.clone())).collect();
    let retained_until = before.physical_ms() + HISTORY_RETENTION.get(&values).as_millis() as u64;
    let mut all = Vec::new();
    if now.physical_ms() < retained_until {
        let text = format!("history.retention keeps the values until {}", time(retained_until));
        all.push(EraseObstacle { kind: "retention", node: None, text });
    }
    for (name, value) in &values {
        if let Some(own) = HistoryProtection::of_setting(name, value).filter(|own| own.at < before)
        {
            let text = format!(
                "the values are kept for {}: let it go on, or give it up with `isotherm config set {name} \"\"`",
                own.owner
            );
            all.push(EraseObstacle { kind: "protection", node: None, text });
        }
    }
    let mut kept_from = None;
    let is_explained = !all.is_empty();
    for (node, wait) in waits {
        let (kind, text) = match wait {
            ErasureWait::History(at) => {
                kept_from = kept_from.max(Some(*at));
                continue;
            }
            ErasureWait::Absent(why) => {
                ("absent", format!("{node} is absent ({why}): start it, or decommission it"))
            }
            ErasureWait::Working(what) => ("work", format!("{node}: {what}")),
            other => ("work", format!("{node}: {other:?}")),
        };
        all.push(EraseObstacle { kind, node: Some(*node), text });
    }
    // Holds have no names, and only the leader of the meta service knows them.
    if let Some(at) = kept_from.filter(|_| !is_explained) {
        all.push(if now.physical_ms() < retained_until + SAFE_POINT_LAG_MS {
            let text = "the nodes are about to give up the history".to_owned();
            EraseObstacle { kind: "work", node: None, text }
        } else {
            let text = format!(
                "a hold, a long read or a watch keeps the history from {} (timestamp {at}): if that lasts for minutes, end that program",
                time(at.physical_ms())
            );
            EraseObstacle { kind: "hold", node: None, text }
        });
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hold_is_blamed_only_if_nothing_else_keeps_the_history() {
        let at = |minutes: u64| Timestamp::from_physical_ms(minutes * 60_000);
        let kinds = |settings: &[Setting], now| {
            let waits = [(NodeId(1), ErasureWait::History(at(1)))];
            Vec::from_iter(list(settings, &waits, at(5), at(now)).iter().map(|own| own.kind))
        };
        let follower = |minutes| {
            let owner = "the follower of /b".to_owned();
            [Setting {
                name: "protected.follow-1".to_owned(),
                value: HistoryProtection { at: at(minutes), until: at(99), owner }.to_string(),
                default_value: String::new(),
                help: String::new(),
            }]
        };
        assert_eq!(kinds(&[], 14), ["retention"]);
        assert_eq!(kinds(&[], 15), ["work"]);
        assert_eq!(kinds(&follower(4), 16), ["protection"]);
        assert_eq!(kinds(&follower(5), 16), ["hold"]);
    }
}
