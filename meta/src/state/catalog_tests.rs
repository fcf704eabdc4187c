//! The catalog: its migration, its rules and its limits.
#![allow(clippy::unwrap_used)]

use super::tests::bootstrapped;
use super::{Catalog, CatalogCommand, Command, Kind, MetaState, Reply, StoredGrant};
use isotherm_types::ClusterVersion;
use isotherm_types::limits::{
    ALL_TABLES_BYTES_MAX, CATALOG_BYTES_MAX, CATALOG_VALUE_BYTES_MAX, GRANTS_MAX, INDEXES_MAX,
    PROTECTIONS_MAX, TABLE_BYTES_MAX, TABLES_MAX,
};
use std::collections::BTreeMap;

const INDEX: &str = r#"{"from":"a","to":"ÿ","fn":"sum","value":"text"}"#;
const PROTECTION: &str = "77 until 2027-01-15T08:00:00.123Z for the backup /b";

fn token(user: &str) -> String {
    format!("{} 1800000000 {user}", "ab".repeat(32))
}

fn samples() -> BTreeMap<String, String> {
    let token = token("shop");
    let samples = [
        ("certificate.revoked", "lost,early"),
        ("index.total", INDEX),
        ("protected.backup-1", PROTECTION),
        ("token.1", token.as_str()),
        ("user.all", "isotherm:client/all"),
        ("user.root", "isotherm:admin/root"),
        ("user.shop", "isotherm:limited/shop?write=cart%2F&read=%FF"),
    ];
    samples.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn set(state: &mut MetaState, name: &str, value: &str) -> Reply {
    state.apply_command(1, Command::SetSetting { name: name.into(), value: value.into() })
}

fn raise(state: &mut MetaState, to: ClusterVersion) {
    let starts = state.starts();
    assert_eq!(state.apply_command(1, Command::RaiseVersion { to, starts }), Reply::Done);
}

fn before_migration() -> MetaState {
    let mut state = bootstrapped();
    raise(&mut state, ClusterVersion(ClusterVersion::CATALOG.0 - 1));
    set(&mut state, "read.confirm", "quorum");
    for (name, value) in samples() {
        set(&mut state, &name, &value);
    }
    state
}

/// A cluster with every kind of entry.
pub(super) fn migrated() -> MetaState {
    let mut state = before_migration();
    raise(&mut state, ClusterVersion::CATALOG);
    state
}

fn texts(catalog: &Catalog) -> BTreeMap<String, String> {
    Kind::ALL.into_iter().flat_map(|kind| catalog.texts(kind)).collect()
}

fn setting(name: &str, value: &str) -> CatalogCommand {
    CatalogCommand::set(name.to_owned(), value, None)
}

fn revoke(user: &str, prefix: Option<&str>) -> CatalogCommand {
    let grant = prefix.map(|prefix| StoredGrant { prefix: prefix.into(), may_write: true });
    CatalogCommand::ChangeRight { user: user.to_owned(), grant, is_given: false }
}

#[test]
fn settings_move_into_the_catalog_when_the_version_is_raised() {
    let before = before_migration();
    assert!(before.catalog().entries().is_empty());
    assert_eq!(before.to_snapshot()[0], 6, "members with older software can read it");
    let mut after = MetaState::from_snapshot(&before.to_snapshot()).unwrap();
    // Older versions store a dropped index like this.
    after.settings.insert("index.dropped".to_owned(), String::new());
    raise(&mut after, ClusterVersion::CATALOG);
    assert_eq!(after.to_snapshot(), migrated().to_snapshot());
    assert_eq!(texts(after.catalog()), samples());
    assert_eq!(Vec::from_iter(after.settings().keys()), ["read.confirm"]);
    assert_eq!((after.protections().len(), after.protections()), (1, before.protections()));
    assert_eq!(MetaState::from_snapshot(&after.to_snapshot()), Ok(after.clone()));
    // Proposed before the version was raised.
    assert_eq!(set(&mut after, "token.1", ""), Reply::Done);
    assert_eq!(after.catalog().text("token.1"), "");
}

#[test]
fn declared_tables_and_their_indexes_need_a_version_of_their_own() {
    let of_table = r#"{"fn":"sum","value":"keys:\"t/{id}\" json:n"}"#;
    for (name, value, since) in [
        ("table.t", "any", ClusterVersion::DECLARED_TABLES),
        ("table.t", r#"{"key":"t/{id}","columns":["at:timestamp"]}"#, ClusterVersion::LOCAL_TIMES),
        ("index.t", of_table, ClusterVersion::DECLARED_TABLES),
        ("index.t", INDEX, ClusterVersion::CATALOG),
    ] {
        assert_eq!(Command::Catalog(setting(name, value)).since(), since, "{value}");
    }
}

#[test]
fn refused_change_changes_nothing() {
    let mut catalog = migrated().catalog;
    let too_many = format!("isotherm:limited/a?{}", "read=b&".repeat(GRANTS_MAX + 1));
    let too_long = format!("isotherm:limited/a?read={}", "/".repeat(CATALOG_VALUE_BYTES_MAX / 3));
    for (command, why) in [
        (revoke("shop", None), "not an administrator"),
        (revoke("shop", Some("cart")), "does not have this right"),
        (revoke("root", Some("")), "first revoke admin"),
        (revoke("none", None), "no user none"),
        (setting("user.shop", ""), "has tokens"),
        (setting("token.2", &token("none")), "no user none"),
        (setting("token.1", &token("root")), "another token 1"),
        (setting("index.total", r#"{"fn":"count"}"#), "another index total"),
        (setting("user.a", &too_many), "at most 1000 grants"),
        (setting("user.a", &too_long), "the limit is"),
        (CatalogCommand::set("user.root".into(), "", Some(String::new())), "at the same time"),
    ] {
        let refused = catalog.apply(command).unwrap_err();
        assert!(refused.contains(why), "{refused}");
        assert_eq!(texts(&catalog), samples());
    }
}

#[test]
fn user_is_dropped_with_its_tokens_and_no_others() {
    let mut catalog = migrated().catalog;
    catalog.apply(setting("token.2", &token("root"))).unwrap();
    catalog.apply(CatalogCommand::DropUser { user: "shop".into() }).unwrap();
    let is_left =
        ["user.shop", "token.1", "token.2"].map(|name| catalog.entries().contains_key(name));
    assert_eq!(is_left, [false, false, true]);
}

#[test]
fn catalog_that_is_full_of_users_still_takes_revocations_indexes_and_backups() {
    let mut state = migrated();
    let catalog = &mut state.catalog;
    let mut users = 0;
    for bytes in [100_000, 1] {
        let user = |n: usize| {
            setting(
                &format!("user.{n}"),
                &format!("isotherm:limited/{n}?read={}", "k".repeat(bytes)),
            )
        };
        while catalog.apply(user(users)).is_ok() {
            users += 1;
            assert!(users < 2000, "there is no limit");
        }
    }
    catalog.apply(setting("certificate.revoked", &"x".repeat(CATALOG_VALUE_BYTES_MAX))).unwrap();
    assert!(catalog.apply(setting("token.2", &token("root"))).unwrap_err().contains("used up"));
    catalog.apply(revoke("root", None)).unwrap();
    catalog.apply(revoke("shop", Some("cart/"))).unwrap();
    for (kind, value, max) in
        [("index", INDEX, INDEXES_MAX), ("protected", PROTECTION, PROTECTIONS_MAX)]
    {
        for n in 1..=max {
            assert_eq!(catalog.apply(setting(&format!("{kind}.{n}"), value)).is_ok(), n < max);
        }
    }
    for n in 0..=TABLES_MAX {
        let declared = catalog
            .apply(setting(&format!("table.t{n}"), &"x".repeat(ALL_TABLES_BYTES_MAX / TABLES_MAX)));
        assert_eq!(declared.is_ok(), n < TABLES_MAX);
    }
    let larger = catalog.apply(setting("table.t0", &"x".repeat(TABLE_BYTES_MAX)));
    assert!(larger.unwrap_err().contains("used up"));
    catalog.apply(setting("protected.1", &PROTECTION.replace("2027", "2028"))).unwrap();
    assert!(state.to_snapshot().len() < CATALOG_BYTES_MAX);
}

/// Also if the meta service returns to an older copy, and makes other changes from there.
#[test]
fn copy_that_follows_by_digests_equals_the_catalog() {
    let mut rng = fastrand::Rng::with_seed(1);
    let (mut catalog, mut older) = (Catalog::default(), Catalog::default());
    let (mut copy, mut digest) = (texts(&catalog), catalog.digest());
    let (mut partial, mut whole) = (0, 0);
    for _ in 0..5000 {
        let user = rng.u8(..8);
        let name = format!("user.{user}");
        let rights = format!("isotherm:limited/{user}?read={}", rng.u8(..3));
        match rng.u8(..16) {
            0 => older = Catalog::new(catalog.entries().clone()),
            1 => catalog = older.clone(),
            2..=4 => catalog.apply(setting(&name, "")).unwrap(),
            5..=11 => catalog.apply(setting(&name, &rights)).unwrap(),
            _ if digest == catalog.digest() => assert_eq!(copy, texts(&catalog)),
            _ => {
                if let Some(names) = catalog.changed_since(digest) {
                    copy.extend(
                        names.into_iter().map(|name| (name.to_owned(), catalog.text(name))),
                    );
                    copy.retain(|_, value| !value.is_empty());
                    assert_eq!(copy, texts(&catalog));
                    partial += 1;
                } else {
                    copy = texts(&catalog);
                    whole += 1;
                }
                digest = catalog.digest();
                assert_eq!(Catalog::new(catalog.entries().clone()).digest(), digest);
            }
        }
    }
    assert!(partial > 20 && whole > 20, "{partial} {whole}");
}
