//! Repeated statements on a small table, whose totals the leaders keep. Each answer is recorded beside that of a scan at the
//! same timestamp, while writers and an operator change the rows and the declaration.
//!
//! | file | what |
//! |---|---|
//! | `table.rs` | the keys, the events and the two declarations |
//! | `writer.rs` | puts, deletes, deadlines, and transactions across ranges |
//! | `panels.rs` | the statements, and their two answers |
//! | `operator.rs` | undos, restores, changes of the declaration, and splits |
//! | `ending.rs` | after the faults, the steps of the operator must be followed by kept answers |

mod ending;
mod operator;
mod panels;
mod table;
mod writer;

use std::sync::atomic::{AtomicU64, Ordering};

use super::client::WorkloadClient;
use crate::target::Target;

pub(super) use ending::finish;
pub(super) use operator::keep_operating;
pub(super) use table::PREFIX;
pub use table::create_dashboard_table;

#[derive(Debug, Default)]
pub(super) struct Dashboard {
    /// Moves the sliding bound. A clock would do so too, but not at the pace of the clients.
    refreshes: AtomicU64,
}

impl Dashboard {
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        let cluster = client.target.native().cloned();
        match cluster.filter(|_| client.is_reader()) {
            Some(cluster) => {
                let number = self.refreshes.fetch_add(1, Ordering::Relaxed);
                let text = panels::statement(number, &mut client.rng);
                panels::compare(client, &cluster, &text).await;
            }
            None => writer::step(client).await,
        }
    }
}
