//! Checks that a small request cannot make the cluster return a large response.

use anyhow::bail;
use isotherm_client::{Client, ErrorKind};
use isotherm_types::limits::VALUE_BYTES_MAX;
use isotherm_types::request::Write;

/// Number of conditions in the request. Each returns the whole value if it fails.
const CONDITIONS: usize = 8;

/// Sends a request whose response would have [`CONDITIONS`] large values. It must be refused.
pub async fn check(client: &Client) -> anyhow::Result<()> {
    const KEY: &str = "large";
    client.put(KEY, vec![b'x'; VALUE_BYTES_MAX]).await?;
    let condition =
        || Write::Cas { key: KEY.into(), expected: Some("other".into()), value: "new".into() };
    let conditions = std::iter::repeat_with(condition).take(CONDITIONS).collect();
    match client.batch(conditions).await {
        Err(error) if error.kind == ErrorKind::TooLarge => Ok(()),
        Err(error) => bail!("a request with a large response fails with {:?}: {error}", error.kind),
        Ok(results) => bail!("a request has {} large results", results.len()),
    }
}
