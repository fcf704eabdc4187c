//! The message that puts the followers of idle groups to sleep.

use crate::context::Payload;
use isotherm_proto::{ConvertError, internal as pb};
use isotherm_types::limits::SLEEP_ORDERS_MAX;
use serde::{Deserialize, Serialize};

/// Orders one follower to sleep.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SleepOrder {
    pub range: u64,
    pub follower: u64,
    pub leader: u64,
    /// Term of the leader; (term, leader) identifies the leadership.
    pub term: u64,
    /// Index of the leader's last entry.
    pub last: u64,
}

/// All orders for one node. The response contains the indexes of the refused ones.
pub type SleepOrders = Vec<SleepOrder>;
pub type Refused = Vec<u64>;

impl Payload for SleepOrders {
    type Message = pb::SleepOrders;

    fn to_message(&self) -> pb::SleepOrders {
        let order = |order: &SleepOrder| {
            let SleepOrder { range, follower, leader, term, last } = *order;
            pb::SleepOrder { range_id: range, follower, leader, term, last_index: last }
        };
        pb::SleepOrders { orders: self.iter().map(order).collect() }
    }

    fn from_message(message: pb::SleepOrders) -> Result<Self, ConvertError> {
        ConvertError::check_max("orders", message.orders.len(), SLEEP_ORDERS_MAX)?;
        let order = |order: pb::SleepOrder| {
            let pb::SleepOrder { range_id: range, follower, leader, term, last_index: last } =
                order;
            SleepOrder { range, follower, leader, term, last }
        };
        Ok(message.orders.into_iter().map(order).collect())
    }
}

impl Payload for Refused {
    type Message = pb::SleepRefusals;

    fn to_message(&self) -> pb::SleepRefusals {
        pb::SleepRefusals { positions: self.clone(), is_complete: true }
    }

    fn from_message(message: pb::SleepRefusals) -> Result<Self, ConvertError> {
        ConvertError::check_max("positions", message.positions.len(), SLEEP_ORDERS_MAX)?;
        if !message.is_complete {
            return Err(ConvertError::Missing("is_complete"));
        }
        Ok(message.positions)
    }
}
