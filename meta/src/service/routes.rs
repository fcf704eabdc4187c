//! The gRPC services of a member, except for the messages of its group.

use super::grpc::Service;
use super::membership::membership_service;
use super::range_recovery::RangeRecoveryRpc;
use crate::error::MetaError;
use isotherm_proto::DESCRIPTORS;
use isotherm_proto::internal::meta_service_server::MetaServiceServer;
use isotherm_proto::internal::range_recovery_service_server::RangeRecoveryServiceServer;
use isotherm_transport::{check_named_generation, health_service, process_service};
use isotherm_types::limits::MESSAGE_BYTES_MAX;
use tokio_util::sync::CancellationToken;
use tonic::Request;
use tonic::server::NamedService;
use tonic::service::interceptor::InterceptedService;
use tonic::service::{Routes, RoutesBuilder};

/// Services whose health the gRPC health service reports.
const SERVICES: &[&str] = &[<MetaServiceServer<Service> as NamedService>::NAME];

/// The RPCs, their health, and reflection. Watches of the health end with `stop`.
pub(crate) fn routes(
    service: Service,
    is_ready: impl Fn() -> bool + Send + Sync + 'static,
    stop: CancellationToken,
) -> Result<RoutesBuilder, MetaError> {
    let membership = membership_service(service.parts.clone());
    let recovery = RangeRecoveryServiceServer::new(RangeRecoveryRpc(service.parts.clone()))
        .max_decoding_message_size(MESSAGE_BYTES_MAX);
    let meta = service.parts.meta.clone();
    let service = MetaServiceServer::new(service)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let check = move |request: Request<()>| {
        check_named_generation(&request, meta.generation()).map(|()| request)
    };
    let service = InterceptedService::new(service, check.clone());
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1()
        .map_err(|e| MetaError::Server { what: "reflection", why: e.to_string() })?;
    let mut routes = Routes::builder();
    routes
        .add_service(service)
        .add_service(InterceptedService::new(membership, check.clone()))
        .add_service(health_service(SERVICES, is_ready, stop))
        .add_service(process_service())
        .add_service(InterceptedService::new(recovery, check))
        .add_service(reflection);
    Ok(routes)
}
