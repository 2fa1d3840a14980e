//! Conversion of certificates and of the ACME account.

use model::{AcmeAccount, Certificate, IssuedCertificate, OrderFailure, SecretData, Timestamp};

use crate::field::{convert_required, to_optional_message};
use crate::{Error, pb};

impl From<&Certificate> for pb::Certificate {
    fn from(certificate: &Certificate) -> Self {
        let Certificate { id, meta, host, issued, key_authorization, failure } = certificate;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            host: host.clone(),
            issued: to_optional_message(issued),
            key_authorization: key_authorization.clone(),
            failure: to_optional_message(failure),
        }
    }
}

impl TryFrom<pb::Certificate> for Certificate {
    type Error = Error;

    fn try_from(certificate: pb::Certificate) -> Result<Self, Error> {
        let pb::Certificate { id, meta, host, issued, key_authorization, failure } = certificate;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            host,
            issued: issued.map(Into::into),
            key_authorization,
            failure: failure.map(Into::into),
        })
    }
}

impl From<&IssuedCertificate> for pb::IssuedCertificate {
    fn from(IssuedCertificate { pem, directory, not_before, not_after }: &IssuedCertificate) -> Self {
        Self {
            pem: pem.0.clone().into(),
            directory: directory.clone(),
            not_before: not_before.0,
            not_after: not_after.0,
        }
    }
}

impl From<pb::IssuedCertificate> for IssuedCertificate {
    fn from(pb::IssuedCertificate { pem, directory, not_before, not_after }: pb::IssuedCertificate) -> Self {
        Self {
            pem: SecretData(pem.into()),
            directory,
            not_before: Timestamp(not_before),
            not_after: Timestamp(not_after),
        }
    }
}

impl From<&OrderFailure> for pb::OrderFailure {
    fn from(OrderFailure { message, count, retry_at, rate_limited_by }: &OrderFailure) -> Self {
        Self {
            message: message.clone(),
            count: *count,
            retry_at: retry_at.0,
            rate_limited_by: rate_limited_by.clone(),
        }
    }
}

impl From<pb::OrderFailure> for OrderFailure {
    fn from(pb::OrderFailure { message, count, retry_at, rate_limited_by }: pb::OrderFailure) -> Self {
        Self { message, count, retry_at: Timestamp(retry_at), rate_limited_by }
    }
}

impl From<&AcmeAccount> for pb::AcmeAccount {
    fn from(AcmeAccount { directory, email, credentials }: &AcmeAccount) -> Self {
        Self { directory: directory.clone(), email: email.clone(), credentials: credentials.0.clone().into() }
    }
}

impl From<pb::AcmeAccount> for AcmeAccount {
    fn from(pb::AcmeAccount { directory, email, credentials }: pb::AcmeAccount) -> Self {
        Self { directory, email, credentials: SecretData(credentials.into()) }
    }
}
