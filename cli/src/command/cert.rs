//! `cert`: creates, checks, renews and revokes the certificates of a cluster.

mod authority;
mod list;
mod reload;
mod revoke;

use crate::args::{CertCommand, CertRights, Global, NewCert};
use crate::failure::{CONDITION, Failure, UNEXPECTED, UNHEALTHY};
use crate::output::{self, OutputFormat};
use authority::Authority;
use isotherm_net::{Grant, Peer, Role, User};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};
use serde_json::{Map, Value, json};
use std::fmt::Display;
use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// An authority is valid for ten years.
const AUTHORITY_DAYS: u32 = 3650;
/// Certificates are valid from a day ago, so that a clock that is late, or set to another time zone, accepts them.
const CLOCK_SKEW: Duration = DAY;

pub async fn run(global: &Global, command: CertCommand) -> Result<(), Failure> {
    match command {
        CertCommand::CreateCa { dir } => {
            create_authority(&dir)?;
            report(global, &dir, "certificate authority")
        }
        CertCommand::CreateNode { new, hosts } => {
            let name = hosts.first().cloned().unwrap_or_default();
            create(&new, &Peer { role: Role::Node, name: name.into(), grants: None }, hosts)?;
            report(global, &new.out, "certificate for a process of the cluster")
        }
        CertCommand::CreateClient { new, name, admin, rights } => {
            let role = if admin { Role::Admin } else { Role::Client };
            let grants = if admin || rights.all { None } else { Some(grants(global, &rights)?) };
            let what = format!("certificate for role {role}{}", grants_text(grants.as_deref()));
            create(&new, &Peer { role, name: name.into(), grants }, Vec::new())?;
            report(global, &new.out, &what)
        }
        CertCommand::Verify { dir } => {
            let own = isotherm_net::check_certificates(&dir);
            let (own, until) = own.map_err(|error| Failure::new(UNHEALTHY, error))?;
            match global.plain() {
                OutputFormat::Json => output::json(&valid_json(global, &own, until)),
                OutputFormat::Table => {
                    let Peer { role, name, grants } = own;
                    let (until, only) = (time_text(until), grants_text(grants.as_deref()));
                    output::line(&format!(
                        "valid until {until}, for role {role}, name {name}{only}"
                    ))
                }
            }
        }
        CertCommand::List { dir } => list::run(global, &dir),
        CertCommand::Reload => reload::run(global).await,
        CertCommand::Revoke { names } => revoke::revoke(global, &names).await,
        CertCommand::Unrevoke { name } => revoke::unrevoke(global, &name).await,
    }
}

/// A valid certificate with its holder.
fn valid_json(global: &Global, own: &Peer, until: SystemTime) -> Value {
    let Peer { role, name, grants } = own;
    let mut valid = json!({
        "ok": true, "role": role.to_string(), "name": **name, "valid_until": time_text(until),
    });
    if let Some(grants) = grants {
        valid["grants"] = grants.iter().map(|g| grant_json(global, g)).collect();
    }
    valid
}

fn time_text(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string()
}

/// The rights of a certificate that is limited to some keys, or to reading.
fn grants(global: &Global, rights: &CertRights) -> Result<Arc<[Grant]>, Failure> {
    let mut grants =
        Vec::from_iter(rights.read_all.then(|| Grant { prefix: Vec::new(), may_write: false }));
    for (prefixes, may_write, wide) in
        [(&rights.read, false, "--read-all"), (&rights.write, true, "--all")]
    {
        for prefix in prefixes {
            let prefix = global.encoding().parse(prefix)?.to_vec();
            if prefix.is_empty() {
                let why = format!("an empty prefix matches every key; to allow that, use {wide}");
                return Err(Failure::usage(why));
            }
            grants.push(Grant { prefix, may_write });
        }
    }
    if grants.is_empty() {
        return Err(Failure::usage(
            "say what the holder may do: --read PREFIX, --write PREFIX, --read-all, --all or --admin",
        ));
    }
    Ok(grants.into())
}

pub fn grant_json(global: &Global, grant: &Grant) -> Value {
    let mut object = Map::new();
    global.encoding().field(&mut object, "prefix", &grant.prefix);
    object.insert("write".to_owned(), grant.may_write.into());
    object.into()
}

/// The limits of a certificate, for messages; empty if it has none.
fn grants_text(grants: Option<&[Grant]>) -> String {
    grants.map_or_else(String::new, |grants| format!(", only {}", rights_text(grants)))
}

/// The rights of a certificate with limits.
fn rights_text(grants: &[Grant]) -> String {
    let text = |grant: &Grant| {
        let access = if grant.may_write { "reads and writes" } else { "reads" };
        format!("{access} {}*", grant.prefix.escape_ascii())
    };
    grants.iter().map(text).collect::<Vec<_>>().join(", ")
}

fn report(global: &Global, dir: &Path, what: &str) -> Result<(), Failure> {
    match global.plain() {
        OutputFormat::Json => output::json(&json!({"dir": dir})),
        OutputFormat::Table => output::line(&format!("{what} in {}", dir.display())),
    }
}

fn unexpected(error: impl Display) -> Failure {
    Failure::new(UNEXPECTED, error)
}

/// Writes a new file; `mode` is its permissions. An existing file is an error: a lost key cannot be replaced.
pub fn write_new(path: &Path, text: &str, mode: u32) -> Result<(), Failure> {
    let file = fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let mut file =
        file.map_err(|error| Failure::new(CONDITION, format!("{}: {error}", path.display())))?;
    file.write_all(text.as_bytes())?;
    Ok(file.sync_all()?)
}

/// The parameters of every authority. Older versions sign with this name without reading it, so it is constant.
fn authority() -> CertificateParams {
    let mut params = valid_for(AUTHORITY_DAYS);
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, "Isotherm CA");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn valid_for(days: u32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.not_before = (SystemTime::now() - CLOCK_SKEW).into();
    params.not_after = (SystemTime::now() + DAY * days).into();
    params
}

/// A key on the curve P-256, which is as strong as the key exchange by X25519. The library's default is P-384, whose
/// handshakes take much more CPU time, also when all clients connect again after a restart.
fn new_key() -> Result<KeyPair, Failure> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(unexpected)
}

/// Creates an authority in `dir`.
pub fn create_authority(dir: &Path) -> Result<(), Failure> {
    fs::create_dir_all(dir)?;
    let key = new_key()?;
    write_new(&dir.join("ca.key"), &key.serialize_pem(), 0o600)?;
    let certificate = authority().self_signed(&key).map_err(unexpected)?;
    write_new(&dir.join("ca.crt"), &certificate.pem(), 0o644)
}

/// Creates a certificate for `peer`, which is reached at `hosts`.
pub fn create(new: &NewCert, peer: &Peer, hosts: Vec<String>) -> Result<(), Failure> {
    // What follows a question mark would be read as rights, and commas separate the names of revoked certificates.
    if peer.name.contains(['?', ',']) {
        let why = format!("{:?} is no name: it contains a question mark or a comma", peer.name);
        return Err(Failure::usage(why));
    }
    let Authority { issuer, trusted } = Authority::read(&new.ca)?;
    let mut params = valid_for(new.days);
    // Without it, OpenSSL tries only the first of several authorities with the same name.
    params.use_authority_key_identifier_extension = true;
    params.subject_alt_names =
        CertificateParams::new(hosts).map_err(Failure::usage)?.subject_alt_names;
    let uri = match &new.cluster {
        Some(cluster) => User::check_name(cluster).map(|()| peer.uri_in(cluster)),
        None => Ok(peer.uri()),
    };
    let uri = uri.map_err(|why| Failure::usage(format!("--cluster: {why}")))?;
    let uri = uri.try_into().map_err(Failure::usage)?;
    params.subject_alt_names.push(SanType::URI(uri));
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, peer.name.to_string());
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    if peer.role == Role::Node {
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
    }
    let key = new_key()?;
    let certificate = params.signed_by(&key, &issuer).map_err(unexpected)?;
    fs::create_dir_all(&new.out)?;
    write_new(&new.out.join("tls.key"), &key.serialize_pem(), 0o600)?;
    write_new(&new.out.join("tls.crt"), &certificate.pem(), 0o644)?;
    write_new(&new.out.join("ca.crt"), &trusted, 0o644)?;
    // The authority may have expired, or be limited to other names.
    let Err(error) = isotherm_net::check_certificates(&new.out) else { return Ok(()) };
    for name in ["tls.key", "tls.crt", "ca.crt"] {
        fs::remove_file(new.out.join(name))?;
    }
    let (ca, why) = (new.ca.display(), error.why());
    Err(Failure::usage(format!("this certificate cannot be issued with --ca {ca}: {why}")))
}
