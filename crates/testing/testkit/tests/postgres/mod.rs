//! The PostgreSQL port, for what real drivers cannot be made to send and for what needs faults.

mod damage;
mod declarations;
pub mod fixture;
mod interruptions;
mod limits;
mod neighbours;
mod protocol;
mod rights;
mod snapshots;
pub mod wire;
mod writes;

use crate::common::client;
use crate::common::operated::Operated;
use fixture::{DECLARATIONS, FIRST, connect, fill, one_node};
use isotherm_testkit::ClusterOptions;

async fn declare_and_fill(operator: &Operated) {
    for line in DECLARATIONS {
        operator.eventually_ok(line);
    }
    fill(&client(&operator.cluster)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_keeps_to_the_protocol_and_its_limits() {
    let env = [("ISOTHERM_STREAM_IDLE".to_owned(), "4s".to_owned())].into();
    let operator = Operated::start_empty(ClusterOptions { env, ..one_node() }).await;
    let cluster = &operator.cluster;
    declare_and_fill(&operator).await;
    let wire = &mut connect(cluster, FIRST).await;
    protocol::statements_are_described_and_closed(wire).await;
    protocol::portals_go_on_until_their_transaction_ends(wire).await;
    protocol::error_skips_only_to_the_next_sync(wire).await;
    protocol::unnamed_statement_reads_the_rows_of_its_execute(&operator).await;
    let mut other = connect(cluster, FIRST).await;
    writes::only_sync_commits(wire, &mut other).await;
    writes::portal_writes_once(wire).await;
    writes::copy_ends_only_with_its_last_message(wire, other).await;
    wire.rows("DEALLOCATE ALL").await;
    limits::statements_and_portals_are_counted(wire).await;
    tokio::join!(
        limits::slow_cursor_outlasts_the_idle_limit(wire),
        declarations::only_a_new_declaration_outdates_statements(&operator),
    );
    limits::long_message_fails_alone(wire).await;
    declarations::error_for_a_prefix_leads_to_its_declaration(&operator).await;
    snapshots::idle_portal_gives_up_its_history(cluster).await;
}

async fn three_nodes() -> Operated {
    let options = ClusterOptions { ranges: 1, postgres: true, ..ClusterOptions::default() };
    let operator = Operated::start_empty(options).await;
    for key in ["bank/1", "bank/2", "wide/10000", "wide/19000"] {
        operator.eventually_ok(&format!("range split {key}"));
    }
    declare_and_fill(&operator).await;
    operator.ok("table create bank --key bank/{id} --column _value:bigint");
    operator
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_statement_ends_its_scans() {
    interruptions::scan_ends_with_its_statement(&three_nodes().await.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_answer_wholly_or_with_an_error() {
    let mut operator = three_nodes().await;
    snapshots::only_repeatable_read_hides_transfers(&operator.cluster).await;
    interruptions::cancel_needs_the_secret_at_any_node(&operator.cluster).await;
    interruptions::killed_node_never_shortens_a_result(&mut operator).await;
}
