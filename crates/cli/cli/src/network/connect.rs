//! `network connect` and `network disconnect`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, percent_encode_path};
use engine_json::container::{EndpointIpam, EndpointSettings, NetworkConnect, NetworkDisconnect};
use flags::text::pairs;

/// Arguments of `network connect`.
#[derive(Debug, Args)]
pub struct Connect {
    /// The network's name or id
    network: String,
    /// The container's name or id
    container: String,
    /// Add a network-scoped alias for the container
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    alias: Vec<String>,
    /// A driver option for the endpoint
    #[arg(long, value_name = "KEY=VALUE", value_delimiter = ',')]
    driver_opt: Vec<String>,
    /// Gateway priority: the network with the highest value provides the default gateway
    #[arg(long, value_name = "NUMBER", default_value_t = 0, allow_negative_numbers = true)]
    gw_priority: i64,
    /// The IPv4 address
    #[arg(long, value_name = "ADDRESS", default_value = "", hide_default_value = true)]
    ip: String,
    /// The IPv6 address
    #[arg(long, value_name = "ADDRESS", default_value = "", hide_default_value = true)]
    ip6: String,
    /// Add a link to another container
    #[arg(long, value_name = "CONTAINER[:NAME]")]
    link: Vec<String>,
    /// Add a link-local address for the container
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    link_local_ip: Vec<String>,
}

/// Arguments of `network disconnect`.
#[derive(Debug, Args)]
pub struct Disconnect {
    /// The network's name or id
    network: String,
    /// The container's name or id
    container: String,
    /// Disconnect the container even if it no longer exists
    #[arg(short, long)]
    force: bool,
}

pub(super) async fn connect(context: &mut Context, arguments: Connect) -> Result<()> {
    let Connect { network, container, alias, driver_opt, gw_priority, ip, ip6, link, link_local_ip } =
        arguments;
    let ipam = EndpointIpam { ipv4_address: ip, ipv6_address: ip6, link_local_ips: link_local_ip };
    let endpoint = EndpointSettings {
        ipam_config: Some(ipam),
        links: link,
        aliases: alias,
        driver_opts: pairs(&driver_opt),
        gw_priority,
        ..EndpointSettings::default()
    };
    let body = NetworkConnect { container, endpoint_config: Some(endpoint) };
    let route = Route::new(format!("/networks/{}/connect", percent_encode_path(&network)));
    context.engine.post_raw(route, &body).await?;
    Ok(())
}

pub(super) async fn disconnect(context: &mut Context, arguments: Disconnect) -> Result<()> {
    let Disconnect { network, container, force } = arguments;
    let route = Route::new(format!("/networks/{}/disconnect", percent_encode_path(&network)));
    context.engine.post_raw(route, &NetworkDisconnect { container, force }).await?;
    Ok(())
}
