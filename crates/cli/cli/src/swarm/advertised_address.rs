//! The warnings for a node that advertises another address than the requested one, or one that its host lacks.

use std::net::{IpAddr, SocketAddr};

use client::{Context, Route};
use engine_json::Info;

/// Warns if the daemon has replaced the address, or assumes NAT. The node is a member already, so a failed request is ignored.
pub(super) async fn warn(context: &mut Context, requested: &str, data_path: &str) {
    let Some(requested) = parse(requested) else { return };
    let info: Option<Info> = context.engine.get(Route::new("/info")).await.ok();
    let Some(swarm) = info.map(|info| info.swarm) else { return };
    let nat = swarm.translated_addr.filter(|_| data_path.is_empty()).map(|local| {
        format!(
            "WARNING: this host lacks the address {requested}: assuming that NAT translates it to {local}."
        )
    });
    if let Some(text) = warning(requested, &swarm.node_addr).or(nat) {
        context.console.write_error_line(&text);
    }
}

/// Returns `None` for a name, or for an address that leaves the choice to the daemon.
pub(super) fn parse(text: &str) -> Option<IpAddr> {
    let address = text.parse::<SocketAddr>().map(|it| it.ip()).or_else(|_| text.parse::<IpAddr>()).ok()?;
    (!address.is_unspecified()).then_some(address.to_canonical())
}

fn warning(requested: IpAddr, advertised: &str) -> Option<String> {
    let advertised = parse(advertised).filter(|it| *it != requested)?;
    Some(format!("WARNING: this node advertises {advertised} instead of {requested}."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_replaced_address_has_a_warning() {
        for (requested, expected) in [
            ("172.18.0.1", true),
            ("172.18.0.1:2377", true),
            ("192.0.2.1:2377", false),
            ("eth0", false),
            ("", false),
        ] {
            assert_eq!(
                parse(requested).and_then(|it| warning(it, "192.0.2.1")).is_some(),
                expected,
                "{requested}"
            );
        }
    }
}
