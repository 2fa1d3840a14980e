//! Users of the Engine API, who authenticate with client certificates.

use std::time::Duration;

use crate::{Grant, GrantKind, Invalid, Timestamp, check_name};

const ADDRESSES_MAX: usize = 16;
const ADDRESS_BYTES_MAX: usize = 260;
const GRANTS_MAX: usize = 100;
/// The time for which a renewal leaves the previous certificate valid.
const RENEWAL_OVERLAP: Duration = Duration::from_secs(24 * 3600);
const PREVIOUS_CERTIFICATES_MAX: usize = 5;

/// A user of the Engine API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    pub role: UserRole,
    /// The stacks that the user may change, as patterns with `*`; empty means all. Only for the role `deploy`.
    pub stacks: Vec<String>,
    /// Only for the role `deploy`.
    pub grants: Vec<Grant>,
    /// Whether the logs and commands of other stacks are withheld.
    pub has_restricted_reads: bool,
    /// The `HOST:PORT` addresses for the user's bundles; empty means those of the managers.
    pub addresses: Vec<String>,
    /// The SHA-256 digest of the client certificate.
    pub certificate_digest: Vec<u8>,
    pub previous_certificates: Vec<PreviousCertificate>,
    /// The time at which the certificate was issued.
    pub created_at: Timestamp,
    /// The end of the certificate's validity.
    pub expires_at: Timestamp,
}

/// A certificate that a renewal has replaced without revoking it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreviousCertificate {
    pub digest: Vec<u8>,
    /// The time from which new requests are refused. Releases continue, as they do after an expiry.
    pub accepted_until: Timestamp,
}

/// A change of what a user with the role `deploy` may do.
#[derive(Debug, Clone, Default)]
pub struct UserEdit {
    pub add_stacks: Vec<String>,
    pub remove_stacks: Vec<String>,
    pub add_grants: Vec<Grant>,
    pub remove_grants: Vec<Grant>,
    pub restrict_reads: Option<bool>,
}

/// The role of a user. Each includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum UserRole {
    /// Reads everything except secrets.
    View,
    /// Changes the services of stacks, and accesses their containers.
    Deploy,
    /// Has all privileges.
    Admin,
}

impl UserRole {
    pub const ALL: [Self; 3] = [Self::View, Self::Deploy, Self::Admin];

    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl User {
    /// Validates the name and the stacks of a user.
    pub fn validate(name: &str, role: UserRole, stacks: &[String]) -> Result<(), Invalid> {
        check_name(name)?;
        if role != UserRole::Deploy && !stacks.is_empty() {
            return Err(Invalid::because("only users with the role deploy are restricted to stacks"));
        }
        match stacks.iter().find(|stack| stack.is_empty()) {
            Some(_) => Err(Invalid::because("the name of a stack is empty")),
            None => Ok(()),
        }
    }

    /// Returns the user after a change.
    pub fn edited(&self, edit: &UserEdit) -> Result<Self, Invalid> {
        if self.role != UserRole::Deploy {
            return Err(Invalid::because("only users with the role deploy have stacks and grants"));
        }
        let stacks = edit_list(&self.stacks, &edit.add_stacks, &edit.remove_stacks)?;
        let grants = edit_list(&self.grants, &edit.add_grants, &edit.remove_grants)?;
        if stacks.is_empty() != self.stacks.is_empty() {
            return Err(Invalid::because(
                "a user without stacks may change all of them, so that neither a first stack can be added nor the last \
                 one removed: create another user",
            ));
        }
        if grants.len() > GRANTS_MAX {
            return Err(Invalid::because(format!("a user has at most {GRANTS_MAX} grants")));
        }
        let has_restricted_reads = edit.restrict_reads.unwrap_or(self.has_restricted_reads);
        if has_restricted_reads && stacks.is_empty() {
            return Err(Invalid::because("only the reads of a user with --stack can be restricted"));
        }
        Ok(Self { stacks, grants, has_restricted_reads, ..self.clone() })
    }

    /// Replaces the addresses for bundles.
    pub fn set_addresses(&mut self, addresses: &[String]) -> Result<(), Invalid> {
        if addresses.len() > ADDRESSES_MAX || addresses.iter().any(|it| it.len() > ADDRESS_BYTES_MAX) {
            return Err(Invalid::because(format!(
                "a user has at most {ADDRESSES_MAX} addresses of {ADDRESS_BYTES_MAX} bytes"
            )));
        }
        self.addresses = addresses.to_vec();
        Ok(())
    }

    /// Adds the current certificate to the previous ones, before it is replaced.
    pub fn keep_certificate(&mut self, now: Timestamp) -> Result<(), Invalid> {
        self.previous_certificates.retain(|it| now < it.accepted_until);
        if self.previous_certificates.len() >= PREVIOUS_CERTIFICATES_MAX {
            return Err(Invalid::because(format!(
                "the user has {PREVIOUS_CERTIFICATES_MAX} previous certificates: add --revoke"
            )));
        }
        let digest = self.certificate_digest.clone();
        self.previous_certificates
            .push(PreviousCertificate { digest, accepted_until: now.plus(RENEWAL_OVERLAP) });
        Ok(())
    }

    /// Returns `true` if a certificate is the user's, and not revoked.
    pub fn has_certificate(&self, digest: &[u8]) -> bool {
        self.certificate_digest == digest || self.previous_certificates.iter().any(|it| it.digest == digest)
    }

    /// Returns `true` if a new request may use a certificate. TLS checks its expiry.
    pub fn accepts_certificate(&self, digest: &[u8], now: Timestamp) -> bool {
        self.certificate_digest == digest
            || self.previous_certificates.iter().any(|it| it.digest == digest && now < it.accepted_until)
    }

    /// Returns the values of the grants of a kind.
    pub fn granted(&self, kind: GrantKind) -> impl Iterator<Item = &str> {
        self.grants.iter().filter(move |grant| grant.kind == kind).map(|grant| grant.value.as_str())
    }

    /// Returns `true` if a grant of this kind matches a name.
    pub fn has_grant(&self, kind: GrantKind, name: &str) -> bool {
        self.granted(kind).any(|pattern| matches(pattern, name))
    }

    /// Returns `true` if the user may change objects of a stack, or those outside of all stacks.
    pub fn may_change(&self, stack: Option<&str>) -> bool {
        self.stacks.is_empty()
            || stack.is_some_and(|stack| self.stacks.iter().any(|pattern| matches(pattern, stack)))
    }
}

fn edit_list<T>(list: &[T], added: &[T], removed: &[T]) -> Result<Vec<T>, Invalid>
where
    T: Clone + PartialEq + std::fmt::Display,
{
    // A misspelled removal must not look like a revocation.
    if let Some(missing) = removed.iter().find(|item| !list.contains(item)) {
        return Err(Invalid::because(format!("the user does not have {missing}: see `drover user ls`")));
    }
    let mut result: Vec<T> = list.iter().filter(|item| !removed.contains(item)).cloned().collect();
    for item in added {
        if !result.contains(item) {
            result.push(item.clone());
        }
    }
    Ok(result)
}

/// Returns `true` if a pattern matches a text. `*` stands for any characters.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(mut text) = text.strip_prefix(start) else { return false };
    let mut parts: Vec<&str> = rest.split('*').collect();
    let end = parts.pop().unwrap_or_default();
    for part in parts {
        let Some(position) = text.find(part) else { return false };
        text = &text[position + part.len()..];
    }
    text.ends_with(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stacks_are_patterns() {
        let user = |stacks: &[&str]| User {
            role: UserRole::Deploy,
            stacks: stacks.iter().map(|stack| (*stack).to_owned()).collect(),
            grants: Vec::new(),
            has_restricted_reads: false,
            addresses: Vec::new(),
            certificate_digest: Vec::new(),
            previous_certificates: Vec::new(),
            created_at: Timestamp(0),
            expires_at: Timestamp(0),
        };

        for (pattern, text, expected) in [
            ("shop", "shop", true),
            ("shop", "shop2", false),
            ("shop*", "shop", true),
            ("shop*", "shop_test", true),
            ("shop*", "my_shop", false),
            ("*", "any", true),
            ("a*b*c", "a-b-c", true),
            ("a*b*c", "a-c-b", false),
            ("a*a", "a", false),
        ] {
            assert_eq!(user(&[pattern]).may_change(Some(text)), expected, "{pattern} {text}");
        }
        assert!(user(&["x", "shop"]).may_change(Some("shop")) && !user(&["*"]).may_change(None));
        assert!(user(&[]).may_change(None) && user(&[]).may_change(Some("shop")));
    }

    #[test]
    fn only_deployers_have_stacks() {
        let stacks = ["shop".to_owned()];

        assert!(User::validate("ci", UserRole::Deploy, &stacks).is_ok());
        assert!(User::validate("ci", UserRole::View, &stacks).is_err());
        assert!(User::validate("ci", UserRole::Deploy, &[String::new()]).is_err());
        assert!(User::validate("c i", UserRole::Admin, &[]).is_err());
    }
}
