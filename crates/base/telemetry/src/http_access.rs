//! Who may use which pages. Most of the console shows keys of all users, so it is for administrators.

use crate::incoming::Incoming;
use axum::extract::connect_info::{ConnectInfo, Connected};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::serve::IncomingStream;
use isotherm_net::{AuditKind, Peer, Role, Unidentified};
use std::net::IpAddr;

/// Browsers ask their user for a name and a password then. The password is a token, and the name does not matter.
const ASK: (header::HeaderName, &str) = (header::WWW_AUTHENTICATE, "Basic realm=\"Isotherm\"");

/// For requests of scripts. A browser asks nothing then, so the page can say why its viewer is refused.
const TELL: (header::HeaderName, &str) = (header::WWW_AUTHENTICATE, "Bearer realm=\"Isotherm\"");

/// The name and the password `signed-out`, which no token equals.
const SIGNED_OUT: &str = "Basic c2lnbmVkLW91dDpzaWduZWQtb3V0";

/// The client of a connection.
#[derive(Debug, Clone)]
pub struct HttpCaller(isotherm_net::Caller);

impl Connected<IncomingStream<'_, Incoming>> for HttpCaller {
    fn connect_info(stream: IncomingStream<'_, Incoming>) -> Self {
        Self(stream.io().caller().clone())
    }
}

/// Whether a browser names the server by an address, and not by a name that another site could have pointed to this
/// machine (DNS rebinding). Such a site could read the console of everyone who can.
fn is_address(host: &str) -> bool {
    let without_port = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let name = without_port.trim_start_matches('[').trim_end_matches(']');
    name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
}

/// The sender of a request; `None` without certificates. The error is the response to a request that does not say who
/// sends it.
fn identify(HttpCaller(caller): &HttpCaller, request: &Request) -> Result<Option<Peer>, Response> {
    let authorization = request.headers().get(header::AUTHORIZATION);
    let sender = caller.identify(authorization.and_then(|value| value.to_str().ok()));
    if let Err(Unidentified { why, .. }) = sender {
        caller.audit(AuditKind::Refusal, None, &[("path", request.uri().path()), ("why", why)]);
    }
    let is_of_script = request.headers().get("sec-fetch-dest").is_some_and(|dest| dest == "empty");
    let challenge = if is_of_script { TELL } else { ASK };
    sender.map_err(|Unidentified { why, is_temporary }| match is_temporary {
        true => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response(),
        false => (StatusCode::UNAUTHORIZED, [challenge], format!("{why}\n")).into_response(),
    })
}

/// Makes a browser forget its token. A page cannot delete a password, but the browser replaces it with one that the page
/// offers and the server accepts. This route accepts only [`SIGNED_OUT`], and gives no rights.
pub async fn sign_out(headers: HeaderMap) -> Response {
    match headers.get(header::AUTHORIZATION) {
        Some(offered) if offered == SIGNED_OUT => StatusCode::NO_CONTENT.into_response(),
        _ => (StatusCode::UNAUTHORIZED, [ASK]).into_response(),
    }
}

/// Lets a request pass if its sender has a certificate or a token of this cluster.
pub async fn only_known(
    ConnectInfo(caller): ConnectInfo<HttpCaller>,
    request: Request,
    next: Next,
) -> Response {
    match identify(&caller, &request) {
        Ok(_) => next.run(request).await,
        Err(refusal) => refusal,
    }
}

/// Lets a request for the console pass if its sender has at least `role`, and attaches that sender with its address.
/// Without certificates everyone passes who reaches the port.
pub async fn only_role(
    State(role): State<Role>,
    ConnectInfo(caller): ConnectInfo<HttpCaller>,
    mut request: Request,
    next: Next,
) -> Response {
    let sender = match identify(&caller, &request) {
        Ok(sender) => sender,
        Err(refusal) => return refusal,
    };
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let refusal = match &sender {
        Some(peer) if peer.role >= role => None,
        Some(_) => {
            Some("this page of the console needs the certificate or the token of an administrator")
        }
        None => (!host.is_some_and(is_address))
            .then_some("without certificates, open the console by an IP address or as localhost"),
    };
    let path = ("path", request.uri().path());
    match (&sender, refusal) {
        (Some(peer), None) if peer.role >= Role::Admin => {
            caller.0.audit(AuditKind::Admin, Some(peer), &[path])
        }
        (Some(peer), Some(why)) => {
            caller.0.audit(AuditKind::Refusal, Some(peer), &[path, ("why", why)])
        }
        _ => {}
    }
    if let Some(peer) = sender {
        request.extensions_mut().insert((peer, caller.0.address()));
    }
    match refusal {
        None => next.run(request).await,
        Some(why) => (StatusCode::FORBIDDEN, format!("{why}\n")).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_of_machines_are_addresses() {
        for host in
            ["127.0.0.1:8410", "127.0.0.1", "localhost:8410", "[::1]:8410", "[::1]", "10.1.2.3:1"]
        {
            assert!(is_address(host), "{host}");
        }
        for host in
            ["evil.example:8410", "127.0.0.1.evil.example", "localhost.evil:80", "", ":8410"]
        {
            assert!(!is_address(host), "{host}");
        }
    }
}
