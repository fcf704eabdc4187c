//! The steps of an erasure, which an administrator's client requests from every node.

use super::convert::{invalid, status};
use super::ready::Ready;
use isotherm_proto::internal as pb;
use isotherm_rangestore::{ErasureOrder, ErasureWait, Sweeps};
use isotherm_types::limits::{BOUND_BYTES_MAX, OBSTACLE_BYTES_MAX, RANGES_MAX, cut_to};
use isotherm_types::{KeyRange, RangeId, Timestamp};
use tonic::Status;

pub(super) async fn step(
    ready: &Ready,
    request: pb::EraseRequest,
) -> Result<pb::EraseResponse, Status> {
    ready.check_cluster(request.cluster_id)?;
    let order = order_of(request).map_err(|why| status(invalid(why.to_owned())))?;
    let wait = match ready.store.erase(order).await {
        Ok(Sweeps { complete, unknown }) => {
            let [swept_ranges, unsure_ranges] = [complete, unknown]
                .map(|ranges| ranges.into_iter().take(RANGES_MAX).map(RangeId::get).collect());
            return Ok(pb::EraseResponse {
                done: true,
                swept_ranges,
                unsure_ranges,
                ..Default::default()
            });
        }
        Err(wait) => wait,
    };
    let mut obstacle = wait.to_string();
    cut_to(&mut obstacle, OBSTACLE_BYTES_MAX);
    let safe_point = match wait {
        ErasureWait::History(safe_point) => Some(safe_point.get()),
        _ => None,
    };
    Ok(pb::EraseResponse { done: false, obstacle, safe_point, ..Default::default() })
}

fn order_of(request: pb::EraseRequest) -> Result<ErasureOrder, &'static str> {
    let pb::EraseRequest { span, before, settled_at, .. } = request;
    let span = span
        .filter(|span| span.start.len().max(span.end.len()) <= BOUND_BYTES_MAX)
        .and_then(|span| KeyRange::try_from(span).ok())
        .ok_or(
            "an erasure needs a span that is not empty, and whose bounds are as short as keys",
        )?;
    if before == 0 || (1..before).contains(&settled_at) {
        return Err("an erasure needs a timestamp `before`, and `settled_at` must not be older");
    }
    let settled_at = (settled_at != 0).then_some(Timestamp(settled_at));
    Ok(ErasureOrder { span, before: Timestamp(before), settled_at })
}
