//! `ui`

use std::net::{IpAddr, SocketAddr};

use crate::ui_proxy::UiProxy;
use anyhow::{Context as _, Result};
use clap::Args;
use client::Context;

/// Arguments of `ui`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The port of this computer at which a web browser finds the interface; 0 for any free one
    #[arg(long, default_value_t = 0)]
    port: u16,
    /// The address of this computer at which to listen
    #[arg(long, default_value = "127.0.0.1")]
    address: IpAddr,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let Arguments { port, address } = arguments;
    // Reports a daemon that cannot be reached before anyone opens the link.
    let _reachable = context.engine.get_raw(client::Route::new("/_ping")).await?;
    // The proxy checks several managers at once.
    client::disable_ssh_prompts();
    let address = SocketAddr::new(address, port);
    let proxy = UiProxy::bind(address, context.engine.host().clone()).await;
    let proxy = proxy.with_context(|| format!("listen on {address}"))?;
    context.console.write_line(&proxy.link())?;
    context.console.write_error_line("Open this link in a web browser. Ctrl+C ends the connection.");
    if let Some(warning) = warning(address.ip()) {
        context.console.write_error_line(warning);
    }
    match proxy.serve().await {}
}

fn warning(address: IpAddr) -> Option<&'static str> {
    (!address.is_loopback()).then_some(
        "WARNING: the link uses plain HTTP, so whoever sees it or its traffic has your access to the cluster; \
         prefer a port that SSH forwards",
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn address_that_other_computers_reach_has_a_warning() {
        for (address, warns) in
            [("127.0.0.1", false), ("::1", false), ("0.0.0.0", true), ("::", true), ("192.0.2.1", true)]
        {
            assert_eq!(super::warning(address.parse().unwrap()).is_some(), warns, "{address}");
        }
    }
}
