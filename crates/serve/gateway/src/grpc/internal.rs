//! The keys that the requests of routing clients use. A node checks them like typed requests, and executes them itself.

use super::call::read_between;
use crate::request::{Access, UsesData};
use isotherm_proto::internal::{self, range_request::Body, write_op::Kind};
use isotherm_types::KeyRange;

fn read_of(span: Option<&internal::KeyRange>) -> (Access, KeyRange) {
    span.map_or((Access::Read, KeyRange::all()), |span| read_between(&span.start, &span.end))
}

fn access_of(op: &internal::WriteOp) -> Access {
    match op.kind {
        Some(
            Kind::Get(_) | Kind::CheckAbsent(_) | Kind::CheckWrittenAt(_) | Kind::CheckValue(_),
        ) => Access::Read,
        // The node refuses it if it can write, when it decodes it.
        Some(Kind::ValueRead(_)) => Access::Read,
        _ => Access::Write,
    }
}

fn use_of(op: &internal::WriteOp) -> (Access, KeyRange) {
    (access_of(op), KeyRange::point(&op.key))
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
            Some(Body::ReadMany(read)) if !read.keys.is_empty() => {
                return read.keys.iter().map(|key| (Access::Read, KeyRange::point(key))).collect();
            }
            Some(Body::Scan(read)) => return vec![read_of(read.span.as_ref())],
            Some(Body::ReadChanges(read)) => return vec![read_of(read.span.as_ref())],
            Some(Body::AwaitChanges(wait)) => return vec![read_of(wait.span.as_ref())],
            Some(Body::ListWakes(list)) => return vec![read_of(list.span.as_ref())],
            // Its response can have keys.
            Some(Body::DeleteSpan(delete)) => {
                let read = read_of(delete.span.as_ref());
                return vec![(Access::Write, read.1.clone()), read];
            }
            Some(Body::Write(batch)) => &batch.ops[..],
            Some(Body::NumberedWrite(numbered)) => {
                numbered.batch.as_ref().map_or(&[][..], |batch| &batch.ops)
            }
            Some(Body::Transact(transact)) => {
                transact.batch.as_ref().map_or(&[][..], |batch| &batch.ops)
            }
            Some(Body::TransactPart(part)) => {
                let batches = part.transactions.iter().filter_map(|one| one.batch.as_ref());
                let uses = Vec::from_iter(batches.flat_map(|batch| &batch.ops).map(use_of));
                if !uses.is_empty() {
                    return uses;
                }
                &[]
            }
            // The node refuses these from every sender but another node.
            Some(Body::Step(_) | Body::StepPart(_) | Body::Reserve(_) | Body::Scripts(_)) => &[],
            Some(Body::ReadMany(_)) | None => &[],
        };
        match ops {
            [] => vec![(Access::Write, KeyRange::all())],
            ops => ops.iter().map(use_of).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_operation_needs_the_right_of_its_field() {
        let access = [Kind::ValueRead("op".into()), Kind::ValueWrite("op".into())]
            .map(|kind| access_of(&internal::WriteOp { key: "k".into(), kind: Some(kind) }));
        assert_eq!(access, [Access::Read, Access::Write]);
    }

    #[test]
    fn routed_transaction_uses_the_keys_of_its_guards_too() {
        let ops = [("a", Kind::CheckWrittenAt(1)), ("b", Kind::Add(internal::Add::default()))]
            .map(|(key, kind)| internal::WriteOp { key: key.into(), kind: Some(kind) });
        let batch = Some(internal::WriteBatch { ops: ops.into(), ..Default::default() });
        let one = internal::Transact { batch, skip_results: false };
        let uses = |body| internal::RangeRequest { body: Some(body), ..Default::default() }.uses();
        let expected =
            vec![(Access::Read, KeyRange::point(b"a")), (Access::Write, KeyRange::point(b"b"))];
        assert_eq!(uses(Body::Transact(one.clone())), expected);
        let part = internal::TransactPart { transactions: vec![one.clone(), one] };
        assert_eq!(uses(Body::TransactPart(part)), [expected.clone(), expected].concat());
    }
}
