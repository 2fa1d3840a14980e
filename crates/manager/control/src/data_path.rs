//! The conditions for switching the encryption of the data path, and for networks that require it.

use model::{Cluster, EncryptionPhase, NetworkSpec, Protocol};
use store::View;

use crate::{Error, ErrorKind};

const ENABLE_COMMAND: &str = "'drover swarm update --data-path-encryption'";

/// Checks the settings of encryption in an update of the cluster.
pub(crate) fn check_settings(view: &View, current: &Cluster, next: &Cluster) -> Result<(), Error> {
    next.spec.validate_tunnel_port(next.data_path_port)?;
    let port = next.spec.tunnel_port(next.data_path_port);
    if current.tunnel().is_some_and(|tunnel| tunnel.port != port && tunnel.phase >= EncryptionPhase::Sending)
    {
        return refuse("--data-path-encryption-port cannot be changed while traffic is encrypted".into());
    }
    match next.requested_tunnel_port() {
        port if port == current.requested_tunnel_port() => Ok(()),
        Some(port) => check_enabling(view, port),
        None => check_disabling(view),
    }
}

fn check_enabling(view: &View, port: u16) -> Result<(), Error> {
    for service in view.services() {
        let mut ports =
            service.active_specs().flat_map(|spec| &spec.endpoint.ports).chain(&service.endpoint.ports);
        if ports.any(|used| (used.protocol, used.published) == (Protocol::Udp, port)) {
            return refuse(format!(
                "service {} publishes port {port}/udp: choose another with --data-path-encryption-port",
                service.spec.name
            ));
        }
    }
    Ok(())
}

/// The creation of a network with options writes the cluster object, so that it conflicts with this update.
fn check_disabling(view: &View) -> Result<(), Error> {
    let networks = view.networks().filter(|network| network.spec.requires_encryption());
    let names: Vec<&str> = networks.map(|network| network.spec.name.as_str()).collect();
    if names.is_empty() {
        return Ok(());
    }
    refuse(format!(
        "data path encryption cannot be disabled while networks have --opt encrypted: remove {}",
        names.join(", ")
    ))
}

/// Asks all nodes for new keys.
pub(crate) fn request_keys(view: &View, cluster: &mut Cluster) -> Result<(), Error> {
    let Some(encryption) = &mut cluster.encryption else {
        return refuse(format!("the data path has no keys, since it is not encrypted: run {ENABLE_COMMAND}"));
    };
    encryption.tunnel.next_key_generation = Some(view.index() + 1);
    Ok(())
}

/// Refuses `--opt encrypted` before the last phase. From then on, no node can get the network without that phase.
pub(crate) fn check_network(view: &View, spec: &NetworkSpec) -> Result<(), Error> {
    // Other unknown options only cause a warning.
    let mut keys = spec.driver_opts.keys();
    if let Some(key) = keys.find(|key| *key != "encrypted" && key.eq_ignore_ascii_case("encrypted")) {
        return Err(Error::new(ErrorKind::Invalid, format!("unknown option {key}: did you mean encrypted?")));
    }
    let requested = view.cluster().filter(|cluster| cluster.spec.requests_encryption());
    let phase = requested.and_then(|cluster| cluster.tunnel()).map(|tunnel| tunnel.phase);
    if spec.requires_encryption() && phase != Some(EncryptionPhase::Enforced) {
        return refuse(format!("--opt encrypted needs an encrypted cluster: run {ENABLE_COMMAND}"));
    }
    Ok(())
}

fn refuse(text: String) -> Result<(), Error> {
    Err(Error::new(ErrorKind::FailedPrecondition, text))
}
