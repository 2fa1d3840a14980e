//! The node at the other end of a connection.

use std::time::SystemTime;

use rustls_pki_types::CertificateDer;

use crate::certificate::CertificateFields;
use crate::role::Role;

/// A node that authenticated with a certificate of this cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    pub node_id: String,
    /// The role in its certificate.
    pub role: Role,
    /// The end of the certificate's validity. The certificate may have expired before the connection was
    /// opened, or since.
    pub not_after: SystemTime,
}

impl Peer {
    /// Reads a certificate that the handshake has verified.
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let CertificateFields { node_id, role, cluster_id: _, not_before: _, not_after } =
            CertificateFields::of(certificate).ok()?;
        Some(Self { node_id, role, not_after })
    }

    /// Returns the node at the other end of a connection, if it has shown a certificate.
    pub(crate) fn of_connection(connection: &rustls::CommonState) -> Option<Self> {
        Self::of(connection.peer_certificates()?.first()?)
    }

    /// Returns whether the certificate has expired.
    pub(crate) fn has_expired(&self) -> bool {
        self.not_after < SystemTime::now()
    }
}
