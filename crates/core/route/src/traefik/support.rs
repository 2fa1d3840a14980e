//! The labels of Traefik that have no effect, and what replaces the unsupported ones.

use super::TraefikError;

/// The beginnings of the labels that Traefik 3 reads.
const SECTIONS: [&str; 7] = ["enable", "docker.", "swarm.", "http", "tcp", "udp", "tls.stores.default"];

/// The options of `headers` that Traefik 3 accepts and ignores.
pub(super) const REMOVED_HEADER_OPTIONS: [&str; 5] =
    ["sslredirect", "ssltemporaryredirect", "sslhost", "sslforcehost", "featurepolicy"];

/// Remedies, by a word of the label.
const REMEDIES: [(&str, &str); 10] = [
    ("accesslogs", "remove it; for an access log, refer to an option set with access_log=true"),
    ("observability", "remove it, since metrics and tracing are not set per router"),
    ("tcp", "publish the port, or use a tls:// route"),
    ("udp", "publish the port"),
    ("healthcheck", "give the service a health check"),
    ("ipstrategy", "name the load balancers in `drover swarm update --trusted-proxies`"),
    ("usersfile", "put the lines of the file into basicauth.users"),
    ("digestauth", "use basicauth or forwardauth"),
    ("retry", "remove the middleware, since idempotent requests are retried anyway"),
    ("circuitbreaker", "remove the middleware, since failing replicas are ejected anyway"),
];

/// Returns `true` if Traefik 3 ignores a label, which is in lower case and without `traefik.`.
pub(super) fn is_ignored(key: &str) -> bool {
    match key.splitn(5, '.').collect::<Vec<_>>()[..] {
        ["http", "middlewares", _, "headers", option] => REMOVED_HEADER_OPTIONS.contains(&option),
        _ => !SECTIONS.iter().any(|section| key.starts_with(section)),
    }
}

/// Returns `true` if such a label names a host for a certificate. The cluster orders those that its routes need.
pub(super) fn is_certificate_domain(key: &str) -> bool {
    matches!(key.splitn(4, '.').collect::<Vec<_>>()[..], ["http", "routers", _, option] if option.starts_with("tls.domains["))
}

/// Returns the error for an unsupported label or option.
pub(super) fn refusal(option: &str) -> TraefikError {
    let known = REMEDIES.iter().find(|(word, _)| option.split('.').any(|part| part == *word));
    TraefikError::Unsupported {
        remedy: known.map_or("check its spelling, or remove it", |(_, remedy)| remedy),
    }
}
