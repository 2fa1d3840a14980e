//! Certificates from an ACME server, for the hosts of routes.

use crate::{CertificateId, Meta, SecretData, Timestamp};

/// The certificate of a host, and the state of its order. All fields are written by: `acme`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// [`CertificateId::of_host`], so that a host never has two.
    pub id: CertificateId,
    pub meta: Meta,
    pub host: String,
    /// The result of the last order that succeeded.
    pub issued: Option<IssuedCertificate>,
    /// The response to the challenge of the order in progress.
    pub key_authorization: Option<String>,
    /// The result of the last order, if that failed.
    pub failure: Option<OrderFailure>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuedCertificate {
    /// The chain and its key.
    pub pem: SecretData,
    /// The directory URL of the server that issued it.
    pub directory: String,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrderFailure {
    pub message: String,
    /// The number of orders that have failed in a row.
    pub count: u32,
    pub retry_at: Timestamp,
    /// The directory URL of the server if it has applied a rate limit, which nothing shortens.
    pub rate_limited_by: Option<String>,
}

/// The account of the cluster at an ACME server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcmeAccount {
    pub directory: String,
    /// The contact address with which it was registered; empty for none.
    pub email: String,
    /// Its URL and key, as JSON.
    pub credentials: SecretData,
}

impl Certificate {
    /// Creates the object for a host that has no certificate yet.
    pub fn new(host: &str) -> Self {
        let (id, meta) = (CertificateId::of_host(host), Meta::default());
        Self { id, meta, host: host.to_owned(), issued: None, key_authorization: None, failure: None }
    }
}

impl IssuedCertificate {
    /// Returns the time after two thirds of its validity, as Let's Encrypt recommends.
    pub fn renew_at(&self) -> Timestamp {
        self.not_before.plus(self.not_after.duration_since(self.not_before) / 3 * 2)
    }
}

impl CertificateId {
    pub fn of_host(host: &str) -> Self {
        Self::from_bits(crate::id::bits_of_name(host))
    }
}
