//! The view of health: which processes run, but are slow or partly cut off (ADR 0051).
//!
//! Nodes and members are judged apart, by the same rules. `comparison` looks at the reports of one moment, and `view`
//! lets only lasting findings count. Neither has I/O or a clock.

mod comparison;
mod sentences;
#[cfg(test)]
mod tests;
mod view;

pub(crate) use comparison::Zones;
pub(crate) use sentences::Kind;
pub(crate) use view::HealthView;
