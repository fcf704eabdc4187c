//! Which settings a backup contains.

use super::fixture::Fixture;

/// Any value of this setting selects another rule for splits.
#[tokio::test(flavor = "multi_thread")]
async fn setting_that_was_set_to_its_default_value_is_saved_and_restored() {
    let f = Fixture::start().await;
    let saved_in = |backup: &str| {
        f.ok(&format!("backup create {backup}"));
        f.ok(&format!("backup show {backup}")).json()["settings"]["split.hot_cores"].clone()
    };
    f.ok("put a 1");
    f.ok("config set split.hot_cores 0.25");
    assert_eq!(saved_in("set"), "0.25");

    f.client.admin().set_setting("split.hot_cores", "").await.unwrap();
    assert_eq!(saved_in("unset"), serde_json::Value::Null);

    f.ok("restore set --settings --overwrite --yes");
    assert_eq!(saved_in("restored"), "0.25");
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_warns_if_redis_clients_would_look_under_other_prefixes() {
    let f = Fixture::start().await;
    f.ok("backup create default");
    f.ok("config set redis.prefixes 0=cache/");
    f.ok("backup create moved");
    assert_eq!(f.ok("restore moved").err, "");
    f.ends("restore default --settings --dry-run", 0, "config set redis.prefixes ''");
    f.client.admin().set_setting("redis.prefixes", "").await.unwrap();
    f.ends("restore moved", 0, "config set redis.prefixes '0=cache/'");
    for flags in ["--from d", "--into copy/", "--settings"] {
        assert_eq!(f.ok(&format!("restore moved {flags}")).err, "", "{flags}");
    }
}
