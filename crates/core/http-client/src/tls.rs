//! The TLS settings of a client.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};

use crate::client_certificate::{ClientCertificate, Resolver};
use crate::verifier::Verifier;

/// The TLS settings of a client. By default, it trusts the certificates of the system.
#[derive(Debug, Default)]
pub struct Tls {
    pub verification: Verification,
    /// Certificates that are trusted beside those of the system: authorities, or those of servers themselves.
    pub trusted: Vec<CertificateDer<'static>>,
    /// The certificates for servers that ask for one.
    pub client_certificates: Vec<ClientCertificate>,
}

/// Whether the certificates of servers are verified.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Verification {
    #[default]
    Required,
    Skipped,
}

/// An error of reading certificates or a key.
#[derive(Debug, thiserror::Error)]
#[error("read {}", .path.display())]
pub struct FileError {
    pub path: PathBuf,
    pub source: io::Error,
}

impl FileError {
    /// Creates an error for a file with wrong content.
    pub fn invalid(path: &Path, reason: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self { path: path.to_owned(), source: io::Error::new(io::ErrorKind::InvalidData, reason) }
    }
}

impl Tls {
    /// Returns the configuration of rustls, for HTTP/1.1.
    pub fn into_client_config(self) -> ClientConfig {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let algorithms = provider.signature_verification_algorithms;
        let trusted = match self.verification {
            Verification::Required => [self.trusted, system_certificates()].concat(),
            Verification::Skipped => Vec::new(),
        };
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier::new(self.verification, trusted, algorithms)))
            .with_client_cert_resolver(Arc::new(Resolver(self.client_certificates)));
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        config
    }
}

/// A host without any still reaches servers without TLS, and those with certificates that are trusted explicitly.
fn system_certificates() -> Vec<CertificateDer<'static>> {
    let loaded = rustls_native_certs::load_native_certs();
    for error in loaded.errors {
        tracing::warn!(%error, "cannot read a CA certificate of the system");
    }
    loaded.certs
}

/// Reads the certificates of a PEM file, or the one of a DER file, as Windows exports it.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let bytes = read_file(path)?;
    if x509_parser::parse_x509_certificate(&bytes).is_ok() {
        return Ok(vec![bytes.into()]);
    }
    let text = text_file::decode_lossy(&bytes);
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let certificates = certificates.map_err(|error| FileError::invalid(path, error))?;
    for certificate in &certificates {
        RootCertStore::empty().add(certificate.clone()).map_err(|error| FileError::invalid(path, error))?;
    }
    Ok(certificates)
}

pub(crate) fn read_file(path: &Path) -> Result<Vec<u8>, FileError> {
    std::fs::read(path).map_err(|source| FileError { path: path.to_owned(), source })
}

/// Returns the TLS error that caused a request to fail, if there is one.
pub fn tls_error(error: &reqwest::Error) -> Option<&rustls::Error> {
    let mut cause: Option<&(dyn Error + 'static)> = Some(error);
    while let Some(error) = cause {
        if let Some(found) = error.downcast_ref() {
            return Some(found);
        }
        // `source` of an `io::Error` skips the error that it wraps.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        cause = wrapped.map(|inner| inner as &(dyn Error + 'static)).or_else(|| error.source());
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_read_as_editors_and_browsers_save_them() {
        let certificate = rcgen::generate_simple_self_signed(["a.lan".to_owned()]).unwrap().cert;
        let file = tempfile::NamedTempFile::new().unwrap();
        let notepad = format!("\u{feff}{}", certificate.pem().replace('\n', "\r\n"));

        for content in [certificate.pem().as_bytes(), notepad.as_bytes(), certificate.der()] {
            std::fs::write(&file, content).unwrap();

            assert_eq!(read_certificates(file.path()).unwrap(), [certificate.der().clone()]);
        }
    }
}
