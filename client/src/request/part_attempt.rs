//! The one attempt of a part, whose members are transactions or steps (ADR 0076).

use super::read::unexpected_response;
use crate::connection::{Connection, Failed};
use crate::retry::Attempts;
use crate::route::Route;
use crate::{ClientError, ErrorKind};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::part_outcome::Kind;
use isotherm_proto::internal::{PartOutcome, PartOutcomes, range_request, range_response};
use std::pin::pin;
use tokio::sync::mpsc;

/// What a member has from its part: an outcome that is no error, or else how its attempt has failed. `None`: it has not begun.
pub(super) type Answer = Result<PartOutcome, Option<Failed>>;

/// The failure of a member for which the node has no outcome of the right kind.
pub(super) fn no_outcome() -> Failed {
    Failed::Unknown(ClientError { kind: ErrorKind::Indeterminate, ..unexpected_response() })
}

impl Connection {
    /// Sends `request`, and passes each of its `members` to `answered` as soon as it has an answer. Also runs the further attempts
    /// that this returns, to their ends.
    pub(super) async fn attempt_part<'a, M>(
        &self,
        route: &Route,
        mut attempts: Attempts<'_>,
        request: range_request::Body,
        members: Vec<M>,
        answered: impl Fn(M, Answer) -> Option<BoxFuture<'a, ()>>,
    ) {
        let mut open: Vec<Option<M>> = members.into_iter().map(Some).collect();
        let mut alone = FuturesUnordered::<BoxFuture<'a, ()>>::new();
        let (early, mut earlier) = mpsc::unbounded_channel();
        attempts.early = Some(early);
        // Noted now, because the error of one member can change the route.
        let node = route.leader();
        let mut take = |part: PartOutcomes, alone: &mut FuturesUnordered<BoxFuture<'a, ()>>| {
            for outcome in part.outcomes {
                let member = open.get_mut(outcome.position as usize).and_then(Option::take);
                let Some(member) = member else { continue };
                let answer = match outcome.kind {
                    Some(Kind::Error(error)) => {
                        Err(Some(self.refused(route, node, WireError::from(*error))))
                    }
                    _ => {
                        attempts.note_success();
                        Ok(outcome)
                    }
                };
                alone.extend(answered(member, answer));
            }
        };
        let mut attempt = pin!(self.attempt(route, &attempts, request));
        let last = loop {
            tokio::select! {
                biased;
                Some(part) = earlier.recv() => take(part, &mut alone),
                last = &mut attempt => break last,
                Some(()) = alone.next() => {}
            }
        };
        while let Ok(part) = earlier.try_recv() {
            take(part, &mut alone);
        }
        let failed = match last {
            Ok(range_response::Body::Outcomes(part)) => {
                take(part, &mut alone);
                open.iter().any(Option::is_some).then(no_outcome)
            }
            Ok(_) => Some(no_outcome()),
            // The reason may be one member, or a node that knows no parts.
            Err(Failed::Definite { error, .. })
                if matches!(error.code(), Code::Invalid | Code::Condition) =>
            {
                None
            }
            Err(failed) => Some(failed),
        };
        for member in open.into_iter().flatten() {
            alone.extend(answered(member, Err(failed.clone())));
        }
        while alone.next().await.is_some() {}
    }
}
