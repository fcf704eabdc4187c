//! Simulates a cluster to test the scheduler against it.
//!
//! A discrete-event simulation without wall-clock time: the same seed gives the same run. It models what
//! makes schedulers go wrong:
//! * actions take effect late: splits after 50 to 200 ms, leadership transfers after 100 to 300 ms, moves
//!   after the time that their bytes need;
//! * loads are averages over one and ten seconds, start from zero at a new leader, and are reported every
//!   half second, by each node at its own times;
//! * an overloaded node serves only a share of the demand, so that its ranges look cooler than they are,
//!   and get hotter when they are moved;
//! * keys are sampled from the demand;
//! * with a [`ClosedLoop`], entries and followers cost CPU, and nodes share a machine;
//! * with a [`Dashboard`], load comes in bursts, and a new leader scans its rows;
//! * nodes fail, restart and join.
//!
//! [`Demand`] describes the load, [`Simulation`] runs, and [`metrics::Metrics`] counts what the scheduler did.

mod closed_loop;
mod dashboard;
mod demand;
mod effects;
mod metrics;
mod plan;
mod simulation;
mod world;

pub use dashboard::Dashboard;
pub use demand::{ClosedLoop, Demand, Spot};
pub use simulation::Simulation;
pub use world::Setup;
