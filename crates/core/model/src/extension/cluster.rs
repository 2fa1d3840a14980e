//! The settings of the whole cluster. They are stored in the labels of its spec, which every client keeps when
//! it updates the cluster.

use label::Group;

use route::{ProxyHeader, TrustedProxies};

use super::definitions::{self, Definitions};
use super::{Extensions, ParsedLabels, Reader};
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

/// The labels of the cluster.
pub type ClusterLabels = ParsedLabels<ClusterExtensions>;

/// The typed values of the labels of the cluster.
#[derive(Debug)]
pub struct ClusterExtensions {
    /// `None` if a setting is invalid, since the default could be another authority than the intended one.
    pub acme: Option<AcmeSettings>,
    /// Set if the labels of Traefik are routes. They are not by default, since Traefik itself may run in the cluster.
    pub accepts_traefik_labels: bool,
    /// Whether those labels protect as they do in Traefik. A cluster that had them enabled with format version 3 has
    /// not decided this, since it can take routes offline.
    pub traefik_strict: Option<bool>,
    /// Set if services with the labels of swarm-cronjob become scheduled jobs.
    pub accepts_cronjob_labels: bool,
    /// The receiver of notifications of problems.
    pub webhook_url: Option<String>,
    pub trusted_proxies: TrustedProxies,
    pub option_sets: Definitions,
}

impl Extensions for ClusterExtensions {
    const OBJECT: label::Object = label::Object::Cluster;

    fn read(reader: &mut Reader<'_>) -> Self {
        Self {
            accepts_traefik_labels: reader.boolean(&label::TRAEFIK_LABELS),
            traefik_strict: reader.value(&label::TRAEFIK_STRICT, label::value::boolean),
            accepts_cronjob_labels: reader.boolean(&label::CRONJOB_LABELS),
            trusted_proxies: TrustedProxies {
                header: reader.value(&label::TRUSTED_PROXY_HEADER, ProxyHeader::parse).unwrap_or_default(),
                ..reader.value(&label::TRUSTED_PROXIES, TrustedProxies::parse).unwrap_or_default()
            },
            option_sets: definitions::read_sets(reader),
            webhook_url: reader.value(&label::WEBHOOK_URL, http_url),
            acme: reader.record(AcmeSettings::parse(reader.labels)),
        }
    }
}

impl ClusterExtensions {
    pub fn is_traefik_strict(&self) -> bool {
        self.traefik_strict == Some(true)
    }
}

fn http_url(text: &str) -> Option<String> {
    let url = text.trim();
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"))?;
    let address = rest.split(['/', '?', '#']).next()?.rsplit('@').next()?;
    let host = match address.rsplit_once(':') {
        Some((host, port)) if !address.ends_with(']') => port.parse::<u16>().ok().map(|_| host)?,
        Some(_) | None => address,
    };
    (!host.is_empty() && url.bytes().all(|byte| byte.is_ascii_graphic())).then(|| url.to_owned())
}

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
    fn parse(labels: &Labels) -> Result<Self, LabelError> {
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
    fn webhook_needs_an_http_url_with_a_host() {
        for valid in ["https://a.test/x?y=:z", "http://user:key@a.test:8080", "http://[::1]/x"] {
            assert_eq!(http_url(valid).as_deref(), Some(valid));
        }
        for invalid in ["a.test", "ftp://a.test", "https:///x", "http://a.test:99999", "http://a b", "***"] {
            assert_eq!(http_url(invalid), None, "{invalid}");
        }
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
