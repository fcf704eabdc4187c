//! Who the client is, and which keys its database stands for.
//!
//! Rights are looked up once. The `Caller` remembers them, and the socket ends the connection if they change.

use crate::frames::Startup;
use crate::socket::{End, Socket};
use isotherm_net::{AuditKind, Caller, Peer, Unidentified};
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_transport::Principal;
use isotherm_types::Key;
use isotherm_types::limits::POSTGRES_NAME_BYTES_MAX;
use pgwire::messages::ProtocolVersion;
use pgwire::messages::startup::{Authentication, NegotiateProtocolVersion};
use std::collections::BTreeMap;

const SEPARATORS: [char; 2] = ['/', ':'];
/// Parameters that begin with this ask for extensions of the protocol.
const EXTENSION: &str = "_pq_.";

/// A client that has logged in.
pub(crate) struct Login {
    pub sender: Principal,
    pub user: String,
    pub database: String,
    /// Precedes the prefix of each table.
    pub namespace: Key,
    /// The other parameters of the startup packet.
    pub parameters: BTreeMap<String, String>,
}

impl Login {
    /// Answers `startup`, up to `AuthenticationOk`. The caller limits the time.
    pub async fn accept(socket: &mut Socket, startup: Startup) -> Result<Self, End> {
        if socket.client().is_surplus() {
            return Err(too_many());
        }
        let (extensions, mut parameters): (BTreeMap<_, _>, _) =
            startup.parameters.into_iter().partition(|(name, _)| name.starts_with(EXTENSION));
        if startup.minor > 0 || !extensions.is_empty() {
            // Despite the name of the field, clients expect the major version in it, too.
            let version = ProtocolVersion::PROTOCOL3_0.into();
            socket.send(&NegotiateProtocolVersion::new(version, extensions.into_keys().collect()));
        }
        let mut named = |name| parameters.remove(name).filter(|value| !value.is_empty());
        let user = named("user").filter(|user| user.len() <= POSTGRES_NAME_BYTES_MAX).ok_or_else(
            || {
                let why =
                    format!("connect with a user name of 1 to {POSTGRES_NAME_BYTES_MAX} bytes");
                End::Fatal(SqlState::INVALID_AUTHORIZATION_SPECIFICATION.error(why))
            },
        )?;
        let database = named("database").unwrap_or_else(|| user.clone());
        let caller = socket.client().caller().clone();
        let peer = authenticate(socket, &caller, &user).await?;
        socket.send(&Authentication::Ok);
        let sender = peer.map(|peer| Principal::new(peer, caller.address())).unwrap_or_default();
        let namespace = namespace_of(&database).map_err(End::Fatal)?;
        Ok(Self { sender, user, database, namespace, parameters })
    }
}

pub(crate) fn too_many() -> End {
    let why = "too many connections to this node: use another one, or a smaller pool";
    End::Fatal(SqlState::TOO_MANY_CONNECTIONS.error(why))
}

/// Finds out who the client is. `None` if the cluster has no certificates, and accepts any name.
async fn authenticate(
    socket: &mut Socket,
    caller: &Caller,
    user: &str,
) -> Result<Option<Peer>, End> {
    match caller.identify(None) {
        Ok(Some(peer)) if *peer.name != *user => {
            report(caller, Some(&peer), "the certificate is not that of the named user");
            let why = format!(
                "certificate authentication failed for user \"{user}\": connect as \"{}\"",
                peer.name
            );
            return Err(End::Fatal(SqlState::INVALID_AUTHORIZATION_SPECIFICATION.error(why)));
        }
        Ok(peer) => return Ok(peer),
        Err(refusal) if refusal.is_temporary => return Err(postponed(caller, refusal)),
        Err(_) => {}
    }
    // This is inside of TLS. SCRAM would need more of a token than the digest that the cluster stores.
    socket.send(&Authentication::CleartextPassword);
    let header = format!("Bearer {}", socket.receive_password().await?);
    match caller.identify(Some(&header)) {
        Ok(Some(peer)) if *peer.name == *user => return Ok(Some(peer)),
        Ok(peer) => report(caller, peer.as_ref(), "the password is not a token of the named user"),
        Err(refusal) if refusal.is_temporary => return Err(postponed(caller, refusal)),
        Err(refusal) => report(caller, None, refusal.why),
    }
    Err(End::Fatal(SqlState::INVALID_PASSWORD.error(format!(
        "password authentication failed for user \"{user}\": give a token of this user, from `isotherm token create`"
    ))))
}

fn postponed(caller: &Caller, refusal: Unidentified) -> End {
    report(caller, None, refusal.why);
    if refusal == Unidentified::TOO_MANY {
        return too_many();
    }
    End::Fatal(SqlState::CANNOT_CONNECT_NOW.error(format!("{}: try again", refusal.why)))
}

/// Records a refusal in the audit log. Each ends its connection and anyone can cause one, so they would flood the ordinary
/// log.
pub(crate) fn report(caller: &Caller, peer: Option<&Peer>, why: &str) {
    caller.audit(AuditKind::Refusal, peer, &[("path", "postgres"), ("why", why)]);
    tracing::debug!(client = %caller.address(), why, "PostgreSQL client refused");
}

/// A plain name stands for all keys, because clients fill in `postgres` or the name of the user. But one that looks like
/// a prefix must not silently show other tables than were meant.
fn namespace_of(database: &str) -> Result<Key, PgError> {
    let refused = |why: String| Err(SqlState::INVALID_CATALOG_NAME.error(why));
    if database.len() > POSTGRES_NAME_BYTES_MAX {
        return refused(format!(
            "the name of a database can have at most {POSTGRES_NAME_BYTES_MAX} bytes"
        ));
    }
    if database.ends_with(SEPARATORS) {
        return Ok(Key::copy_from_slice(database.as_bytes()));
    }
    // Some drivers do not decode this part of a URL.
    let is_encoded = ["%2F", "%2f", "%3A", "%3a"].iter().any(|escape| database.contains(escape));
    if is_encoded || database.contains(SEPARATORS) {
        return refused(format!(
            "database \"{database}\" does not exist: use \"isotherm\" for all keys, or a prefix that ends with / or :, \
             such as \"redis/0/\""
        ));
    }
    Ok(Key::new())
}
