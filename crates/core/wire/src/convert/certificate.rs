//! Conversion of certificates and of the ACME account.

use model::{
    AcmeAccount, Certificate, DnsRecord, FinalizedOrder, IssuedCertificate, OrderFailure, Revocation,
    RevocationReason, SecretData, Timestamp,
};

use crate::field::to_optional_message;
use crate::pb;

messages! {
    Certificate {
        id, meta, host, issued, key_authorization, failure, dns_record, finalized, is_renewal_requested,
        revocations, replaced,
    }
    DnsRecord { name, value }
}

nested!(
    IssuedCertificate as pb::IssuedCertificate,
    FinalizedOrder as pb::FinalizedOrder,
    Revocation as pb::Revocation,
    OrderFailure as pb::OrderFailure,
    AcmeAccount as pb::AcmeAccount
);

impl From<&IssuedCertificate> for pb::IssuedCertificate {
    fn from(
        IssuedCertificate { pem, directory, not_before, not_after, received_at }: &IssuedCertificate,
    ) -> Self {
        Self {
            pem: pem.0.clone().into(),
            directory: directory.clone(),
            not_before: not_before.0,
            not_after: not_after.0,
            received_at: received_at.0,
        }
    }
}

impl From<pb::IssuedCertificate> for IssuedCertificate {
    fn from(
        pb::IssuedCertificate { pem, directory, not_before, not_after, received_at }: pb::IssuedCertificate,
    ) -> Self {
        Self {
            pem: SecretData(pem.into()),
            directory,
            not_before: Timestamp(not_before),
            not_after: Timestamp(not_after),
            received_at: Timestamp(received_at),
        }
    }
}

impl From<&FinalizedOrder> for pb::FinalizedOrder {
    fn from(order: &FinalizedOrder) -> Self {
        let FinalizedOrder { directory, url, key_pem, resume_until } = order.clone();
        Self { directory, url, key_pem: key_pem.0.into(), resume_until: resume_until.0 }
    }
}

impl From<pb::FinalizedOrder> for FinalizedOrder {
    fn from(pb::FinalizedOrder { directory, url, key_pem, resume_until }: pb::FinalizedOrder) -> Self {
        Self { directory, url, key_pem: SecretData(key_pem.into()), resume_until: Timestamp(resume_until) }
    }
}

impl From<&Revocation> for pb::Revocation {
    fn from(Revocation { issued, reason, failure }: &Revocation) -> Self {
        let is_key_compromised = *reason == RevocationReason::KeyCompromise;
        Self { issued: Some(issued.into()), is_key_compromised, failure: to_optional_message(failure) }
    }
}

impl From<pb::Revocation> for Revocation {
    fn from(pb::Revocation { issued, is_key_compromised, failure }: pb::Revocation) -> Self {
        let reason =
            if is_key_compromised { RevocationReason::KeyCompromise } else { RevocationReason::Unspecified };
        Self { issued: issued.unwrap_or_default().into(), reason, failure: failure.map(Into::into) }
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
    fn from(AcmeAccount { directory, email, credentials, contact_error, others }: &AcmeAccount) -> Self {
        Self {
            directory: directory.clone(),
            email: email.clone(),
            credentials: credentials.0.clone().into(),
            contact_error: contact_error.clone(),
            others: others.iter().map(Into::into).collect(),
        }
    }
}

impl From<pb::AcmeAccount> for AcmeAccount {
    fn from(
        pb::AcmeAccount { directory, email, credentials, contact_error, others }: pb::AcmeAccount,
    ) -> Self {
        Self {
            directory,
            email,
            credentials: SecretData(credentials.into()),
            contact_error,
            others: others.into_iter().map(Into::into).collect(),
        }
    }
}
