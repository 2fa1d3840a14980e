//! The certificates with which the ingress proxy serves HTTPS.
//!
//! * [`ServerCertificate::from_pem`] reads a chain and its key, as users and ACME servers provide them.
//! * [`generate`] creates signing requests, and the self-signed certificates of the proxy.
//!
//! It verifies no chain, which is the task of clients. The certificates of nodes are in the crate `identity`.

pub mod generate;
mod summary;

pub use summary::Summary;

use std::sync::Arc;

use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::extensions::{GeneralName, ParsedExtension};

/// An error returned for text that is not a certificate chain with its key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "there is no certificate in PEM format; convert DER or PKCS #12 with `openssl x509` or `openssl pkcs12 -nodes`"
    )]
    NoCertificate,
    #[error("a certificate is damaged: {0}")]
    DamagedCertificate(String),
    #[error("there is no private key in PEM format; name its secret too, after a comma")]
    NoKey,
    #[error("the private key has a passphrase; remove it with `openssl pkey`")]
    EncryptedKey,
    #[error(
        "the private key is damaged, or not RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519"
    )]
    UnsupportedKey,
    #[error("the private key does not belong to the certificate")]
    KeyMismatch,
}

/// A certificate chain with the matching key.
#[derive(Debug, Clone)]
pub struct ServerCertificate {
    pub key: Arc<CertifiedKey>,
    /// The DNS names and IPv4 addresses of the certificate, in lower case.
    pub names: Vec<String>,
    /// The start of the validity, in seconds since 1970.
    pub not_before: i64,
    /// Its end.
    pub not_after: i64,
}

impl ServerCertificate {
    /// Reads the certificates and the key from files that have them in any order.
    pub fn from_pem<'f>(files: impl IntoIterator<Item = &'f [u8]>) -> Result<Self, Error> {
        let files: Vec<_> = files.into_iter().map(String::from_utf8_lossy).collect();
        // Editors add byte order marks, YAML adds indentation, and `cat` joins lines if a file lacks its last end.
        let text = files.join("\n").replace("-----BEGIN", "\n-----BEGIN");
        let text = text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
        let chain = chain.map_err(|error| Error::DamagedCertificate(error.to_string()));
        let is_encrypted = text.contains("ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED");
        if is_encrypted {
            return Err(Error::EncryptedKey);
        }
        let chain = Some(chain?).filter(|chain| !chain.is_empty()).ok_or(Error::NoCertificate)?;
        let key = PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| Error::NoKey)?;
        Self::new(chain, &key)
    }

    fn new(mut chain: Vec<CertificateDer<'static>>, key: &PrivateKeyDer<'_>) -> Result<Self, Error> {
        let key = rustls::crypto::ring::sign::any_supported_type(key).map_err(|_| Error::UnsupportedKey)?;
        let public_key = key.public_key().ok_or(Error::UnsupportedKey)?;
        let parsed =
            chain.iter().map(|der| x509_parser::parse_x509_certificate(der).map(|(_, parsed)| parsed));
        let parsed: Vec<_> =
            parsed.collect::<Result<_, _>>().map_err(|error| Error::DamagedCertificate(error.to_string()))?;
        let position = parsed.iter().position(|certificate| certificate.public_key().raw == &*public_key);
        let position = position.ok_or(Error::KeyMismatch)?;
        let leaf = &parsed[position];
        let alternative_names = leaf.subject_alternative_name().ok().flatten();
        let names =
            alternative_names.iter().flat_map(|names| &names.value.general_names).filter_map(name).collect();
        let (not_before, not_after) =
            (leaf.validity().not_before.timestamp(), leaf.validity().not_after.timestamp());
        // TLS has the certificate of the server first.
        chain[..=position].rotate_right(1);
        Ok(Self { key: Arc::new(CertifiedKey::new(chain, key.clone())), names, not_before, not_after })
    }

    /// Returns the certificate of the server itself.
    pub fn leaf(&self) -> &CertificateDer<'static> {
        &self.key.cert[0]
    }

    /// Returns what identifies the certificate in RFC 9773, if it names the key of its issuer.
    pub fn authority_key_id_and_serial(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        let (_, leaf) = x509_parser::parse_x509_certificate(self.leaf()).ok()?;
        let key_id = leaf.iter_extensions().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(authority) => authority.key_identifier.as_ref(),
            _ => None,
        })?;
        Some((key_id.0.to_vec(), leaf.raw_serial().to_vec()))
    }

    /// Returns `true` if the certificate is for a host, or has the same wildcard.
    pub fn covers(&self, host: &str) -> bool {
        summary::covers(&self.names, host)
    }
}

fn name(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        GeneralName::IPAddress([a, b, c, d]) => Some(format!("{a}.{b}.{c}.{d}")),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a certificate and its key.
    fn pem(name: &str) -> (String, String) {
        let generated = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        (generated.cert.pem(), generated.signing_key.serialize_pem())
    }

    fn read(files: &[&str]) -> Result<ServerCertificate, Error> {
        ServerCertificate::from_pem(files.iter().map(|file| file.as_bytes()))
    }

    #[test]
    fn files_are_read_as_people_save_them() {
        let ((certificate, key), (issuer, _)) = (pem("Shop.example.com"), pem("issuer"));
        let from_windows = format!("\u{feff}{}", certificate.replace('\n', "\r\n"));
        let joined = [certificate.trim(), &issuer, "Bag Attributes\n", &key].concat();
        let indented = key.replace('\n', "\n    ");

        for files in [
            &[&*certificate, &key][..],
            &[&key, &from_windows],
            &[&joined],
            &[&issuer, &certificate, &indented],
        ] {
            let read = read(files).unwrap();

            assert_eq!(read.names, ["shop.example.com"]);
            assert_eq!(read.key.keys_match(), Ok(()));
        }
    }

    #[test]
    fn errors_say_what_is_missing() {
        let ((certificate, key), (_, other_key)) = (pem("a"), pem("a"));
        let encrypted = key.replace("PRIVATE", "ENCRYPTED PRIVATE");

        for (files, expected) in [
            (&[&*key][..], Error::NoCertificate),
            (&[&certificate], Error::NoKey),
            (&[&certificate, &encrypted], Error::EncryptedKey),
            (&[&certificate, &other_key], Error::KeyMismatch),
        ] {
            assert_eq!(read(files).unwrap_err(), expected);
        }
        assert!(matches!(
            read(&[&certificate[..200], &key]),
            Err(Error::DamagedCertificate(_) | Error::NoCertificate)
        ));
    }

    #[test]
    fn wildcard_covers_one_label() {
        let (certificate, key) = pem("*.example.com");
        let certificate = read(&[&certificate, &key]).unwrap();

        let covered = ["a.example.com", "*.example.com", "example.com", "a.b.example.com"]
            .map(|host| certificate.covers(host));

        assert_eq!(covered, [true, true, false, false]);
    }
}
