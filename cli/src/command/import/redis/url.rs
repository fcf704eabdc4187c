//! Reads the URL of a Redis server. Its parameters have the names that redis-py gives them.
//!
//! No message repeats the URL, which may have a password.

use crate::failure::Failure;
use redis::{
    Client, ClientTlsConfig, ConnectionAddr, ConnectionInfo, IntoConnectionInfo, ProtocolVersion,
    RedisError, TlsCertificates,
};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;

/// The variable in which `redis-cli` takes a password, which keeps it out of the list of processes.
pub const PASSWORD_VARIABLE: &str = "REDISCLI_AUTH";
/// Most bytes of a PEM file, which is far more than a bundle of all public authorities.
const PEM_BYTES_MAX: u64 = 4 << 20;

type Parameters = BTreeMap<String, String>;

fn invalid(error: RedisError) -> Failure {
    Failure::usage(format!(
        "not a URL such as redis://USER:PASSWORD@HOST:6379/0, with %2F for a slash in a password: {error}"
    ))
}

/// A client that is not connected yet, and whether the URL names a database. Refuses parameters that would have no effect.
pub fn client_of(text: &str) -> Result<(Client, bool), Failure> {
    let info = text.into_connection_info().map_err(invalid)?;
    let url = redis::parse_redis_url(text).ok_or_else(|| Failure::usage("not a URL of Redis"))?;
    let is_socket = matches!(info.addr(), ConnectionAddr::Unix(_));
    let mut settings = info.redis_settings().clone().set_protocol(ProtocolVersion::RESP2);
    let mut has_database = !is_socket && !url.path().trim_matches('/').is_empty();
    let mut parameters = Parameters::new();
    for (name, value) in url.query_pairs().into_owned() {
        match name.as_str() {
            "db" => {
                let why = "the parameter db of the URL takes a number, as in ?db=3";
                let database = i64::from(value.parse::<u32>().map_err(|_| Failure::usage(why))?);
                if has_database && database != settings.db() {
                    let first = settings.db();
                    return Err(Failure::usage(format!(
                        "the URL names the databases {first} and {database}: leave one of them out"
                    )));
                }
                (settings, has_database) = (settings.set_db(database), true);
            }
            "username" if settings.username().is_none() => settings = settings.set_username(value),
            "password" if settings.password().is_none() => settings = settings.set_password(value),
            // The library has read these.
            "protocol" => {}
            "user" | "pass" if is_socket => {}
            _ => drop(parameters.insert(name, value)),
        }
    }
    if let (None, Ok(password)) = (settings.password(), std::env::var(PASSWORD_VARIABLE)) {
        settings = settings.set_password(password);
    }
    let client = with_certificates(info.set_redis_settings(settings), &mut parameters)?;
    if let Some(name) = parameters.keys().next() {
        // Anything else can be the rest of a password with a question mark.
        let is_name = name.chars().all(|c| c.is_ascii_alphabetic() || c == '_');
        let what = if is_name { format!("the parameter {name}") } else { "a parameter".to_owned() };
        return Err(Failure::usage(format!("{what} of the URL has no effect here: leave it out")));
    }
    Ok((client, has_database))
}

/// Takes the parameters that name the files of TLS.
fn with_certificates(info: ConnectionInfo, parameters: &mut Parameters) -> Result<Client, Failure> {
    if !matches!(info.addr(), ConnectionAddr::TcpTls { .. }) {
        return Client::open(info).map_err(invalid);
    }
    let mut file = |name: &str| parameters.remove(name).map(|path| read(name, &path)).transpose();
    let client_tls = match (file("ssl_certfile")?, file("ssl_keyfile")?) {
        (Some(client_cert), key) => {
            // One file can have both.
            let client_key = key.unwrap_or_else(|| client_cert.clone());
            Some(ClientTlsConfig { client_cert, client_key })
        }
        (None, Some(_)) => return Err(Failure::usage("ssl_keyfile needs ssl_certfile in the URL")),
        (None, None) => None,
    };
    let certificates = TlsCertificates { client_tls, root_cert: file("ssl_ca_certs")? };
    Client::build_with_tls(info, certificates).map_err(|error| {
        Failure::usage(format!(
            "ssl_certfile, ssl_keyfile and ssl_ca_certs take PEM files, and a key without a password: {error}"
        ))
    })
}

fn read(parameter: &str, path: &str) -> Result<Vec<u8>, Failure> {
    let mut pem = Vec::new();
    let read = File::open(path).and_then(|file| file.take(PEM_BYTES_MAX + 1).read_to_end(&mut pem));
    let why = match read {
        Ok(bytes) if bytes as u64 <= PEM_BYTES_MAX => return Ok(pem),
        Ok(_) => "it is too large for a PEM file".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Failure::usage(format!("cannot read {path:?}, the {parameter} of the URL: {why}")))
}
