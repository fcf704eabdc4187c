//! Health of a member for HTTP, gRPC and the service manager.

use crate::member::Meta;
use futures::future::BoxFuture;
use isotherm_net::{Policy, is_secured};
use isotherm_telemetry::Health;
use isotherm_transport::MetaLink;
use isotherm_types::ClusterId;
use std::sync::Arc;

/// Health of one member.
pub(super) struct MemberHealth(pub Arc<Meta>);

impl Health for MemberHealth {
    fn alive(&self) -> Result<(), String> {
        Ok(())
    }

    fn can_stop(&self, reserves: bool) -> BoxFuture<'_, Result<(), String>> {
        let link =
            MetaLink::new(self.0.members().iter().map(|(_, address)| address.clone()).collect());
        link.pin(self.0.cluster().map_or(0, ClusterId::get));
        Box::pin(async move { link.can_member_stop(self.0.me(), reserves).await })
    }

    /// Ready as soon as a leader is known, even while the cluster waits for its first nodes.
    fn ready(&self) -> Result<(), String> {
        match self.0.known_leader() {
            Some(_) if is_secured() && Policy::current().is_none() => {
                Err("catching up: the users are not known yet".to_owned())
            }
            Some(_) => Ok(()),
            None if self.0.leadership().is_leader => {
                Err("this member leads, but no quorum of the members answers it".to_owned())
            }
            None => Err("no leader of the meta service is known".to_owned()),
        }
    }
}
