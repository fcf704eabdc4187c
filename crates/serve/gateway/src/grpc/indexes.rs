//! The service `isotherm.v1.Indexes`.

use super::call::{Malformed, Reply, authorize};
use super::kv_convert::key_range;
use super::refusal::invalid;
use crate::execute::Gateway;
use crate::request::{CreateIndex, DropIndex, ListIndexes};
use isotherm_client::{Index, IndexState, RangeIndex};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::indexes_server::Indexes;
use tonic::{Request, Response};

/// Administers indexes with the client inside of the node.
pub struct IndexGateway(pub Gateway);

impl IndexGateway {
    /// Largest request in bytes. A definition is far smaller.
    pub const REQUEST_BYTES_MAX: usize = 64 << 10;
}

#[tonic::async_trait]
impl Indexes for IndexGateway {
    async fn create_index(
        &self,
        r: Request<pb::CreateIndexRequest>,
    ) -> Reply<pb::CreateIndexResponse> {
        let request = authorize(r, |r| {
            let malformed = |why| Malformed { uses: Vec::new(), why };
            let index = r.index.ok_or_else(|| malformed(invalid("set `index`")))?;
            let pb::Index { name, start_key, end_key, figures, value, group_by } = index;
            let span = key_range(start_key, end_key).map_err(malformed)?;
            Ok(CreateIndex(Index { name, span, functions: figures.join(","), value, group_by }))
        })?;
        self.0.create_index(request).await?;
        Ok(Response::new(pb::CreateIndexResponse {}))
    }

    async fn list_indexes(
        &self,
        r: Request<pb::ListIndexesRequest>,
    ) -> Reply<pb::ListIndexesResponse> {
        let indexes = self.0.list_indexes(authorize(r, |_| Ok(ListIndexes))?).await?;
        let indexes = indexes.into_iter().map(index_status).collect();
        Ok(Response::new(pb::ListIndexesResponse { indexes }))
    }

    async fn drop_index(&self, r: Request<pb::DropIndexRequest>) -> Reply<pb::DropIndexResponse> {
        self.0.drop_index(authorize(r, |r| Ok(DropIndex(r.name)))?).await?;
        Ok(Response::new(pb::DropIndexResponse {}))
    }
}

fn index_status((index, ranges): (Index, Vec<RangeIndex>)) -> pb::IndexStatus {
    let Index { name, span, functions, value, group_by } = index;
    let (start_key, end_key) = (span.start().clone(), span.end().clone());
    let figures = functions.split(',').map(str::to_owned).collect();
    pb::IndexStatus {
        index: Some(pb::Index { name, start_key, end_key, figures, value, group_by }),
        state: RangeIndex::summary(&ranges),
        ranges: ranges.len() as u64,
        ranges_ready: ranges.iter().filter(|range| range.state == IndexState::Ready).count() as u64,
        rows: ranges.iter().map(|range| range.rows).sum(),
        bytes: ranges.iter().map(|range| range.bytes).sum(),
    }
}
