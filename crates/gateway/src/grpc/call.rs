//! What all methods have in common.

use crate::authorize::Authorized;
use crate::request::UsesData;
use isotherm_transport::Principal;
use tonic::{Request, Response, Status};

pub(super) type Reply<T> = Result<Response<T>, Status>;

/// Converts a message to a typed request, and checks that its sender may send it.
pub(super) fn authorize<M, T: UsesData>(
    request: Request<M>,
    convert: impl FnOnce(M) -> Result<T, Status>,
) -> Result<Authorized<T>, Status> {
    let sender = Principal::of(&request);
    Ok(Authorized::new(convert(request.into_inner())?, &sender)?)
}
