//! Damaged commands and snapshots of the meta service.

use super::catalog::Entry;
use super::catalog_tests::migrated;
use super::tests::bootstrapped;
use super::{CatalogCommand, Command, MetaState, NodeDetails, Reply};
use crate::settings;
use isotherm_codec as codec;
use isotherm_fuzz::{check_record, fuzz};
use isotherm_types::{ClusterVersion, NodeId, Timestamp};

#[test]
fn damaged_command_is_refused_or_applied() {
    let state = MetaState { version: ClusterVersion::CURRENT, ..migrated() };
    let range = state.ranges().iter().next().expect("bootstrapped").clone();
    let details = NodeDetails { address: "127.0.0.1:7410".into(), ..Default::default() };
    let (name, value) = ("read.confirm".to_owned(), "quorum".to_owned());
    let commands = [
        Command::SeedingDone,
        Command::RegisterNode { node: Some(NodeId(1)), details },
        Command::MarkAutomatic { ranges: vec![range.id] },
        Command::TakeDescriptors { changes: vec![vec![range]] },
        Command::AllocateIds { count: 3 },
        Command::ExtendTimestamps { member: NodeId(1), to: Timestamp(1 << 40), by: 7 },
        Command::SetSetting { name, value },
        Command::Catalog(CatalogCommand::set("user.a".into(), "isotherm:limited/a?read=b", None)),
        Command::Catalog(CatalogCommand::ChangeRight {
            user: "shop".into(),
            grant: None,
            is_given: true,
        }),
        Command::Catalog(CatalogCommand::DropUser { user: "shop".into() }),
        Command::NoteClockLeads(super::ClockLeads([(NodeId(1), 7200)].into())),
        Command::RaiseSafePoint { to: Timestamp(9) },
        Command::RaiseVersion { to: ClusterVersion::CURRENT, starts: 3 },
    ];
    fuzz("meta_command", commands.iter().map(Command::encode), |input| {
        check_record::<_, Reply>(input);
        let Ok(command) = codec::decode::<Command, _>(input) else { return };
        assert_eq!(codec::decode::<Command, _>(&command.encode()).expect("just encoded"), command);
        if command.since() > ClusterVersion::CURRENT {
            // A member stops at an entry of newer software.
            return;
        }
        let mut changed = state.clone();
        changed.apply_command(1, command);
        assert_eq!(MetaState::from_snapshot(&changed.to_snapshot()), Ok(changed));
    });
}

#[test]
fn damaged_snapshot_is_refused_or_read_the_same_again() {
    let first = bootstrapped();
    let newest = MetaState { version: ClusterVersion::CURRENT, ..migrated() };
    fuzz("meta_snapshot", [first.to_snapshot(), newest.to_snapshot()], |input| {
        if let Ok(state) = MetaState::from_snapshot(input) {
            assert_eq!(MetaState::from_snapshot(&state.to_snapshot()), Ok(state));
        }
    });
}

/// An input is the name of a setting, a space and its value.
#[test]
fn setting_of_any_text_is_refused_or_parsed() {
    let samples = [
        "history.retention 1h 30m",
        "split.size 300 MiB",
        "user.a isotherm:limited/a?read=b%2F&write=",
        "certificate.revoked a, b",
        r#"index.total {"from":"a","fn":"sum"}"#,
        "balance.tolerance 0.25",
        "protected.backup-1 77 until 2026-01-31T12:00:00Z for the backup /b",
    ];
    fuzz("setting", samples, |input| {
        let Ok(text) = std::str::from_utf8(input) else { return };
        let Some((name, value)) = text.split_once(' ') else { return };
        if settings::check(name, value).is_ok()
            && let Some(entry) = Entry::parse(name, value)
        {
            let text = entry.text(name);
            assert_eq!(Entry::parse(name, &text).map(|again| again.text(name)), Some(text));
        }
    });
}
