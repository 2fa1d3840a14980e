//! Revokes a certificate with the account that has ordered it.

use instant_acme::RevocationRequest;
use model::{Certificate, Revocation, RevocationReason};
use server_certificate::ServerCertificate;

use crate::error::Error;
use crate::retry::Retries;
use crate::transport::Transport;
use crate::{CertificateController, account};

impl CertificateController {
    /// Attempts a revocation, and stores its result.
    pub(crate) async fn revoke(&self, host: &str, revocation: &Revocation) {
        let issued = &revocation.issued;
        let result =
            if issued.not_after > self.proposer.now() { self.attempt(revocation).await } else { Ok(()) };
        match &result {
            Ok(()) => tracing::info!(host, "a certificate is revoked or has expired"),
            Err(error) => tracing::warn!(host, %error, "cannot revoke a certificate"),
        }
        let count = revocation.failure.as_ref().map_or(0, |failure| failure.count);
        let failure =
            result.err().map(|error| error.to_failure(&issued.directory, count, self.proposer.now()));
        let store = |certificate: &mut Certificate| {
            certificate.revocations.retain(|it| it.issued != *issued || failure.is_some());
            if let Some(stored) = certificate.revocations.iter_mut().find(|it| it.issued == *issued) {
                stored.failure.clone_from(&failure);
            }
        };
        self.store_result(host, store).await;
    }

    async fn attempt(&self, Revocation { issued, reason, failure: _ }: &Revocation) -> Result<(), Error> {
        let transport = self.transport()?;
        let stored = self.stored_account(&issued.directory).ok_or(Error::NoAccount)?;
        let parsed = ServerCertificate::from_pem([issued.pem.0.as_slice()])?;
        let reason = match reason {
            RevocationReason::Unspecified => None,
            RevocationReason::KeyCompromise => Some(instant_acme::RevocationReason::KeyCompromise),
        };
        let request = RevocationRequest { certificate: parsed.leaf(), reason };
        send(&stored, request, &transport).await.map_err(|error| transport.with_retry_after(error))
    }
}

async fn send(
    stored: &model::AcmeAccount,
    mut request: RevocationRequest<'_>,
    transport: &Transport,
) -> Result<(), Error> {
    let (account, mut retries) = (account::open(stored, transport).await?, Retries::default());
    loop {
        match account.revoke(&request).await.map_err(Error::from) {
            Err(error) if error.is_any(&["alreadyRevoked"]) => return Ok(()),
            Err(error) if retries.is_bad_nonce(&error) => {}
            Err(error)
                if request.reason.is_some() && error.is_any(&["badRevocationReason", "unauthorized"]) =>
            {
                tracing::warn!(%error, "revoking a certificate without a reason instead");
                request.reason = None;
            }
            result => return result,
        }
    }
}
