//! The client for S3: its configuration, its retries and its errors.

use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::client::{HttpError, HttpErrorKind};
use object_store::{BackoffConfig, ClientConfigKey, Error, RetryConfig};
use std::error::Error as StdError;
use std::io::{self, ErrorKind};
use std::num::NonZeroUsize;
use std::time::Duration;
use std::{env, iter};
use tokio::runtime::Handle;
use tokio::task::block_in_place;

/// Default for the longest duration of one request: an object has up to 32 MiB.
const REQUEST_MAX: &str = "2 minutes";
/// How long a request is repeated after errors of the network or of the server.
const RETRIES_MAX: Duration = Duration::from_secs(60);
/// Most retries. The library stops at the first limit that it reaches, and pauses for at least 100 ms, so with this number
/// the time is the limit.
const RETRY_COUNT_MAX: usize = 1000;
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// A client for `bucket`, configured by the environment. Sends no request. The error says what to correct.
pub(super) fn client(bucket: &str) -> Result<AmazonS3, String> {
    // The client for HTTPS takes the cryptography of the process.
    #[expect(deprecated, reason = "only because of its key exchange")]
    let provider = rustls::crypto::ring::default_provider();
    // An error means that there is one already.
    let _ = provider.install_default();
    let timeout = variable("AWS_TIMEOUT").unwrap_or_else(|| REQUEST_MAX.to_owned());
    let builder = AmazonS3Builder::from_env()
        .with_bucket_name(bucket)
        .with_retry(retries()?)
        .with_config(Key::Client(ClientConfigKey::Timeout), timeout);
    check_texts(&builder)?;
    let is_plain = is_plain_http(&builder)?;
    let store = match builder.clone().build() {
        // Plain HTTP works on a system without CA files. They are tried first, because credentials may need HTTPS.
        Err(_) if is_plain => {
            builder.with_config(Key::Client(ClientConfigKey::NoSystemCertificates), "true").build()
        }
        store => store,
    };
    store.map_err(|error| reason(&error))
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn retries() -> Result<RetryConfig, String> {
    let attempts = variable("AWS_MAX_ATTEMPTS").map(|text| text.parse::<NonZeroUsize>());
    let attempts = attempts.transpose().map_err(|_| "AWS_MAX_ATTEMPTS must be a number above 0")?;
    Ok(RetryConfig {
        backoff: BackoffConfig { max_backoff: PAUSE_MAX, ..BackoffConfig::default() },
        max_retries: attempts.map_or(RETRY_COUNT_MAX, |attempts| attempts.get() - 1),
        retry_timeout: RETRIES_MAX,
    })
}

/// Checks the texts that the library puts into URLs and headers, because it panics if the result is invalid.
fn check_texts(builder: &AmazonS3Builder) -> Result<(), String> {
    let check = |key: Key, name: &str, is_allowed: fn(char) -> bool| {
        let value = builder.get_config_value(&key).unwrap_or_default();
        let wrong = value.chars().find(|c| !is_allowed(*c));
        wrong.map_or(Ok(()), |c| Err(format!("{name} must not contain {c:?}")))
    };
    check(Key::Bucket, "the name of a bucket", fits_url)?;
    check(Key::Region, "AWS_REGION", fits_url)?;
    check(Key::AccessKeyId, "AWS_ACCESS_KEY_ID", |c| !c.is_control())?;
    check(Key::Token, "AWS_SESSION_TOKEN", |c| !c.is_control())
}

fn fits_url(c: char) -> bool {
    c.is_ascii_graphic() && !"\"#<>?\\^`{|}".contains(c)
}

/// Whether the endpoint has no TLS. Fails if it is not a URL, or not allowed.
fn is_plain_http(builder: &AmazonS3Builder) -> Result<bool, String> {
    let keys = [(Key::S3Endpoint, "AWS_ENDPOINT_URL_S3"), (Key::Endpoint, "AWS_ENDPOINT_URL")];
    let found = keys.iter().find_map(|(key, name)| Some((builder.get_config_value(key)?, name)));
    let Some((endpoint, name)) = found else { return Ok(false) };
    let lower = endpoint.to_ascii_lowercase();
    let is_plain = lower.starts_with("http://");
    let has_scheme = is_plain || lower.starts_with("https://");
    if !has_scheme || !endpoint.chars().all(fits_url) || reqwest::Url::parse(&endpoint).is_err() {
        return Err(format!(
            "{name} is {endpoint:?}: write it as https://HOST or https://HOST:PORT"
        ));
    }
    let allowed = builder.get_config_value(&Key::Client(ClientConfigKey::AllowHttp));
    let allowed = allowed.unwrap_or_default().to_ascii_lowercase();
    if is_plain && !matches!(allowed.as_str(), "1" | "true" | "on" | "yes" | "y") {
        return Err(format!("{name} has no TLS: use https://, or set AWS_ALLOW_HTTP=true"));
    }
    Ok(is_plain)
}

/// Sends a request, and waits for it.
pub(super) fn wait<T, F>(request: impl Fn() -> F) -> io::Result<T>
where
    F: Future<Output = object_store::Result<T>>,
{
    block_on(send(request))
}

/// Blocks the thread until `work` ends. The thread may belong to a runtime with several threads, or to its pool for blocking
/// work.
pub(super) fn block_on<T>(work: impl Future<Output = T>) -> T {
    block_in_place(|| Handle::current().block_on(work))
}

pub(super) async fn send<T, F>(request: impl Fn() -> F) -> io::Result<T>
where
    F: Future<Output = object_store::Result<T>>,
{
    match request().await.map_err(io_error) {
        // One silent request uses up the time in which the library would repeat it.
        Err(error) if error.kind() == ErrorKind::TimedOut => request().await.map_err(io_error),
        result => result,
    }
}

/// The error, its source, and so on.
fn causes(error: &Error) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    let first: &(dyn StdError + 'static) = error;
    iter::successors(Some(first), |&error| error.source())
}

fn io_error(error: Error) -> io::Error {
    let http = causes(&error).find_map(|cause| cause.downcast_ref::<HttpError>());
    let kind = match &error {
        Error::NotFound { .. } => ErrorKind::NotFound,
        Error::AlreadyExists { .. } => ErrorKind::AlreadyExists,
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => {
            ErrorKind::PermissionDenied
        }
        _ if http.map(HttpError::kind) == Some(HttpErrorKind::Timeout) => ErrorKind::TimedOut,
        _ => ErrorKind::Other,
    };
    io::Error::new(kind, reason(&error))
}

/// The message in the response of the server, or else the first line of the error and its root cause.
fn reason(error: &Error) -> String {
    let text = error.to_string();
    let message = text.split_once("<Message>").and_then(|(_, rest)| rest.split_once("</Message>"));
    if let Some((message, _)) = message {
        return message.to_owned();
    }
    let first = text.lines().next().unwrap_or_default();
    let root = causes(error).last().map(|cause| cause.to_string()).unwrap_or_default();
    if text.contains(&root) { first.to_owned() } else { format!("{first}: {root}") }
}
