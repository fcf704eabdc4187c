//! Damaged messages whose content is converted.

use crate::{internal, v1};
use isotherm_fuzz::fuzz;
use isotherm_types::request::Write;
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeId};
use prost::Message;

#[test]
fn damaged_message_is_refused_or_converted_to_the_same_value_again() {
    let nodes = [NodeId(1), NodeId(2), NodeId(3)];
    let descriptor = RangeDescriptor::first(RangeId(1), KeyRange::prefix(b"k"), &nodes);
    let expected = Some("old".into());
    let cas = Write::Cas { key: "k".into(), expected, value: "new".into() };
    let increment = v1::IncrementWrite { key: "k".into(), amount: -3, ttl_ms: None };
    let kind = Some(v1::batch_write::Kind::Increment(increment));
    let samples = [
        internal::Descriptor::from(&descriptor).encode_to_vec(),
        internal::WriteOp::from(&cas).encode_to_vec(),
        internal::WriteOp::from(&Write::put("k", "v")).encode_to_vec(),
        v1::BatchWrite { kind }.encode_to_vec(),
    ];
    fuzz("message", samples, |input| {
        let descriptor = internal::Descriptor::decode(input).ok().map(RangeDescriptor::try_from);
        if let Some(Ok(descriptor)) = descriptor {
            let again = internal::Descriptor::from(&descriptor).encode_to_vec();
            let again = internal::Descriptor::decode(&again[..]).expect("just encoded");
            assert_eq!(RangeDescriptor::try_from(again), Ok(descriptor));
        }
        if let Some(Ok(write)) = v1::BatchWrite::decode(input).ok().map(Write::try_from) {
            let sent = internal::WriteOp::from(&write);
            assert_eq!(sent.key, write.key());
            assert_eq!(internal::WriteOp::decode(&sent.encode_to_vec()[..]), Ok(sent));
        }
    });
}
