//! A node's identity: its certificate, private key and trusted roots.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::RootCertStore;
use rustls::crypto::ring::default_provider;
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use sha2::{Digest, Sha256};

use crate::certificate::{self, CertificateFields, Issuer};
use crate::chain::{self, to_unix_time};
use crate::key_store::KeyStore;
use crate::role::Role;

/// An error of a node's identity.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The node has not joined a cluster, or uses another data directory.
    #[error("no node identity in {0}: this node has not joined a cluster")]
    Absent(PathBuf),
    #[error("{action} {path}")]
    File { action: &'static str, path: PathBuf, source: std::io::Error },
    /// The stored identity is invalid.
    #[error(
        "read the node identity in {path}: restore it, or run `drover swarm leave --force` and join the cluster again"
    )]
    Stored { path: PathBuf, source: Box<Error> },
    #[error("read the node's certificate")]
    Certificate(#[from] certificate::Error),
    #[error("read the node's private key")]
    Key(#[source] rustls_pki_types::pem::Error),
    /// The key does not belong to the certificate.
    #[error("the node's private key does not belong to its certificate")]
    Mismatch(#[source] rustls::Error),
    /// The certificate was not signed by a trusted root.
    #[error("the certificate of node {node_id} is not signed by the cluster's root CA")]
    UnknownRoot {
        /// The node in the certificate.
        node_id: String,
        source: rustls::Error,
    },
    #[error("generate a key and a signing request")]
    Generate(#[source] rcgen::Error),
}

/// The separator between the node's certificates and the trusted roots. PEM allows text between its blocks.
const ROOTS_SEPARATOR: &str = "Trusted roots:\n";

/// A node's certificate, private key and trusted roots, verified to belong together.
#[derive(Clone)]
pub struct NodeIdentity {
    fields: CertificateFields,
    certificate_pem: String,
    key_pem: String,
    root_pem: String,
    issuer: Issuer,
    certified_key: Arc<CertifiedKey>,
    roots: Arc<RootCertStore>,
}

/// A new private key and the certificate signing request (CSR) for it.
pub struct SigningRequest {
    /// The request to send to a manager, as PEM.
    pub request_pem: String,
    /// The private key, as PEM. It never leaves the node.
    pub key_pem: String,
}

impl SigningRequest {
    /// Generates a key and a signing request for it.
    pub fn generate() -> Result<Self, Error> {
        let key = KeyPair::generate().map_err(Error::Generate)?;
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, "drover-node");
        let request = params.serialize_request(&key).map_err(Error::Generate)?;
        Ok(Self { request_pem: request.pem().map_err(Error::Generate)?, key_pem: key.serialize_pem() })
    }
}

impl NodeIdentity {
    /// The name of the identity's file. It holds certificate, key and roots, so that one rename replaces them
    /// atomically.
    pub const FILE: &str = "identity.pem";

    /// Creates an identity and verifies that key, certificate and roots belong together.
    ///
    /// Intermediate certificates may follow the node's certificate and are sent with it. During a rotation of
    /// the root CA this is the new root's certificate, cross-signed by the former root.
    ///
    /// The expiry date is only checked in handshakes, because an expired certificate can still be renewed.
    pub fn from_pem(certificate_pem: &str, key_pem: &str, root_pem: &str) -> Result<Self, Error> {
        let chain = certificate::read_pem(certificate_pem)?;
        let fields = CertificateFields::of(&chain[0])?;
        let unknown_root = |source| Error::UnknownRoot { node_id: fields.node_id.clone(), source };
        let anchors = certificate::read_pem(root_pem)?;
        let signer = signer_of(&chain[0], &anchors, to_unix_time(fields.not_before)).map_err(unknown_root)?;
        let issuer = Issuer::of(signer)?;
        let roots = chain::roots(&anchors).map_err(unknown_root)?;
        let key = PrivateKeyDer::from_pem_slice(key_pem.as_bytes()).map_err(Error::Key)?;
        let certified_key =
            CertifiedKey::from_der(chain, key, &default_provider()).map_err(Error::Mismatch)?;
        Ok(Self {
            fields,
            certificate_pem: certificate_pem.to_owned(),
            key_pem: key_pem.to_owned(),
            root_pem: root_pem.to_owned(),
            issuer,
            certified_key: Arc::new(certified_key),
            roots: Arc::new(roots),
        })
    }

    /// Reads the identity of a node.
    pub fn load(key_store: &KeyStore) -> Result<Self, Error> {
        let path = key_store.dir().join(Self::FILE);
        let text = match key_store.read(&path) {
            Ok(text) => String::from_utf8_lossy(&text).into_owned(),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Err(Error::Absent(path)),
            Err(source) => return Err(Error::File { action: "read", path, source }),
        };
        let (key_pem, rest) = split_after(&text, "PRIVATE KEY");
        // A former version wrote no separator, and a single certificate before the roots.
        let (certificate_pem, root_pem) =
            rest.split_once(ROOTS_SEPARATOR).unwrap_or_else(|| split_after(rest, "CERTIFICATE"));
        Self::from_pem(certificate_pem, key_pem, root_pem)
            .map_err(|source| Error::Stored { path, source: Box::new(source) })
    }

    /// Writes the identity of a node atomically.
    pub fn save(&self, key_store: &KeyStore) -> Result<(), Error> {
        let path = key_store.dir().join(Self::FILE);
        let text = format!("{}{}{ROOTS_SEPARATOR}{}", self.key_pem, self.certificate_pem, self.root_pem);
        key_store.write(&path, text.as_bytes()).map_err(|source| Error::File {
            action: "write",
            path,
            source,
        })
    }

    pub fn node_id(&self) -> &str {
        &self.fields.node_id
    }

    pub fn role(&self) -> Role {
        self.fields.role
    }

    pub fn cluster_id(&self) -> &str {
        &self.fields.cluster_id
    }

    /// Returns the start of the certificate's validity.
    pub fn not_before(&self) -> SystemTime {
        self.fields.not_before
    }

    /// Returns the end of the certificate's validity.
    pub fn not_after(&self) -> SystemTime {
        self.fields.not_after
    }

    /// Returns the node's certificate as PEM, followed by any intermediate certificates.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Returns the trusted root certificates as PEM.
    pub fn root_pem(&self) -> &str {
        &self.root_pem
    }

    /// Returns the first trusted root certificate as PEM, whose digest is in the cluster's join tokens.
    pub fn first_root_pem(&self) -> &str {
        split_after(&self.root_pem, "CERTIFICATE").0
    }

    /// Returns `true` if a trusted root has this digest, as in the join tokens of this node's cluster.
    pub fn trusts(&self, root_digest: &[u8; 32]) -> bool {
        let roots = certificate::read_pem(&self.root_pem).unwrap_or_default();
        roots.iter().any(|root| Sha256::digest(root)[..] == *root_digest)
    }

    /// Returns the issuer of the node's certificate.
    pub fn issuer(&self) -> &Issuer {
        &self.issuer
    }

    /// Returns this identity with other trusted roots.
    #[cfg(test)]
    pub(crate) fn with_roots(&self, root_pem: &str) -> Result<Self, Error> {
        Self::from_pem(&self.certificate_pem, &self.key_pem, root_pem)
    }

    /// Returns the time until the certificate should be renewed, or zero if it is due.
    ///
    /// Renewal is due between 50 % and 80 % of the validity. `random` in [0, 1) selects the time, so that
    /// nodes that joined together do not renew together.
    pub fn renew_after(&self, now: SystemTime, random: f64) -> Duration {
        let CertificateFields { not_before, not_after, .. } = self.fields;
        let lifetime = not_after.duration_since(not_before).unwrap_or_default();
        let renewal_time = not_before + lifetime.mul_f64(0.5 + 0.3 * random.clamp(0.0, 1.0));
        renewal_time.duration_since(now).unwrap_or_default()
    }

    pub(crate) fn certified_key(&self) -> &Arc<CertifiedKey> {
        &self.certified_key
    }

    pub(crate) fn roots(&self) -> &Arc<RootCertStore> {
        &self.roots
    }
}

/// Omits the private key, so that it cannot be logged.
impl fmt::Debug for NodeIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeIdentity").field("fields", &self.fields).finish_non_exhaustive()
    }
}

/// Returns the root that signed a node's certificate. Two roots may have the same name.
fn signer_of<'a>(
    certificate: &CertificateDer<'_>,
    roots: &'a [CertificateDer<'static>],
    time: UnixTime,
) -> Result<&'a CertificateDer<'static>, rustls::Error> {
    let mut last_error = rustls::Error::General("no root is trusted".to_owned());
    for root in roots {
        let anchor = chain::roots(std::slice::from_ref(root))?;
        match chain::verify_chain(certificate, &[], &anchor, time) {
            Ok(()) => return Ok(root),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// Splits a text after its first PEM block of a kind. Without such a block, the first part is empty.
fn split_after<'a>(text: &'a str, kind: &str) -> (&'a str, &'a str) {
    let end = format!("{kind}-----\n");
    let block_end =
        text.find("-----END ").and_then(|start| Some(start + text[start..].find(&end)? + end.len()));
    text.split_at(block_end.unwrap_or(0))
}
