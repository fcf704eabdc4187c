//! Answers the Redis front ends of other nodes.

use super::front_end::FrontEnd;
use isotherm_proto::internal::redis_service_server::{RedisService, RedisServiceServer};
use isotherm_proto::internal::{KeyTallies, RedisAnswer, RedisCall};
use isotherm_proto::sizes::REDIS_BODY_BYTES_MAX;
use isotherm_redis::Topic;
use isotherm_types::limits;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// The service of this node.
pub fn service(front_end: Arc<FrontEnd>) -> RedisServiceServer<RedisRpc> {
    RedisServiceServer::new(RedisRpc(front_end))
        .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
}

pub struct RedisRpc(Arc<FrontEnd>);

impl RedisRpc {
    fn check_receiver(&self, call: &RedisCall) -> Result<(), Status> {
        let own = self.0.identity;
        if (call.cluster_id, call.node_id) != (own.cluster.get(), own.node.get()) {
            return Err(Status::failed_precondition("another node has this address now"));
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl RedisService for RedisRpc {
    async fn find_cursor(&self, call: Request<RedisCall>) -> Result<Response<RedisAnswer>, Status> {
        let call = call.into_inner();
        self.check_receiver(&call)?;
        let server =
            self.0.server().ok_or_else(|| Status::failed_precondition("this node is starting"))?;
        let body = server.answer(Topic::Cursor, call.body).await;
        if body.len() > REDIS_BODY_BYTES_MAX {
            return Err(Status::out_of_range("the reply is too large to be forwarded"));
        }
        Ok(Response::new(RedisAnswer { body }))
    }

    async fn tally_keys(&self, call: Request<RedisCall>) -> Result<Response<KeyTallies>, Status> {
        self.check_receiver(call.get_ref())?;
        match self.0.tallies().await {
            Some(tallies) => Ok(Response::new(tallies)),
            None => Err(Status::failed_precondition("this node is starting or stopping")),
        }
    }
}
