//! Passes each request of a server to its service.

use crate::recipient::Recipient;
use futures::future::{BoxFuture, Either, ready};
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::server::NamedService;
use tonic::service::Routes;
use tower::Service;

type Call = BoxFuture<'static, Result<Response<Body>, Infallible>>;
type Handler = Arc<dyn Fn(Request<Body>) -> Call + Send + Sync>;

/// The services of a server. The busiest one can be called without the router, which allocates several times per call.
#[derive(Clone)]
pub struct Dispatch {
    routes: Routes,
    /// The name of that service, and its handler.
    direct: Option<(&'static str, Handler)>,
    /// Says which process this is.
    own: Option<Arc<dyn Fn() -> Recipient + Send + Sync>>,
}

impl Dispatch {
    /// Serves `direct`, which must always be ready as generated servers are, beside `routes`.
    pub fn new<S>(routes: Routes, direct: S) -> Self
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future = Call>,
        S: NamedService + Clone + Send + Sync + 'static,
    {
        let handler: Handler = Arc::new(move |request| direct.clone().call(request));
        Self { routes: routes.prepare(), direct: Some((S::NAME, handler)), own: None }
    }

    /// Refuses the requests that name another process than `own`.
    #[must_use]
    pub fn only_for(self, own: impl Fn() -> Recipient + Send + Sync + 'static) -> Self {
        Self { own: Some(Arc::new(own)), ..self }
    }
}

impl From<Routes> for Dispatch {
    fn from(routes: Routes) -> Self {
        Self { routes: routes.prepare(), direct: None, own: None }
    }
}

impl Service<Request<Body>> for Dispatch {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<Call, <Routes as Service<Request<Body>>>::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<Request<Body>>::poll_ready(&mut self.routes, cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if let Some(own) = &self.own
            && let Err(refusal) = Recipient::check(request.headers(), &**own)
        {
            return Either::Left(Box::pin(ready(Ok(refusal.into_http()))));
        }
        match &self.direct {
            Some((name, handler)) if service_of(request.uri().path()) == Some(*name) => {
                Either::Left(handler(request))
            }
            _ => Either::Right(self.routes.call(request)),
        }
    }
}

/// The service in a path such as `/isotherm.v1.Kv/Get`.
fn service_of(path: &str) -> Option<&str> {
    Some(path.strip_prefix('/')?.split_once('/')?.0)
}
