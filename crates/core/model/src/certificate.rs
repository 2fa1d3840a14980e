//! Certificates from an ACME server, for the hosts of routes.

use std::time::Duration;

use crate::{CertificateId, Meta, SecretData, Timestamp};

/// The validity below which a certificate is short-lived.
const SHORT_VALIDITY: Duration = Duration::from_secs(10 * 24 * 3600);
/// Each has a whole chain. Regular renewals need one or two.
const REPLACED_MAX: usize = 8;

/// The certificate of a host, and the state of its order. Written by: `acme`, and `control` for requests of users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// [`CertificateId::of_host`], so that a host never has two.
    pub id: CertificateId,
    pub meta: Meta,
    /// A name, or `*.NAME`.
    pub host: String,
    /// The result of the last order that succeeded.
    pub issued: Option<IssuedCertificate>,
    /// The response to the challenge of the order in progress.
    pub key_authorization: Option<String>,
    /// The result of the last order, if that failed.
    pub failure: Option<OrderFailure>,
    /// The response to a DNS-01 challenge, until its provider has removed it.
    pub dns_record: Option<DnsRecord>,
    pub finalized: Option<FinalizedOrder>,
    /// Set by a user, until an order succeeds.
    pub is_renewal_requested: bool,
    pub revocations: Vec<Revocation>,
    /// The predecessors of `issued` that can still be revoked, the latest first. Nodes do not receive them.
    pub replaced: Vec<IssuedCertificate>,
}

/// A TXT record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DnsRecord {
    pub name: String,
    pub value: String,
}

/// An order for which the server may have issued a certificate that is not stored yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FinalizedOrder {
    pub directory: String,
    pub url: String,
    pub key_pem: SecretData,
    pub resume_until: Timestamp,
}

/// A request of a user that the issuer has not accepted yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revocation {
    pub issued: IssuedCertificate,
    pub reason: RevocationReason,
    pub failure: Option<OrderFailure>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RevocationReason {
    Unspecified,
    KeyCompromise,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IssuedCertificate {
    /// The chain and its key.
    pub pem: SecretData,
    /// The directory URL of the server that issued it.
    pub directory: String,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
    /// By the clock of the leader; zero if that had format version 3.
    pub received_at: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrderFailure {
    pub message: String,
    /// The number of orders that have failed in a row.
    pub count: u32,
    pub retry_at: Timestamp,
    /// The directory URL of the server if it has asked for the pause, which nothing shortens.
    pub rate_limited_by: Option<String>,
}

/// The account of the cluster at an ACME server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AcmeAccount {
    pub directory: String,
    /// The contact address that was last sent; empty for none.
    pub email: String,
    /// Its URL and key, as JSON.
    pub credentials: SecretData,
    /// The reason why the server has refused that address.
    pub contact_error: Option<String>,
    /// The accounts at other servers, the latest first. They have no others themselves.
    pub others: Vec<AcmeAccount>,
}

impl AcmeAccount {
    /// Returns this account and the others.
    pub fn all(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.others)
    }

    pub fn find(&self, directory: &str) -> Option<&Self> {
        self.all().find(|account| account.directory == directory)
    }
}

impl Certificate {
    /// Creates the object for a host that has no certificate yet.
    pub fn new(host: &str) -> Self {
        let (id, meta) = (CertificateId::of_host(host), Meta::default());
        Self {
            id,
            meta,
            host: host.to_owned(),
            issued: None,
            key_authorization: None,
            failure: None,
            dns_record: None,
            finalized: None,
            is_renewal_requested: false,
            revocations: Vec::new(),
            replaced: Vec::new(),
        }
    }

    /// Adds the present certificate to `replaced` before its successor is stored, and removes those that no client accepts.
    pub fn keep_for_revocation(&mut self, successor: &IssuedCertificate) {
        if let Some(present) = self.issued.clone().filter(|present| present != successor) {
            self.replaced.insert(0, present);
        }
        self.replaced.retain(|it| it.not_after > successor.received_at && !it.is_staging());
        self.replaced.truncate(REPLACED_MAX);
    }

    /// Returns what remains once nodes no longer serve it: the certificates that can still be revoked, if there are any.
    pub fn retired(&self, now: Timestamp) -> Option<Self> {
        let valid =
            self.issued.iter().chain(&self.replaced).filter(|it| it.not_after > now && !it.is_staging());
        let replaced: Vec<_> = valid.take(REPLACED_MAX).cloned().collect();
        (!replaced.is_empty()).then(|| Self { meta: self.meta, replaced, ..Self::new(&self.host) })
    }

    /// Returns `true` if it is stored only for a later revocation.
    pub fn is_retired(&self) -> bool {
        let is_pending = self.is_renewal_requested || self.failure.is_some() || !self.revocations.is_empty();
        self.issued.is_none() && !self.replaced.is_empty() && !is_pending
    }

    /// Returns the server for the next order. While a staging server is tried, a valid certificate stays with its issuer.
    pub fn next_directory<'a>(&'a self, configured: &'a str, now: Timestamp) -> &'a str {
        let trusted = self.issued.as_ref().filter(|issued| issued.not_after > now && !issued.is_staging());
        trusted.filter(|_| is_staging(configured)).map_or(configured, |issued| &issued.directory)
    }

    /// Makes an order due, unless the server has asked for a pause.
    pub fn request_renewal(&mut self, now: Timestamp) {
        self.is_renewal_requested = true;
        if let Some(failure) = self.failure.as_mut().filter(|failure| failure.rate_limited_by.is_none()) {
            failure.retry_at = now;
        }
    }
}

impl IssuedCertificate {
    pub fn validity(&self) -> Duration {
        self.not_after.duration_since(self.not_before)
    }

    /// Returns the time after two thirds of its validity, or half of a short one, as Let's Encrypt recommends.
    pub fn renew_at(&self) -> Timestamp {
        let validity = self.validity();
        self.not_before.plus(if validity < SHORT_VALIDITY { validity / 2 } else { validity / 3 * 2 })
    }

    /// Returns `true` if its issuer is a server for trials, which no client trusts.
    pub fn is_staging(&self) -> bool {
        is_staging(&self.directory)
    }
}

/// The protocol does not say this. These are the words in the URLs of Let's Encrypt and Google.
fn is_staging(directory: &str) -> bool {
    ["staging", "test-api"].iter().any(|word| directory.contains(word))
}

impl CertificateId {
    pub fn of_host(host: &str) -> Self {
        Self::from_bits(crate::id::bits_of_name(host))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_replaced_certificates_are_kept_until_they_expire() {
        for (validity, expected) in [(3, 2), (100, REPLACED_MAX)] {
            let mut certificate = Certificate::new("a.org");

            for time in 0..20 {
                let (received_at, not_after) = (Timestamp(time), Timestamp(time + validity));
                let issued = IssuedCertificate { received_at, not_after, ..Default::default() };
                certificate.keep_for_revocation(&issued);
                certificate.issued = Some(issued);
            }

            assert_eq!(
                (certificate.replaced.len(), certificate.replaced[0].received_at),
                (expected, Timestamp(18))
            );
        }
    }
}
