//! Conversion of certificates and of the ACME account.

use model::{
    AcmeAccount, Certificate, DnsRecord, FinalizedOrder, IssuedCertificate, OrderFailure, Revocation,
    RevocationReason,
};

use crate::field::{decode, to_optional_message};
use crate::{Error, pb};

messages! {
    Certificate {
        id, meta, host, issued, key_authorization, failure, dns_record, finalized, is_renewal_requested,
        revocations, replaced,
    }
    DnsRecord { name, value }
    IssuedCertificate { pem, directory, not_before, not_after, received_at }
    FinalizedOrder { directory, url, key_pem, resume_until }
    OrderFailure { message, count, retry_at, rate_limited_by }
    AcmeAccount { directory, email, credentials, contact_error, others }
}

nested!(Revocation as pb::Revocation);

impl From<&Revocation> for pb::Revocation {
    fn from(Revocation { issued, reason, failure }: &Revocation) -> Self {
        let is_key_compromised = *reason == RevocationReason::KeyCompromise;
        Self { issued: Some(issued.into()), is_key_compromised, failure: to_optional_message(failure) }
    }
}

impl TryFrom<pb::Revocation> for Revocation {
    type Error = Error;

    fn try_from(
        pb::Revocation { issued, is_key_compromised, failure }: pb::Revocation,
    ) -> Result<Self, Error> {
        let reason =
            if is_key_compromised { RevocationReason::KeyCompromise } else { RevocationReason::Unspecified };
        let issued = decode(issued.unwrap_or_default(), "issued")?;
        Ok(Self { issued, reason, failure: decode(failure, "failure")? })
    }
}
