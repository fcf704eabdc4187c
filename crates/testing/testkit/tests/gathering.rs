//! The leaders of ranges and the meta leader move to the zone where the requests enter.

use crate::common::operated::{Operated, with_members};
use crate::common::{channel, client, eventually, ranges};
use isotherm_client::NodeId;
use isotherm_proto::v1::PutRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::ClusterOptions;
use isotherm_testkit::Member::{Meta, Node};
use std::time::Duration;

const ZONES: [&str; 3] = ["a", "b", "c"];
/// Also long enough for a second attempt to move the meta leader.
const WITHIN: Duration = Duration::from_secs(240);

#[tokio::test(flavor = "multi_thread")]
async fn all_leaders_move_to_the_zone_of_their_callers() {
    let mut options = ClusterOptions { nodes: 3, ranges: 1, ..with_members(3) };
    for (n, zone) in ZONES.into_iter().enumerate() {
        for member in [Node(n), Meta(n)] {
            let label = vec!["--label".into(), format!("zone={zone}").into()];
            options.member_args.insert(member, label);
        }
    }
    let operator = Operated::start_empty(options).await;
    // A machine that is busy with other tests must not impair a process.
    operator.ok("config set health.slow_above 1m");
    for key in 1..6 {
        operator.ok(&format!("range split {key}"));
    }
    let client = client(&operator.cluster);
    // The index of a member is its id minus one, so this is the member after the leader.
    let n = client.admin().status().await.unwrap().meta_leader.get() as usize % ZONES.len();
    let (node, member) = (NodeId(operator.id(Node(n))), NodeId(n as u64 + 1));

    let address = operator.cluster.process(Node(n)).spec().listen.to_string();
    let kv = KvClient::new(channel(address).await.unwrap());
    let write = |key: u32| {
        let mut kv = kv.clone();
        tokio::spawn(async move {
            loop {
                let put = PutRequest { key: key.to_string().into(), ..PutRequest::default() };
                // Only the load matters here.
                let _ = kv.put(put).await;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        })
    };
    let writers: Vec<_> = (0..6).map(write).collect();
    let why = format!("gathered on {node} in zone {:?}, because", ZONES[n]);
    eventually(WITHIN, async || {
        let health = client.admin().health().await.map_err(|error| error.to_string())?;
        let is_explained = health.leaders.as_ref().is_some_and(|text| text.starts_with(&why));
        if health.status.meta_leader != member || !is_explained {
            return Err(format!("{health:?}"));
        }
        let leaders: Vec<_> = ranges(&client).await.iter().map(|range| range.leader).collect();
        if leaders == [Some(node); 6] { Ok(()) } else { Err(format!("{leaders:?}")) }
    })
    .await;
    operator.until("status -o table", |output| output.out.contains(&format!("leaders: {why}")));
    operator.until("range explain r1", |output| output.out.contains("leaders are gathered on"));
    writers.iter().for_each(|writer| writer.abort());
}
