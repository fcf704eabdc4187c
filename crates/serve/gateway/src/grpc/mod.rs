//! The front end for gRPC: admission and conversion.

mod admission;
mod body;
mod call;
mod deadline;
mod execute;
mod groups;
mod indexes;
mod insert;
mod internal;
mod kv;
mod kv_convert;
mod lists;
mod live;
mod query;
mod refusal;
mod routed;
#[cfg(test)]
mod size_tests;
mod sub_batches;
mod throttle;
mod transact;
mod transact_many;
mod watch;

pub use admission::AdmissionService;
pub use indexes::IndexGateway;
pub use kv::KvGateway;
pub use routed::CountedLists;

/// The sending half of a stream of gRPC responses.
pub type ResponseSender<T> = crate::responses::ResponseSender<T, tonic::Status>;
/// The receiving half, which tonic sends to the client.
pub type ResponseStream<T> = crate::responses::ResponseStream<T, tonic::Status>;
