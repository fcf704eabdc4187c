//! What all methods have in common.

use crate::authorize::Authorized;
use crate::request::{Access, UsesData};
use isotherm_transport::Principal;
use isotherm_types::{Key, KeyRange};
use tonic::{Request, Response, Status};

pub(super) type Reply<T> = Result<Response<T>, Status>;

/// A message that cannot be converted. Its rights are checked first all the same, so that an attempt on the keys of
/// others is refused and audited as one.
pub(super) struct Malformed {
    pub uses: Vec<(Access, KeyRange)>,
    pub why: Status,
}

impl UsesData for Malformed {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.uses.clone()
    }
}

/// Converts a message to a typed request, and checks that its sender may send it.
pub(super) fn authorize<M, T: UsesData>(
    request: Request<M>,
    convert: impl FnOnce(M) -> Result<T, Malformed>,
) -> Result<Authorized<T>, Status> {
    let sender = Principal::of(&request);
    authorize_converted(convert(request.into_inner()), &sender)
}

/// The second half of [`authorize`].
pub(super) fn authorize_converted<T: UsesData>(
    converted: Result<T, Malformed>,
    sender: &Principal,
) -> Result<Authorized<T>, Status> {
    match converted {
        Ok(request) => Ok(Authorized::new(request, sender)?),
        Err(malformed) => Err(Authorized::new(malformed, sender)?.into_inner().why),
    }
}

/// A read between two bounds. Reversed ones count as all keys.
pub(super) fn read_between(start: &Key, end: &Key) -> (Access, KeyRange) {
    (Access::Read, KeyRange::new(start.clone(), end.clone()).unwrap_or_else(|_| KeyRange::all()))
}
