//! Finds the addresses of a host, also if the name server is slow.
//!
//! Some callers have only a second for a new connection, and try again later. So a lookup goes on without its caller,
//! and its result serves the next connection if the lookup for that one is slow, too.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Time limit of a lookup. The C library waits five seconds for each name server that does not respond.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(20);
/// Time after which the result of the previous lookup is used.
const PREVIOUS_AFTER: Duration = Duration::from_millis(250);
/// A host is forgotten this long after its last lookup began.
const KEPT: Duration = Duration::from_secs(300);

static LOOKUPS: Mutex<BTreeMap<String, Lookup>> = Mutex::new(BTreeMap::new());

type Found = Result<Vec<SocketAddr>, String>;

/// The newest lookup of a host.
#[derive(Clone)]
struct Lookup {
    begun: Instant,
    /// Closed when the lookup has ended.
    found: watch::Receiver<Option<Found>>,
    previous: Option<Vec<SocketAddr>>,
}

/// The addresses of `address` (`host:port`).
pub(super) async fn addresses_of(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(numeric) = address.parse::<SocketAddr>() {
        return Ok(vec![numeric]);
    }
    let Lookup { mut found, previous, .. } = running_lookup(address);
    let limit = if previous.is_some() { PREVIOUS_AFTER } else { LOOKUP_TIMEOUT };
    // After a timeout there is no result, which is handled below.
    let _ = tokio::time::timeout(limit, found.changed()).await;
    let result = found.borrow().clone();
    match result {
        Some(result) => result.map_err(io::Error::other),
        None => previous.ok_or_else(|| {
            io::Error::new(io::ErrorKind::TimedOut, "the name server does not respond")
        }),
    }
}

/// Begins a lookup unless one runs: each blocks a thread, and cannot be cancelled.
fn running_lookup(address: &str) -> Lookup {
    let mut lookups = LOOKUPS.lock().unwrap_or_else(PoisonError::into_inner);
    lookups.retain(|_, lookup| lookup.begun.elapsed() < KEPT);
    let previous = match lookups.get(address) {
        Some(running) if running.found.has_changed().is_ok() => return running.clone(),
        Some(ended) => ended.found.borrow().clone().and_then(Result::ok),
        None => None,
    };
    let (sender, found) = watch::channel(None);
    let name = address.to_owned();
    tokio::spawn(async move {
        let result: Found = match tokio::net::lookup_host(name).await {
            Ok(addresses) => Ok(addresses.collect()),
            Err(error) => Err(error.to_string()),
        };
        sender.send_replace(Some(result));
    });
    let lookup = Lookup { begun: Instant::now(), found, previous };
    lookups.insert(address.to_owned(), lookup.clone());
    lookup
}
