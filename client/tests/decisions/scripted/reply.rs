//! Requests that nodes received, and the replies to them.

use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{self as pb, op_result, range_request, range_response, write_op};
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeEpoch, RangeId};
use tokio::sync::oneshot;

/// A request that a node received on its stream.
#[derive(Debug, Clone)]
pub struct Received {
    pub node: u64,
    pub range: u64,
    pub version: u64,
    pub body: range_request::Body,
}

impl Received {
    pub fn write(&self) -> &pb::WriteBatch {
        match &self.body {
            range_request::Body::Write(write) => write,
            other => panic!("{other:?} is not a write"),
        }
    }

    pub fn read(&self) -> &pb::ReadPoint {
        match &self.body {
            range_request::Body::Read(read) => read,
            other => panic!("{other:?} is not a read of one key"),
        }
    }

    pub fn scan(&self) -> &pb::ReadPage {
        match &self.body {
            range_request::Body::Scan(scan) => scan,
            other => panic!("{other:?} is not a scan"),
        }
    }
}

/// The scripted reaction to a request.
pub enum Reply {
    Body(range_response::Body),
    Error(pb::Error),
    /// The response that the test sends later, if it does. Other requests do not wait for it.
    Later(oneshot::Receiver<range_response::Body>),
    /// Several responses with the id of the request.
    Several(Vec<range_response::Body>),
    /// No response.
    Silence,
    /// Ends the stream.
    HangUp,
}

/// Returns the reply to the `n`-th request (from 0).
pub type Script = Box<dyn FnMut(usize, &Received) -> Reply + Send>;

/// Returns the messages for the `n`-th aggregate request (from 0), sent to the given node. Then the stream
/// ends.
pub type AggregateScript =
    Box<dyn FnMut(usize, u64, &pb::AggregateRequest) -> Vec<pb::AggregateResponse> + Send>;

/// A range on nodes 1 and 2.
pub fn range(id: u64, start: &str, end: &str, version: u64) -> pb::Descriptor {
    let span = KeyRange::new(start.to_owned(), end.to_owned()).unwrap();
    let mut descriptor = RangeDescriptor::first(RangeId(id), span, &[NodeId(1), NodeId(2)]);
    descriptor.epoch = RangeEpoch { version, conf_ver: 1 };
    (&descriptor).into()
}

pub fn error(code: Code) -> Reply {
    Reply::Error(pb::Error { code: code.into(), message: "scripted".into(), ..Default::default() })
}

/// A refusal that asks for a pause before the next attempt.
pub fn retry_after(code: Code, retry_after_ms: u64) -> Reply {
    Reply::Error(pb::Error { code: code.into(), retry_after_ms, ..Default::default() })
}

pub fn not_leader(leader_node: u64) -> Reply {
    Reply::Error(pb::Error { code: Code::NotLeader.into(), leader_node, ..Default::default() })
}

pub fn epoch_mismatch(descriptors: Vec<pb::Descriptor>) -> Reply {
    Reply::Error(pb::Error { code: Code::EpochMismatch.into(), descriptors, ..Default::default() })
}

/// The result of a write that was applied at `ts`.
pub fn done(received: &Received, ts: u64) -> Reply {
    let result = |op: &pb::WriteOp| {
        let kind = match &op.kind {
            Some(write_op::Kind::Put(_)) => op_result::Kind::Put(pb::Unit {}),
            Some(write_op::Kind::Incr(by)) => op_result::Kind::Value(*by),
            other => panic!("{other:?} is not scripted"),
        };
        pb::OpResult { kind: Some(kind), ts: None }
    };
    let results = received.write().ops.iter().map(result).collect();
    Reply::Body(range_response::Body::Write(pb::WriteBatchResult {
        ts,
        index: 0,
        results,
        is_contended: false,
    }))
}

pub fn found(value: &'static str, ts: u64) -> Reply {
    let value = value.as_bytes().into();
    point(pb::PointResult { found: true, value, ts, ..Default::default() })
}

pub fn point(result: pb::PointResult) -> Reply {
    Reply::Body(range_response::Body::Read(result))
}

/// A page with one row per key.
pub fn page(at: u64, start: &str, end: &str, keys: &[&str]) -> Reply {
    let span = KeyRange::new(start.to_owned(), end.to_owned()).unwrap();
    let row = |key: &&str| pb::Row {
        key: (*key).to_owned().into(),
        value: "v".into(),
        ts: 1,
        expires_at: None,
        kind: 0,
    };
    let rows = keys.iter().map(row).collect();
    let page = pb::PageResult { at, covered: Some((&span).into()), rows };
    Reply::Body(range_response::Body::Scan(page))
}

/// The error for a request to another cluster; `None` if `requested` is right or 0 (unknown).
pub(super) fn other_cluster(own: u64, requested: u64) -> Option<pb::Error> {
    let message = format!("this is c{own}, not c{requested}");
    let refusal = pb::Error { code: Code::Incompatible.into(), message, ..Default::default() };
    (requested != 0 && requested != own).then_some(refusal)
}
