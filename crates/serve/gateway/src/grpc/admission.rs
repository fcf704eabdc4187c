//! Counts gRPC requests toward the memory budget, limits their time, and refuses them undecoded during overload.

use super::refusal::refused;
use super::throttle::{ConnectionThrottles, Ending};
use super::{body, deadline};
use crate::error::GatewayError;
use crate::memory::{CallMemory, RequestMemory};
use crate::metrics as names;
use bytes::BytesMut;
use futures::future::BoxFuture;
use isotherm_admission::AdmissionController;
use isotherm_client::{has_met_overload, is_deadline_exceeded, with_caller};
use isotherm_net::Caller;
use isotherm_proto::v1::Reason;
use isotherm_transport::Principal;
use isotherm_types::Origin;
use parking_lot::Mutex;
use std::convert::Infallible;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::server::NamedService;
use tonic::{Code, Status};

/// The methods that are never shed, because they need no leader of a range, and work in progress depends on them.
const NEVER_SHED: [&str; 3] = ["/Timestamp", "/Hold", "/Release"];
/// The methods that carry many transactions, rows or statements.
const WITH_MANY: [&str; 4] = ["/TransactMany", "/TransactEach", "/Insert", "/Execute"];

/// The shortest wait in the socket that counts as overload. A call with a short deadline can be shed after less.
const OVERLOAD_DELAY: Duration = Duration::from_millis(250);
/// Longest wait of a call for memory. It also waits for at most a quarter of its time.
const MEMORY_WAIT_MAX: Duration = Duration::from_secs(5);

/// The refusal of a call that is not decoded. Its headers are built once, because most calls get it during overload.
fn overloaded() -> http::Response<Body> {
    static HEADERS: LazyLock<http::HeaderMap> = LazyLock::new(|| {
        let why = "the cluster is overloaded, and did not begin this attempt: send less at a time";
        Status::from(GatewayError::busy(why)).into_http::<Body>().into_parts().0.headers
    });
    metrics::counter!(names::REQUESTS_REFUSED, "reason" => "overload").increment(1);
    let mut response = http::Response::new(Body::empty());
    response.headers_mut().clone_from(&HEADERS);
    response
}

/// How the call of this task has ended. Only an error has its status in the headers.
fn ending(response: &http::Response<Body>) -> Ending {
    let code = response.headers().get("grpc-status").map(|code| Code::from_bytes(code.as_bytes()));
    // Other errors are answers, even if an earlier attempt was refused.
    let temporary =
        [Code::ResourceExhausted, Code::DeadlineExceeded, Code::Unavailable, Code::Unknown];
    match code.is_some_and(|code| temporary.contains(&code)) {
        true if has_met_overload() => Ending::Overloaded,
        true if is_deadline_exceeded() => Ending::TimedOut,
        _ => Ending::Answered,
    }
}

fn is_exempt(request: &http::Request<Body>) -> bool {
    NEVER_SHED.iter().any(|method| request.uri().path().ends_with(method))
}

fn origin_of(request: &http::Request<Body>) -> Option<Origin> {
    let user = request.extensions().get::<Principal>()?.peer().map(|peer| peer.name.clone());
    Some(Origin::new(user, request.extensions().get::<Caller>()?.address()))
}

/// The request extension of a call with many transactions. The work of such a call takes more memory, and can outlast its response.
#[derive(Clone)]
pub(super) struct AdmittedCall {
    pub memory: Arc<Mutex<CallMemory>>,
    pub origin: Origin,
    pub deadline: Option<Instant>,
    /// The call itself tells the throttle how its transactions have ended, because no status shows that.
    pub throttle: Arc<ConnectionThrottles>,
}

impl AdmittedCall {
    pub fn take<M>(request: &mut tonic::Request<M>) -> Result<Self, Status> {
        let call = request.extensions_mut().remove();
        call.ok_or_else(|| refused(Reason::Internal, "the call was not admitted"))
    }

    /// Tells the throttle whether overload has made most of the call fail.
    pub fn note_end(&self, is_overloaded: bool) {
        let ending = if is_overloaded { Ending::Overloaded } else { Ending::Answered };
        self.throttle.note(self.origin.connection, ending, Instant::now());
    }
}

/// A service whose requests take memory from the budget as they arrive, also before they are complete.
#[derive(Clone)]
pub struct AdmissionService<S> {
    service: S,
    memory: RequestMemory,
    throttle: Arc<ConnectionThrottles>,
    controller: Arc<AdmissionController>,
}

impl<S> AdmissionService<S> {
    /// Wraps `service` so that its unary calls are subject to the budget. The calls that it sheds are reported to `controller`.
    pub fn new(service: S, memory: &RequestMemory, controller: Arc<AdmissionController>) -> Self {
        Self { service, memory: memory.clone(), throttle: Arc::default(), controller }
    }

    /// Whether to refuse a call without decoding it. The call may have waited in its socket for `delay`.
    fn sheds(
        &self,
        origin: &Origin,
        deadline: Option<Instant>,
        delay: Duration,
        now: Instant,
    ) -> bool {
        // A call is late if it may have spent a quarter of its time in the socket. Refusing it lets the node catch up.
        let is_late = deadline.is_some_and(|deadline| deadline < now + delay * 3);
        if is_late && delay >= OVERLOAD_DELAY {
            self.controller.note_late_call(origin);
        }
        let sheds = is_late || !self.throttle.allows(origin.connection, now);
        if sheds {
            self.controller.note_shed_call();
        }
        sheds
    }
}

impl<S: NamedService> NamedService for AdmissionService<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<http::Request<Body>> for AdmissionService<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let (origin, now) = (origin_of(&request).unwrap_or_default(), Instant::now());
        let caller = request.extensions().get::<Caller>();
        let delay = caller.map(|caller| caller.inflow().note_call()).unwrap_or_default();
        let deadline = deadline::of(&request).map(|deadline| deadline - delay);
        if !is_exempt(&request) && self.sheds(&origin, deadline, delay, now) {
            return Box::pin(async { Ok(overloaded()) });
        }
        let (held, mut this) = (self.memory.try_call(&origin), self.clone());
        let time = deadline.map_or(MEMORY_WAIT_MAX, |at| at.saturating_duration_since(now) / 4);
        let time = time.min(MEMORY_WAIT_MAX);
        Box::pin(async move {
            let mut request = request;
            let held = match admit(&this.memory, &mut request, &origin, held, time).await {
                Ok(held) => this.memory.begin(held),
                Err(refusal) => return Ok(refusal.into_http()),
            };
            let connection = origin.connection;
            let has_many = WITH_MANY.iter().any(|method| request.uri().path().ends_with(method));
            if has_many {
                request.extensions_mut().insert(AdmittedCall {
                    memory: held.clone(),
                    origin: origin.clone(),
                    deadline,
                    throttle: this.throttle.clone(),
                });
            }
            let throttle = (!has_many && !is_exempt(&request)).then_some(this.throttle);
            let response = this.service.call(request);
            with_caller(origin, deadline, async move {
                let response = response.await?;
                drop(held);
                if let Some(throttle) = throttle {
                    throttle.note(connection, ending(&response), Instant::now());
                }
                Ok::<_, Infallible>(response)
            })
            .await
        })
    }
}

/// Receives the body of `request`, and returns the memory reserved for the call and its body. `held` is the memory of the call,
/// if it was reserved without a wait. Each of the two reservations waits for at most `time`.
async fn admit(
    memory: &RequestMemory,
    request: &mut http::Request<Body>,
    origin: &Origin,
    held: Option<CallMemory>,
    time: Duration,
) -> Result<CallMemory, Status> {
    let mut read = BytesMut::new();
    let mut held = match held {
        Some(held) => held,
        None => tokio::select! {
            biased;
            refusal = body::read_ahead(memory, request.body_mut(), &mut read) => return Err(refusal),
            held = Box::pin(memory.wait_for_call(origin, time)) => held?,
        },
    };
    body::receive(memory, request, read, &mut held, time).await?;
    Ok(held)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use bytes::Bytes;
    use futures::FutureExt;
    use http_body::{Body as _, Frame};
    use std::future::poll_fn;
    use std::pin::Pin;

    /// A body of these pieces, which then ends (`.1`) or stays open.
    struct Pieces(std::vec::IntoIter<Bytes>, bool);

    impl http_body::Body for Pieces {
        type Data = Bytes;
        type Error = Status;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
            match self.0.next() {
                Some(piece) => Poll::Ready(Some(Ok(Frame::data(piece)))),
                None if self.1 => Poll::Ready(None),
                None => Poll::Pending,
            }
        }
    }

    /// Reads a request completely, and responds with OK or with the error of the body.
    #[derive(Clone)]
    struct Taker;

    impl Service<http::Request<Body>> for Taker {
        type Response = http::Response<Body>;
        type Error = Infallible;
        type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, request: http::Request<Body>) -> Self::Future {
            Box::pin(async move {
                let mut body = request.into_body();
                loop {
                    match poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
                        Some(Ok(_)) => {}
                        Some(Err(status)) => return Ok(status.into_http()),
                        None => return Ok(http::Response::new(Body::empty())),
                    }
                }
            })
        }
    }

    /// A call with a message of `mib` MiB.
    fn request(mib: usize, ends: bool) -> http::Request<Body> {
        let prefix = [&[0_u8][..], &((mib as u32) << 20).to_be_bytes()[..]].concat();
        let mut pieces = vec![Bytes::from(prefix)];
        pieces.resize(1 + mib, Bytes::from(vec![0; 1 << 20]));
        http::Request::new(Body::new(Pieces(pieces.into_iter(), ends)))
    }

    fn code(response: Option<Result<http::Response<Body>, Infallible>>) -> Code {
        let response = response.unwrap().unwrap();
        Status::from_header_map(response.headers()).map_or(Code::Ok, |status| status.code())
    }

    #[test]
    fn shed_calls_are_counted_and_only_a_late_one_is_an_overload_of_this_node() {
        let (controller, origin, now) =
            (AdmissionController::new(0), Origin::default(), Instant::now());
        let service =
            AdmissionService::new(Taker, &RequestMemory::new(20 << 20), controller.clone());
        let call = |delay_ms| {
            let delay = Duration::from_millis(delay_ms);
            let deadline = now + Duration::from_secs(2) - delay;
            let is_shed = service.sheds(&origin, Some(deadline), delay, now);
            (is_shed, controller.take_shed_calls(), controller.take_report().kinds.total())
        };
        assert_eq!([100, 600].map(call), [(false, 0, 0), (true, 1, 1)]);
        service.throttle.note(origin.connection, Ending::Overloaded, now);
        assert_eq!([0, 0].map(call), [(false, 0, 0), (true, 1, 0)]);
    }

    #[tokio::test]
    async fn incomplete_requests_count_toward_the_memory_budget() {
        let memory = RequestMemory::new(20 << 20);
        let mut service = AdmissionService::new(Taker, &memory, AdmissionController::new(0));
        // Large calls have 7.5 MiB: three of these fit, one overdraws the budget, and two wait for that.
        let mut arriving: Vec<_> = (0..6).map(|_| service.call(request(2, false))).collect();
        assert!(arriving.iter_mut().all(|call| call.now_or_never().is_none()));
        let refused = service.call(request(2, true)).now_or_never();
        assert_eq!(code(refused), Code::ResourceExhausted);
        assert_eq!(code(service.call(request(0, true)).now_or_never()), Code::Ok, "a small one");
        assert!(memory.stream().try_take(8 << 20).is_some(), "streams have the other half");
        arriving.truncate(1);
        assert_eq!(code(service.call(request(16, true)).now_or_never()), Code::Ok);
        drop(arriving);
        assert_eq!(memory.used(), 0);
    }

    #[tokio::test]
    async fn stalled_upload_loses_the_overdraft_only_to_a_call_that_waits() {
        let memory = RequestMemory::new(32 << 20);
        let mut service = AdmissionService::new(Taker, &memory, AdmissionController::new(0));
        let mut stalled = service.call(request(13, false));
        assert!(tokio::time::timeout(Duration::from_secs(6), &mut stalled).await.is_err());
        let (next, stalled) = tokio::join!(service.call(request(13, true)), stalled);
        assert_eq!([Some(next), Some(stalled)].map(code), [Code::Ok, Code::ResourceExhausted]);
    }

    #[tokio::test]
    async fn calls_beyond_the_memory_wait_for_a_part_of_their_time() {
        let memory = RequestMemory::new(32 << 20);
        let mut service = AdmissionService::new(Taker, &memory, AdmissionController::new(0));
        let patient: Vec<_> = (0..2048).map(|_| service.call(request(0, true))).collect();
        let mut hasty = request(0, true);
        hasty.headers_mut().insert("grpc-timeout", "40m".parse().unwrap());
        assert_eq!(code(Some(service.call(hasty).await)), Code::ResourceExhausted);
        // Those that have to wait are polled first.
        let responses = futures::future::join_all(patient.into_iter().rev()).await;
        assert!(responses.into_iter().all(|response| code(Some(response)) == Code::Ok));
        assert_eq!(memory.used(), 0);
    }

    #[tokio::test]
    async fn bodies_of_waiting_calls_count_toward_the_memory_budget() {
        let memory = RequestMemory::new(32 << 20);
        let mut service = AdmissionService::new(Taker, &memory, AdmissionController::new(0));
        let origins = (0..2000).map(|connection| Origin { user: None, connection });
        let full = Vec::from_iter(origins.filter_map(|origin| memory.try_call(&origin)));
        let too_large = service.call(request(5, true)).now_or_never();
        assert_eq!(code(too_large), Code::ResourceExhausted, "also if no other call waits");
        let mut waiting = service.call(request(3, true));
        assert!((&mut waiting).now_or_never().is_none());
        assert!(memory.used() > 18 << 20);
        assert_eq!(code(service.call(request(3, true)).now_or_never()), Code::ResourceExhausted);
        drop(full);
        assert_eq!(code(Some(waiting.await)), Code::Ok);
        assert_eq!(memory.used(), 0);
    }
}
