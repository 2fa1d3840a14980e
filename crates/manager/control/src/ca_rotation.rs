//! Rotation of the certificate authority (CA).

use std::time::SystemTime;

use identity::{Issuer, JoinToken};
use model::{Cluster, JoinTokens, RootCa, RootRotation, TlsInfo};

use crate::{Error, error::ErrorKind};

/// Returns the TLS info that the nodes of a cluster should report: the trusted CA and the issuer of their
/// certificates.
pub fn tls_info(cluster: &Cluster) -> TlsInfo {
    match &cluster.root_rotation {
        Some(rotation) => rotation.tls_info.clone(),
        None => tls_info_of(&cluster.root_ca, &cluster.root_ca),
    }
}

fn tls_info_of(root: &RootCa, signer: &RootCa) -> TlsInfo {
    let root_pem = root.certificate_pem.clone();
    match Issuer::of_pem(&signer.certificate_pem) {
        Ok(Issuer { subject, public_key }) => {
            TlsInfo { trust_root_pem: root_pem, issuer_subject: subject, issuer_public_key: public_key }
        }
        Err(_) => TlsInfo { trust_root_pem: root_pem, ..TlsInfo::default() },
    }
}

/// Starts a CA rotation, with a CA provided by the user or with a new one. If another rotation is in progress, its CA
/// is replaced, since no node depends on it alone yet.
pub(crate) fn start_rotation(cluster: &Cluster, new_root: Option<RootCa>) -> Result<RootRotation, Error> {
    let failed = |error: identity::RootError| {
        let reason = format::error_chain(&error);
        Error::new(ErrorKind::Invalid, format!("the root certificate cannot be replaced: {reason}"))
    };
    let now = SystemTime::now();
    let RootCa { certificate_pem, key_pem } = &cluster.root_ca;
    let current_root = identity::RootCa::from_pem(certificate_pem, Some(key_pem)).map_err(failed)?;
    let next = match &new_root {
        Some(RootCa { certificate_pem, key_pem }) => identity::RootCa::from_user(certificate_pem, key_pem),
        None => identity::RootCa::generate(now),
    };
    let next = next.map_err(failed)?;
    let root_ca = RootCa {
        certificate_pem: next.certificate_pem().to_owned(),
        key_pem: next.key_pem().unwrap_or_default().to_owned(),
    };
    let token = || JoinToken::generate(&next).to_string();
    Ok(RootRotation {
        cross_signed_pem: current_root.cross_sign(&next, now).map_err(failed)?,
        tls_info: tls_info_of(&cluster.root_ca, &root_ca),
        join_tokens: JoinTokens { worker: token(), manager: token() },
        root_ca,
    })
}
