//! Logs one client in, and gives its messages to its session.

use crate::backends::Backends;
use crate::frames::{Opening, violation};
use crate::host::{Host, Proof, Signal};
use crate::login::{self, Login};
use crate::session::Session;
use crate::socket::{End, Socket};
use isotherm_gateway::Gateway;
use isotherm_pgtypes::SqlState;
use isotherm_types::metrics as names;
use pgwire::messages::PgWireFrontendMessage;
use pgwire::messages::startup::{BackendKeyData, SecretKey};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// A client may ask for GSSAPI and for TLS before its startup packet.
const OPENINGS_MAX: usize = 3;

/// What all connections of a node use.
pub(super) struct Shared {
    pub gateway: Gateway,
    pub host: Arc<dyn Host>,
    pub backends: Arc<Backends>,
}

/// Serves a client until its connection ends. A statement can be dropped at any point: as with PostgreSQL, a client
/// that loses its connection does not know whether its last commit has happened.
pub(super) async fn serve(mut socket: Socket, shared: Arc<Shared>, stop: CancellationToken) {
    let end = tokio::select! {
        biased;
        () = stop.cancelled() => End::Stopped,
        ended = run(&mut socket, &shared) => ended.err().unwrap_or(End::Closed),
    };
    if let Some(reason) = end.reason() {
        metrics::counter!(names::POSTGRES_DISCONNECTS, "reason" => reason).increment(1);
        tracing::debug!(client = %socket.client().caller().address(), ?end, "PostgreSQL connection closed");
    }
    socket.close(end).await;
}

async fn run(socket: &mut Socket, shared: &Shared) -> Result<(), End> {
    let login =
        timeout(LOGIN_TIMEOUT, open(socket, shared)).await.map_err(|_| End::Incomplete)??;
    let registration =
        shared.backends.register(&login.user, &login.database).ok_or_else(login::too_many)?;
    let key = BackendKeyData::new(registration.pid(), SecretKey::I32(registration.secret));
    let terminate = registration.terminate.clone();
    let mut session =
        Session::new(shared.gateway.clone(), login, registration).map_err(End::Fatal)?;
    socket.send(&key);
    session.ready(socket);
    tokio::select! {
        biased;
        () = terminate.cancelled() => Err(End::Terminated),
        ended = converse(socket, &mut session) => ended,
    }
}

async fn open(socket: &mut Socket, shared: &Shared) -> Result<Login, End> {
    for _ in 0..OPENINGS_MAX {
        match socket.receive_opening().await? {
            // With certificates, the handshake is over before a connection gets here.
            Opening::Encryption => socket.send_raw(b"N"),
            Opening::Cancel { pid, secret } => {
                let signal = Signal { pid, proof: Proof::Secret(secret), terminates: false };
                if !shared.backends.send(signal).await {
                    login::report(
                        socket.client().caller(),
                        None,
                        "the cancel request has reached no session",
                    );
                }
                // There is no reply, so that the client cannot tell whether a guess was right.
                return Err(End::Closed);
            }
            Opening::Startup(startup) => {
                shared.host.started().await.map_err(|why| {
                    let why = format!("{why}: use another node, or connect again later");
                    End::Fatal(SqlState::CANNOT_CONNECT_NOW.error(why))
                })?;
                return Login::accept(socket, startup).await;
            }
        }
    }
    Err(End::Fatal(violation("expected a startup packet")))
}

async fn converse(socket: &mut Socket, session: &mut Session) -> Result<(), End> {
    loop {
        match session.receive(socket).await? {
            Ok(PgWireFrontendMessage::Terminate(_)) => return Ok(()),
            // Boxed, or every idle connection would have the size of a running statement.
            message => Box::pin(session.handle(message, socket)).await?,
        }
    }
}
