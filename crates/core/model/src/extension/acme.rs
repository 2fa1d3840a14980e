//! The settings of the ACME client, in the labels of the cluster.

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
    /// The only challenge that is used; `None` for both in turn.
    pub challenge: Option<ChallengeType>,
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
        let is_below = |domain: &&str| {
            host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        };
        let is_private = !host.contains('.') || PRIVATE_DOMAINS.iter().any(is_below);
        if is_private && [LETS_ENCRYPT, LETS_ENCRYPT_STAGING].contains(&directory) {
            return Err(AcmeRefusal::PrivateName);
        }
        Ok(directory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(name: &str, value: &str) -> Result<AcmeSettings, LabelError> {
        AcmeSettings::parse(&[(format!("drover.acme.{name}"), value.to_owned())].into())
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
            ("server", "a", "the settings are"),
        ] {
            assert!(settings(name, value).unwrap_err().to_string().contains(expected), "{name}");
        }
    }
}
