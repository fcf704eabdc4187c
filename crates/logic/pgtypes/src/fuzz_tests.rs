//! Clients choose the bytes of parameters and zones, and writers those of stored values.

#![allow(clippy::unwrap_used)]

use crate::WireFormat::{Binary, Text};
use crate::tests::{encoded, recorded};
use crate::{Scalar, Type, Zone, decode, encode};
use isotherm_plan::value::Value;

#[test]
fn any_value_that_is_read_survives_both_formats() {
    let kinds = Vec::from_iter(Scalar::all().flat_map(|own| [Type::from(own), own.array()]));
    let valid = recorded().into_iter().filter(|case| case.3.is_some());
    let samples = valid.flat_map(|(oid, _, input, _, binary)| {
        let kind = kinds.iter().position(|own| own.oid() == oid).unwrap() as u8;
        [input.into_bytes(), hex::decode(binary).unwrap()].map(|bytes| [vec![kind], bytes].concat())
    });
    let zone = Zone::named("America/St_Johns").unwrap();
    isotherm_fuzz::fuzz("postgres_value", samples, |input| {
        let [kind, bytes @ ..] = input else { return };
        let kind = kinds[usize::from(*kind) % kinds.len()];
        if let Ok(named) = Zone::named(&String::from_utf8_lossy(bytes)) {
            assert_eq!(Zone::named(named.name()).unwrap().planned(), named.planned());
        }
        for format in [Text, Binary] {
            let mut out = Vec::new();
            match encode(kind, format, &Value::text(bytes).into(), &zone, &mut out) {
                Ok(()) => drop(decode(kind, format, &out, &zone).unwrap()),
                // A zero byte would end the message early.
                Err(error) => assert!(out.is_empty() && !error.message.contains('\0')),
            }
            let Ok(datum) = decode(kind, format, bytes, &zone) else { continue };
            for other in [Text, Binary] {
                let again = decode(kind, other, &encoded(kind, other, &datum, &zone), &zone);
                assert_eq!(again.as_ref(), Ok(&datum), "{kind} through {other:?}");
            }
        }
    });
}
