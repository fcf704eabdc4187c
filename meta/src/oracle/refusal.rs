//! Why no timestamp was issued.

use crate::request_error::{Reason, RequestError};
use isotherm_raft::GroupError;
use isotherm_types::NodeId;
use std::time::Duration;

/// Time after which a client may try again when the queue is full.
const BUSY_PAUSE: Duration = Duration::from_millis(20);

/// Why no timestamp was issued.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OracleRefusal {
    /// This member does not lead; the leader, if known.
    NotLeader(Option<NodeId>),
    /// Too many requests wait already.
    Busy,
    /// No quorum responded, or no window was allocated, in time.
    Unavailable(&'static str),
}

impl OracleRefusal {
    pub(super) const DOUBTFUL_CLOCK: Self = Self::Unavailable(isotherm_transport::DOUBTFUL_CLOCK);
}

impl From<GroupError> for OracleRefusal {
    fn from(error: GroupError) -> Self {
        match error {
            GroupError::NotLeader { leader } => Self::NotLeader(leader),
            GroupError::Indeterminate | GroupError::TimedOut => {
                Self::Unavailable("the meta service did not confirm its leader in time")
            }
            GroupError::DiskFull => Self::Unavailable("the disk of this meta member is full"),
            GroupError::Stopped => Self::Unavailable("this meta member is not running"),
        }
    }
}

impl From<OracleRefusal> for RequestError {
    fn from(refusal: OracleRefusal) -> Self {
        match refusal {
            OracleRefusal::NotLeader(leader) => {
                Self::new(Reason::NotLeader(leader), "this meta member does not lead")
            }
            OracleRefusal::Busy => {
                Self::new(Reason::Busy, "too many requests for timestamps").retry_after(BUSY_PAUSE)
            }
            OracleRefusal::Unavailable(why) => Self::new(Reason::Unavailable, why),
        }
    }
}
