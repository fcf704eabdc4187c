//! The authority that signs a new certificate: one of `cert create-ca`, or of another tool.

use crate::failure::Failure;
use rcgen::{Issuer, KeyPair, PublicKeyData};
use std::fs;
use std::path::Path;
use x509_parser::pem::Pem;

/// The content of the directory that `--ca` names.
pub struct Authority {
    pub issuer: Issuer<'static, KeyPair>,
    /// The text of `ca.crt`, which can have other authorities, too.
    pub trusted: String,
}

impl Authority {
    /// Reads the key in `dir`, and finds its certificate.
    pub fn read(dir: &Path) -> Result<Self, Failure> {
        let wrong =
            |name: &str, why: &str| Failure::usage(format!("{}: {why}", dir.join(name).display()));
        let read = |name: &str| {
            fs::read_to_string(dir.join(name)).map_err(|e| wrong(name, &e.to_string()))
        };
        let key = KeyPair::from_pem(&read("ca.key")?).map_err(|_| {
            let why = "the key must be P-256, P-384, Ed25519 or RSA with 2048 to 4096 bits, as PKCS#8 without a \
                       password: `openssl pkey` converts other formats";
            wrong("ca.key", why)
        })?;
        let trusted = read("ca.crt")?;
        let all: Result<Vec<Pem>, _> = Pem::iter_from_buffer(trusted.as_bytes()).collect();
        let all = all.map_err(|e| wrong("ca.crt", &e.to_string()))?;
        let public_key = key.subject_public_key_info();
        let own = all.iter().filter_map(|pem| {
            let parsed = pem.parse_x509().ok()?;
            let is_own = parsed.is_ca() && parsed.public_key().raw == public_key.as_slice();
            is_own.then_some((parsed.validity().not_after.timestamp(), pem.contents.as_slice()))
        });
        let Some((_, newest)) = own.max() else {
            return Err(wrong("ca.crt", "it has no authority that belongs to ca.key"));
        };
        let issuer = Issuer::from_ca_cert_der(&newest.into(), key)
            .map_err(|e| wrong("ca.crt", &e.to_string()))?;
        Ok(Self { issuer, trusted })
    }
}
