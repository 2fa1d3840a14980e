//! The settings for routes of the whole cluster. They are stored in the labels of its spec, which every client keeps when
//! it updates the cluster.

use crate::{Invalid, Labels};

const ACME_PREFIX: &str = "drover.acme.";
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

/// The label that makes the labels of Traefik routes. They are not by default, since Traefik itself may run in the cluster.
pub const TRAEFIK_LABELS_LABEL: &str = "drover.traefik_labels";

/// Returns `true` if the labels of a cluster enable those of Traefik.
pub fn accepts_traefik_labels(labels: &Labels) -> bool {
    labels.get(TRAEFIK_LABELS_LABEL).is_some_and(|value| value == "true")
}

/// The label with which those of Traefik protect as they do in Traefik. A cluster gets it when it enables them; one that
/// had them enabled with format version 3 lacks it, since it can take routes offline.
pub const TRAEFIK_STRICT_LABEL: &str = "drover.traefik_strict";

/// Returns `true` if the labels of a cluster make those of Traefik strict.
pub fn is_traefik_strict(labels: &Labels) -> bool {
    labels.get(TRAEFIK_STRICT_LABEL).is_some_and(|value| value == "true")
}

impl AcmeSettings {
    /// Returns the label of a setting.
    pub fn label(name: &str) -> String {
        format!("{ACME_PREFIX}{name}")
    }

    pub fn from_labels(labels: &Labels) -> Result<Self, Invalid> {
        let directory = Some(LETS_ENCRYPT.to_owned());
        let mut settings = Self { directory, email: String::new(), ca_pem: String::new(), challenge: None };
        for (label, value) in labels {
            let Some(name) = label.strip_prefix(ACME_PREFIX) else { continue };
            settings
                .set(name, value.trim())
                .map_err(|remedy| Invalid::because(format!("invalid label {label}: {remedy}")))?;
        }
        Ok(settings)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), &'static str> {
        let is_word = value.bytes().all(|byte| byte.is_ascii_graphic());
        match (name, value) {
            ("directory" | "email" | "ca" | "challenge", "") | ("directory", "letsencrypt") => {}
            ("directory", "letsencrypt-staging") => self.directory = Some(LETS_ENCRYPT_STAGING.to_owned()),
            ("directory", "none") => self.directory = None,
            ("directory", url) if is_word && url.starts_with("https://") => {
                self.directory = Some(url.to_owned())
            }
            ("directory", _) => return Err("use an https:// URL, letsencrypt, letsencrypt-staging or none"),
            ("email", email) if is_word && email.contains('@') => self.email = email.to_owned(),
            ("email", _) => return Err("use one email address"),
            ("ca", pem) if pem.contains("BEGIN CERTIFICATE") && !pem.contains("PRIVATE KEY") => {
                self.ca_pem = pem.to_owned()
            }
            ("ca", _) => return Err("use certificates in PEM format, without a key"),
            ("challenge", "http-01") => self.challenge = Some(ChallengeType::Http01),
            ("challenge", "tls-alpn-01") => self.challenge = Some(ChallengeType::TlsAlpn01),
            ("challenge", _) => return Err("use http-01 or tls-alpn-01"),
            _ => return Err("the settings are directory, email, ca and challenge"),
        }
        Ok(())
    }

    /// Returns the directory of the server that is asked for the certificate of a host, or the reason why none is.
    pub fn directory_for(&self, host: &str) -> Result<&str, &'static str> {
        let directory = self.directory.as_deref().ok_or("ACME is disabled")?;
        if host.parse::<std::net::Ipv4Addr>().is_ok() {
            return Err("certificates are ordered for names, not for addresses");
        }
        let is_below = |domain: &&str| {
            host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        };
        let is_private = !host.contains('.') || PRIVATE_DOMAINS.iter().any(is_below);
        if is_private && [LETS_ENCRYPT, LETS_ENCRYPT_STAGING].contains(&directory) {
            return Err("Let's Encrypt issues no certificates for private names");
        }
        Ok(directory)
    }
}

pub(crate) fn validate(labels: &Labels) -> Result<(), Invalid> {
    for label in [TRAEFIK_LABELS_LABEL, TRAEFIK_STRICT_LABEL] {
        if labels.get(label).is_some_and(|value| value != "true" && value != "false") {
            return Err(Invalid::because(format!("invalid label {label}: use true or false")));
        }
    }
    AcmeSettings::from_labels(labels).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(name: &str, value: &str) -> Result<AcmeSettings, Invalid> {
        AcmeSettings::from_labels(&[(AcmeSettings::label(name), value.to_owned())].into())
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
