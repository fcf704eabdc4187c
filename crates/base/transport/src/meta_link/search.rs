//! Decides from the responses of members which cluster they belong to, and which of them leads.

use crate::generation::is_superseded;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{MemberAddress, MemberTable, MembersResponse};
use isotherm_types::ClusterId;

/// One search for the leader.
pub(super) struct Search<'a> {
    /// The cluster that is looked for; 0: that of most members that respond.
    wanted: u64,
    /// Number of addresses that were asked.
    asked: usize,
    /// Members of an earlier generation were replaced by a recovery.
    pub generation: u64,
    responses: Vec<(&'a str, MembersResponse)>,
    failures: Vec<WireError>,
}

/// What the members of one cluster report.
#[derive(Debug)]
pub(super) struct Found {
    /// 0: the cluster is not founded yet.
    pub cluster: u64,
    pub table: MemberTable,
    /// Id and address of the leader.
    pub leader_id: u64,
    pub leader: Result<String, WireError>,
}

fn leader_of(response: &MembersResponse) -> Option<&String> {
    response.members.iter().find(|m| m.id == response.leader).map(|m| &m.address)
}

fn generation_of(response: &MembersResponse) -> u64 {
    response.table.as_ref().map_or(0, |table| table.generation)
}

/// Older software sends no table.
pub(super) fn table_of(response: &MembersResponse) -> MemberTable {
    let members =
        response.members.iter().map(|m| MemberAddress { id: m.id, address: m.address.clone() });
    response
        .table
        .clone()
        .unwrap_or_else(|| MemberTable { members: members.collect(), ..Default::default() })
}

impl<'a> Search<'a> {
    pub fn new(wanted: u64, asked: usize) -> Self {
        Self { wanted, asked, generation: 0, responses: Vec::new(), failures: Vec::new() }
    }

    pub fn note(&mut self, response: Result<(&'a str, MembersResponse), WireError>) {
        match response {
            Ok(response) => self.responses.push(response),
            Err(error) => self.failures.push(error),
        }
    }

    /// `None`: the members belong to several clusters, and none has a majority.
    fn cluster(&self) -> Option<u64> {
        let named = || self.responses.iter().map(|(_, r)| r.cluster_id).filter(|id| *id != 0);
        let all = named().count();
        if self.wanted != 0 || all == 0 {
            return Some(self.wanted);
        }
        named().find(|id| named().filter(|other| other == id).count() > all / 2)
    }

    /// The response of the cluster that names the latest leader. A term can have several leaders, each with a higher id
    /// than the one before.
    fn best(&self) -> Option<&MembersResponse> {
        let cluster = self.cluster()?;
        let own = self.responses.iter().map(|(_, r)| r).filter(|r| r.cluster_id == cluster);
        let current = own.filter(|r| !is_superseded(generation_of(r), self.generation));
        current.max_by_key(|r| (generation_of(r), leader_of(r).is_some(), r.term, r.leader))
    }

    /// Whether a leader is known, of a cluster that later responses are not expected to outnumber.
    pub fn is_conclusive(&self) -> bool {
        let is_certain =
            |r: &MembersResponse| self.wanted != 0 || r.members.len() * 2 >= self.asked;
        self.best().is_some_and(|best| leader_of(best).is_some() && is_certain(best))
    }

    /// Whether the search is conclusive, and most members name its leader.
    pub fn has_majority(&self) -> bool {
        let Some(best) = self.best().filter(|_| self.is_conclusive()) else { return false };
        let named = |r: &MembersResponse| (r.cluster_id, r.term, r.leader);
        let agreeing = self.responses.iter().filter(|(_, r)| named(r) == named(best));
        agreeing.count() > best.members.len() / 2
    }

    /// Whether the leader has responded that it waits for its clock.
    pub fn waits_for_clock(&self) -> bool {
        let Some(best) = self.best() else { return false };
        let is_leader =
            |r: &MembersResponse| r.cluster_id == best.cluster_id && r.answered_by == best.leader;
        self.responses.iter().any(|(_, r)| is_leader(r) && r.waits_for_clock)
    }

    pub fn result(&self) -> Result<Found, WireError> {
        let best = self.best().ok_or_else(|| self.error())?;
        Ok(Found {
            cluster: best.cluster_id,
            table: table_of(best),
            leader_id: best.leader,
            leader: leader_of(best).cloned().ok_or_else(|| self.error()),
        })
    }

    /// Why there is no leader.
    fn error(&self) -> WireError {
        // The members respond, but not to this client.
        if let Some(refusal) = self.failures.iter().find(|e| e.code() == Code::Condition) {
            return refusal.clone();
        }
        let cluster = self.cluster();
        let is_foreign = |r: &MembersResponse| r.cluster_id != 0 && Some(r.cluster_id) != cluster;
        let describe = |(address, r): &(&str, MembersResponse)| match is_foreign(r) {
            true => format!("{address} belongs to cluster {}", ClusterId(r.cluster_id)),
            false if r.cluster_id != 0 && generation_of(r) < self.generation => {
                format!("{address} was replaced by a recovery")
            }
            false => format!("{address}: no leader is known"),
        };
        let failures = self.failures.iter().map(|error| error.0.message.clone());
        let all =
            failures.chain(self.responses.iter().map(describe)).collect::<Vec<_>>().join("; ");
        let foreign = self.responses.iter().filter(|(_, r)| is_foreign(r)).count();
        let why = match cluster.map(ClusterId) {
            _ if all.is_empty() => {
                "no leader of the meta service: no member answered in time".to_owned()
            }
            None => format!(
                "the addresses of the meta service are of different clusters: {all}. Give only those of one"
            ),
            Some(own) if foreign == self.asked => {
                let why = format!(
                    "{all}, not to {own}: another cluster has the address now, or it was founded again. Give the \
                     addresses of the meta service of {own}. If that has lost its data, stop it, start the nodes, and run \
                     `isotherm recover meta`"
                );
                return WireError::new(Code::Incompatible, why);
            }
            Some(_) => format!("no leader of the meta service: {all}"),
        };
        WireError::new(Code::Unavailable, why)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_proto::internal::Member;

    const OURS: u64 = 7;
    const STRAY: u64 = 8;

    /// A search among three addresses. Member 2 leads our cluster; the stray one has one member, and a higher term.
    fn search(wanted: u64, responding: &[u64]) -> Search<'static> {
        let mut search = Search::new(wanted, 3);
        for &cluster_id in responding {
            let (count, leader, term) = if cluster_id == OURS { (3, 2, 1) } else { (1, 1, 9) };
            let members = (1..=count).map(|id| Member { id, address: format!("m{id}") }).collect();
            let response =
                MembersResponse { cluster_id, leader, term, members, ..Default::default() };
            search.note(Ok(("m", response)));
        }
        search
    }

    #[test]
    fn member_of_another_cluster_is_skipped_whatever_its_term() {
        for (wanted, responding) in
            [(OURS, &[STRAY, OURS][..]), (0, &[STRAY, OURS, OURS]), (0, &[0, OURS])]
        {
            let found = search(wanted, responding).result().unwrap();
            assert_eq!((found.cluster, found.table.members.len()), (OURS, 3));
            assert_eq!(found.leader.unwrap(), "m2");
        }
    }

    #[test]
    fn fast_stray_member_does_not_end_the_search() {
        assert!(!search(0, &[STRAY]).is_conclusive() && !search(OURS, &[STRAY]).is_conclusive());
        assert!(search(0, &[OURS]).is_conclusive());
    }

    #[test]
    fn clusters_without_a_majority_are_not_chosen_from() {
        let error = search(0, &[STRAY, OURS]).result().unwrap_err();
        assert!(error.0.message.contains("different clusters"), "{error}");
    }

    #[test]
    fn refusal_is_final_only_if_every_address_is_of_another_cluster() {
        let code = |responding: &[u64]| search(OURS, responding).result().unwrap_err().code();
        assert_eq!(code(&[STRAY, STRAY]), Code::Unavailable);
        assert_eq!(code(&[STRAY, STRAY, 0]), Code::Unavailable);
        assert_eq!(code(&[STRAY, STRAY, STRAY]), Code::Incompatible);
    }
}
