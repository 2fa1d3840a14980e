//! The flags of `service create`.

use crate::env_file::{self, Environment};
use crate::text::{self, pair};
use crate::{Result, refuse};
use clap::Args;
use engine_json::{
    ConfigReference, ContainerSpec, DnsConfig, EmptyObject, EndpointSpec, GenericResource, Labels, Limits,
    Mode, Mount, NetworkAttachmentConfig, Placement, Preference, Replicated, ReplicatedJob, Reservations,
    Resources, SecretReference, ServiceSpec, SpreadOver, TaskSpec, Ulimit,
};
use image_reference::familiar;

use super::port::{self, Ports};
use super::scalars::ScalarFlags;
use super::{capability, host, pairs, secret};

/// The flags of `service create`.
#[derive(Debug, Args)]
pub struct CreateFlags {
    /// The image, and the arguments of its command
    #[arg(value_names = ["IMAGE", "COMMAND"], required = true, num_args = 1.., trailing_var_arg = true)]
    command: Vec<String>,
    /// The service's name
    #[arg(long, default_value = "", hide_default_value = true)]
    name: String,
    /// The mode of the service [default: replicated; replicated-job with --schedule]
    #[arg(long, value_parser = ["replicated", "global", "replicated-job", "global-job"])]
    mode: Option<String>,
    /// Add a capability
    #[arg(long, value_name = "CAPABILITY")]
    cap_add: Vec<String>,
    /// Drop a capability
    #[arg(long, value_name = "CAPABILITY")]
    cap_drop: Vec<String>,
    /// Mount a config as a file, `NAME` or `source=,target=,uid=,gid=,mode=`
    #[arg(long, value_name = "CONFIG", value_parser = secret::config)]
    config: Vec<ConfigReference>,
    /// Placement constraint, such as `node.role==worker`
    #[arg(long, value_name = "CONSTRAINT")]
    constraint: Vec<String>,
    /// Container label
    #[arg(long, value_name = "KEY=VALUE")]
    container_label: Vec<String>,
    /// Custom DNS server
    #[arg(long, value_name = "ADDRESS", value_parser = text::address)]
    dns: Vec<String>,
    /// Add a host device, `DEVICE[:INSIDE][:rwm]`, or a CDI device, `VENDOR/CLASS=NAME`
    #[arg(long, value_name = "DEVICE", value_parser = host::device)]
    device: Vec<String>,
    /// DNS option
    #[arg(long, value_name = "OPTION")]
    dns_option: Vec<String>,
    /// DNS search domain
    #[arg(long, value_name = "DOMAIN", value_parser = text::domain)]
    dns_search: Vec<String>,
    /// Set an environment variable
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = text::variable)]
    env: Vec<String>,
    /// Read in a file of environment variables
    #[arg(long, value_name = "FILE")]
    env_file: Vec<String>,
    /// Generic resource to reserve
    #[arg(long, value_name = "KIND=COUNT", value_parser = pairs::generic_resource)]
    generic_resource: Vec<GenericResource>,
    /// Supplementary user group
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    /// Custom host-to-IP mapping
    #[arg(long, value_name = "HOST:ADDRESS", value_parser = pairs::host)]
    host: Vec<String>,
    /// Service label
    #[arg(short, long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    /// Add a mount, `type=,source=,target=,…`
    #[arg(long, value_name = "MOUNT", value_parser = crate::mount::parse)]
    mount: Vec<Mount>,
    /// Network to attach to, or `name=,alias=,driver-opt=`
    #[arg(long, value_name = "NETWORK", value_parser = pairs::network)]
    network: Vec<NetworkAttachmentConfig>,
    /// Placement preference, such as `spread=node.labels.rack`
    #[arg(long, value_name = "PREFERENCE", value_parser = pairs::spread)]
    placement_pref: Vec<String>,
    /// Publish a port, `PUBLISHED:TARGET[/PROTOCOL]` or `published=,target=,protocol=,mode=`, with `app_protocol=http`
    /// to balance HTTP requests individually, or `proxy_protocol=v1` or `v2` to send a PROXY protocol header with the
    /// client's address, or `client_address=hide`. Timeouts: `connect_timeout=`, `header_timeout=`, `idle_timeout=`, `stream_idle_timeout=`.
    /// `127.0.0.1:8080:80` or `host_ip=` opens it on that address only
    #[arg(short, long, value_name = "PORT", value_parser = Ports::parse)]
    publish: Vec<Ports>,
    /// Serve a URL on ports 80 and 443 of every node, such as `https://shop.example.com/api`. Options are labels, such as
    /// `drover.route.allow=10.0.0.0/8`
    #[arg(long, value_name = "URL")]
    route: Vec<String>,
    /// The port of the containers that gets the requests of the routes
    #[arg(long, value_name = "PORT")]
    route_port: Option<std::num::NonZeroU16>,
    /// Mount a secret as a file, `NAME` or `source=,target=,uid=,gid=,mode=`
    #[arg(long, value_name = "SECRET", value_parser = secret::secret)]
    secret: Vec<SecretReference>,
    /// Sysctl option
    #[arg(long, value_name = "KEY=VALUE")]
    sysctl: Vec<String>,
    /// Ulimit option, `NAME=SOFT[:HARD]`
    #[arg(long, value_name = "LIMIT", value_parser = crate::ulimit)]
    ulimit: Vec<Ulimit>,
    #[command(flatten)]
    scalars: ScalarFlags,
}

impl CreateFlags {
    /// Builds the spec as the docker CLI does. It refers to networks as the user named them.
    pub fn spec(&self, environment: Environment<'_>) -> Result<ServiceSpec> {
        let Some((image, words)) = self.command.split_first() else {
            return refuse("an image must be given");
        };
        port::check_total(&self.publish)?;
        let mut spec = ServiceSpec {
            name: self.name.clone(),
            labels: self.labels(),
            mode: self.mode(),
            task_template: TaskSpec {
                container_spec: Some(self.container(image, words, environment)?),
                resources: Some(Resources {
                    limits: Some(Limits::default()),
                    reservations: Some(Reservations {
                        generic_resources: self.generic_resource.clone(),
                        ..Reservations::default()
                    }),
                    ..Resources::default()
                }),
                placement: Some(Placement {
                    constraints: self.constraint.clone(),
                    preferences: self.placement_pref.iter().cloned().map(preference).collect(),
                    ..Placement::default()
                }),
                networks: self.network.clone(),
                ..TaskSpec::default()
            },
            endpoint_spec: Some(EndpointSpec {
                mode: "vip".into(),
                ports: self.publish.iter().flat_map(Ports::configs).collect(),
            }),
            ..ServiceSpec::default()
        };
        if let Some(endpoint) = &mut spec.endpoint_spec {
            engine_json::move_host_ips_to_labels(&mut endpoint.ports, &mut spec.labels);
        }
        self.scalars.apply(&mut spec)?;
        self.scalars.schedule.apply(&mut spec.labels)?;
        let is_job = spec.mode.replicated_job.is_some() || spec.mode.global_job.is_some();
        if is_job && (spec.update_config.is_some() || spec.rollback_config.is_some()) {
            return refuse("update and rollback configuration is not supported for jobs");
        }
        Ok(spec)
    }

    fn labels(&self) -> Labels {
        let label_flags = self.label.iter().map(|text| pair(text));
        let mut labels = label_flags.chain(self.publish.iter().flat_map(Ports::labels)).collect();
        super::routes::add(&mut labels, &self.route);
        super::routes::set_port(&mut labels, self.route_port);
        labels
    }

    fn mode(&self) -> Mode {
        let mut mode = Mode::default();
        let is_scheduled =
            self.scalars.schedule.schedule.is_some() || self.labels().contains_key(label::SCHEDULE.name);
        match self.mode.as_deref().unwrap_or(if is_scheduled { "replicated-job" } else { "replicated" }) {
            "global" => mode.global = Some(EmptyObject {}),
            "global-job" => mode.global_job = Some(EmptyObject {}),
            "replicated-job" => {
                let count = self.scalars.replicas;
                mode.replicated_job = Some(ReplicatedJob { max_concurrent: count, total_completions: count });
            }
            _ => mode.replicated = Some(Replicated::default()),
        }
        mode
    }

    fn container(
        &self,
        image: &str,
        words: &[String],
        environment: Environment<'_>,
    ) -> Result<ContainerSpec> {
        let mut env = Vec::new();
        let mut set =
            |variable: &str| pairs::set_variable(&mut env, pairs::complete_variable(variable, environment));
        env_file::variables(&self.env_file, environment)?.iter().for_each(|variable| set(variable));
        self.env.iter().for_each(|variable| set(variable));
        let mut labels: Labels = self.container_label.iter().map(|text| pair(text)).collect();
        host::devices(&mut labels, &[], &self.device);
        let mut container = ContainerSpec {
            image: familiar(image),
            args: words.to_vec(),
            labels,
            env,
            groups: self.group.clone(),
            init: Some(false),
            mounts: self.mount.clone(),
            hosts: self.host.clone(),
            dns_config: Some(DnsConfig {
                nameservers: self.dns.clone(),
                search: self.dns_search.clone(),
                options: self.dns_option.clone(),
            }),
            secrets: self.secret.clone(),
            configs: self.config.clone(),
            sysctls: self.sysctl.iter().map(|text| pair(text)).collect(),
            ..ContainerSpec::default()
        };
        pairs::edit_keyed_list(&mut container.ulimits, &[], &self.ulimit, |limit| &limit.name);
        container.ulimits.sort_by(|a, b| a.name.cmp(&b.name));
        capability::set(&mut container, &self.cap_add, &self.cap_drop);
        Ok(container)
    }
}

fn preference(label: String) -> Preference {
    Preference { spread: Some(SpreadOver { spread_descriptor: label }) }
}

#[cfg(test)]
mod tests;
