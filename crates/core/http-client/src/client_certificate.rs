//! Certificates with which the client authenticates itself.

use std::path::Path;
use std::sync::Arc;

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::{CertifiedKey, SigningKey};

use crate::tls::{FileError, read_certificates, read_file};

/// A certificate chain with its private key.
#[derive(Debug, Clone)]
pub struct ClientCertificate(Arc<CertifiedKey>);

impl ClientCertificate {
    /// Reads a certificate chain and its key from PEM files.
    pub fn read(certificate_path: &Path, key_path: &Path) -> Result<Self, FileError> {
        let chain = read_certificates(certificate_path)?;
        if chain.is_empty() {
            return Err(FileError::invalid(certificate_path, "it has no certificate in PEM format"));
        }
        let pem = text_file::decode_lossy(&read_file(key_path)?).into_owned();
        let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_invalid| {
            FileError::invalid(key_path, "it has no private key in PEM format without a passphrase")
        })?;
        let key = rustls::crypto::ring::sign::any_supported_type(&key)
            .map_err(|error| FileError::invalid(key_path, error))?;
        if !is_key_of(&chain[0], &*key) {
            let reason = format!("it is not the key of {}", certificate_path.display());
            return Err(FileError::invalid(key_path, reason));
        }
        Ok(Self(Arc::new(CertifiedKey::new(chain, key))))
    }

    fn is_issued_by(&self, authorities: &[&[u8]]) -> bool {
        let mut chain = self.0.cert.iter().filter_map(|der| x509_parser::parse_x509_certificate(der).ok());
        chain.any(|(_, certificate)| authorities.contains(&certificate.issuer().as_raw()))
    }
}

/// Returns `false` if a certificate has another public key. rustls cannot compare those of X.509 v1 certificates, which
/// `openssl x509 -req` issues.
fn is_key_of(certificate: &[u8], key: &dyn SigningKey) -> bool {
    let parsed = x509_parser::parse_x509_certificate(certificate).ok();
    parsed
        .zip(key.public_key())
        .is_none_or(|((_, parsed), public)| parsed.public_key().raw == public.as_ref())
}

/// Chooses the first certificate of an authority that the server names, or else the first of all.
#[derive(Debug)]
pub(crate) struct Resolver(pub(crate) Vec<ClientCertificate>);

impl ResolvesClientCert for Resolver {
    fn resolve(&self, authorities: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let accepted = self.0.iter().find(|certificate| certificate.is_issued_by(authorities));
        accepted.or(self.0.first()).map(|certificate| Arc::clone(&certificate.0))
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}
