//! Changes of ranges, which their leaders execute.

mod node_client;
mod range_leaders;
mod step;

pub(crate) use node_client::{NodeCallError, NodeClient, NodeErrorReason, StepResult};
pub(crate) use range_leaders::RangeLeaders;
pub(crate) use step::RangeStep;
