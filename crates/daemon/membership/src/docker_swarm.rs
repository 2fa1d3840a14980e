//! The ports of a new node on a host whose dockerd is in a swarm. Pure.

use docker_host::SwarmPorts;

use super::addresses::{AddressOptions, Addresses, LISTEN_DEFAULT, has_port};
use super::error::PortConflict;

/// Moves a manager off the port of the swarm, unless the user has named that port.
pub fn with_free_port(
    mut addresses: Addresses,
    options: AddressOptions<'_>,
    swarm: Option<&SwarmPorts>,
) -> Result<Addresses, PortConflict> {
    let Some(swarm) = swarm.filter(|swarm| swarm.tcp.contains(&addresses.listen.port())) else {
        return Ok(addresses);
    };
    let free = swarm.free_manager_port();
    // Docker's client always sends its default.
    let port = if options.listen != LISTEN_DEFAULT && has_port(options.listen) {
        addresses.listen.port()
    } else if has_port(options.advertise) {
        addresses.advertise.port()
    } else {
        free
    };
    if swarm.tcp.contains(&port) {
        return Err(PortConflict::Manager { port, free });
    }
    addresses.listen.set_port(port);
    addresses.advertise.set_port(port);
    Ok(addresses)
}

/// Refuses the data path port of the swarm: both clusters use the same VXLAN identifiers, and the filter of that port
/// would drop the packets of the swarm.
pub fn check_data_path_port(port: u16, swarm: Option<&SwarmPorts>) -> Result<(), PortConflict> {
    match swarm.filter(|swarm| swarm.udp.contains(&port)) {
        Some(swarm) => Err(PortConflict::DataPath { port, free: swarm.free_data_path_port() }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manager_port_is_chosen_unless_the_user_names_one() {
        for (taken, listen, advertise, expected) in [
            (2377, "", "127.0.0.1", Some((2378, 2378))),
            (2377, "0.0.0.0:2377", "127.0.0.1", Some((2378, 2378))),
            (2377, "127.0.0.1", "", Some((2378, 2378))),
            (2377, "0.0.0.0:2377", "127.0.0.1:3000", Some((3000, 3000))),
            (2377, "0.0.0.0:3000", "127.0.0.1:4000", Some((3000, 4000))),
            (2377, "127.0.0.1:2377", "", None),
            (2377, "", "127.0.0.1:2377", None),
            (3000, "", "127.0.0.1", Some((2377, 2377))),
        ] {
            let options = AddressOptions { listen, advertise, data_path: "", remote: None };
            let swarm = SwarmPorts { tcp: vec![taken], udp: Vec::new() };

            let chosen = with_free_port(Addresses::choose(options).unwrap(), options, Some(&swarm));

            let ports = chosen.ok().map(|chosen| (chosen.listen.port(), chosen.advertise.port()));
            assert_eq!(ports, expected, "{options:?}");
        }
    }
}
