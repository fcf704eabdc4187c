//! Certificates that expire or are replaced while clients write.

use super::{Secured, signal};
use crate::common::load::{Load, counted};
use isotherm_client::{Client, ClientOptions};
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use rcgen::{CertificateParams, DistinguishedName, DnType, Issuer, KeyPair, SanType};
use rustix::process::Signal;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// More than twice the age of connections in these clusters.
const CLOSED_WITHIN: Duration = Duration::from_secs(8);

/// Writes a certificate for `uri` and `host` into `dir`. `isotherm cert` makes none for less than a day.
fn issue(secured: &Secured, dir: &Path, uri: &str, host: &str, seconds: u64) {
    let mut authority = CertificateParams::default();
    authority.distinguished_name = DistinguishedName::new();
    authority.distinguished_name.push(DnType::CommonName, "Isotherm CA");
    let signer =
        KeyPair::from_pem(&fs::read_to_string(secured.path("cluster/certs/ca/ca.key")).unwrap())
            .unwrap();
    let (mut params, key) =
        (CertificateParams::new([host.to_owned()]).unwrap(), KeyPair::generate().unwrap());
    params.subject_alt_names.push(SanType::URI(uri.try_into().unwrap()));
    params.not_after = (SystemTime::now() + Duration::from_secs(seconds)).into();
    fs::write(
        dir.join("tls.crt"),
        params.signed_by(&key, &Issuer::new(authority, signer)).unwrap().pem(),
    )
    .unwrap();
    fs::write(dir.join("tls.key"), key.serialize_pem()).unwrap();
}

/// Opens a stream that the client never ends. The task ends when the server closes the connection.
async fn endless_stream(secured: &Secured) -> JoinHandle<()> {
    let channel =
        isotherm_transport::connect(&format!("127.0.0.1:{}", secured.port + 10)).await.unwrap();
    let mut rpc = RangeServiceClient::new(channel);
    let mut responses = rpc.stream(futures::stream::pending()).await.unwrap().into_inner();
    tokio::spawn(async move { drop((responses.message().await, rpc)) })
}

#[tokio::test(flavor = "multi_thread")]
async fn expiring_certificate_is_replaced_under_load_and_wrong_ones_are_refused() {
    let secured = Secured::start();
    let (nodes, admin) = (secured.path("cluster/certs/node"), secured.path("cluster/certs/admin"));
    if !isotherm_client::secure(&admin).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    let client = Client::connect(ClientOptions {
        meta: vec![secured.script.meta.clone()],
        ..Default::default()
    })
    .unwrap();
    let load = Load::increments(&client, 8, 10);
    issue(&secured, &nodes, "isotherm://local/node/1", "127.0.0.1", 30);
    let expiry = sleep(Duration::from_secs(32));
    secured.admin("cert reload");
    let mut stream = endless_stream(&secured).await;
    for (uri, host, why) in [
        ("isotherm://local/admin/1", "127.0.0.1", "not for a process"),
        ("isotherm://local/node/1", "db.example.com", "not for the host 127.0.0.1"),
        ("isotherm://staging/node/1", "127.0.0.1", "for the cluster staging"),
    ] {
        issue(&secured, &nodes, uri, host, 3600);
        let refused = secured.run(&admin, "cert reload");
        assert!(refused.code == 6 && refused.out.matches(why).count() == 4, "{refused:?}");
    }
    assert!(
        timeout(CLOSED_WITHIN, &mut stream).await.is_err(),
        "closed although its certificates are in use"
    );

    issue(&secured, &nodes, "isotherm://local/node/1", "127.0.0.1", 3600);
    secured.all_processes().iter().for_each(|process| signal(process, Signal::HUP));
    timeout(CLOSED_WITHIN, stream)
        .await
        .expect("a connection outlives the certificate of its server")
        .unwrap();
    expiry.await;
    secured.admin("status");
    assert_eq!(load.finish().await, counted(&client).await);

    issue(&secured, &admin, "isotherm://local/admin/root", "localhost", 3);
    isotherm_net::renew_certificates();
    let stream = endless_stream(&secured).await;
    timeout(2 * CLOSED_WITHIN, stream)
        .await
        .expect("a connection outlives the certificate of its client")
        .unwrap();
}
