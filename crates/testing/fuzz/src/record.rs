//! The properties of records of the codec.

use isotherm_codec::{Record, decode, encode};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Decodes `input` as a `T`. Panics if it is accepted, but its value changes when it is stored again.
pub fn check_record<Of, T: Record<Of> + Serialize + DeserializeOwned>(input: &[u8]) {
    let Ok(value) = decode::<T, Of>(input) else { return };
    let encoded = encode(&value);
    let again = decode::<T, Of>(&encoded).unwrap_or_else(|e| panic!("{}: {e}", T::NAME));
    assert_eq!(encode(&again), encoded, "{}", T::NAME);
}
