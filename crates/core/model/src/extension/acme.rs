//! The settings of the ACME client, in the labels of the cluster.

use std::collections::BTreeMap;

use label::Group;

use crate::{LabelError, Labels};

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
const LETS_ENCRYPT_STAGING: &str = "https://acme-staging-v02.api.letsencrypt.org/directory";
/// Domains for which no public authority issues certificates (RFC 2606, 6761, 6762, 8375), and common private ones.
const PRIVATE_DOMAINS: [&str; 14] = [
    "corp",
    "example",
    "example.com",
    "example.net",
    "example.org",
    "home",
    "home.arpa",
    "internal",
    "invalid",
    "lan",
    "local",
    "localdomain",
    "localhost",
    "test",
];

/// The settings of the ACME client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcmeSettings {
    /// The URL of the server's directory; `None` if no certificates are ordered.
    pub directory: Option<String>,
    /// The contact address of the account; empty for none.
    pub email: String,
    /// Certificates that are trusted for the connection to the server, beside those of the system, as PEM.
    pub ca_pem: String,
    /// The only challenge for hosts without a DNS provider; `None` for both in turn.
    pub challenge: Option<ChallengeType>,
    pub dns_domains: Vec<DnsDomain>,
    /// The name of the secret for external account binding.
    pub eab_secret: Option<String>,
    pub profile: Option<String>,
}

/// A domain whose hosts are validated by DNS-01.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DnsDomain {
    pub name: String,
    /// The name of the secret with the settings of its provider.
    pub secret: String,
    /// Set if `*.NAME` is ordered, also without a route.
    pub has_wildcard: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChallengeType {
    Http01,
    TlsAlpn01,
}

/// The reason why no certificate is ordered for a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AcmeRefusal {
    #[error("ACME is disabled")]
    Disabled,
    #[error("certificates are ordered for single hosts")]
    AnyHost,
    #[error("a wildcard is ordered only if `swarm update --acme-dns` names a DNS provider for its domain")]
    Wildcard,
    #[error("certificates are ordered for names, not for addresses")]
    Address,
    #[error("Let's Encrypt issues no certificates for private names")]
    PrivateName,
}

impl Default for AcmeSettings {
    fn default() -> Self {
        Self {
            directory: Some(LETS_ENCRYPT.to_owned()),
            email: String::new(),
            ca_pem: String::new(),
            challenge: None,
            dns_domains: Vec::new(),
            eab_secret: None,
            profile: None,
        }
    }
}

impl AcmeSettings {
    pub(super) fn parse(labels: &Labels) -> Result<Self, LabelError> {
        let mut settings = Self::default();
        for (name, text) in label::reserved(labels).filter(|(name, _)| Group::of(name) == Some(Group::Acme)) {
            settings.set(name, text.trim())?;
        }
        Ok(settings)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), LabelError> {
        let label =
            label::find(name).ok_or_else(|| LabelError::UnknownAcmeSetting { name: name.to_owned() })?;
        let is_word = value.bytes().all(|byte| byte.is_ascii_graphic());
        match (label.option(), value) {
            (_, "") | ("directory", "letsencrypt") => {}
            ("directory", "letsencrypt-staging") => self.directory = Some(LETS_ENCRYPT_STAGING.to_owned()),
            ("directory", "none") => self.directory = None,
            ("directory", url) if is_word && url.starts_with("https://") => {
                self.directory = Some(url.to_owned())
            }
            ("email", email) if is_word && email.contains('@') => self.email = email.to_owned(),
            ("ca", pem) if pem.contains("BEGIN CERTIFICATE") && !pem.contains("PRIVATE KEY") => {
                self.ca_pem = pem.to_owned()
            }
            ("challenge", "http-01") => self.challenge = Some(ChallengeType::Http01),
            ("challenge", "tls-alpn-01") => self.challenge = Some(ChallengeType::TlsAlpn01),
            ("dns", list) => {
                self.dns_domains = dns_domains(list).ok_or_else(|| LabelError::value(label, name, value))?
            }
            ("eab", secret) if is_name(secret) => self.eab_secret = Some(secret.to_owned()),
            ("profile", profile) if is_word => self.profile = Some(profile.to_owned()),
            _ => return Err(LabelError::value(label, name, value)),
        }
        Ok(())
    }

    /// Returns the directory of the server that is asked for the certificate of a host, or the reason why none is.
    pub fn directory_for(&self, host: &str) -> Result<&str, AcmeRefusal> {
        let directory = self.directory.as_deref().ok_or(AcmeRefusal::Disabled)?;
        if host.parse::<std::net::Ipv4Addr>().is_ok() {
            return Err(AcmeRefusal::Address);
        }
        if host.starts_with('*') && self.dns_secret(host).is_none() {
            return Err(if host == route::Host::ANY { AcmeRefusal::AnyHost } else { AcmeRefusal::Wildcard });
        }
        let is_private = !host.contains('.') || PRIVATE_DOMAINS.iter().any(|domain| is_within(host, domain));
        if is_private && [LETS_ENCRYPT, LETS_ENCRYPT_STAGING].contains(&directory) {
            return Err(AcmeRefusal::PrivateName);
        }
        Ok(directory)
    }

    /// Returns the secret of the longest domain that contains a host or a wildcard.
    pub fn dns_secret(&self, host: &str) -> Option<&str> {
        let domains = self.dns_domains.iter().filter(|domain| is_within(host, &domain.name));
        domains.max_by_key(|domain| domain.name.len()).map(|domain| domain.secret.as_str())
    }

    /// Returns the wildcards that need no route to be ordered.
    pub fn wildcards(&self) -> impl Iterator<Item = String> {
        self.dns_domains
            .iter()
            .filter(|domain| domain.has_wildcard)
            .map(|domain| format!("*.{}", domain.name))
    }

    pub fn secrets(&self) -> impl Iterator<Item = &String> {
        self.dns_domains.iter().map(|domain| &domain.secret).chain(&self.eab_secret)
    }
}

fn dns_domains(list: &str) -> Option<Vec<DnsDomain>> {
    let mut domains = BTreeMap::new();
    for item in list.split(',') {
        let (pattern, secret) = item.trim().split_once('=')?;
        let name = pattern.strip_prefix("*.").unwrap_or(pattern).trim_end_matches('.').to_ascii_lowercase();
        let is_valid = name.split('.').all(is_name) && is_name(secret);
        let domain = DnsDomain {
            name: name.clone(),
            secret: secret.to_owned(),
            has_wildcard: pattern.starts_with('*'),
        };
        if !is_valid || domains.insert(name, domain).is_some() {
            return None;
        }
    }
    Some(domains.into_values().collect())
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

fn is_within(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(name: &str, value: &str) -> Result<AcmeSettings, LabelError> {
        AcmeSettings::parse(&[(format!("drover.acme.{name}"), value.to_owned())].into())
    }

    #[test]
    fn longest_domain_has_the_provider_of_a_host() {
        let settings = settings("dns", "*.A.org.=outer, b.a.org=inner").unwrap();

        let secrets = ["a.org", "*.a.org", "c.b.a.org", "ba.org"].map(|host| settings.dns_secret(host));

        assert_eq!(secrets, [Some("outer"), Some("outer"), Some("inner"), None]);
        assert_eq!(settings.wildcards().collect::<Vec<_>>(), ["*.a.org"]);
        assert_eq!(settings.directory_for("*.b.org"), Err(AcmeRefusal::Wildcard));
    }

    #[test]
    fn only_a_private_server_is_asked_for_private_names() {
        let hosts = ["shop.contest", "shop.test", "www.example.com", "shop", "192.0.2.1"];

        for (directory, expected) in [
            ("", [true, false, false, false, false]),
            ("https://ca.test/dir", [true, true, true, true, false]),
            ("none", [false; 5]),
        ] {
            let settings = settings("directory", directory).unwrap();

            assert_eq!(hosts.map(|host| settings.directory_for(host).is_ok()), expected, "{directory}");
        }
    }

    #[test]
    fn invalid_settings_are_refused_with_the_remedy() {
        for (name, value, expected) in [
            ("directory", "http://ca.test", "use an https:// URL"),
            ("email", "a@b, c@d", "one email address"),
            ("ca", "/etc/ca.pem", "PEM format"),
            ("challenge", "dns-01", "http-01 or tls-alpn-01"),
            ("dns", "cloudflare", "DOMAIN=SECRET"),
            ("dns", "*=a", "DOMAIN=SECRET"),
            ("dns", "a.org=a,*.a.org=b", "each domain once"),
            ("eab", "id:key", "the name of a secret"),
            ("server", "a", "the settings are"),
        ] {
            assert!(settings(name, value).unwrap_err().to_string().contains(expected), "{name}");
        }
    }
}
