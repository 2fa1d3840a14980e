//! Settings that `swarm init` and `swarm update` share.

use clap::Args;
use engine_json::SwarmSpec;
use format::duration;
use model::Subnet;

/// Settings of the cluster.
#[derive(Debug, Default, PartialEq, Eq, Args)]
pub struct Settings {
    /// File with certificates that are trusted for the ACME server, in PEM format; empty removes them
    #[arg(long, value_name = "FILE", value_parser = read_certificates)]
    acme_ca: Option<String>,
    /// The only ACME challenge for hosts outside of --acme-dns; empty for both in turn
    #[arg(long, value_name = "TYPE", value_parser = ["http-01", "tls-alpn-01", ""])]
    acme_challenge: Option<String>,
    /// The ACME server for the certificates of routes: its URL, `letsencrypt-staging` or `none` [default: letsencrypt]
    #[arg(long, value_name = "URL")]
    acme_directory: Option<String>,
    /// Validate domains by DNS-01, each with the provider in a secret; `*.DOMAIN` also orders that wildcard; empty for none
    #[arg(long, value_name = "DOMAIN=SECRET,...")]
    acme_dns: Option<String>,
    /// Secret with KEY_ID:HMAC_KEY for external account binding; empty for none
    #[arg(long, value_name = "SECRET")]
    acme_eab: Option<String>,
    /// Contact address of the ACME account
    #[arg(long, value_name = "ADDRESS")]
    acme_email: Option<String>,
    /// Profile of the ACME server for new orders, such as `shortlived`; empty for its default
    #[arg(long, value_name = "NAME")]
    acme_profile: Option<String>,
    /// Lock managers: require the unlock key after a restart
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    pub autolock: Option<bool>,
    /// Validity period of node certificates [default: 2160h]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    cert_expiry: Option<i64>,
    /// Encrypt overlay and ingress traffic between nodes with WireGuard [default: true]
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    pub data_path_encryption: Option<bool>,
    /// UDP port for encrypted traffic [default: the data path port + 1]
    #[arg(long, value_name = "PORT")]
    data_path_encryption_port: Option<u16>,
    /// Heartbeat period of nodes
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    dispatcher_heartbeat: Option<i64>,
    /// TCP port on which each node answers the health checks of load balancers; empty for none
    #[arg(long, value_name = "PORT")]
    health_port: Option<String>,
    /// Keep the active format from rising, so that nodes can run the previous version
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    pub hold_format: Option<bool>,
    /// Number of old Raft snapshots to retain
    #[arg(long, value_name = "COUNT")]
    max_snapshots: Option<u64>,
    /// Name of the cluster, such as `production`; empty for none
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Number of log entries between Raft snapshots, for each 10000 objects of the cluster [default: 10000]
    #[arg(long, value_name = "COUNT")]
    snapshot_interval: Option<u64>,
    /// Number of old tasks to retain per slot; a negative number retains all [default: 5]
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    task_history_limit: Option<i64>,
    /// Serve the routes in Traefik's labels of services
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    traefik_labels: Option<bool>,
    /// Make a cluster of version 0.1 read Traefik's labels as later versions do, before its upgrade
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_strict)]
    traefik_strict: Option<bool>,
    /// Private subnet from which replicas see the proxy connect; empty for 198.18.0.0/16 [default: 10.254.0.0/16, unless a
    /// host uses it]
    #[arg(long, value_name = "SUBNET", value_parser = parse_proxy_subnet)]
    proxy_subnet: Option<Subnet>,
    /// Addresses and ranges of the load balancers that may name the client of a request, separated by commas; empty for none
    #[arg(long, value_name = "RANGES")]
    pub trusted_proxies: Option<String>,
    /// The header in which trusted proxies name the client [default: x-forwarded-for]
    #[arg(long, value_name = "HEADER", value_parser = ["x-forwarded-for", "forwarded"])]
    pub trusted_proxy_header: Option<String>,
    /// Create services with the labels of swarm-cronjob as scheduled jobs
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    cronjob_labels: Option<bool>,
    // These two name what every cluster does.
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = only_true)]
    check_requests: Option<bool>,
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = only_true)]
    refuse_risks: Option<bool>,
    #[command(flatten)]
    pub(super) webhook: super::webhook::WebhookFlags,
    /// What happens to a stack whose release fails, unless the release says so; by default, a rollback that downgrades no data
    #[arg(long, value_name = "ACTION", value_parser = ["pause", "rollback"])]
    release_failure_action: Option<String>,
    #[command(flatten)]
    standby: super::standby::StandbyFlags,
}

fn only_true(text: &str) -> Result<bool, &'static str> {
    match format::boolean::parse(text) {
        Ok(true) => Ok(true),
        Ok(false) | Err(_) => {
            Err("every cluster has this protection; a service makes an exception with --accept-risk or \
             --update-check-requests=false")
        }
    }
}

/// Applies the value of a flag; an empty one removes its label.
pub(super) fn set_label(spec: &mut SwarmSpec, name: &str, value: Option<&str>) {
    match value {
        Some("") => drop(spec.labels.remove(name)),
        Some(value) => drop(spec.labels.insert(name.to_owned(), value.to_owned())),
        None => {}
    }
}

impl Settings {
    /// Applies the given flags to a spec.
    pub(super) fn apply(&self, spec: &mut SwarmSpec) {
        let Self {
            acme_ca,
            acme_challenge,
            acme_directory,
            acme_dns,
            acme_eab,
            acme_email,
            acme_profile,
            autolock,
            cert_expiry,
            data_path_encryption,
            data_path_encryption_port,
            dispatcher_heartbeat,
            health_port,
            hold_format,
            max_snapshots,
            name,
            snapshot_interval,
            task_history_limit,
            traefik_labels,
            traefik_strict,
            proxy_subnet,
            trusted_proxies,
            trusted_proxy_header,
            check_requests: _,
            cronjob_labels,
            refuse_risks: _,
            webhook,
            release_failure_action,
            standby,
        } = self;
        webhook.apply(spec);
        standby.apply(spec);
        for (name, value) in [
            (label::ACME_CA.name, acme_ca),
            (label::ACME_CHALLENGE.name, acme_challenge),
            (label::ACME_DIRECTORY.name, acme_directory),
            (label::ACME_DNS.name, acme_dns),
            (label::ACME_EAB.name, acme_eab),
            (label::ACME_EMAIL.name, acme_email),
            (label::ACME_PROFILE.name, acme_profile),
            (label::CLUSTER_NAME.name, name),
            (label::DATA_PATH_ENCRYPTION_PORT.name, &data_path_encryption_port.map(|port| port.to_string())),
            (label::HEALTH_PORT.name, health_port),
            (label::PROXY_SUBNET.name, &proxy_subnet.map(|subnet| subnet.to_string())),
            (label::RELEASE_FAILURE_ACTION.name, release_failure_action),
            (label::TRUSTED_PROXIES.name, trusted_proxies),
            (label::TRUSTED_PROXY_HEADER.name, trusted_proxy_header),
        ] {
            set_label(spec, name, value.as_deref());
        }
        for (label, value) in [
            (label::TRAEFIK_LABELS.name, traefik_labels),
            (label::TRAEFIK_STRICT.name, traefik_strict),
            (label::CRONJOB_LABELS.name, cronjob_labels),
            (label::DATA_PATH_ENCRYPTION.name, data_path_encryption),
            (label::HOLD_FORMAT, hold_format),
        ] {
            spec.labels.extend(value.map(|is_enabled| (label.to_owned(), is_enabled.to_string())));
        }
        let is_locked = &mut spec.encryption_config.auto_lock_managers;
        *is_locked = autolock.or(*is_locked);
        spec.ca_config.node_cert_expiry = cert_expiry.unwrap_or(spec.ca_config.node_cert_expiry);
        spec.dispatcher.heartbeat_period = dispatcher_heartbeat.unwrap_or(spec.dispatcher.heartbeat_period);
        spec.raft.snapshot_interval = snapshot_interval.unwrap_or(spec.raft.snapshot_interval);
        spec.raft.keep_old_snapshots = max_snapshots.or(spec.raft.keep_old_snapshots);
        let limit = &mut spec.orchestration.task_history_retention_limit;
        *limit = task_history_limit.or(*limit);
    }

    /// Returns `true` if no flag is given.
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// An empty value is a choice too, which must not be replaced by the default.
fn parse_proxy_subnet(text: &str) -> Result<Subnet, model::Invalid> {
    if text.is_empty() { Ok(Subnet::PROXIES) } else { text.trim().parse() }
}

fn parse_strict(text: &str) -> anyhow::Result<bool> {
    anyhow::ensure!(format::boolean::parse(text)?, "Traefik's labels are always read in strict mode");
    Ok(true)
}

/// Reads a file of certificates.
fn read_certificates(path: &str) -> std::io::Result<String> {
    if path.is_empty() {
        return Ok(String::new());
    }
    let text = text_file::decode_lossy(&std::fs::read(path)?).into_owned();
    if text.contains("BEGIN CERTIFICATE") {
        Ok(text)
    } else {
        Err(std::io::Error::other("it has no certificate in PEM format"))
    }
}
