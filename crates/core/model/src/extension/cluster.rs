//! The settings of the whole cluster. They are stored in the labels of its spec, and changed by a
//! [`LabelUpdate`](crate::LabelUpdate).

use std::time::Duration;

use route::{ProxyHeader, TrustedProxies};

use super::definitions::{self, Definitions};
use super::{Extensions, ParsedLabels, Reader};
use crate::{AcmeSettings, ReleaseFailureAction, Silence, Subnet, WebhookFormat};

/// The labels of the cluster.
pub type ClusterLabels = ParsedLabels<ClusterExtensions>;

/// The typed values of the labels of the cluster.
#[derive(Debug)]
pub struct ClusterExtensions {
    /// The name that users have given the cluster.
    pub name: Option<String>,
    /// `None` if a setting is invalid, since the default could be another authority than the intended one.
    pub acme: Option<AcmeSettings>,
    /// Set if the labels of Traefik are routes. They are not by default, since Traefik itself may run in the cluster.
    pub accepts_traefik_labels: bool,
    /// Set if managers of format version 6 read those labels as later ones always do.
    pub is_traefik_strict: bool,
    /// Set if services with the labels of swarm-cronjob become scheduled jobs.
    pub accepts_cronjob_labels: bool,
    /// The receiver of notifications of problems.
    pub webhook_url: Option<String>,
    pub webhook_format: WebhookFormat,
    /// Set if the webhook gets no warnings.
    pub notifies_only_critical: bool,
    /// Expired ones remain until the next change of silences.
    pub silences: Vec<Silence>,
    /// The action of releases that name none.
    pub release_failure_action: Option<ReleaseFailureAction>,
    pub trusted_proxies: TrustedProxies,
    /// The subnet in which tasks see the ingress proxies, unless that is [`Subnet::PROXIES`].
    pub proxy_subnet: Option<Subnet>,
    pub option_sets: Definitions,
    /// Those of them that are bound to hosts, in the order in which they apply.
    pub bound_sets: Vec<route::BoundSet>,
    pub encrypts_data_path: bool,
    /// The UDP port of WireGuard, if the user has chosen one.
    pub tunnel_port: Option<u16>,
    /// Set if the active format must not rise. An invalid value holds it too, since a rise cannot be undone.
    pub holds_format: bool,
    /// The TCP port on which each node answers the health checks of load balancers.
    pub health_port: Option<u16>,
    /// Whether volumes have standbys; `None` for [`STANDBYS_BY_DEFAULT`](crate::STANDBYS_BY_DEFAULT).
    pub wants_standbys: Option<bool>,
    /// The time for which a node is down before the standbys of its volumes take over.
    pub standby_takeover_after: Option<Duration>,
    /// The greatest age of the data with which a standby takes over automatically.
    pub standby_takeover_max_age: Option<Duration>,
}

impl Extensions for ClusterExtensions {
    const OBJECT: label::Object = label::Object::Cluster;

    fn read(reader: &mut Reader<'_>) -> Self {
        let option_sets = definitions::read_sets(reader);
        Self {
            name: reader.value(&label::CLUSTER_NAME, cluster_name),
            health_port: reader.value(&label::HEALTH_PORT, unprivileged_port),
            wants_standbys: reader.value(&label::STANDBYS, label::value::boolean),
            standby_takeover_after: reader.value(&label::STANDBY_TAKEOVER_AFTER, label::value::duration),
            standby_takeover_max_age: reader.value(&label::STANDBY_TAKEOVER_MAX_AGE, label::value::duration),
            accepts_traefik_labels: reader.boolean(&label::TRAEFIK_LABELS),
            is_traefik_strict: reader.boolean(&label::TRAEFIK_STRICT),
            accepts_cronjob_labels: reader.boolean(&label::CRONJOB_LABELS),
            trusted_proxies: TrustedProxies {
                header: reader.value(&label::TRUSTED_PROXY_HEADER, ProxyHeader::parse).unwrap_or_default(),
                ..reader.value(&label::TRUSTED_PROXIES, TrustedProxies::parse).unwrap_or_default()
            },
            proxy_subnet: reader
                .value(&label::PROXY_SUBNET, proxy_subnet)
                .filter(|it| *it != Subnet::PROXIES),
            bound_sets: definitions::read_bound_sets(reader, &option_sets),
            option_sets,
            encrypts_data_path: reader.boolean(&label::DATA_PATH_ENCRYPTION),
            tunnel_port: reader.value(&label::DATA_PATH_ENCRYPTION_PORT, unprivileged_port),
            holds_format: reader
                .labels
                .get(label::HOLD_FORMAT)
                .is_some_and(|text| label::value::boolean(text) != Some(false)),
            release_failure_action: reader.value(&label::RELEASE_FAILURE_ACTION, ReleaseFailureAction::parse),
            webhook_url: reader.value(&label::WEBHOOK_URL, http_url),
            webhook_format: reader.value(&label::WEBHOOK_FORMAT, WebhookFormat::parse).unwrap_or_default(),
            notifies_only_critical: reader
                .value(&label::WEBHOOK_SEVERITY, |text| {
                    matches!(text, "warning" | "critical").then_some(text == "critical")
                })
                .unwrap_or_default(),
            silences: reader.value(&label::SILENCES, super::silence::parse).unwrap_or_default(),
            acme: reader.record(AcmeSettings::parse(reader.labels)),
        }
    }
}

fn cluster_name(text: &str) -> Option<String> {
    let is_valid = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    (is_valid && (1..=63).contains(&text.len())).then(|| text.to_owned())
}

fn unprivileged_port(text: &str) -> Option<u16> {
    text.trim().parse().ok().filter(|port| *port >= 1024)
}

fn proxy_subnet(text: &str) -> Option<Subnet> {
    let subnet: Subnet = text.trim().parse().ok()?;
    let is_private = subnet.base.is_private() && (16..=24).contains(&subnet.prefix);
    (is_private || subnet == Subnet::PROXIES).then_some(subnet)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_subnet_is_private_and_of_moderate_size() {
        for valid in ["10.254.0.0/16", "172.29.16.0/20", "192.168.9.0/24"] {
            assert!(proxy_subnet(valid).is_some(), "{valid}");
        }
        for invalid in ["10.0.0.0/15", "10.0.0.0/25", "172.32.0.0/16", "10.0.0.1", "fd00::/16"] {
            assert_eq!(proxy_subnet(invalid), None, "{invalid}");
        }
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
}
