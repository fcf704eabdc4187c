//! What recoveries change in the agreed state.

use super::catalog_tests::migrated;
use super::{Command, MergeCommand, RecoveryCommand, Reply};
use isotherm_types::settings::REPLICA_COUNT;
use isotherm_types::{HighWater, NodeId, RangeId};

#[test]
fn older_copy_removes_no_replica_until_the_number_is_set_again() {
    let mut state = migrated();
    let set = || Command::SetSetting { name: REPLICA_COUNT.name.into(), value: "1".into() };
    state.apply_command(1, set());
    state.apply_command(1, Command::SkipTo(HighWater::default()));
    assert_eq!((state.replica_count(), state.replicas_max()), (1, None));
    state.apply_command(1, set());
    assert_eq!(state.replicas_max(), Some(1));
}

#[test]
fn recovery_ends_a_merge_only_if_its_ranges_lost_their_quorum() {
    let mut state = migrated();
    let merge =
        MergeCommand::Begin { left: RangeId(1), right: RangeId(2), now_ms: 1, limit_ms: 1000 };
    state.apply_command(1, Command::Merge(merge));
    // Each plan excludes one more of the three nodes.
    for (plan, running) in [(1, 1), (2, 0)] {
        let lost = vec![NodeId(plan)];
        let begin = RecoveryCommand::Begin { plan, follows: plan - 1, lost, loss: None, now_ms: 2 };
        assert_eq!(state.apply_command(1, Command::Recovery(begin)), Reply::Done);
        assert_eq!(state.merges().running().count(), running, "plan {plan}");
    }
}
