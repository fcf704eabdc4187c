//! Which certificates may call which methods.
//!
//! Every request to a server of a cluster passes [`Guarded`], which looks its method up in one table. A method that is
//! not in the table is refused, so that a new one cannot be forgotten. Without certificates everything is allowed.

use crate::principal::Principal;
use futures::future::{Either, Ready, ready};
use isotherm_net::{AuditKind, Caller, Peer, Role, Unidentified};
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::header::AUTHORIZATION;
use tonic::codegen::http::{Request, Response};
use tower::Service;

/// The least role for each method of each service.
const RIGHTS: &[(&str, &[(&str, Role)])] = &[
    (
        "isotherm.v1.Kv",
        &[
            ("Get", Role::Client),
            ("GetMany", Role::Client),
            ("Put", Role::Client),
            ("Delete", Role::Client),
            ("CompareAndSet", Role::Client),
            ("Increment", Role::Client),
            ("Batch", Role::Client),
            ("Transact", Role::Client),
            ("TransactMany", Role::Client),
            ("TransactEach", Role::Client),
            ("Ttl", Role::Client),
            ("Expire", Role::Client),
            ("Persist", Role::Client),
            ("Scan", Role::Client),
            ("Aggregate", Role::Client),
            ("Query", Role::Client),
            ("Insert", Role::Client),
            ("Execute", Role::Client),
            ("Watch", Role::Client),
            ("WatchAggregate", Role::Client),
            ("WatchQuery", Role::Client),
            ("Timestamp", Role::Client),
            ("Hold", Role::Client),
            ("Release", Role::Client),
        ],
    ),
    (
        "isotherm.v1.Indexes",
        &[("CreateIndex", Role::Admin), ("ListIndexes", Role::Admin), ("DropIndex", Role::Admin)],
    ),
    (
        "isotherm.internal.v1.RangeService",
        &[
            ("Stream", Role::Client),
            ("Aggregate", Role::Client),
            ("OpenSession", Role::Client),
            ("Timestamp", Role::Client),
            ("EarlyTimestamp", Role::Client),
            ("ListRoutes", Role::Client),
            ("SplitRange", Role::Admin),
            ("TransferLeader", Role::Admin),
            ("OrderChecksum", Role::Admin),
            ("ReadChecksum", Role::Admin),
            ("ListReplicas", Role::Admin),
            ("CopyPiece", Role::Admin),
            ("Erase", Role::Admin),
        ],
    ),
    (
        "isotherm.internal.v1.MetaService",
        &[
            // What a client needs to find ranges, and to read at a timestamp.
            ("Members", Role::Client),
            ("GetRanges", Role::Client),
            ("ListNodes", Role::Client),
            ("HoldSnapshot", Role::Client),
            ("ReleaseSnapshot", Role::Client),
            ("GetHistory", Role::Client),
            ("GetWritableTables", Role::Client),
            ("GetSettings", Role::Admin),
            ("ChangeTables", Role::Admin),
            ("ChangeUser", Role::Admin),
            ("SetSetting", Role::Admin),
            ("Status", Role::Admin),
            ("MoveRange", Role::Admin),
            ("CanStop", Role::Admin),
            ("MergeRanges", Role::Admin),
            ("ListOperations", Role::Admin),
            ("CancelOperation", Role::Admin),
            ("ExplainRange", Role::Admin),
            ("Hot", Role::Admin),
            ("LoadHistory", Role::Admin),
            ("ActivityHistory", Role::Admin),
            ("Diagnose", Role::Admin),
            ("SetIntent", Role::Admin),
            ("UpgradeStatus", Role::Admin),
            ("FinalizeUpgrade", Role::Admin),
            ("RegisterNode", Role::Node),
            ("Heartbeat", Role::Node),
            ("ReportDamage", Role::Node),
            ("Timestamps", Role::Node),
            ("AllocateIds", Role::Node),
        ],
    ),
    (
        "isotherm.internal.v1.WitnessService",
        &[
            ("ReadWitness", Role::Admin),
            ("ReadMetaCopy", Role::Admin),
            ("ListDescriptors", Role::Admin),
            ("AdoptGeneration", Role::Admin),
            ("CompareGeneration", Role::Node),
        ],
    ),
    ("isotherm.internal.v1.ProcessService", &[("ReloadCertificates", Role::Admin)]),
    (
        "isotherm.internal.v1.ReplicaService",
        &[("AddLearner", Role::Node), ("ReplaceVoter", Role::Node), ("RemoveLearner", Role::Node)],
    ),
    (
        "isotherm.internal.v1.MergeService",
        &[
            ("Freeze", Role::Node),
            ("AwaitFrozen", Role::Node),
            ("Absorb", Role::Node),
            ("Fence", Role::Node),
            ("Thaw", Role::Node),
        ],
    ),
    (
        "isotherm.internal.v1.MembershipService",
        &[
            ("ListMembers", Role::Admin),
            ("OrderMembers", Role::Admin),
            ("TransferMetaLeader", Role::Admin),
            ("GetHealth", Role::Admin),
            ("PingMember", Role::Node),
            ("GetVote", Role::Node),
        ],
    ),
    (
        "isotherm.internal.v1.QueryService",
        &[("ListQueries", Role::Client), ("CancelQuery", Role::Client)],
    ),
    ("isotherm.internal.v1.KnownMembersService", &[("KnownMembers", Role::Client)]),
    (
        "isotherm.internal.v1.RangeRecoveryService",
        &[
            ("GetRecovery", Role::Admin),
            ("BeginRecovery", Role::Admin),
            ("ReplaceRanges", Role::Admin),
            ("FinishRecovery", Role::Admin),
            ("AcknowledgeLoss", Role::Admin),
        ],
    ),
    (
        "isotherm.internal.v1.SurvivorService",
        &[("ListCopies", Role::Admin), ("ListAttempts", Role::Admin), ("ForceRanges", Role::Admin)],
    ),
    ("isotherm.internal.v1.RaftService", &[("Link", Role::Node), ("Snapshot", Role::Node)]),
    ("isotherm.internal.v1.RedisService", &[("FindCursor", Role::Node), ("TallyKeys", Role::Node)]),
    ("isotherm.internal.v1.PostgresService", &[("Signal", Role::Node)]),
    ("grpc.health.v1.Health", &[("Check", Role::Client), ("Watch", Role::Client)]),
    ("grpc.reflection.v1.ServerReflection", &[("ServerReflectionInfo", Role::Client)]),
    ("grpc.reflection.v1alpha.ServerReflection", &[("ServerReflectionInfo", Role::Client)]),
];

/// The least role that may call the method with this path, such as `/isotherm.v1.Kv/Get`.
fn required(path: &str) -> Option<Role> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    let (_, methods) = RIGHTS.iter().find(|(name, _)| *name == service)?;
    let found = methods.iter().find(|(name, _)| *name == method);
    found.map(|(_, role)| *role)
}

/// Checks whether `peer` may call the method with this path. Returns the role that it needs, or why not.
fn check(Peer { role, name, grants }: &Peer, path: &str) -> Result<Role, String> {
    match required(path) {
        _ if grants.as_deref() == Some(&[]) => {
            Err(format!("the rights of {name} do not allow anything: see `isotherm grant`"))
        }
        Some(required) if *role >= required => Ok(required),
        Some(required) => Err(format!(
            "the rights of the {role} {name} do not suffice: this needs the role {required}"
        )),
        None => Err(format!("{path} is not a method of this cluster")),
    }
}

/// The error of a request that would be refused again.
fn refusal(path: &str, code: tonic::Code, why: String) -> Status {
    let status = WireError::new(Code::Condition, why).into_detailed_status();
    // Other gRPC libraries take all details for a `google.rpc.Status`, and fail on these.
    if !path.starts_with("/isotherm.internal.") {
        return Status::new(code, status.message());
    }
    let details = status.details().to_vec().into();
    Status::with_details(code, status.message(), details)
}

/// A server that checks the certificate or the token of each caller.
#[derive(Debug, Clone)]
pub(crate) struct Guarded<S> {
    inner: S,
}

impl<S> Guarded<S> {
    pub fn new(inner: S) -> Self {
        Self { inner }
    }
}

impl<S, B> Service<Request<B>> for Guarded<S>
where
    S: Service<Request<B>, Response = Response<Body>>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<S::Response, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        match identify(&request) {
            Ok(principal) => {
                // For services that also check which data is used.
                request.extensions_mut().insert(principal);
                Either::Left(self.inner.call(request))
            }
            Err(status) => Either::Right(ready(Ok(status.into_http()))),
        }
    }
}

/// The sender of a request, if it may call the method.
fn identify<B>(request: &Request<B>) -> Result<Principal, Status> {
    let authorization = request.headers().get(AUTHORIZATION);
    let authorization = authorization.and_then(|value| value.to_str().ok());
    let caller = request.extensions().get::<Caller>();
    let caller = caller.ok_or_else(|| Status::internal("the connection has no caller"))?;
    let path = request.uri().path();
    let report = |peer: Option<&Peer>, why: &str| {
        caller.audit(AuditKind::Refusal, peer, &[("path", path), ("why", why)]);
        if caller.should_log() {
            tracing::warn!(why, path, "request refused");
        }
    };
    let peer = caller.identify(authorization).map_err(|Unidentified { why, is_temporary }| {
        report(None, why);
        match is_temporary {
            true => Status::unavailable(why),
            false => refusal(path, tonic::Code::Unauthenticated, why.to_owned()),
        }
    })?;
    let Some(peer) = peer else { return Ok(Principal::default()) };
    let required = check(&peer, path).map_err(|why| {
        report(Some(&peer), &why);
        refusal(path, tonic::Code::PermissionDenied, why)
    })?;
    if required == Role::Admin {
        caller.audit(AuditKind::Admin, Some(&peer), &[("path", path)]);
    }
    Ok(Principal::new(peer, caller.address()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use prost_reflect::DescriptorPool;

    fn allowed(role: Role, path: &str) -> bool {
        check(&Peer { role, name: "x".into(), grants: None }, path).is_ok()
    }

    #[test]
    fn only_internal_methods_are_refused_with_internal_details() {
        let has_details =
            |path| !refusal(path, tonic::Code::Unauthenticated, "why".into()).details().is_empty();
        assert!(
            has_details("/isotherm.internal.v1.Meta/Status") && !has_details("/isotherm.v1.Kv/Get")
        );
    }

    /// Every method of the cluster needs a role, and refuses clients with a lower one.
    #[test]
    fn every_method_needs_a_role() {
        let services = DescriptorPool::decode(isotherm_proto::DESCRIPTORS).unwrap();
        let mut counts = [0; 3];
        for method in services.services().flat_map(|service| service.methods().collect::<Vec<_>>())
        {
            let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
            let role =
                required(&path).unwrap_or_else(|| panic!("{path} needs a role in the table"));
            counts[role as usize] += 1;
            for other in [Role::Client, Role::Admin, Role::Node] {
                assert_eq!(allowed(other, &path), other >= role, "{other}: {path}");
            }
        }
        assert!(counts.iter().all(|count| *count > 9), "{counts:?}");
        assert!(!allowed(Role::Node, "/isotherm.v1.Kv/Other") && !allowed(Role::Node, "nothing"));
    }
}
