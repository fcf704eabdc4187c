//! Bulk writes: marked, and in small requests while a node reports other clients.

use crate::scripted::{Reply, Scripted, done, range};
use isotherm_client::{BulkPace, Write};
use isotherm_proto::internal::range_response::Body;
use std::time::Duration;

#[tokio::test]
async fn bulk_requests_are_small_until_a_node_reports_no_other_clients() {
    for (is_contended, expected) in [(true, vec![2, 2, 2, 2]), (false, vec![2, 6])] {
        let cluster = Scripted::start(vec![range(1, "", "", 1)], move |_, received| {
            let mut reply = done(received, 2000);
            if let Reply::Body(Body::Write(result)) = &mut reply {
                result.is_contended = is_contended;
            }
            reply
        })
        .await;
        let writes = (0..8_u8).map(|n| Write::put(vec![n], vec![n; 75 << 10])).collect();
        let results = cluster.client.write_bulk(writes, &BulkPace::default()).await.unwrap();
        assert_eq!(results.len(), 8);
        let received = cluster.state.received();
        assert!(received.iter().all(|request| request.write().bulk));
        let sizes: Vec<usize> = received.iter().map(|request| request.write().ops.len()).collect();
        assert_eq!(sizes, expected);
        let keys = received.iter().flat_map(|request| &request.write().ops).map(|op| op.key[0]);
        assert!(keys.eq(0..8_u8));
    }
}

#[tokio::test]
async fn silence_of_the_nodes_does_not_end_the_contention() {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], |_, received| {
        let mut reply = done(received, 2000);
        if let Reply::Body(Body::Write(result)) = &mut reply {
            result.is_contended = received.write().ops[0].key == "beside others";
        }
        reply
    })
    .await;
    let pace = BulkPace::default();
    let write = async |key: &'static str| {
        cluster.client.write_bulk(vec![Write::put(key, "")], &pace).await.unwrap();
    };
    write("beside others").await;
    tokio::time::sleep(Duration::from_millis(1100)).await;
    assert!(pace.is_contended());
    write("alone").await;
    assert!(!pace.is_contended());
}
