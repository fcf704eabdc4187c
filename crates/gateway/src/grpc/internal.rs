//! The keys that the requests of routing clients use. A node checks them like typed requests, and executes them itself.

use super::call::read_between;
use crate::request::{Access, UsesData};
use isotherm_proto::internal::{self, range_request::Body};
use isotherm_types::KeyRange;

fn read_of(span: Option<&internal::KeyRange>) -> (Access, KeyRange) {
    span.map_or((Access::Read, KeyRange::all()), |span| read_between(&span.start, &span.end))
}

impl UsesData for internal::AggregateRequest {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.parts.iter().map(|part| read_of(part.span.as_ref())).collect()
    }
}

impl UsesData for internal::RangeRequest {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        let ops = match &self.body {
            Some(Body::Read(read)) => return vec![(Access::Read, KeyRange::point(&read.key))],
            Some(Body::Scan(read)) => return vec![read_of(read.span.as_ref())],
            Some(Body::Write(batch)) => &batch.ops[..],
            Some(Body::NumberedWrite(numbered)) => {
                numbered.batch.as_ref().map_or(&[][..], |batch| &batch.ops)
            }
            None => &[],
        };
        match ops {
            [] => vec![(Access::Write, KeyRange::all())],
            ops => ops.iter().map(|op| (Access::Write, KeyRange::point(&op.key))).collect(),
        }
    }
}
