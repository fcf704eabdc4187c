//! Confirms the issuer of an early timestamp by the votes of the other meta members (ADR 0001).
//!
//! All of them are asked, and the first that form a quorum with the issuer decide. Each member has one question in flight, and the
//! checks that begin meanwhile share the next. So a near member answers for every entry, and a far one gets few questions.

use futures::future::{BoxFuture, pending, ready};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use isotherm_proto::internal::{Issuer, MetaVote};
use isotherm_transport::MetaLink;
use isotherm_types::{NodeId, fault};
use parking_lot::Mutex;
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Most checks that wait for one member. Further ones do without it.
const WAITING_MAX: usize = 4096;
/// Pause after a question without an answer.
const PAUSE: Duration = Duration::from_millis(100);

/// Gets a vote that the member had after this was queued.
type Question = oneshot::Sender<MetaVote>;

/// The questions of a node to the members.
pub struct MetaVotes {
    meta: Arc<MetaLink>,
    queues: Mutex<BTreeMap<u64, mpsc::Sender<Question>>>,
    /// For a negative control: the leadership of the last check.
    checked: Mutex<Option<MetaVote>>,
}

impl MetaVotes {
    pub fn new(meta: Arc<MetaLink>) -> Self {
        Self { meta, queues: Mutex::default(), checked: Mutex::default() }
    }

    /// Ends if a quorum shows that the encoded `issuer` had no successor when it last checked its own vote, and otherwise never.
    pub fn confirm(&self, issuer: &[u8]) -> BoxFuture<'static, ()> {
        let Ok(Issuer { leadership: Some(leadership), other_voters }) = Issuer::decode(issuer)
        else {
            return pending().boxed();
        };
        if fault!(OldVotesConfirm) && self.checked.lock().replace(leadership) == Some(leadership) {
            return ready(()).boxed();
        }
        let mut queues = self.queues.lock();
        queues.retain(|member, _| *member == leadership.member || other_voters.contains(member));
        let mut ask = |member: &u64| {
            let (question, answer) = oneshot::channel();
            let _ = queues.entry(*member).or_insert_with(|| self.start(*member)).try_send(question);
            answer
        };
        let answers = other_voters.iter().map(&mut ask).collect();
        quorum_for(leadership, answers).boxed()
    }

    /// Starts the task that asks `member`. It ends with its queue.
    fn start(&self, member: u64) -> mpsc::Sender<Question> {
        let (queue, questions) = mpsc::channel(WAITING_MAX);
        let task = answer(self.meta.clone(), NodeId(member), questions);
        isotherm_task::spawn(isotherm_task::guarded("meta votes", task));
        queue
    }
}

/// Ends when the `answers` of the other voters that are for `leadership` form a quorum with its member.
async fn quorum_for(leadership: MetaVote, answers: FuturesUnordered<oneshot::Receiver<MetaVote>>) {
    let needed = answers.len().div_ceil(2);
    let agrees = move |vote: &MetaVote| *vote == leadership || fault!(AnyVoteConfirms);
    let agreeing = answers.filter(move |answer| ready(answer.as_ref().is_ok_and(agrees)));
    if agreeing.take(needed).count().await < needed {
        pending::<()>().await;
    }
}

async fn answer(meta: Arc<MetaLink>, member: NodeId, mut questions: mpsc::Receiver<Question>) {
    let mut waiting = Vec::new();
    while questions.recv_many(&mut waiting, WAITING_MAX).await > 0 {
        waiting.retain(|question| !question.is_closed());
        if waiting.is_empty() {
            continue;
        }
        let Some(vote) = meta.vote_of(member).await else {
            waiting.clear();
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        for question in waiting.drain(..) {
            let _ = question.send(vote);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn issuer_needs_half_of_the_other_voters_in_its_own_leadership() {
        let own = MetaVote { generation: 1, term: 4, member: 2 };
        let is_confirmed = |votes: &[Option<MetaVote>]| {
            let answers = votes.iter().map(|vote| {
                let (question, answer) = oneshot::channel();
                let _ = vote.map(|vote| question.send(vote));
                answer
            });
            quorum_for(own, answers.collect()).now_or_never().is_some()
        };
        assert!(is_confirmed(&[]));
        assert!(!is_confirmed(&[None]));
        assert!(is_confirmed(&[None, Some(own)]));
        assert!(!is_confirmed(&[None, None, Some(own)]));
        assert!(!is_confirmed(&[None, None, None, Some(own)]));
        assert!(is_confirmed(&[None, Some(own), None, Some(own)]));
        let others = [
            MetaVote { term: 5, ..own },
            MetaVote { member: 3, ..own },
            MetaVote { generation: 2, ..own },
        ];
        assert!(others.into_iter().all(|other| !is_confirmed(&[Some(other); 2])));
    }
}
