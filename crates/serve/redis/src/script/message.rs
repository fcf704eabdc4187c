//! What nodes send each other to run a script on the leader of its first key. Only nodes can send these messages,
//! so the rights in them are trusted. Variants and fields keep their order; a change is a new variant.

use super::sandbox::{COPY_BYTES_MAX, Call, ELEMENT_BYTES};
use crate::data::Database;
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_net::{Grant, Peer, Role};
use isotherm_transport::Principal;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;

/// Size of a forwarded script with its input and the rights of its sender. A larger one runs where it arrived.
const FORWARDED_BYTES_MAX: usize = 1024 * 1024;

pub(super) struct Messages;
isotherm_codec::records! {
    _RECORDS of Messages:
    Request = FORWARDED_BYTES_MAX + 1024, "a script, its input and the rights of its sender";
    Response = 3 * COPY_BYTES_MAX, "replies until they exceed the size of one, or an error with its place in the script";
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Request {
    /// Has the source and the prefix, so that the cache and the settings of the other node do not matter.
    Run { sender: Option<Sender>, number: u8, prefix: Bytes, call: Call },
    /// The same for scripts that are to run in this order, as far as they can share a commit.
    RunAll { sender: Option<Sender>, number: u8, prefix: Bytes, calls: Vec<Call> },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Response {
    /// The node has not run the script, and will not.
    Declined,
    Done(Reply),
    /// The replies of the first scripts, at least one. The others have not run, and will not.
    DoneAll(Vec<Reply>),
}

impl Request {
    /// For `calls`. `None` if it would be too large.
    pub(super) fn new(database: &Database, calls: &[Call]) -> Option<Self> {
        let (sender, number, prefix) =
            (Sender::of(&database.sender), database.number, database.prefix.clone());
        let bytes = calls.iter().map(Call::size_bytes).sum::<usize>()
            + prefix.len()
            + sender.as_ref().map_or(0, Sender::size_bytes);
        (bytes <= FORWARDED_BYTES_MAX).then(|| Self::RunAll {
            sender,
            number,
            prefix,
            calls: calls.to_vec(),
        })
    }
}

/// A known client, for its grants and the audit log.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Sender {
    #[serde(with = "RoleOnWire")]
    role: Role,
    name: String,
    /// Prefixes, and whether they may be written.
    grants: Option<Vec<(Vec<u8>, bool)>>,
    address: SocketAddr,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Role")]
enum RoleOnWire {
    Client,
    Admin,
    Node,
}

impl Sender {
    fn of(principal: &Principal) -> Option<Self> {
        let (peer, address) = principal.peer().zip(principal.address())?;
        let pair = |grant: &Grant| (grant.prefix.clone(), grant.may_write);
        let grants = principal.grants().map(|grants| grants.iter().map(pair).collect());
        Some(Self { role: peer.role, name: peer.name.to_string(), grants, address })
    }

    fn size_bytes(&self) -> usize {
        let grants = self.grants.iter().flatten().map(|(prefix, _)| ELEMENT_BYTES + prefix.len());
        self.name.len() + grants.sum::<usize>()
    }

    pub(super) fn into_principal(self) -> Principal {
        let grant = |(prefix, may_write): (Vec<u8>, bool)| Grant { prefix, may_write };
        let grants = self.grants.map(|grants| grants.into_iter().map(grant).collect());
        Principal::new(Peer { role: self.role, name: self.name.into(), grants }, self.address)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_codec::{decode, encode};

    fn request(grants: Option<Vec<Grant>>) -> (Peer, Vec<u8>) {
        let peer = Peer { role: Role::Client, name: "u".into(), grants: grants.map(Into::into) };
        let sender = Sender::of(&Principal::new(peer.clone(), "127.0.0.1:9".parse().unwrap()));
        let call = Call { source: "s".into(), keys: vec!["k".into()], ..Call::default() };
        (peer, encode(&Request::Run { sender, number: 2, prefix: "p".into(), call }))
    }

    fn reader() -> Option<Vec<Grant>> {
        Some(vec![Grant { prefix: b"g".to_vec(), may_write: false }])
    }

    #[test]
    fn a_forwarded_script_keeps_the_rights_of_its_sender() {
        for (peer, bytes) in [None, Some(Vec::new()), reader()].map(request) {
            let (Request::Run { sender, .. } | Request::RunAll { sender, .. }) =
                decode::<Request, Messages>(&bytes).unwrap();
            assert_eq!(sender.unwrap().into_principal().peer(), Some(&peer));
        }
    }

    #[test]
    fn script_messages_keep_their_bytes() {
        let expected = "01 00 01 00 0175 0101016700 007f00000109 02 0170 0173 01016b 00 00";
        assert_eq!(hex::encode(request(reader()).1), expected.replace(' ', ""));
        assert_eq!(encode(&Response::Declined), [1, 0]);
        assert_eq!(encode(&Response::Done(Reply::Integer(1))), [1, 1, 2, 2]);
        assert_eq!(encode(&Response::DoneAll(vec![Reply::Integer(1)])), [1, 2, 1, 2, 2]);
        let all = Request::RunAll {
            sender: None,
            number: 2,
            prefix: "p".into(),
            calls: vec![Call::default()],
        };
        assert_eq!(encode(&all), [1, 1, 0, 2, 1, b'p', 1, 0, 0, 0, 0]);
        let errors = [Reply::NotApplied, Reply::Unconfirmed].map(|error| error("e".into()));
        let encoded = errors.map(|error| hex::encode(encode(&Response::Done(error))));
        assert_eq!(encoded, ["01010c0165", "01010d0165"]);
    }
}
