//! Verification of peer certificates in TLS handshakes.
//!
//! The names in a node's certificate are its id and role, and a node has many addresses. Host names are
//! therefore not verified, only that the cluster's root signed the certificate, and for which role.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::certificate::CertificateFields;
use crate::chain::{algorithms, provider, to_unix_time, verify_chain};
use crate::role::Role;
use crate::tls_state::TlsState;

/// A verifier of server certificates.
#[derive(Debug)]
pub(crate) enum ServerVerifier {
    /// Accepts managers with a certificate from the roots that are trusted at the time.
    CurrentRoots(Arc<TlsState>),
    /// Accepts one node, whatever its role is.
    Node { tls_state: Arc<TlsState>, node_id: String },
    /// Accepts managers with a certificate from these roots.
    FixedRoots(RootCertStore),
    /// Accepts any server. Only for fetching a root certificate, whose digest is verified afterwards.
    AnyServer,
}

fn verify_manager(
    certificate: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: &RootCertStore,
    now: UnixTime,
) -> Result<(), Error> {
    verify_chain(certificate, intermediates, roots, now)?;
    let fields = CertificateFields::of(certificate).map_err(|error| Error::General(error.to_string()))?;
    match fields.role {
        Role::Manager => Ok(()),
        Role::Worker => Err(Error::General(format!(
            "the server is node {} with a worker's certificate, where a manager's is needed",
            fields.node_id
        ))),
    }
}

fn verify_node(
    certificate: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: &RootCertStore,
    now: UnixTime,
    expected_id: &str,
) -> Result<(), Error> {
    verify_chain(certificate, intermediates, roots, now)?;
    let fields = CertificateFields::of(certificate).map_err(|error| Error::General(error.to_string()))?;
    if fields.node_id != expected_id {
        let actual_id = fields.node_id;
        return Err(Error::General(format!("the server is node {actual_id} instead of {expected_id}")));
    }
    Ok(())
}

fn refuse_removed(certificate: &CertificateDer<'_>, tls_state: &TlsState) -> Result<(), Error> {
    let fields = CertificateFields::of(certificate).map_err(|error| Error::General(error.to_string()))?;
    if tls_state.is_revoked(&fields.node_id) {
        return Err(Error::General(format!("node {} was removed from the cluster", fields.node_id)));
    }
    Ok(())
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self {
            Self::CurrentRoots(tls_state) => {
                verify_manager(end_entity, intermediates, tls_state.identity().roots(), now)?;
                refuse_removed(end_entity, tls_state)?;
            }
            Self::Node { tls_state, node_id } => {
                verify_node(end_entity, intermediates, tls_state.identity().roots(), now, node_id)?;
                refuse_removed(end_entity, tls_state)?;
            }
            Self::FixedRoots(roots) => verify_manager(end_entity, intermediates, roots, now)?,
            Self::AnyServer => {}
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &algorithms())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

/// A verifier of client certificates. It accepts clients without a certificate, and those with one from the
/// current roots. Removed nodes are accepted too, so that each of their calls can be rejected with the
/// reason.
#[derive(Debug)]
pub(crate) struct ClientVerifier(pub(crate) Arc<TlsState>);

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    /// Returns no hints, because they would be fixed for the life of the verifier while the roots change.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let fields = CertificateFields::of(end_entity).map_err(|error| Error::General(error.to_string()))?;
        // An expired certificate still identifies the node. Each call decides whether that is enough.
        let now = now.min(to_unix_time(fields.not_after));
        let roots = self.0.identity().roots().clone();
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider())
            .build()
            .map_err(|error| Error::General(error.to_string()))?;
        verifier.verify_client_cert(end_entity, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &algorithms())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}
