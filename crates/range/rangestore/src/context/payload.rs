//! Payloads of requests between stores.
//!
//! From [`ClusterVersion::STORE_MESSAGES`] on they are protobuf messages (`store.proto`), to which fields can be
//! added while nodes of two software versions call each other. Before, they are records of the codec, the only
//! form that older software reads. The first byte tells the two apart, and a node responds in the form of the
//! request.
//!
//! Requests that are newer than this are messages only. Two other payloads have only one form, too. An order to campaign is a record with one number, which the meta service
//! sends as well. A report of log loss is empty or one byte, and a receiver treats unknown bytes as log loss.

use bytes::Bytes;
use isotherm_codec::{self as codec, Record};
use isotherm_proto::ConvertError;
use isotherm_types::ClusterVersion;
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Limit on a message before it is decoded: a short encoding of many empty items needs far more memory than it
/// has bytes. The largest, 1,000 orders to sleep, has 57,000 bytes (docs/sizes.md).
const MESSAGE_BYTES_MAX: usize = 128 << 10;

/// How a payload is encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PayloadForm {
    /// A record of the codec.
    Record,
    /// A protobuf message.
    Message,
}

/// A payload that is sent in both forms. Its fields are those of the record, which never change; new ones are
/// added to the message.
pub trait Payload: Sized {
    /// The form as a message.
    type Message: Message + Default;

    /// Converts to the message.
    fn to_message(&self) -> Self::Message;

    /// Converts a received message, and validates it.
    fn from_message(message: Self::Message) -> Result<Self, ConvertError>;
}

impl PayloadForm {
    /// The newest form that every node of a cluster at `version` reads.
    pub fn at(version: ClusterVersion) -> Self {
        match version >= ClusterVersion::STORE_MESSAGES {
            true => Self::Message,
            false => Self::Record,
        }
    }

    /// The form of a received payload.
    pub fn of(payload: &[u8]) -> Self {
        if codec::is_record(payload) { Self::Record } else { Self::Message }
    }

    /// Encodes `payload` in this form.
    pub fn encode<Of, P: Payload + Record<Of> + Serialize>(self, payload: &P) -> Bytes {
        match self {
            Self::Record => codec::encode(payload).into(),
            Self::Message => payload.to_message().encode_to_vec().into(),
        }
    }
}

/// Decodes a payload of either form. An error is the reason of a refusal.
pub fn decode_payload<P, Of>(payload: &[u8]) -> Result<P, String>
where
    P: Payload + Record<Of> + DeserializeOwned,
{
    match PayloadForm::of(payload) {
        PayloadForm::Record => codec::decode(payload).map_err(|e| e.to_string()),
        PayloadForm::Message => {
            P::from_message(decode_message(payload)?).map_err(|e| e.to_string())
        }
    }
}

/// Decodes a message of limited size. An error is the reason of a refusal.
pub fn decode_message<M: Message + Default>(payload: &[u8]) -> Result<M, String> {
    if payload.len() > MESSAGE_BYTES_MAX {
        return Err(format!("{} bytes are more than any payload has", payload.len()));
    }
    M::decode(payload).map_err(|e| e.to_string())
}
