//! The calls that record one event: `record` of `docs/book/programming/recipes.md`.

use super::tables::{Tables, row};
use bytes::Bytes;
use isotherm_metering::{Event, Outcome};
use isotherm_proto::v1::check_operation::Expected;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::transact_operation::Kind;
use isotherm_proto::v1::{
    AddOperation, CheckOperation, CompareAndSetRequest, GetRequest, PutWrite, TransactOperation,
    TransactRequest,
};
use isotherm_transport::Channel;
use tonic::Status;

/// Safe to repeat after an error.
pub async fn record(
    mut node: KvClient<Channel>,
    tables: &Tables,
    event: &Event,
) -> Result<Outcome, Status> {
    let (key, counted) = (tables.event_key(event), row(event, true));
    let operations = [
        Kind::Add(AddOperation {
            key: tables.counter_key(event.customer),
            amount: event.units,
            max: Some(event.quota()),
            ..AddOperation::default()
        }),
        Kind::Check(CheckOperation { key: key.clone(), expected: Some(Expected::Absent(true)) }),
        Kind::Put(PutWrite { key: key.clone(), value: counted.clone(), ttl_ms: None }),
    ];
    // `skip_results` would be faster, but the recipe does not set it.
    let transaction = TransactRequest {
        operations: operations.map(|kind| TransactOperation { kind: Some(kind) }).into(),
        request_id: request_id(),
        ..TransactRequest::default()
    };
    if node.transact(transaction).await?.get_ref().committed {
        return Ok(Outcome::Counted);
    }
    // If both guards fail, the response can name either. So store the refusal, unless the id has an outcome.
    let refused = row(event, false);
    let refusal = CompareAndSetRequest {
        key: key.clone(),
        value: Some(refused.clone()),
        request_id: request_id(),
        ..CompareAndSetRequest::default()
    };
    node.compare_and_set(refusal).await?;
    Ok(match node.get(GetRequest { key, ..GetRequest::default() }).await?.into_inner().value {
        first if first == counted => Outcome::Counted,
        first if first == refused => Outcome::Refused,
        _ => Outcome::Lost,
    })
}

fn request_id() -> Bytes {
    Bytes::copy_from_slice(&rand::random::<u128>().to_le_bytes())
}
