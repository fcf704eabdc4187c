//! Decides what the cluster does next, as a pure function of its known state.
//!
//! No clock, no I/O, no thread: [`Scheduler::decide`] takes a [`ClusterView`] and returns [`Decision`]s,
//! each with its reason, also when the decision is to do nothing. The leader of the meta service builds the
//! views, carries out the decisions and keeps the latest one of each range for explanations.

mod column_use;
mod cost_model;
mod decision;
mod destination;
mod domains;
mod expected_change;
mod explain;
mod format;
mod gathering;
mod history;
mod memory;
mod moving_end;
mod node_state;
mod price;
mod round;
mod rules;
mod scheduler;
mod settings;
mod trials;
mod view;

pub use decision::{Action, Decision, Rule};
pub use domains::FailureDomains;
pub use isotherm_types::load::{
    ColumnMemory, CpuPool, HotKey, KeySample, RangeCost, RangeLoad, Rates, RequestRates,
};
pub use scheduler::Scheduler;
pub use settings::Settings;
pub use view::{
    ClusterView, DesiredState, Liveness, NodeView, PendingMerge, PendingMove, RangeView,
    SharedPrefix,
};

#[cfg(test)]
mod simulator;
#[cfg(test)]
mod tests;
