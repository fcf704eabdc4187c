//! Credentials are announced before they expire.

use super::{Secured, wait_for};
use crate::common::{eventually, metric_as};
use isotherm_net::Credentials;
use serde_json::Value;
use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

fn warnings(secured: &Secured) -> String {
    serde_json::from_str::<Value>(&secured.admin("status")).unwrap()["warnings"].to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn status_names_tokens_and_certificates_that_expire_soon() {
    let secured = Secured::start();
    secured.admin("user create shop");
    secured.admin("token create shop");
    assert!(!warnings(&secured).contains("expire"));

    secured.admin("token create shop --days 3");
    let tokens: Vec<Value> = serde_json::from_str(&secured.admin("token list")).unwrap();
    let first = tokens.iter().min_by_key(|token| token["expires"].as_str()).unwrap();
    let id = first["id"].as_str().unwrap();
    assert!(
        warnings(&secured).contains(&format!(": {id} of user shop in ")),
        "{}",
        warnings(&secured)
    );
    let admin = Credentials::load(&secured.path("cluster/certs/admin"), None).unwrap();
    let member = secured.processes("meta")[0]["http"].as_str().unwrap().parse().unwrap();
    eventually(Duration::from_secs(30), async || {
        let ends = metric_as(&admin, member, "isotherm_meta_token_expiry_timestamp_seconds").await;
        let days =
            (ends - SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64()) / 86_400.0;
        (2.9..3.1).contains(&days).then_some(()).ok_or_else(|| format!("in {days} days"))
    })
    .await;
    secured.admin(&format!("token revoke {id}"));
    assert!(!warnings(&secured).contains("expire"));

    let ca = secured.path("cluster/certs/ca");
    let brief = secured.create(&ca, "brief", "create-node localhost 127.0.0.1 --days 5");
    for name in ["tls.crt", "tls.key"] {
        fs::copy(brief.join(name), secured.path("cluster/certs/node").join(name)).unwrap();
    }
    secured.admin("cert reload");
    wait_for("the warning about all certificates", || {
        let warnings = warnings(&secured);
        ["meta member 1", "node n1", "node n2", "node n3"]
            .iter()
            .all(|process| warnings.contains(&format!("that of {process} in 4 days")))
    });
}
