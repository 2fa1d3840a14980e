//! `port`

use std::net::Ipv6Addr;

use anyhow::{Result, bail};
use clap::Args;
use client::Context;
use engine_json::container::{Inspect, PortBinding};
use format::natural;

use crate::lifecycle::route;

/// Arguments of `port`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The container
    container: String,
    /// Only this port of the container
    #[arg(value_name = "PORT[/PROTOCOL]")]
    port: Option<String>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let container: Inspect = context.engine.get(route(&arguments.container, "json")).await?;
    let ports = container.network_settings.ports;
    let mut lines: Vec<String> = Vec::new();
    if let Some(port) = &arguments.port {
        let key = if port.contains('/') { port.clone() } else { format!("{port}/tcp") };
        let Some(bindings) = ports.get(&key).and_then(Option::as_ref).filter(|bindings| !bindings.is_empty())
        else {
            bail!("Error: No public port '{port}' published for {}", arguments.container);
        };
        lines.extend(bindings.iter().map(address));
    } else {
        for (port, bindings) in &ports {
            lines.extend(bindings.iter().flatten().map(|binding| format!("{port} -> {}", address(binding))));
        }
    }
    lines.sort_by(|a, b| natural::compare(a, b));
    let output: String = lines.iter().map(|line| format!("{line}\n")).collect();
    Ok(context.console.write(&output)?)
}

fn address(binding: &PortBinding) -> String {
    socket_address(&binding.host_ip, &binding.host_port)
}

/// Formats a socket address; an IPv6 address gets brackets.
pub(crate) fn socket_address(address: &str, port: &str) -> String {
    if address.parse::<Ipv6Addr>().is_ok() {
        format!("[{address}]:{port}")
    } else {
        format!("{address}:{port}")
    }
}
