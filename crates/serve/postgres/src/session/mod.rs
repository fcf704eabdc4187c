//! What a connection does after its login.
//!
//! | module | what |
//! |---|---|
//! | `halt` | why the work on a message stops early |
//! | `rows` | a result that is being sent, or waits for its client |
//! | `portals` | prepared statements and portals, within their limits |
//! | `state` | all that a session has |
//! | `block` | keeps the writes of a transaction, and ends it |
//! | `catalog` | runs statements about the catalog |
//! | `queries` | describes and starts statements that have rows |
//! | `copy_from` | receives the rows of `COPY FROM` |
//! | `writes` | runs statements that write |
//! | `execute` | executes a portal |
//! | `messages` | the simple and the extended protocol |

mod block;
mod catalog;
mod copy_from;
mod execute;
mod halt;
mod messages;
mod portals;
mod queries;
mod rows;
mod state;
mod writes;

pub(crate) use state::Session;
