//! Logins, grants, revocation and the audit log. The checks share a cluster with certificates.

use super::damage::send_damaged_logins;
use super::fixture::{DECLARATIONS, FIRST, TABLES, begin_wide, end_wide, fill, one_node};
use super::interruptions::cancel;
use super::wire::{Wire, describe, parse, query, sync};
use crate::common::eventually;
use crate::common::operated::PATIENCE;
use crate::common::operator::Operator;
use isotherm_net::Credentials;
use isotherm_testkit::{ProcessCluster, isotherm_binary};
use std::fs;
use tempfile::TempDir;

/// `ann` has a token and may read `wide/`. `bob` has a certificate and may read `orders/bob/`. `di` may write `orders/di/`.
/// All that they may not know has `secret` in it.
struct Office {
    root: Operator,
    cluster: ProcessCluster,
    token: String,
    dir: TempDir,
}

impl Office {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (root, cluster) =
            Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), one_node());
        for line in DECLARATIONS {
            root.until_ok(line);
        }
        for line in [
            "config set audit.prefixes orders/",
            "table create orders --key orders/{customer}/{id} --column price:numeric",
            "table create secrets --key secrets/{id} --column pay_secret:numeric",
            "table create secret_plans --key plans/{id}",
            r#"put orders/al/1 {"price":1,"price_secret":1}"#,
            r#"put orders/bob/1 {"price":5}"#,
            r#"put orders/cy/1 {"price":1,"secret_note":"secret"}"#,
            r#"put secrets/1 {"pay_secret":1}"#,
            "cert create-client bob --read orders/bob/ --ca ca --out bob",
            "cert create-client di --write orders/di/ --ca ca --out di",
            "user create ann",
            "grant ann read --prefix wide/",
            "token create ann --out ann",
        ] {
            root.ok(line);
        }
        fill(&root.client()).await;
        let token = fs::read_to_string(dir.path().join("ann/token")).unwrap().trim().to_owned();
        let office = Self { root, cluster, token, dir };
        eventually(PATIENCE, async || office.log_in("ann").await.map(drop)).await;
        office
    }

    fn credentials(&self, folder: &str) -> Credentials {
        Credentials::load(&self.dir.path().join(folder), None).unwrap()
    }

    async fn open(&self, credentials: &Credentials) -> Wire {
        Wire::open(self.cluster.postgres_address(FIRST), credentials).await
    }

    async fn log_in(&self, user: &str) -> Result<Wire, String> {
        self.open(&self.credentials(user)).await.log_in(user, "isotherm", &self.token).await
    }

    /// Waits for an event with all of `parts`.
    async fn audited(&self, kind: &str, parts: &[&str]) {
        let file = self.cluster.process(FIRST).spec().data_dir.join(format!("audit/{kind}.jsonl"));
        eventually(PATIENCE, async || {
            let events = fs::read_to_string(&file).unwrap_or_default();
            assert!(!events.contains(&self.token), "{events}");
            let is_found = events.lines().any(|line| parts.iter().all(|part| line.contains(part)));
            if is_found { Ok(()) } else { Err(format!("no {parts:?} in {events}")) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn users_see_and_do_only_what_they_are_granted() {
    let office = &Office::start().await;
    login_needs_tls_and_a_proof_of_the_named_user(office).await;
    names_of_others_stay_hidden(office).await;
    writes_need_the_rights_to_their_keys(office).await;
    only_its_user_ends_a_connection(office).await;
    revocation_ends_idle_and_busy_connections(office).await;
    for credentials in [Credentials::plain(), office.credentials("ann")] {
        send_damaged_logins(&office.cluster, &credentials, 150).await;
    }
    assert_eq!(office.log_in("root").await.unwrap().rows("SELECT count(*) FROM orders").await, "3");
}

async fn login_needs_tls_and_a_proof_of_the_named_user(office: &Office) {
    for (credentials, user, token, code) in [
        (Credentials::plain(), "ann", &*office.token, "28000"),
        (office.credentials("ann"), "ann", &"ab".repeat(32), "28P01"),
        (office.credentials("ann"), "ann", "", "28P01"),
        (office.credentials("ann"), "root", &office.token, "28P01"),
        (office.credentials("bob"), "root", "", "28000"),
    ] {
        let refusal =
            office.open(&credentials).await.log_in(user, "isotherm", token).await.unwrap_err();
        assert!(refusal.contains(code), "{user} with {credentials:?}: {refusal}");
    }
    for user in ["ann", "bob"] {
        assert_eq!(office.log_in(user).await.unwrap().rows("SELECT current_user").await, user);
        office.audited("login", &[&format!("\"{user}\"")]).await;
    }
    for why in ["does not use TLS", "not a token of the named user", "not that of the named user"] {
        office.audited("refusal", &[why]).await;
    }
}

async fn names_of_others_stay_hidden(office: &Office) {
    const OWN: &str = "FROM orders WHERE _key LIKE 'orders/bob/%'";
    let root = &mut office.log_in("root").await.unwrap();
    assert_eq!(root.rows(TABLES).await, "orders, secret_plans, secrets, small, wide");
    for (user, table) in [("ann", "wide"), ("bob", "orders")] {
        let wire = &mut office.log_in(user).await.unwrap();
        assert_eq!(wire.rows(TABLES).await, table);
        for sql in [
            "SELECT relname FROM pg_class",
            "SELECT attname FROM pg_attribute",
            "SELECT table_name, column_name FROM information_schema.columns",
            "SHOW TABLES",
        ] {
            assert!(root.rows(sql).await.contains("secret"), "{sql}");
            let seen = wire.rows(sql).await;
            assert!(!seen.contains("secret"), "{user}: {sql}: {seen}");
        }
        for sql in [
            "SELECT * FROM orders",
            "SELECT price_secre FROM orders",
            "DESCRIBE orders",
            "EXPLAIN SELECT * FROM orders",
            &format!("SELECT price_secre {OWN}"),
        ] {
            for messages in [&[query(sql)][..], &[parse("", sql), describe(b'S', ""), sync()]] {
                wire.send(messages).await;
                let seen = wire.rest().await.join(", ") + &std::mem::take(&mut wire.error);
                assert!(
                    seen.contains("ready I") && !seen.contains("secret"),
                    "{user}: {sql}: {seen}"
                );
            }
        }
        // The error does not tell which of them exist.
        for table in ["orders", "secrets", "secret_plans", "absent"] {
            wire.refuses(&format!("SELECT count(*) FROM {table}"), "42501").await;
            wire.refuses(&format!("COPY {table} TO STDOUT"), "42501").await;
        }
    }
    let bob = &mut office.log_in("bob").await.unwrap();
    assert_eq!(bob.rows(&format!("SELECT * {OWN}")).await, "bob 1 5");
    bob.refuses(r#"SELECT * FROM "orders/bob""#, "42P01").await;
    assert_eq!(bob.rows("SELECT price FROM orders WHERE _key = 'orders/bob/7'").await, "");
    office.audited("data", &["\"bob\"", "orders/bob/7"]).await;
    office.audited("refusal", &["\"ann\"", "orders/"]).await;
}

async fn writes_need_the_rights_to_their_keys(office: &Office) {
    let bob = &mut office.log_in("bob").await.unwrap();
    bob.refuses("INSERT INTO orders VALUES ('bob', '2', 1)", "42501").await;
    bob.refuses("DELETE FROM orders WHERE customer = 'bob'", "42501").await;
    let di = &mut office.log_in("di").await.unwrap();
    di.rows("INSERT INTO orders VALUES ('di', '1', 1)").await;
    for sql in [
        "INSERT INTO orders VALUES ('di', '2', 1), ('al', '2', 1)",
        "INSERT INTO orders VALUES ('al', '1', 1) ON CONFLICT DO NOTHING",
        "INSERT INTO orders VALUES ('di', '2', 1); INSERT INTO orders VALUES ('al', '1', 1)",
        "INSERT INTO orders SELECT 'di', id, pay_secret FROM secrets",
        "INSERT INTO secrets (nothing) VALUES (1)",
        "INSERT INTO absent VALUES (1)",
        "COPY secrets FROM STDIN",
        "UPDATE orders SET customer = 'al', id = '2' WHERE customer = 'di'",
        "UPDATE orders SET price = 0",
        "DELETE FROM orders WHERE customer = 'al' AND id = '1' RETURNING price",
        "ALTER TABLE orders DROP COLUMN price",
        "TRUNCATE orders",
        "DROP TABLE orders",
    ] {
        di.refuses(sql, "42501").await;
    }
    assert_eq!(di.rows("DELETE FROM orders WHERE customer = 'di' RETURNING id").await, "1");
    office.audited("data", &["\"di\"", "orders/di/1"]).await;
}

async fn only_its_user_ends_a_connection(office: &Office) {
    let target = &mut office.log_in("ann").await.unwrap();
    let bob = &mut office.log_in("bob").await.unwrap();
    let terminate = format!("SELECT pg_terminate_backend({})", target.key[0]);
    assert_eq!(bob.rows("SELECT pid FROM pg_stat_activity WHERE usename <> 'bob'").await, "");
    bob.refuses(&terminate, "42501").await;
    bob.refuses(&terminate.replace("terminate", "cancel"), "42501").await;
    begin_wide(target).await;
    cancel(&office.cluster, FIRST, target.key).await;
    assert!(!end_wide(target).await && target.error.contains("user request"), "{}", target.error);
    assert_eq!(office.log_in("ann").await.unwrap().rows(&terminate).await, "t");
    target.check(&[], "error 57P01, disconnected").await;
}

async fn revocation_ends_idle_and_busy_connections(office: &Office) {
    const COUNT: &str = "SELECT count(*) FROM wide WHERE _key < 'wide/00002'";
    let idle = &mut office.log_in("ann").await.unwrap();
    let busy = &mut office.log_in("ann").await.unwrap();
    assert_eq!(idle.rows(COUNT).await, "2");
    begin_wide(busy).await;
    office.root.ok("revoke ann read --prefix wide/");
    // A new connection shows when the node has learned of it.
    eventually(PATIENCE, async || match office.log_in("ann").await?.try_rows(COUNT).await {
        Err(error) if error.contains("42501") => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    idle.check(&[query(COUNT)], "error 57P01, disconnected").await;
    assert!(!end_wide(busy).await);

    let idle = &mut office.log_in("ann").await.unwrap();
    let tokens = office.root.ok("token list -o json").json();
    office.root.ok(&format!("token revoke {}", tokens[0]["id"].as_str().unwrap()));
    eventually(PATIENCE, async || match office.log_in("ann").await {
        Err(error) if error.contains("28P01") => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    idle.check(&[query("SHOW TimeZone")], "error 57P01, disconnected").await;
    office.audited("refusal", &["revoked"]).await;
}
