//! The service `isotherm.v1.Indexes`.

use super::kv_convert::key_range;
use super::refusal::{invalid, status};
use isotherm_client::{Client, Index, IndexState, RangeIndex};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::indexes_server::Indexes;
use tonic::{Request, Response, Status};

/// Administers indexes with the client inside of the node.
pub struct IndexGateway {
    client: Client,
}

impl IndexGateway {
    /// Largest request in bytes. A definition is far smaller.
    pub const REQUEST_BYTES_MAX: usize = 64 << 10;

    /// A gateway over `client`.
    pub fn new(client: Client) -> Self {
        Self { client }
    }
}

#[tonic::async_trait]
impl Indexes for IndexGateway {
    async fn create_index(
        &self,
        request: Request<pb::CreateIndexRequest>,
    ) -> Result<Response<pb::CreateIndexResponse>, Status> {
        let index = request.into_inner().index.ok_or_else(|| invalid("set `index`"))?;
        let pb::Index { name, start_key, end_key, figures, value, group_by } = index;
        let span = key_range(start_key, end_key)?;
        let index = Index { name, span, functions: figures.join(","), value, group_by };
        self.client.admin().create_index(&index).await.map_err(status)?;
        Ok(Response::new(pb::CreateIndexResponse {}))
    }

    async fn list_indexes(
        &self,
        _: Request<pb::ListIndexesRequest>,
    ) -> Result<Response<pb::ListIndexesResponse>, Status> {
        let admin = self.client.admin();
        let indexes = admin.indexes().await.map_err(status)?;
        let ranges = admin.index_ranges(&indexes).await.map_err(status)?;
        let indexes = indexes.into_iter().zip(ranges).map(index_status).collect();
        Ok(Response::new(pb::ListIndexesResponse { indexes }))
    }

    async fn drop_index(
        &self,
        request: Request<pb::DropIndexRequest>,
    ) -> Result<Response<pb::DropIndexResponse>, Status> {
        self.client.admin().drop_index(&request.into_inner().name).await.map_err(status)?;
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
