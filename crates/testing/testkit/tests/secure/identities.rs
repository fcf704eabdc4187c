//! Clients with identities of their own, side by side in one process.

use super::Secured;
use isotherm_client::aggregate::QueryText;
use isotherm_client::{AggregateOptions, Client, ClientOptions, ErrorKind, Identity, KeyRange};
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use std::convert::Infallible;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Request;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

const ADMIN: &str = "cluster/certs/admin";
const AUTHORITY: &str = "cluster/certs/ca";

fn one_node() -> Secured {
    Secured::start_with(&["--nodes", "1"])
}

fn options(meta: &str) -> ClientOptions {
    ClientOptions { meta: vec![meta.to_owned()], ..ClientOptions::default() }
}

fn client(secured: &Secured, identity: Identity) -> Client {
    Client::connect_as(options(&secured.script.meta), identity).unwrap()
}

fn identity(dir: &Path) -> Identity {
    Identity::from_dir(dir).unwrap()
}

/// Checks that `client` can use the keys with the prefix `own`, by a stream and by single calls, and not `other`.
async fn assert_limited(client: &Client, own: &str, other: &str) {
    client.put(format!("{own}k"), "1").await.unwrap();
    let query = QueryText { functions: "sum".to_owned(), ..QueryText::default() };
    let span = KeyRange::prefix(own.as_bytes());
    let total = client.aggregate(AggregateOptions { span, query, ..Default::default() }).await;
    assert_eq!(total.unwrap().response.rows, 1);
    let refused = client.put(format!("{other}k"), "2").await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::Condition, "{refused}");
    assert_eq!(client.admin().status().await.unwrap_err().kind, ErrorKind::Condition);
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_one_process_have_the_grants_of_their_own_identities() {
    let secured = one_node();
    let shop = secured.create(&secured.path(AUTHORITY), "shop", "create-client shop --write cart/");
    let bank = secured.user("bank", &["write --prefix pay/"]);
    let token = fs::read_to_string(bank.join("token")).unwrap();
    // The certificate of the administrator in this directory is not used.
    let given = Identity::with_token(secured.path(ADMIN), &token).unwrap();
    assert!(!format!("{given:?} {:?}", identity(&bank)).contains(token.trim()));

    let [shop, bank, given] =
        [identity(&shop), identity(&bank), given].map(|own| client(&secured, own));
    tokio::join!(
        assert_limited(&shop, "cart/", "pay/"),
        assert_limited(&bank, "pay/", "cart/"),
        assert_limited(&given, "pay/", "cart/"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn one_process_uses_two_clusters_with_different_authorities() {
    let (east, west) = (one_node(), one_node());
    let clients = [(&east, "east"), (&west, "west")]
        .map(|(secured, name)| (client(secured, identity(&secured.path(ADMIN))), name));
    for (client, name) in &clients {
        client.put("name", *name).await.unwrap();
    }
    for (client, name) in &clients {
        assert_eq!(client.get("name").await.unwrap().unwrap().value, *name);
        // This call makes a connection of its own to each process.
        let reloaded = client.admin().reload_certificates().await.unwrap();
        let changed: Vec<_> = reloaded.into_iter().map(|process| process.has_changed).collect();
        assert_eq!(changed, [Ok(false), Ok(false)]);
    }

    for (wrong, advice) in [
        (identity(&east.path(ADMIN)), format!("authority in {}", east.path(ADMIN).display())),
        (Identity::plain(), "plain identity".to_owned()),
    ] {
        let short = ClientOptions { timeout: Duration::from_secs(2), ..options(&west.script.meta) };
        let refused = Client::connect_as(short, wrong).unwrap();
        let error = refused.get("name").await.unwrap_err();
        let troubles = refused.troubles().join(" ");
        assert!(troubles.contains(&advice), "{error}; {troubles}");
    }
}

/// Starts a server without TLS that refuses every request, and reports whether it had a token.
fn plain_server() -> (String, mpsc::UnboundedReceiver<bool>) {
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = incoming.local_addr().unwrap().to_string();
    let (report, reports) = mpsc::unbounded_channel();
    let refuse = tower::service_fn(move |request: Request<Body>| {
        report.send(request.headers().contains_key("authorization")).unwrap();
        let response = Status::permission_denied("refused").into_http::<Body>();
        std::future::ready(Ok::<_, Infallible>(response))
    });
    tokio::spawn(Server::builder().serve_with_incoming(refuse, incoming));
    (address, reports)
}

#[tokio::test(flavor = "multi_thread")]
async fn token_of_the_process_is_not_sent_with_another_identity_or_without_tls() {
    let secured = one_node();
    let root = secured.user("root", &["admin"]);
    let shop = secured.create(&secured.path(AUTHORITY), "shop", "create-client shop --write cart/");
    let (address, mut has_token) = plain_server();
    let early = Client::connect(options(&address)).unwrap();
    early.admin().status().await.unwrap_err();
    if !isotherm_client::secure(&root).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    assert!(isotherm_net::own_token().is_some());
    Client::connect(options(&secured.script.meta)).unwrap().admin().status().await.unwrap();
    // The cluster would prefer a token to the certificate.
    assert_limited(&client(&secured, identity(&shop)), "cart/", "pay/").await;

    for plain in [early, Client::connect_as(options(&address), Identity::plain()).unwrap()] {
        assert_eq!(plain.admin().status().await.unwrap_err().kind, ErrorKind::Condition);
    }
    let seen: Vec<bool> = std::iter::from_fn(|| has_token.try_recv().ok()).collect();
    assert!(seen.len() >= 3 && !seen.contains(&true), "{seen:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_identity_reaches_a_cluster_without_certificates_from_a_secured_process() {
    let secured = one_node();
    let without = ClusterOptions {
        certs: None,
        nodes: 1,
        replicas: 1,
        ranges: 1,
        ..ClusterOptions::default()
    };
    let mut cluster = ProcessCluster::start(&without).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    isotherm_client::secure(&secured.path(ADMIN)).unwrap();
    let plain =
        Client::connect_as(options(&cluster.meta_addresses()[0]), Identity::plain()).unwrap();
    plain.put("k", "1").await.unwrap();
    let error = plain.admin().reload_certificates().await.unwrap_err();
    assert!(error.message.contains("have no certificates"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn identity_follows_its_files_and_keeps_the_old_ones_if_the_new_are_unusable() {
    let secured = one_node();
    let (shop, root) =
        (secured.user("shop", &["write --prefix cart/"]), secured.user("root", &["admin"]));
    let reloaded = identity(&shop);
    let (at_once, later) = (client(&secured, reloaded.clone()), client(&secured, identity(&shop)));
    assert!(!reloaded.reload().unwrap());

    fs::write(shop.join("token"), "").unwrap();
    assert!(reloaded.reload().unwrap_err().why().contains("the token is empty"));
    assert_limited(&at_once, "cart/", "pay/").await;

    fs::copy(root.join("token"), shop.join("token")).unwrap();
    assert!(reloaded.reload().unwrap());
    at_once.admin().status().await.unwrap();
    // The files are checked every ten seconds. After that even the first request has the new token.
    tokio::time::sleep(Duration::from_secs(10)).await;
    later.admin().status().await.unwrap();
}
