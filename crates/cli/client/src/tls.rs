//! TLS connections to a daemon, with the certificates of Docker's clients.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::crypto::ring::default_provider;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// The CA of a cluster, and the certificate and key of a user, in PEM.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Debug)]
#[debug("TlsIdentity {{ .. }}")]
pub struct TlsIdentity {
    pub ca: String,
    pub certificate: String,
    pub key: String,
}

/// The source of a [`TlsIdentity`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Certificates {
    /// Files, which are read for each connection.
    Files {
        ca: PathBuf,
        certificate: PathBuf,
        key: PathBuf,
    },
    Loaded(TlsIdentity),
}

impl Certificates {
    /// Returns the identity, from its files if necessary.
    pub fn load(&self) -> io::Result<TlsIdentity> {
        let read = |path: &Path| {
            text_file::read_text(path)
                .map_err(|error| io::Error::other(format!("{}: {error}", path.display())))
        };
        match self {
            Self::Files { ca, certificate, key } => {
                Ok(TlsIdentity { ca: read(ca)?, certificate: read(certificate)?, key: read(key)? })
            }
            Self::Loaded(identity) => Ok(identity.clone()),
        }
    }
}

/// The certificate of a daemon is not from the CA that the client has.
#[derive(Debug, thiserror::Error)]
#[error(
    "its certificate is from another CA: check the address; after `swarm ca --rotate`, ask an administrator for new \
     credentials from `drover user renew`"
)]
pub(crate) struct OtherCa;

/// Connects to `HOST:PORT`.
pub(crate) async fn connect(address: &str, certificates: &Certificates) -> io::Result<TlsStream<TcpStream>> {
    let config = client_config(&certificates.load()?)?;
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let stream = TcpStream::connect(address).await?;
    // Otherwise the request waits until the end of the handshake is acknowledged.
    stream.set_nodelay(true)?;
    TlsConnector::from(Arc::new(config)).connect(name, stream).await.map_err(explain_handshake)
}

/// Adds the remedy to the error of a handshake. A new root with the name of the former one causes a bad signature.
pub(crate) fn explain_handshake(error: io::Error) -> io::Error {
    use CertificateError::{BadSignature, UnknownIssuer};
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    let is_other_ca = matches!(cause, Some(rustls::Error::InvalidCertificate(BadSignature | UnknownIssuer)));
    if is_other_ca { io::Error::new(error.kind(), OtherCa) } else { error }
}

fn client_config(identity: &TlsIdentity) -> io::Result<ClientConfig> {
    let invalid =
        |name: &str, error: &dyn std::error::Error| io::Error::other(format!("invalid {name}: {error}"));
    let certificates = |name: &str, pem: &str| {
        let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
        certificates.map_err(|error| invalid(name, &error))
    };
    let mut roots = RootCertStore::empty();
    for root in certificates("CA certificate", &identity.ca)? {
        roots.add(root).map_err(|error| invalid("CA certificate", &error))?;
    }
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes());
    let key = key.map_err(|error| invalid("client key", &error))?;
    ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_root_certificates(roots)
        .with_client_auth_cert(certificates("client certificate", &identity.certificate)?, key)
        .map_err(|error| invalid("client certificate", &error))
}
