//! The cluster's root certificate authority.

mod rotation;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType,
};
use rustls::RootCertStore;
use rustls_pki_types::CertificateDer;
use sha2::{Digest, Sha256};

use crate::certificate;
use crate::chain;
use crate::role::Role;

/// The default validity of a node's certificate.
pub const VALIDITY_DEFAULT: Duration = Duration::from_secs(90 * 24 * 3600);
const ROOT_VALIDITY: Duration = Duration::from_secs(20 * 365 * 24 * 3600);
/// The time by which the start of the validity lies in the past, so that nodes with slow clocks accept a new
/// certificate.
const BACKDATE: Duration = Duration::from_secs(3600);
/// The size limit of a signing request. One with a P-256 key takes about 500 bytes.
const REQUEST_BYTES_MAX: usize = 16 * 1024;

/// An error of the root CA.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("read the root certificate")]
    Certificate(#[from] certificate::Error),
    /// The root key cannot be read, or no key could be generated.
    #[error("use the root key")]
    Key(#[source] rcgen::Error),
    /// The key does not belong to the certificate.
    #[error("the root key does not belong to the root certificate")]
    Mismatch,
    /// Only the certificate is known on this node.
    #[error("the root key is not known on this node, so it cannot sign certificates")]
    NoKey,
    /// The signing request is malformed, too large, or not signed by its own key.
    #[error("read the certificate signing request: {0}")]
    Request(String),
    /// The certificate cannot be used as a trust anchor.
    #[error("trust the root certificate")]
    Anchor(#[source] rustls::Error),
    /// Nodes could not verify the certificates that it signs.
    #[error("use another root certificate: {0}")]
    UnsuitableRoot(String),
    #[error("sign the certificate")]
    Sign(#[source] rcgen::Error),
}

/// The subject of a node's certificate.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    pub node_id: &'a str,
    pub role: Role,
    pub cluster_id: &'a str,
}

/// The root CA: the certificate that every node trusts and, if known, the private key.
#[derive(Clone)]
pub struct RootCa {
    certificate_pem: String,
    certificate: CertificateDer<'static>,
    key_pem: Option<String>,
    /// The parsed key. Parsing costs as much as a signature.
    key: Option<Arc<KeyPair>>,
}

impl RootCa {
    /// Generates a self-signed root for a new cluster.
    pub fn generate(now: SystemTime) -> Result<Self, Error> {
        let key = KeyPair::generate().map_err(Error::Key)?;
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, "swarm-ca");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.not_before = (now - BACKDATE).into();
        params.not_after = (now + ROOT_VALIDITY).into();
        let certificate = params.self_signed(&key).map_err(Error::Sign)?;
        Ok(Self {
            certificate_pem: certificate.pem(),
            certificate: certificate.der().clone(),
            key_pem: Some(key.serialize_pem()),
            key: Some(Arc::new(key)),
        })
    }

    /// Reads a root from PEM. Without the key it can verify, but not sign.
    pub fn from_pem(certificate_pem: &str, key_pem: Option<&str>) -> Result<Self, Error> {
        let certificate = certificate::read_pem(certificate_pem)?.remove(0);
        let key = key_pem.map(KeyPair::from_pem).transpose().map_err(Error::Key)?;
        if let Some(key) = &key
            && certificate::public_key(&certificate)? != key.public_key_raw()
        {
            return Err(Error::Mismatch);
        }
        Ok(Self {
            certificate_pem: certificate_pem.to_owned(),
            certificate,
            key_pem: key_pem.map(str::to_owned),
            key: key.map(Arc::new),
        })
    }

    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Returns the private key as PEM, if it is known on this node.
    pub fn key_pem(&self) -> Option<&str> {
        self.key_pem.as_deref()
    }

    /// Returns the SHA-256 digest of the certificate, which join tokens contain.
    pub fn digest(&self) -> [u8; 32] {
        Sha256::digest(&self.certificate).into()
    }

    /// Returns the root as a set of trust anchors.
    pub(crate) fn anchors(&self) -> Result<RootCertStore, Error> {
        chain::roots(std::slice::from_ref(&self.certificate)).map_err(Error::Anchor)
    }

    /// Signs a certificate for the key in a signing request (CSR) and returns it as PEM.
    ///
    /// Only the key is taken from the request. Names and key usages are determined by `subject`.
    pub fn issue(
        &self,
        request_pem: &str,
        subject: Subject<'_>,
        validity: Duration,
        now: SystemTime,
    ) -> Result<String, Error> {
        if request_pem.len() > REQUEST_BYTES_MAX {
            return Err(Error::Request(format!("it is larger than {REQUEST_BYTES_MAX} bytes")));
        }
        let issuer = self.issuer()?;
        let mut request = CertificateSigningRequestParams::from_pem(request_pem)
            .map_err(|error| Error::Request(error.to_string()))?;
        request.params = node_params(subject, validity, now);
        Ok(request.signed_by(&issuer).map_err(Error::Sign)?.pem())
    }

    /// Generates a key, and signs a certificate for it.
    pub(crate) fn issue_with_new_key(
        &self,
        mut params: CertificateParams,
        validity: Duration,
        now: SystemTime,
    ) -> Result<(rcgen::Certificate, KeyPair), Error> {
        let key = KeyPair::generate().map_err(Error::Key)?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        params.not_before = (now - BACKDATE).into();
        params.not_after = (now + validity).into();
        let certificate = params.signed_by(&key, &self.issuer()?).map_err(Error::Sign)?;
        Ok((certificate, key))
    }

    fn key(&self) -> Result<&KeyPair, Error> {
        self.key.as_deref().ok_or(Error::NoKey)
    }

    fn issuer(&self) -> Result<Issuer<'_, &KeyPair>, Error> {
        Issuer::from_ca_cert_der(&self.certificate, self.key()?).map_err(Error::Sign)
    }
}

/// Omits the private key, so that it cannot be logged.
impl fmt::Debug for RootCa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = if self.key_pem.is_some() { "known" } else { "unknown" };
        f.debug_struct("RootCa").field("digest", &self.digest()).field("key", &key).finish()
    }
}

fn node_params(subject: Subject<'_>, validity: Duration, now: SystemTime) -> CertificateParams {
    let Subject { node_id, role, cluster_id } = subject;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, node_id);
    params.distinguished_name.push(DnType::OrganizationalUnitName, role.unit());
    params.distinguished_name.push(DnType::OrganizationName, cluster_id);
    params.subject_alt_names = [node_id, role.unit()]
        .iter()
        .filter_map(|name| Some(SanType::DnsName((*name).try_into().ok()?)))
        .collect();
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    params.not_before = (now - BACKDATE).into();
    params.not_after = (now + validity).into();
    params
}
