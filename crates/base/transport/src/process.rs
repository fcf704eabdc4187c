//! The service for the administration of one process, which nodes and members of the meta service have in common.

use isotherm_net::{reload_certificates, valid_until_secs};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::process_service_server::{ProcessService, ProcessServiceServer};
use isotherm_types::limits;
use tonic::{Request, Response, Status};

/// The service of this process.
pub fn process_service() -> ProcessServiceServer<impl ProcessService> {
    ProcessServiceServer::new(ThisProcess)
}

struct ThisProcess;

#[tonic::async_trait]
impl ProcessService for ThisProcess {
    async fn reload_certificates(
        &self,
        _: Request<pb::ReloadCertificatesRequest>,
    ) -> Result<Response<pb::ReloadCertificatesResponse>, Status> {
        let error = |code, why: &str| WireError::new(code, why).into_detailed_status();
        let reloaded = isotherm_task::blocking(reload_certificates).await;
        let reloaded = reloaded.map_err(|e| error(Code::Internal, &e.to_string()))?;
        let none = || error(Code::Condition, "this process has no certificates");
        let (changed, mut refusal) = match reloaded.ok_or_else(none)? {
            Ok(changed) => (changed, String::new()),
            Err(error) => (false, error.to_string()),
        };
        limits::cut_text(&mut refusal);
        let valid_until = valid_until_secs();
        Ok(Response::new(pb::ReloadCertificatesResponse { changed, refusal, valid_until }))
    }
}
