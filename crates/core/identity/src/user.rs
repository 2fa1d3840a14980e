//! Client certificates of the Engine API's users, and the server's end of their connections.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, SanType};
use rustls::ServerConfig;
use rustls::server::{Acceptor, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use sha2::{Digest, Sha256};
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::certificate::read_pem;
use crate::chain::{self, provider};
use crate::root::{Error, RootCa};

/// The organizational unit in the certificates of users, which no node has.
const USER_UNIT: &str = "drover-user";
/// The validity of the server's certificate, which is used for one connection.
const SERVER_VALIDITY: Duration = Duration::from_secs(24 * 3600);

/// The client certificate of a new user, with its key.
pub struct UserCredentials {
    pub certificate_pem: String,
    pub key_pem: String,
    /// The SHA-256 digest of the certificate.
    pub digest: [u8; 32],
}

/// The fields of a user's certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserCertificate {
    pub name: String,
    /// The SHA-256 digest of the certificate.
    pub digest: [u8; 32],
}

impl UserCredentials {
    /// Issues a certificate for a user.
    pub fn issue(root: &RootCa, name: &str, validity: Duration, now: SystemTime) -> Result<Self, Error> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.distinguished_name.push(DnType::OrganizationalUnitName, USER_UNIT);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let (certificate, key) = root.issue_with_new_key(params, validity, now)?;
        Ok(Self {
            certificate_pem: certificate.pem(),
            key_pem: key.serialize_pem(),
            digest: Sha256::digest(certificate.der()).into(),
        })
    }
}

impl UserCertificate {
    /// Reads a certificate that the handshake has verified. Returns `None` for those of nodes.
    fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        let unit = parsed.subject().iter_organizational_unit().next()?.as_str().ok()?;
        let name = parsed.subject().iter_common_name().next()?.as_str().ok()?.to_owned();
        (unit == USER_UNIT).then(|| Self { name, digest: Sha256::digest(certificate).into() })
    }
}

/// Accepts a connection, whose client must have a certificate of one of the trusted roots.
///
/// The server's certificate is issued for the name or address to which the client connects, so that managers can have any
/// names.
pub async fn accept_user(
    stream: TcpStream,
    root: &RootCa,
    trusted_roots_pem: &str,
) -> io::Result<(TlsStream<TcpStream>, UserCertificate)> {
    let local_address = stream.local_addr()?.ip();
    let handshake = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let server_name = handshake.client_hello().server_name().map(str::to_owned);
    let config = server_config(root, trusted_roots_pem, server_name, local_address);
    let stream = handshake.into_stream(Arc::new(config.map_err(io::Error::other)?)).await?;
    let certificates = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let user = certificates.first().and_then(UserCertificate::of);
    let user = user.ok_or_else(|| io::Error::other("the client has shown no certificate of a user"))?;
    Ok((stream, user))
}

fn server_config(
    root: &RootCa,
    trusted_roots_pem: &str,
    server_name: Option<String>,
    address: IpAddr,
) -> Result<ServerConfig, Box<dyn std::error::Error + Send + Sync>> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.subject_alt_names = vec![match server_name {
        Some(name) => SanType::DnsName(name.try_into()?),
        None => SanType::IpAddress(address.to_canonical()),
    }];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let (certificate, key) = root.issue_with_new_key(params, SERVER_VALIDITY, SystemTime::now())?;
    let roots = chain::roots(&read_pem(trusted_roots_pem)?)?;
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider()).build()?;
    let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier)
        .with_single_cert(vec![certificate.der().clone()], key)?;
    Ok(config)
}
