//! Finding the leader of the meta service.

use isotherm_testkit::Member;

use super::changes::in_time;
use super::{FaultOutcome, Nemesis};

impl Nemesis<'_> {
    /// The leader of the meta service, or the outcome of a fault that cannot be injected without it.
    pub(super) async fn meta_leader(&mut self) -> Result<Member, FaultOutcome> {
        let admin = self.client.admin();
        let leader = in_time(async { Ok(admin.status().await?.meta_leader) }).await?;
        self.begin_fault();
        let metas = self.cluster.metas();
        let is_leader =
            |member: &Member| matches!(member, Member::Meta(n) if *n as u64 + 1 == leader.get());
        let unknown = || FaultOutcome::Skipped("the meta service has no leader".to_owned());
        metas.into_iter().find(is_leader).ok_or_else(unknown)
    }
}
