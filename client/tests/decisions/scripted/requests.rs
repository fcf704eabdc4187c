//! Requests that the test answers one by one, in an order of its choice.

use super::reply::{Received, Reply};
use isotherm_proto::internal::range_response::Body;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Longest time for which a test waits for a step of the client.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// The requests of all nodes, in the order of their arrival.
pub struct Requests(mpsc::UnboundedReceiver<Open>);

/// A request without a response. If it is dropped, it gets none.
pub struct Open {
    pub received: Received,
    response: oneshot::Sender<Body>,
}

impl Requests {
    /// Also returns the script that passes them on.
    pub(super) fn with_script() -> (Self, impl FnMut(usize, &Received) -> Reply + Send + 'static) {
        let (sender, requests) = mpsc::unbounded_channel();
        let script = move |_: usize, received: &Received| {
            let (response, later) = oneshot::channel();
            let _ = sender.send(Open { received: received.clone(), response });
            Reply::Later(later)
        };
        (Self(requests), script)
    }

    /// Waits for the next one.
    pub async fn take(&mut self) -> Open {
        tokio::time::timeout(PATIENCE, self.0.recv()).await.expect("no request arrives").unwrap()
    }
}

impl Open {
    pub fn answer(self, reply: Reply) {
        let body = match reply {
            Reply::Body(body) => body,
            Reply::Error(error) => Body::Error(error),
            Reply::Later(_) | Reply::Several(_) | Reply::Silence | Reply::HangUp => {
                panic!("this is no response")
            }
        };
        let _ = self.response.send(body);
    }
}
