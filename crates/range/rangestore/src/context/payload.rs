//! Payloads of requests between stores.
//!
//! They are protobuf messages (`store.proto`), to which fields can be added while nodes of two releases call each other.
//! A store of release 5 sends records of the codec instead until its first heartbeat, so those are read as well. It reads
//! responses of either form. The first byte tells the two apart.
//!
//! Two other payloads are no messages. An order to campaign is a record with one number, which the meta service
//! sends as well. A report of log loss is empty or one byte, and a receiver treats unknown bytes as log loss.

use bytes::Bytes;
use isotherm_codec::{self as codec, Record};
use isotherm_proto::ConvertError;
use prost::Message;
use serde::de::DeserializeOwned;

/// Limit on a message before it is decoded: a short encoding of many empty items needs far more memory than it
/// has bytes. The largest, 1,000 orders to sleep, has 57,000 bytes (docs/sizes.md).
const MESSAGE_BYTES_MAX: usize = 128 << 10;

/// A payload that is read in both forms. Its fields are those of the record, which never change; new ones are
/// added to the message.
pub trait Payload: Sized {
    /// The form as a message.
    type Message: Message + Default;

    /// Converts to the message.
    fn to_message(&self) -> Self::Message;

    /// Converts a received message, and validates it.
    fn from_message(message: Self::Message) -> Result<Self, ConvertError>;
}

/// Encodes `payload` as a message.
pub fn encode_payload(payload: &impl Payload) -> Bytes {
    payload.to_message().encode_to_vec().into()
}

/// Decodes a payload of either form. An error is the reason of a refusal.
pub fn decode_payload<P, Of>(payload: &[u8]) -> Result<P, String>
where
    P: Payload + Record<Of> + DeserializeOwned,
{
    if codec::is_record(payload) {
        return codec::decode(payload).map_err(|e| e.to_string());
    }
    P::from_message(decode_message(payload)?).map_err(|e| e.to_string())
}

/// Decodes a message of limited size. An error is the reason of a refusal.
pub fn decode_message<M: Message + Default>(payload: &[u8]) -> Result<M, String> {
    if payload.len() > MESSAGE_BYTES_MAX {
        return Err(format!("{} bytes are more than any payload has", payload.len()));
    }
    M::decode(payload).map_err(|e| e.to_string())
}
