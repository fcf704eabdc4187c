//! HTTP server for `/health`, `/ready`, `/can-stop`, `/metrics` and the console.

use crate::http_access::{HttpCaller, only_known, only_role, sign_out};
use crate::incoming::Incoming;
use crate::{MetricsHandle, build_info};
use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::{delete, get};
use futures::future::BoxFuture;
use isotherm_net::{Listener, Role};
use isotherm_types::metrics as names;
use std::io;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of connections. Health checks and scrapes need only a few.
const CONNECTIONS_MAX: usize = 256;

/// Maximum requests for `/can-stop` at a time. They need no credentials, and each is work for the meta service.
const STOP_CHECKS_MAX: usize = 4;

/// Health checks of a process.
pub trait Health: Send + Sync + 'static {
    /// Whether the process works. An error is the reason why it does not.
    fn alive(&self) -> Result<(), String>;
    /// Whether the process serves its clients. An error is the reason why it does not.
    fn ready(&self) -> Result<(), String>;
    /// Whether the cluster keeps all of its quorums if the process stops now. An error is the reason why it may not.
    /// If the question `reserves`, a yes counts the process as stopped for a while.
    fn can_stop(&self, reserves: bool) -> BoxFuture<'_, Result<(), String>>;
}

struct Shared {
    stop_checks: Semaphore,
    health: Arc<dyn Health>,
    metrics: MetricsHandle,
}

fn response(state: Result<(), String>) -> (StatusCode, String) {
    match state {
        Ok(()) => (StatusCode::OK, "ok\n".to_owned()),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}

async fn can_stop(State(shared): State<Arc<Shared>>, uri: Uri) -> (StatusCode, String) {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    let reserves = match parameters.find(|one| one.split('=').next() == Some("reserve")) {
        // A monitor that polls must not hold up the restarts of other processes.
        None | Some("reserve=false") => false,
        Some("reserve=true") => true,
        Some(_) => {
            return (StatusCode::BAD_REQUEST, "give reserve=true or reserve=false\n".to_owned());
        }
    };
    response(match shared.stop_checks.try_acquire() {
        Ok(_permit) => shared.health.can_stop(reserves).await,
        Err(_) => Err("too many checks are running: ask again".to_owned()),
    })
}

fn render(metrics: &MetricsHandle) -> String {
    // Renewed certificates have another expiry.
    if let Some(until) = isotherm_net::valid_until() {
        let since_1970 = until.duration_since(UNIX_EPOCH).unwrap_or_default();
        metrics::gauge!(names::CERTIFICATE_EXPIRY_SECONDS).set(since_1970.as_secs_f64());
    }
    metrics.render()
}

/// Serves HTTP requests until `stop` is cancelled. The routes of the console are `for_users` with any rights, or
/// `for_administrators` only. Boxed, so that the server is compiled only in this crate.
pub fn serve_http(
    listener: Listener,
    health: Arc<dyn Health>,
    metrics: MetricsHandle,
    console: (Router, Router),
    stop: CancellationToken,
) -> BoxFuture<'static, io::Result<()>> {
    Box::pin(serve(listener, health, metrics, console, stop))
}

async fn serve(
    listener: Listener,
    health: Arc<dyn Health>,
    metrics: MetricsHandle,
    (for_users, for_administrators): (Router, Router),
    stop: CancellationToken,
) -> io::Result<()> {
    let upkeep = metrics.clone();
    let until = stop.clone();
    isotherm_task::spawn(isotherm_task::until("upkeep of metrics", stop.clone(), async move {
        while until.run_until_cancelled(tokio::time::sleep(UPKEEP_INTERVAL)).await.is_some() {
            upkeep.upkeep();
        }
    }));
    let info = build_info();
    metrics::gauge!(names::BUILD_INFO, "version" => info.version).set(1.0);
    let shared = Arc::new(Shared { health, metrics, stop_checks: Semaphore::new(STOP_CHECKS_MAX) });
    let routes = Router::new()
        .route(
            "/health",
            get(|State(s): State<Arc<Shared>>| async move { response(s.health.alive()) }),
        )
        .route(
            "/ready",
            get(|State(s): State<Arc<Shared>>| async move { response(s.health.ready()) }),
        )
        .route("/can-stop", get(can_stop))
        // A page of another site can send `DELETE` only with a permission, which it never gets.
        .route("/sign-out", delete(sign_out))
        .route(
            "/metrics",
            get(|State(s): State<Arc<Shared>>| async move { render(&s.metrics) })
                .route_layer(from_fn(only_known)),
        )
        .with_state(shared)
        .merge(restrict(for_users, Role::Client))
        .merge(restrict(for_administrators, Role::Admin))
        .into_make_service_with_connect_info::<HttpCaller>();
    let server = axum::serve(Incoming::new(listener, CONNECTIONS_MAX), routes);
    match stop.run_until_cancelled(async move { server.await }).await {
        Some(served) => served,
        None => Ok(()),
    }
}

fn restrict(routes: Router, role: Role) -> Router {
    // axum panics at a layer without routes, and a simulated meta member has no console.
    if routes.has_routes() {
        routes.route_layer(from_fn_with_state(role, only_role))
    } else {
        routes
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::net::SocketAddr;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    struct Half;

    impl Health for Half {
        fn can_stop(&self, reserves: bool) -> BoxFuture<'_, Result<(), String>> {
            Box::pin(async move { if reserves { Err("reserving".to_owned()) } else { Ok(()) } })
        }

        fn alive(&self) -> Result<(), String> {
            Ok(())
        }
        fn ready(&self) -> Result<(), String> {
            Err("waiting for 2 of 3 nodes".to_owned())
        }
    }

    fn console() -> (Router, Router) {
        let page = |path| Router::new().route(path, get(|| async { "keys" }));
        (page("/query"), page("/console"))
    }

    async fn get_from(address: SocketAddr, path: &str) -> String {
        let mut socket = TcpStream::connect(address).await.unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        socket.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).await.unwrap();
        response
    }

    #[tokio::test]
    async fn health_readiness_and_metrics_are_served() {
        let listener = Listener::bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = listener.local_addr().unwrap();
        let metrics = MetricsHandle::install();
        isotherm_task::spawn(serve_http(
            listener,
            Arc::new(Half),
            metrics,
            console(),
            CancellationToken::new(),
        ));
        assert!(get_from(address, "/health").await.starts_with("HTTP/1.1 200"));
        let ready = get_from(address, "/ready").await;
        assert!(ready.starts_with("HTTP/1.1 503") && ready.contains("2 of 3"), "{ready}");
        let metrics = get_from(address, "/metrics").await;
        assert!(metrics.contains("process_resident_memory_bytes"), "{metrics}");
        assert!(get_from(address, "/nothing").await.starts_with("HTTP/1.1 404"));
        for (query, code) in [("", 200), ("?a=b&reserve=true", 503), ("?reserve", 400)] {
            let answer = get_from(address, &format!("/can-stop{query}")).await;
            assert!(answer.starts_with(&format!("HTTP/1.1 {code}")), "{query}: {answer}");
        }
        for path in ["/console", "/query"] {
            let console = get_from(address, path).await;
            assert!(console.starts_with("HTTP/1.1 403"), "`x` is no address: {console}");
        }
    }

    /// The maximum of connections is open and idle. A further connection is closed, until one of the others
    /// ends.
    #[tokio::test]
    async fn connections_beyond_the_limit_are_closed_until_one_ends() {
        let listener = Listener::bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = listener.local_addr().unwrap();
        let metrics = MetricsHandle::install();
        isotherm_task::spawn(serve_http(
            listener,
            Arc::new(Half),
            metrics,
            console(),
            CancellationToken::new(),
        ));
        let mut idle = Vec::new();
        for _ in 0..CONNECTIONS_MAX {
            let mut socket = TcpStream::connect(address).await.unwrap();
            // Once it has a response, the connection certainly counts.
            socket.write_all(b"GET /health HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
            let mut response = [0; 15];
            socket.read_exact(&mut response).await.unwrap();
            assert_eq!(&response, b"HTTP/1.1 200 OK");
            idle.push(socket);
        }
        let mut beyond = TcpStream::connect(address).await.unwrap();
        let closed = tokio::time::timeout(Duration::from_secs(10), beyond.read(&mut [0])).await;
        assert_eq!(closed.expect("the connection is closed immediately").unwrap_or(0), 0);
        drop(idle.pop());
        let deadline = std::time::Instant::now() + Duration::from_secs(10);
        // The server needs a moment to detect that the connection is closed.
        while !try_get(address).await {
            assert!(std::time::Instant::now() < deadline, "a new connection is accepted");
        }
    }

    async fn try_get(address: SocketAddr) -> bool {
        let mut socket = TcpStream::connect(address).await.unwrap();
        let sent = socket.write_all(b"GET /health HTTP/1.1\r\nhost: x\r\n\r\n").await;
        sent.is_ok() && socket.read_exact(&mut [0; 15]).await.is_ok()
    }
}
