//! New keys, with signing requests or self-signed certificates. All use ECDSA with P-256, whose handshakes cost a server
//! a fraction of those with RSA.

use std::sync::Arc;

pub use rcgen::Error;
use rcgen::{CertificateParams, CustomExtension, DistinguishedName, DnType, KeyPair};
use ring::digest::{SHA256, digest};
use rustls::sign::CertifiedKey;
use rustls_pki_types::PrivatePkcs8KeyDer;

/// The name in the certificate for hosts that have none.
const DEFAULT_NAME: &str = "Drover default certificate";

/// Returns a new private key.
pub fn key_pem() -> Result<Vec<u8>, Error> {
    Ok(KeyPair::generate()?.serialize_pem().into_bytes())
}

/// Returns a certificate signing request, as DER.
pub fn signing_request(host: &str, key_pem: &[u8]) -> Result<Vec<u8>, Error> {
    let key = KeyPair::from_pem(&String::from_utf8_lossy(key_pem))?;
    Ok(params_for(host)?.serialize_request(&key)?.der().to_vec())
}

/// Returns the certificate for hosts that have none. No client trusts it.
pub fn default_certificate() -> Result<Arc<CertifiedKey>, Error> {
    let mut params = params_for("default.invalid")?;
    params.distinguished_name.push(DnType::CommonName, DEFAULT_NAME);
    self_signed(&params)
}

/// Returns the certificate that answers a TLS-ALPN-01 challenge (RFC 8737).
pub fn challenge_certificate(host: &str, key_authorization: &str) -> Result<Arc<CertifiedKey>, Error> {
    let mut params = params_for(host)?;
    let digest = digest(&SHA256, key_authorization.as_bytes());
    params.custom_extensions.push(CustomExtension::new_acme_identifier(digest.as_ref()));
    params.distinguished_name.push(DnType::CommonName, "ACME challenge");
    self_signed(&params)
}

fn params_for(host: &str) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::new([host.to_owned()])?;
    params.distinguished_name = DistinguishedName::new();
    Ok(params)
}

fn self_signed(params: &CertificateParams) -> Result<Arc<CertifiedKey>, Error> {
    let key = KeyPair::generate()?;
    let certificate = params.self_signed(&key)?;
    let key =
        rustls::crypto::ring::sign::any_supported_type(&PrivatePkcs8KeyDer::from(key.serialize_der()).into());
    let key = key.map_err(|_| Error::CouldNotParseKeyPair)?;
    Ok(Arc::new(CertifiedKey::new(vec![certificate.der().clone()], key)))
}
