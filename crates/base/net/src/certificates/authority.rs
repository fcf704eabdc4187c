//! The expiry of an authority. rustls keeps no dates of the authorities that it trusts, but other libraries check them.

use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

/// The last second at which one of the `authorities` that `chain` leads to is valid. Others do not count, such as one
/// that is being replaced. `None`: the date cannot be read.
pub(super) fn last_valid(
    authorities: &[CertificateDer<'_>],
    chain: &[CertificateDer<'_>],
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    now: UnixTime,
) -> Option<u64> {
    let (first, others) = chain.split_first()?;
    let own = EndEntityCert::try_from(first).ok()?;
    let ends = authorities.iter().filter_map(|authority| {
        let (anchors, usage) =
            ([anchor_from_trusted_cert(authority).ok()?], KeyUsage::client_auth());
        own.verify_for_usage(algorithms, &anchors, others, now, usage, None, None).ok()?;
        let (_, parsed) = x509_parser::parse_x509_certificate(authority).ok()?;
        Some(u64::try_from(parsed.validity().not_after.timestamp()).unwrap_or(0))
    });
    ends.max()
}
