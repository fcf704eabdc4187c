//! What nodes report to the leader. In memory only, and only while it leads: a new leader starts with an
//! empty registry and asks every node to report everything.
//!
//! | module | what |
//! |---|---|
//! | `handle` | the interface: takes reports, shows the cluster, adds descriptors to the map |
//! | `view` | the agreed state and the reports at one moment |
//! | `heartbeat` | what a node reports with a heartbeat |
//! | `reports` | all reports together |
//! | `nodes`, `leaders`, `loads` | reports on nodes, on leaders of ranges, and on loads |
//! | `activities` | latencies, failures and waits of the last seconds |
//! | `health` | health of ranges, from all of these |
//! | `pending_descriptors` | reported descriptors until they form a complete change of the map |

mod activities;
mod handle;
mod health;
mod heartbeat;
mod leaders;
mod loads;
mod node_state;
mod nodes;
mod pending_descriptors;
mod reports;
mod view;

pub use activities::{NodeActivity, RECENT};
pub(crate) use handle::Registry;
pub use health::{RangeCounts, RangeHealth, is_quorum};
pub use heartbeat::{Heartbeat, NodeReport, ReplicaReport, StuckJob, Waits};
pub use leaders::LeaderReport;
pub use loads::Load;
pub use node_state::NodeState;
pub use nodes::{DOWN_AFTER, HEARTBEAT};
pub use reports::Reports;
pub use view::View;
