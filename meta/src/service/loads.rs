//! Loads of ranges as messages.

use crate::registry::Load;
use isotherm_proto::internal as pb;
use isotherm_types::limits::REPLICAS_MAX;
use isotherm_types::load::{ColumnMemory, CpuPool, RangeCost, RangeLoad, RequestRates};
use isotherm_types::{NodeId, RangeId};

fn possible(figure: f64) -> f64 {
    if figure.is_finite() { figure.max(0.0) } else { 0.0 }
}

/// The range, the term of its leader, and the load that the leader reported.
pub(super) fn received(mut message: pb::RangeLoad) -> (RangeId, u64, Load) {
    let (range, term) = (RangeId(message.range_id), message.term);
    let middle = std::mem::take(&mut message.middle);
    let cost = RangeCost::from(message.cost.take().unwrap_or_default());
    let cost = cost.map(possible);
    let nodes = |ids: &[u64]| Vec::from_iter(ids.iter().take(REPLICAS_MAX).copied().map(NodeId));
    (
        range,
        term,
        Load {
            cost,
            has_columns: message.has_columns,
            kept_totals: message.kept_totals,
            stored_on: nodes(&message.stored_on),
            storing_on: nodes(&message.storing_on),
            ..Load::received(message.into(), middle)
        },
    )
}

/// The pool that a node reported, unless its figures are impossible.
pub(super) fn received_pool(pool: pb::CpuPool) -> Option<CpuPool> {
    let is_possible = pool.cores.is_normal() && (0.0..=pool.cores).contains(&pool.busy_cores);
    is_possible.then(|| pool.into())
}

pub(super) fn received_rates(rates: pb::RequestRates) -> RequestRates {
    let pb::RequestRates { entered, writes, written_ms } = rates;
    RequestRates { entered: possible(entered), writes: possible(writes), written_ms }
}

pub(super) fn received_columns(memory: pb::ColumnMemory) -> ColumnMemory {
    let pb::ColumnMemory { used_bytes, limit_bytes, is_short } = memory;
    ColumnMemory { used_bytes, limit_bytes, is_short }
}

/// The load as a message, with the sampled and the hot keys only if `with_keys`. Only administrators may see those.
pub(super) fn load_message(range: RangeId, load: &RangeLoad, with_keys: bool) -> pb::RangeLoad {
    let rates = RangeLoad { fast: load.fast, slow: load.slow, ..RangeLoad::default() };
    let load = if with_keys { load.clone() } else { rates };
    pb::RangeLoad { range_id: range.get(), ..load.into() }
}
