//! Decides when a member with an empty data directory may vote.
//!
//! If no other member knows a cluster, the service is new, and the group is initialized. Otherwise this
//! member lost its data directory, and with it acknowledged entries and granted votes. It must not vote
//! again before it has everything that could have been decided with its votes. Until ALL other members
//! report the same leader, it accepts no entries and grants no votes: a leader that one of them does not
//! know could have been elected with a vote that this member has lost. It votes again when its log has
//! reached the log of that leader. A record in its log marks it until then, so that a restart does not
//! treat it as complete.
//!
//! A member that is being added has never voted, so it needs only the leader.

use super::member_client::{MemberClient, MemberReport, ask_all};
use super::meta::Meta;
use crate::state::{MemberTable, MetaState};
use isotherm_raft::{Group, MemberRole};
use isotherm_storage::{LogEngine, StorageError};
use isotherm_types::NodeId;
use std::sync::Arc;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(100);
/// Attempts between two log lines while the member waits for the others.
const LOG_EVERY: u32 = 100;
/// Record of the log engine: `LEARNS` until the member has caught up, then `VOTES`.
const RECORD: &str = "part";
const LEARNS: &[u8] = &[1];
const VOTES: &[u8] = &[2];
/// Record of the log engine: the ids in the `--join` with which the member was admitted to a service whose members had
/// changed. They can include members that are added after it.
const JOIN_RECORD: &str = "join";

fn join_record(ids: &[NodeId]) -> Vec<u8> {
    ids.iter().flat_map(|id| id.get().to_be_bytes()).collect()
}

pub(crate) fn was_admitted_with(log: &dyn LogEngine, ids: &[NodeId]) -> bool {
    matches!(log.node_state(JOIN_RECORD), Ok(Some(record)) if record == join_record(ids))
}

/// Role of a member at its start, by its log; `is_new`: nothing was ever written to the log.
pub(crate) fn initial_role(log: &dyn LogEngine, is_new: bool) -> Result<MemberRole, StorageError> {
    let is_marked = log.node_state(RECORD)?.is_some_and(|record| record == LEARNS);
    Ok(if is_new || is_marked { MemberRole::None } else { MemberRole::Votes })
}

/// State of the service as the other members report it.
#[derive(Debug, PartialEq, Eq)]
enum Others {
    /// Some did not respond, or their responses differ.
    Undecided(String),
    /// No member knows a cluster.
    New,
    /// All members report this leader, whose log ends at `last_index`.
    Led { leader: NodeId, last_index: u64 },
    /// A running service has these members, which are not those of `--join`.
    OtherMembers(Vec<NodeId>),
}

/// How a member with an empty data directory goes on.
pub(crate) enum JoinOutcome {
    /// The service is new: the caller initializes the group.
    New,
    /// The member has caught up, and votes.
    Readmitted,
    /// The service has these members, which are not those that this member was started with.
    OtherMembers(Vec<NodeId>),
}

/// Lets a member with an empty data directory vote as soon as that is safe.
pub(crate) struct VoterReadmission {
    pub group: Arc<Group<MetaState>>,
    pub log: Arc<dyn LogEngine>,
    pub meta: Arc<Meta>,
    pub client: Arc<dyn MemberClient>,
}

impl VoterReadmission {
    /// Returns when the member may vote, or never will. `ids`: all members that it was started with, ascending.
    pub async fn run(self, ids: &[NodeId]) -> Result<JoinOutcome, StorageError> {
        let (mut attempts, mut logged) = (0, String::new());
        loop {
            match self.query_others(ids).await {
                Others::OtherMembers(members) => return Ok(JoinOutcome::OtherMembers(members)),
                Others::New => {
                    self.group.take(MemberRole::Votes);
                    return Ok(JoinOutcome::New);
                }
                Others::Led { leader, last_index } => {
                    tracing::warn!(
                        leader = leader.get(),
                        last_index,
                        "the data directory is empty, but the cluster exists: this member votes \
                         again when it has caught up"
                    );
                    if self.meta.member_table().is_stored() {
                        self.put(JOIN_RECORD, join_record(ids)).await?;
                    }
                    self.put(RECORD, LEARNS.to_vec()).await?;
                    self.group.take(MemberRole::Learns);
                    self.group.wait_applied(last_index).await;
                    self.put(RECORD, VOTES.to_vec()).await?;
                    self.group.take(MemberRole::Votes);
                    tracing::info!(leader = leader.get(), last_index, "this member votes again");
                    return Ok(JoinOutcome::Readmitted);
                }
                Others::Undecided(why) => {
                    if attempts % LOG_EVERY == 0 || why != logged {
                        tracing::info!(
                            why,
                            "the data directory is empty: waiting for all other members"
                        );
                    }
                    (attempts, logged) = (attempts + 1, why);
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn query_others(&self, ids: &[NodeId]) -> Others {
        let (me, table) = (self.meta.me(), self.meta.member_table());
        let mut responses = ask_all(&*self.client, self.meta.others()).await;
        for (_, response) in &mut responses {
            if response.as_ref().is_ok_and(|report| report.is_replaced_by(table.generation)) {
                *response = Err("it has a state from before a recovery".to_owned());
            }
        }
        let reports = || responses.iter().filter_map(|(_, response)| response.as_ref().ok());
        for report in reports() {
            let is_own = self.meta.cluster().is_none_or(|own| report.cluster == Some(own));
            if is_own && (report.table.knows(me) || table.is_stored()) {
                self.meta.hear(report.table.clone());
            }
        }
        if self.meta.member_table() != table {
            return Others::Undecided("the members have changed".to_owned());
        }
        if table.is_stored() {
            return evaluate_changed(me, &table, &responses);
        }
        // A `--join` that omits members is a mistake, unless a change explains it.
        let may_add = |report: &MemberReport| {
            report.cluster.is_some()
                && !report.members.contains(&me)
                && (report.table.is_stored() || report.members.iter().all(|id| ids.contains(id)))
        };
        if reports().any(may_add)
            && !reports().any(|r| r.cluster.is_some() && r.members.contains(&me))
        {
            return not_added(me);
        }
        compare_members(ids, &responses).unwrap_or_else(|| evaluate(&responses))
    }

    async fn put(&self, name: &'static str, record: Vec<u8>) -> Result<(), StorageError> {
        let log = self.log.clone();
        let put = move || log.put_node_state(name, record);
        let done = isotherm_task::blocking(put).await;
        done.unwrap_or_else(|e| Err(StorageError::Io(std::io::Error::other(e))))
    }
}

type Responses = [(NodeId, Result<MemberReport, String>)];

fn not_added(me: NodeId) -> Others {
    Others::Undecided(format!(
        "this is not a member yet: run `isotherm meta add {}=HOST:PORT`, or `meta replace`",
        me.get()
    ))
}

/// The state of a service whose members have changed. It is never new.
fn evaluate_changed(me: NodeId, table: &MemberTable, responses: &Responses) -> Others {
    if !table.addresses.contains_key(&me) {
        return not_added(me);
    }
    let reports = || responses.iter().filter_map(|(_, response)| response.as_ref().ok());
    let learner = table.joining.filter(|id| !reports().any(|report| report.voters.contains(id)));
    let leader = reports().find(|report| {
        report.leader == Some(report.member) && report.table.revision == table.revision
    });
    if let Some(leader) = leader.filter(|_| learner == Some(me)) {
        return Others::Led { leader: leader.member, last_index: leader.last_log_index };
    }
    let voters: Vec<_> = responses.iter().filter(|(id, _)| Some(*id) != learner).cloned().collect();
    match evaluate(&voters) {
        Others::New => Others::Undecided("no other member has the state".to_owned()),
        others => others,
    }
}

/// `None` if no other member was started with other members than `ids`.
fn compare_members(ids: &[NodeId], responses: &Responses) -> Option<Others> {
    let reports = || responses.iter().filter_map(|(_, response)| response.as_ref().ok());
    let other = reports().find(|report| report.members != ids)?;
    // A member that is silent, or of another cluster, may be the one that was started correctly.
    let agrees =
        |report: &MemberReport| report.cluster.is_none() || report.members == other.members;
    let is_certain = other.leader.is_some()
        && reports().filter(|report| agrees(report)).count() == responses.len();
    Some(if is_certain {
        Others::OtherMembers(other.members.clone())
    } else {
        Others::Undecided(format!("member {} was started with another --join", other.member.get()))
    })
}

fn evaluate(responses: &Responses) -> Others {
    let mut valid = Vec::new();
    for (id, response) in responses {
        match response {
            Ok(report) if report.member == *id => valid.push(report),
            Ok(report) => {
                let (id, by) = (id.get(), report.member.get());
                let why = format!("member {by} responds at the address of member {id}");
                return Others::Undecided(why);
            }
            Err(why) => return Others::Undecided(format!("member {}: {why}", id.get())),
        }
    }
    // A member that crashed early may not know its cluster yet, but its log is not empty.
    if valid.iter().all(|report| report.cluster.is_none() && report.last_log_index == 0) {
        return Others::New;
    }
    let with_state = valid.iter().filter(|report| report.last_log_index > 0).count();
    if valid.iter().any(|report| report.cluster.is_some()) && with_state * 2 <= valid.len() + 1 {
        let why = "most members have lost their state, so none can be elected: start all of them from copies of their \
                   directories, or stop them and run `isotherm recover meta`";
        return Others::Undecided(why.to_owned());
    }
    let Some(first) = valid.first() else { return Others::New };
    let leadership = |report: &MemberReport| (report.cluster, report.leader, report.term);
    let agrees = |report: &&MemberReport| leadership(report) == leadership(first);
    match valid.iter().find(|report| Some(report.member) == first.leader) {
        Some(leader) if valid.iter().all(agrees) => {
            Others::Led { leader: leader.member, last_index: leader.last_log_index }
        }
        _ => Others::Undecided("the other members do not report the same leader".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::{ClusterId, ClusterVersion};

    /// 0: no cluster or no leader.
    fn response(by: u64, cluster: u64, leader: u64, term: u64) -> MemberReport {
        MemberReport {
            member: NodeId(by),
            members: [1, 2, 3].map(NodeId).into(),
            table: MemberTable::default(),
            voters: [1, 2, 3].map(NodeId).into(),
            is_learning: false,
            cluster: (cluster != 0).then_some(ClusterId(cluster)),
            leader: (leader != 0).then_some(NodeId(leader)),
            term,
            last_log_index: if cluster == 0 { 0 } else { by * 100 },
            supports: ClusterVersion::CURRENT,
            software: String::new(),
            zone: None,
            uptime: None,
            clock_ms: None,
            certificate_until: 0,
        }
    }

    fn evaluated(responses: &[MemberReport]) -> Others {
        let all: Vec<_> = responses.iter().map(|r| (r.member, Ok(r.clone()))).collect();
        evaluate(&all)
    }

    #[test]
    fn service_is_new_only_if_all_other_members_report_no_cluster() {
        let crashed = MemberReport { last_log_index: 1, ..response(3, 0, 0, 1) };
        assert!(matches!(evaluated(&[response(2, 0, 0, 0), crashed]), Others::Undecided(_)));
        let twice = [(NodeId(2), Ok(response(2, 0, 0, 0))), (NodeId(3), Ok(response(2, 0, 0, 0)))];
        assert!(matches!(evaluate(&twice), Others::Undecided(_)));
        assert_eq!(evaluated(&[response(2, 0, 0, 0), response(3, 0, 0, 1)]), Others::New);
        let silent = [
            (NodeId(2), Ok(response(2, 0, 0, 0))),
            (NodeId(3), Err("connection refused".to_owned())),
        ];
        assert_eq!(evaluate(&silent), Others::Undecided("member 3: connection refused".to_owned()));
    }

    #[test]
    fn only_a_member_that_has_never_voted_is_admitted_while_another_is_down() {
        let admitted = |me: u64| {
            let addresses = (1..=4).map(|id| (NodeId(id), String::new())).collect();
            let table = MemberTable {
                revision: 1,
                addresses,
                joining: Some(NodeId(me)),
                ..Default::default()
            };
            let leader = MemberReport { table: table.clone(), ..response(2, 9, 2, 4) };
            let responses = [(NodeId(1), Err("down".to_owned())), (NodeId(2), Ok(leader))];
            matches!(evaluate_changed(NodeId(me), &table, &responses), Others::Led { .. })
        };
        assert!(admitted(4) && !admitted(3));
    }

    #[test]
    fn member_learns_only_from_a_leader_that_all_others_report() {
        let led = Others::Led { leader: NodeId(2), last_index: 200 };
        assert_eq!(evaluated(&[response(2, 9, 2, 4), response(3, 9, 2, 4)]), led);
        for other in [response(3, 9, 3, 5), response(3, 9, 0, 5), response(3, 0, 0, 0)] {
            let others = evaluated(&[response(2, 9, 2, 4), other]);
            assert!(matches!(others, Others::Undecided(_)), "{others:?}");
        }
    }
}
