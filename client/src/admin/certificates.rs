//! The certificates of the processes.

use super::{Admin, META_TIMEOUT, ProcessKind, ProcessVersion};
use crate::call_error::NoResponse;
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use isotherm_net::Credentials;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::process_service_client::ProcessServiceClient;
use isotherm_transport::Recipient;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Processes that are asked at the same time.
const AT_ONCE: usize = 64;

/// The certificate of a process that was asked to read its files again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReloadedCertificates {
    /// The process.
    pub process: ProcessVersion,
    /// Whether it uses other files than after the last request, or than at its start. The error says why it refused the
    /// files, or that it did not respond.
    pub has_changed: Result<bool, String>,
    /// When the certificate that it uses expires; `None`: it did not respond.
    pub valid_until: Option<SystemTime>,
}

impl Admin<'_> {
    /// Makes every process read its certificates again now. Fails with [`ErrorKind::Condition`] if they have none.
    pub async fn reload_certificates(&self) -> Result<Vec<ReloadedCertificates>, ClientError> {
        let deadline = Instant::now() + self.connection.timeout();
        let processes = self.upgrade_status().await?.processes;
        let credentials = self.connection.meta.credentials();
        // With certificates, the cluster would not have responded to a client without encryption.
        if !credentials.is_secured() {
            let why = "the processes of this cluster have no certificates: start them with --certs";
            return Err(ClientError::new(ErrorKind::Condition, why));
        }
        let cluster = self.connection.meta.cluster();
        let reloads = stream::iter(processes)
            .map(|process| reload(process, cluster, credentials.clone(), deadline));
        Ok(reloads.buffered(AT_ONCE).collect().await)
    }
}

fn reload(
    process: ProcessVersion,
    cluster: u64,
    credentials: Credentials,
    deadline: Instant,
) -> BoxFuture<'static, ReloadedCertificates> {
    Box::pin(async move {
        let limit = META_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()));
        let recipient = match process.kind {
            ProcessKind::Meta => Recipient::member(cluster, process.id),
            _ => Recipient::node(cluster, process.id),
        };
        let response =
            tokio::time::timeout(limit, request_reload(recipient, &process.address, &credentials))
                .await;
        let response = response.unwrap_or_else(|_| Err(NoResponse::timed_out(&process.address)));
        let (has_changed, valid_until) = match response {
            Ok(pb::ReloadCertificatesResponse { changed, refusal, valid_until }) => {
                let has_changed = if refusal.is_empty() { Ok(changed) } else { Err(refusal) };
                (has_changed, UNIX_EPOCH.checked_add(Duration::from_secs(valid_until)))
            }
            Err(error) => (Err(error.why), None),
        };
        ReloadedCertificates { process, has_changed, valid_until }
    })
}

async fn request_reload(
    recipient: Recipient,
    address: &str,
    credentials: &Credentials,
) -> Result<pb::ReloadCertificatesResponse, NoResponse> {
    let channel = isotherm_transport::connect_as(address, credentials)
        .await
        .map_err(NoResponse::from_source)?;
    let request = pb::ReloadCertificatesRequest {};
    let response =
        ProcessServiceClient::new(channel.to(recipient)).reload_certificates(request).await?;
    Ok(response.into_inner())
}
