//! Messages about the intents of ranges. They contain keys, so only RPCs for administrators may return them.

use crate::registry::{View, Waits};
use isotherm_proto::internal as pb;
use isotherm_types::limits::{KEY_BYTES_MAX, WAITING_RANGES_MAX};
use isotherm_types::{Key, NodeId, RangeId};

/// A copy, because the key of a message would keep all of its memory.
fn kept(key: &[u8]) -> Key {
    Key::copy_from_slice(&key[..key.len().min(KEY_BYTES_MAX)])
}

pub(super) fn received_waits(messages: &[pb::TransactionWaits]) -> Vec<Waits> {
    let convert = |message: &pb::TransactionWaits| Waits {
        range: RangeId(message.range_id),
        intents: message.intents,
        longest_queue: message.longest_queue,
        writes: message.waiting_writes,
        reads: message.waiting_reads,
        oldest_ms: message.oldest_ms,
        key: kept(&message.key),
        primary: kept(&message.home),
    };
    messages.iter().take(WAITING_RANGES_MAX).map(convert).collect()
}

pub(super) fn wait_messages(view: &View<'_>) -> Vec<pb::TransactionWaits> {
    let message = |waits: &Waits| {
        let primary = view.state.ranges().locate(&waits.primary).map(|range| range.id);
        pb::TransactionWaits {
            range_id: waits.range.get(),
            intents: waits.intents,
            longest_queue: waits.longest_queue,
            waiting_writes: waits.writes,
            waiting_reads: waits.reads,
            oldest_ms: waits.oldest_ms,
            key: waits.key.clone(),
            home: waits.primary.clone(),
            home_range_id: primary.map_or(0, RangeId::get),
            home_leader_node: primary
                .and_then(|range| view.live_leader(range))
                .map_or(0, NodeId::get),
        }
    };
    view.longest_waits().into_iter().map(message).collect()
}
