//! What operators should know although the cluster is healthy. Clients can cause these, so unlike problems they change
//! no exit code and raise no alert.

use crate::registry::View;
use isotherm_types::NodeId;

/// All warnings, each as a sentence.
pub(crate) fn warnings(view: &View<'_>) -> Vec<String> {
    Vec::from_iter(refused_scripts(view))
}

fn refused_scripts(view: &View<'_>) -> Option<String> {
    let count = |id: &NodeId| {
        let nodes = &view.reports.nodes;
        let (_, heartbeat) = nodes.heartbeat(*id)?;
        nodes.state(*id, view.now).counts_as_alive().then_some((heartbeat.scripts_refused, *id))
    };
    let counts: Vec<_> = view.state.nodes().keys().filter_map(count).collect();
    let total = counts.iter().map(|(count, _)| *count).fold(0, u64::saturating_add);
    let (_, node) = counts.iter().max().filter(|_| total > 0)?;
    Some(format!(
        "Redis scripts were refused ({total} lately; see the log of {node}), and libraries may hide that and lose \
         updates: allow them with `isotherm config set redis.scripts full-rights`, or with `true` for all users"
    ))
}
