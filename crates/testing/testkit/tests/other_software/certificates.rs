//! Our certificates in other TLS libraries, and those of other tools in Isotherm.

use super::Machine;
use rcgen::ExtendedKeyUsagePurpose::{self, ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, SanType,
};
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Writes an authority into `dir`. With the name "Isotherm CA" it is like those of version 0.1.0.
fn authority(
    machine: &Machine,
    dir: &str,
    name: &str,
    until: SystemTime,
) -> Issuer<'static, KeyPair> {
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.not_after = until.into();
    machine.write(&format!("{dir}/ca.crt"), &params.self_signed(&key).unwrap().pem());
    machine.write(&format!("{dir}/ca.key"), &key.serialize_pem());
    Issuer::new(params, key)
}

/// Writes the certificate of a process into `dir`, without an Authority Key Identifier.
fn issue(
    machine: &Machine,
    dir: &str,
    issuer: &Issuer<'_, KeyPair>,
    purposes: &[ExtendedKeyUsagePurpose],
) {
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.subject_alt_names.push(SanType::URI("isotherm:node/1".try_into().unwrap()));
    params.extended_key_usages = purposes.to_vec();
    let key = KeyPair::generate().unwrap();
    machine.write(&format!("{dir}/tls.crt"), &params.signed_by(&key, issuer).unwrap().pem());
    machine.write(&format!("{dir}/tls.key"), &key.serialize_pem());
}

/// Calls `connect` with the HTTPS port of a node and a file with two authorities: in both orders, and with a
/// certificate of each.
fn during_rotation(connect: impl Fn(&Machine, &str, &str) -> bool) {
    let mut machine = Machine::new();
    authority(&machine, "old", "Isotherm CA", SystemTime::now() + DAY);
    machine.ok("cert create-ca new");
    let (old, new) = (machine.read("old/ca.crt"), machine.read("new/ca.crt"));
    machine.write("old/ca.crt", &format!("{new}{old}"));
    machine.write("new/ca.crt", &format!("{old}{new}"));
    machine.ok("cert create-node --ca old --out live 127.0.0.1");
    machine.ok("cert create-node --ca new --out next 127.0.0.1");
    machine.cluster("--certs live");
    let port = machine.servers[1].http().port().to_string();
    let connect_with_both =
        || connect(&machine, &port, "old/ca.crt") && connect(&machine, &port, "new/ca.crt");
    if connect_with_both() {
        machine.write("live/tls.crt", &machine.read("next/tls.crt"));
        machine.write("live/tls.key", &machine.read("next/tls.key"));
        machine.ok("cert reload --certs live");
        assert!(connect_with_both());
    }
}

#[test]
fn curl_connects_while_the_authority_is_replaced() {
    during_rotation(|machine, port, trusted| {
        let url = format!("https://127.0.0.1:{port}/health");
        machine.tool("curl", &["-sSf", "-m", "20", "--noproxy", "*", "--cacert", trusted, &url])
    });
}

#[test]
fn strict_python_connects_while_the_authority_is_replaced() {
    const PROGRAM: &str = "
import socket, ssl, sys
context: ssl.SSLContext = ssl.create_default_context(cafile=sys.argv[2])
context.verify_flags |= ssl.VERIFY_X509_STRICT
context.wrap_socket(socket.create_connection(('127.0.0.1', int(sys.argv[1])), 20), server_hostname='127.0.0.1')";
    during_rotation(|machine, port, trusted| {
        machine.tool("python3", &["-c", PROGRAM, port, trusted])
    });
}

#[test]
fn nodejs_connects_while_the_authority_is_replaced() {
    const PROGRAM: &str = "
const ca = require('fs').readFileSync(process.argv[2]);
require('tls').connect({ host: '127.0.0.1', port: +process.argv[1], ca }, () => process.exit(0));
setTimeout(() => process.exit(1), 20000);";
    during_rotation(|machine, port, trusted| machine.tool("node", &["-e", PROGRAM, port, trusted]));
}

#[test]
fn certificate_expires_with_its_own_authority() {
    let (mut machine, now) = (Machine::new(), SystemTime::now());
    let expired = authority(&machine, "expired", "Isotherm CA", now - DAY);
    let soon = authority(&machine, "soon", "Isotherm CA", now + DAY);
    authority(&machine, "late", "Isotherm CA", now + 9 * DAY);
    let all = ["expired", "soon", "late"].map(|dir| machine.read(&format!("{dir}/ca.crt")));
    machine.write("live/ca.crt", &all.concat());
    issue(&machine, "live", &expired, &[]);
    let refused = machine.run("cert verify live");
    assert!(refused.code == 6 && refused.err.contains("ca.crt expired"), "{refused:?}");
    // That must not keep a cluster from starting.
    machine.cluster("--certs live");

    issue(&machine, "live", &soon, &[]);
    let until = humantime::format_rfc3339_seconds(now + DAY).to_string();
    assert_eq!(machine.ok("cert verify live -o json").json()["valid_until"], until);
    assert_eq!(machine.ok("cert reload --certs live").out.matches(until.as_str()).count(), 2);
    issue(&machine, "live", &expired, &[]);
    assert_eq!(machine.run("cert reload --certs live").code, 6);
}

#[test]
fn certificate_of_a_process_needs_the_purpose_of_a_server() {
    let mut machine = Machine::new();
    let issuer = authority(&machine, "live", "Company", SystemTime::now() + DAY);
    issue(&machine, "live", &issuer, &[ClientAuth, ServerAuth]);
    machine.cluster("--certs live");
    issue(&machine, "live", &issuer, &[ClientAuth]);
    // The port is in use, so this ends also if the certificate is accepted.
    let start = format!("node --certs live --data-dir other --listen {}", machine.meta);
    for (line, code) in
        [("cert verify live", 6), ("cert reload --certs live", 6), (start.as_str(), 2)]
    {
        let refused = machine.run(line);
        let says_why = refused.out.contains("serverAuth") || refused.err.contains("serverAuth");
        assert!(refused.code == code && says_why, "{line}: {refused:?}");
    }
    assert_eq!(machine.ok("get k --certs live").out, "1\n");
}

#[test]
fn authority_of_another_tool_issues_a_valid_certificate_or_none() {
    let (machine, now) = (Machine::new(), SystemTime::now());
    authority(&machine, "company", "Company", now + DAY);
    machine.ok("cert create-node --ca company --out valid 127.0.0.1");
    machine.ok("cert verify valid");
    authority(&machine, "past", "Company", now - DAY);
    machine.write("company/ca.key", &machine.read("past/ca.key"));
    for (ca, why) in [("company", "belongs to ca.key"), ("past", "expired")] {
        let refused = machine.run(&format!("cert create-client --ca {ca} --out none shop --all"));
        assert!(refused.code == 2 && refused.err.contains(why), "{refused:?}");
        assert!(!machine.path("none/tls.key").exists());
    }
}

#[test]
fn new_keys_are_p256_and_work_beside_p384() {
    let mut machine = Machine::new();
    let issuer = authority(&machine, "old", "Isotherm CA", SystemTime::now() + DAY);
    issue(&machine, "old", &issuer, &[ClientAuth, ServerAuth]);
    machine.ok("cert create-ca new");
    machine.ok("cert create-node --ca old --out live 127.0.0.1");
    machine.ok("cert create-client --ca old --out admin --admin root");
    let algorithm = |file: &str| KeyPair::from_pem(&machine.read(file)).unwrap().algorithm();
    for file in ["old/ca.key", "old/tls.key"] {
        assert_eq!(algorithm(file), &PKCS_ECDSA_P384_SHA384, "{file}");
    }
    for file in ["new/ca.key", "live/tls.key", "admin/tls.key"] {
        assert_eq!(algorithm(file), &PKCS_ECDSA_P256_SHA256, "{file}");
    }
    machine.cluster("--certs live");
    for client in ["old", "admin"] {
        assert_eq!(machine.ok(&format!("get k --certs {client}")).out, "1\n");
    }
}

#[test]
fn unsupported_key_is_refused_with_the_supported_kinds() {
    let machine = Machine::new();
    let line = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-521 -nodes -subj /CN=x -keyout ca.key -out ca.crt";
    if !machine.tool("openssl", &line.split(' ').collect::<Vec<_>>()) {
        return;
    }
    machine.ok("cert create-ca own");
    machine.ok("cert create-client --ca own --out shop shop --all");
    machine.write("shop/tls.key", &machine.read("ca.key"));
    for line in ["cert verify shop", "cert create-client --ca . --out none shop --all"] {
        let refused = machine.run(line);
        assert!(refused.code != 0 && refused.err.contains("P-256, P-384"), "{line}: {refused:?}");
    }
}

#[test]
fn empty_span_needs_the_rights_of_its_bound() {
    let mut machine = Machine::new();
    machine.ok("cert create-ca ca");
    machine.ok("cert create-node --ca ca --out live 127.0.0.1");
    machine.ok("cert create-client --ca ca --out shop shop --read k");
    machine.cluster("--certs live");
    machine.until("get k --certs shop", "1");
    assert_eq!(machine.ok("aggregate --from k --to k --certs shop").json()["count"], 0);
    assert_eq!(machine.run("aggregate --from x --to x --certs shop").code, 5);
}
