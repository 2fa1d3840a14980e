//! `network create`

use anyhow::Result;
use clap::{ArgAction, Args};
use client::{Context, Route};
use engine_json::{ConfigFrom, NetworkCreate, NetworkCreated, NetworkIpam};
use flags::text::pairs;

use super::ipam::{IpamFlags, ipam_configs};

/// Arguments of `network create`.
#[derive(Debug, Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag of its own")]
pub struct Arguments {
    /// The name of the network
    #[arg(value_name = "NETWORK")]
    name: String,
    /// Let containers that belong to no service attach to the network
    #[arg(long)]
    attachable: bool,
    /// An auxiliary address, which is never assigned
    #[arg(long, value_name = "NAME=ADDRESS")]
    aux_address: Vec<String>,
    /// The network from which to copy the configuration
    #[arg(long, value_name = "NETWORK", default_value = "", hide_default_value = true)]
    config_from: String,
    /// Create a configuration-only network
    #[arg(long)]
    config_only: bool,
    /// The driver: `overlay` for the cluster, `bridge` for this node alone
    #[arg(short, long, value_name = "DRIVER", default_value = "bridge")]
    driver: String,
    /// The IPv4 or IPv6 gateway of the subnet
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    gateway: Vec<String>,
    /// Create the routing mesh network, which carries published ports; there can be only one
    #[arg(long)]
    ingress: bool,
    /// Restrict external access to the network
    #[arg(long)]
    internal: bool,
    /// Allocate addresses from a sub-range of the subnet
    #[arg(long, value_name = "SUBNET", value_delimiter = ',')]
    ip_range: Vec<String>,
    /// The IP address management driver
    #[arg(long, value_name = "DRIVER", default_value = "default")]
    ipam_driver: String,
    /// An option of the IP address management driver
    #[arg(long, value_name = "KEY=VALUE")]
    ipam_opt: Vec<String>,
    /// Enable or disable IPv4 address assignment
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse, action = ArgAction::Set)]
    ipv4: Option<bool>,
    /// Enable or disable IPv6 address assignment
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse, action = ArgAction::Set)]
    ipv6: Option<bool>,
    /// Set a label
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    /// Set a driver option
    #[arg(short, long, value_name = "KEY=VALUE")]
    opt: Vec<String>,
    /// The scope, `local` or `swarm`; that of the driver by default
    #[arg(long, value_name = "SCOPE", default_value = "", hide_default_value = true)]
    scope: String,
    /// The subnet, such as 10.0.9.0/24; a free one by default
    #[arg(long, value_name = "SUBNET", value_delimiter = ',')]
    subnet: Vec<String>,
}

impl Arguments {
    pub(crate) fn is_overlay(&self) -> bool {
        self.driver == "overlay" && !self.config_only
    }
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let body = body(arguments)?;
    let created: NetworkCreated = context.engine.post(Route::new("/networks/create"), &body).await?;
    if !created.warning.is_empty() {
        context.console.write_error_line(&created.warning);
    }
    Ok(context.console.write_line(&created.id)?)
}

fn body(arguments: Arguments) -> Result<NetworkCreate> {
    let options = pairs(&arguments.ipam_opt);
    let config = ipam_configs(&IpamFlags {
        subnets: &arguments.subnet,
        ranges: &arguments.ip_range,
        gateways: &arguments.gateway,
        auxiliary: &pairs(&arguments.aux_address),
    })?;
    let from = arguments.config_from;
    Ok(NetworkCreate {
        name: arguments.name,
        driver: arguments.driver,
        scope: arguments.scope,
        enable_ipv4: arguments.ipv4,
        enable_ipv6: arguments.ipv6,
        ipam: Some(NetworkIpam { driver: arguments.ipam_driver, options: Some(options), config }),
        internal: arguments.internal,
        attachable: arguments.attachable,
        ingress: arguments.ingress,
        config_only: arguments.config_only,
        config_from: (!from.is_empty()).then_some(ConfigFrom { network: from }),
        options: pairs(&arguments.opt),
        labels: pairs(&arguments.label),
    })
}
