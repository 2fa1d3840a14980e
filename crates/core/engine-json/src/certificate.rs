//! The certificates that the cluster orders, an extension to Docker's API.

use model::{Certificate, Timestamp};
use serde::{Deserialize, Serialize};

use crate::Time;

/// The response to a request for a renewal.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CertificateRenewal {
    /// The host, or the wildcard whose certificate it shares.
    pub name: String,
}

/// A certificate, and the progress of the requests of users.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CertificateStatus {
    /// The directory URL of its issuer; empty before the first order has succeeded.
    pub directory: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    pub renewal_pending: bool,
    /// Why the last order has failed, until the next one is due.
    pub order_error: String,
    pub revocation_pending: bool,
    /// Why the latest pending revocation has failed.
    pub revocation_error: String,
}

impl CertificateStatus {
    pub fn new(certificate: &Certificate, now: Timestamp) -> Self {
        let (issued, revocation) = (certificate.issued.as_ref(), certificate.revocations.last());
        let failure = certificate.failure.as_ref().filter(|failure| failure.retry_at > now);
        Self {
            directory: issued.map(|issued| issued.directory.clone()).unwrap_or_default(),
            expires_at: issued.map(|issued| issued.not_after.into()),
            renewal_pending: certificate.is_renewal_requested,
            order_error: failure.map(|failure| failure.message.clone()).unwrap_or_default(),
            revocation_pending: revocation.is_some(),
            revocation_error: revocation
                .and_then(|it| Some(it.failure.as_ref()?.message.clone()))
                .unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_has_the_documented_text() {
        let status = CertificateStatus::new(&Certificate::new("a.test"), Timestamp(0));

        assert_eq!(
            serde_json::to_string(&status).unwrap(),
            r#"{"Directory":"","RenewalPending":false,"OrderError":"","RevocationPending":false,"RevocationError":""}"#
        );
    }
}
