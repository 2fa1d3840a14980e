//! `--production` of `swarm init` and `swarm update`, which selects the [`preset`] of `cluster create`.

use std::net::IpAddr;

use anyhow::Result;
use client::{Console, Context, Route};
use engine_json::{ClusterLabels, Labels, NetworkInspect, Node, SwarmSpec};
use model::Subnet;
use provision_cli::preset;

use super::advertised_address;
use super::node_options::NodeOptions;
use super::settings::Settings;

pub(super) const HELP: &str = "Use the defaults of `cluster create` for settings without a value: encrypt traffic, \
                               refuse risks, check requests, and choose a private proxy subnet";

/// Returns the settings of the preset for which neither the cluster nor a flag has a value.
pub(super) fn additions(
    current: &SwarmSpec,
    flags: &Settings,
    used_networks: &[(IpAddr, u8)],
) -> Result<Labels> {
    let mut chosen = current.clone();
    flags.apply(&mut chosen);
    let mut complete = chosen.clone();
    preset::apply(&mut complete.labels, used_networks)?;
    // An empty flag removes its label, which the preset has just added again.
    flags.apply(&mut complete);
    complete.labels.retain(|name, _| !chosen.labels.contains_key(name));
    Ok(complete.labels)
}

/// Returns the addresses that the flags of `swarm init` name, which are all that the client knows of the host.
pub(super) fn named_addresses(node: &NodeOptions) -> Vec<(IpAddr, u8)> {
    let flags = [&node.advertise_addr, &node.data_path_addr, &node.listen_addr];
    flags
        .into_iter()
        .filter_map(|text| advertised_address::parse(text))
        .map(|address| (address, 32))
        .collect()
}

/// Names the part of the preset that no command of the cluster can set.
pub(super) fn print_host_step(console: &mut Console) {
    console.write_error_line(&format!(
        "To keep local users from replacing images in localhost:5000, each host needs \"{}\": true in its daemon.json.",
        preset::DAEMON_FLAG
    ));
}

/// Returns the subnets of the cluster's networks, and the addresses of its nodes. The API does not list the other
/// networks of the hosts; the managers refuse an overlap with those.
pub(super) async fn used_networks(context: &Context) -> Result<Vec<(IpAddr, u8)>> {
    let networks: Vec<NetworkInspect> = context.engine.get(Route::new("/networks")).await?;
    let nodes: Vec<Node> = context.engine.get(Route::new("/nodes")).await?;
    let mut used = Vec::new();
    for pool in networks.iter().flat_map(|network| &network.ipam.config) {
        if let Ok(subnet) = pool.subnet.parse::<Subnet>() {
            used.push((IpAddr::V4(subnet.base), subnet.prefix));
        }
    }
    for node in &nodes {
        if let Ok(address) = node.status.addr.parse::<IpAddr>() {
            used.push((address, 32));
        }
    }
    Ok(used)
}

/// Prints what the preset has added to an existing cluster, and warns of the protections that stay off.
pub(super) fn report(console: &mut Console, additions: &Labels, stored: &SwarmSpec) -> Result<()> {
    for (name, value) in additions {
        console.write_line(&format!("Set {}={value}", flag_of(name)))?;
    }
    if additions.contains_key(label::REFUSE_RISKS.name) {
        print_host_step(console);
    }
    for name in preset::missing_protections(&stored.labels) {
        let flag = flag_of(name);
        console.write_error_line(&format!(
            "WARNING: --production keeps {flag}=false; 'drover swarm update {flag}' turns it on"
        ));
    }
    Ok(())
}

/// Returns `true` if a spec turns encryption on, by a flag or by the preset.
pub(super) fn has_encryption(spec: &SwarmSpec) -> bool {
    ClusterLabels::from(spec.labels.clone()).extensions().encrypts_data_path
}

fn flag_of(name: &str) -> &str {
    label::find(name).and_then(|entry| entry.flag).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::fake::{CommandOutput, responses, run};

    fn preset_labels() -> Value {
        json!({
            label::DATA_PATH_ENCRYPTION.name: "true",
            label::REFUSE_RISKS.name: "true",
            label::CHECK_REQUESTS.name: "true",
            label::PROXY_SUBNET.name: "10.254.0.0/16",
        })
    }

    fn posted(output: &CommandOutput) -> Value {
        let request = output.requests.iter().find(|(route, _)| route.starts_with("POST"));
        request.expect(&output.err).1.clone()
    }

    /// Returns the labels that `swarm init` sends.
    async fn init(flags: &str) -> Value {
        let daemon = responses([("GET /drover/swarm/settings", json!({}))]);
        posted(&run(&format!("swarm init {flags}"), daemon).await)["Spec"]["Labels"].clone()
    }

    /// Selects the preset in a cluster that has these labels, and uses the first two candidates for the proxy subnet.
    async fn update(labels: Value, flags: &str) -> CommandOutput {
        let manager = responses([
            ("GET /swarm", json!({"Spec": {"Labels": labels}})),
            ("GET /networks", json!([{"IPAM": {"Config": [{"Subnet": "10.254.3.0/24"}]}}])),
            ("GET /nodes", json!([{"Status": {"Addr": "10.253.0.7"}}])),
            ("POST /drover/swarm/settings", json!({})),
        ]);
        run(&format!("swarm update --detach --production {flags}"), manager).await
    }

    #[tokio::test]
    async fn init_has_the_preset_only_with_the_flag() {
        assert_eq!(init("").await, json!({}));
        assert_eq!(init("--production").await, preset_labels());
    }

    #[tokio::test]
    async fn init_keeps_overlays_and_proxies_away_from_the_addresses_of_its_host() {
        let daemon = responses([("GET /drover/swarm/settings", json!({}))]);
        let command = "swarm init --production --advertise-addr 10.0.0.5:2377 --data-path-addr 10.254.0.5";

        let request = posted(&run(command, daemon).await);

        assert_eq!(request["DefaultAddrPool"], json!(["10.64.0.0/10"]));
        assert_eq!(request["Spec"]["Labels"][label::PROXY_SUBNET.name], "10.253.0.0/16");
    }

    #[tokio::test]
    async fn flags_override_the_preset() {
        for (flag, name, expected) in [
            ("--refuse-risks=false", label::REFUSE_RISKS.name, json!("false")),
            ("--proxy-subnet=10.7.0.0/16", label::PROXY_SUBNET.name, json!("10.7.0.0/16")),
            ("--proxy-subnet=", label::PROXY_SUBNET.name, Value::Null),
        ] {
            assert_eq!(init(&format!("--production {flag}")).await[name], expected, "{flag}");
        }
    }

    #[tokio::test]
    async fn update_chooses_a_proxy_subnet_beside_networks_and_nodes() {
        let output = update(json!({}), "--check-requests=false").await;

        let expected = json!({
            "DataPathEncryption": true,
            "RefuseRisks": true,
            "CheckRequests": false,
            "ProxySubnet": "10.252.0.0/16",
        });
        assert_eq!(posted(&output), expected);
        assert!(output.out.contains("Set --proxy-subnet=10.252.0.0/16"), "{}", output.out);
    }

    #[tokio::test]
    async fn update_keeps_stored_values_and_names_a_protection_that_is_off() {
        let stored = json!({
            label::CLUSTER_NAME.name: "shop",
            label::DATA_PATH_ENCRYPTION.name: "false",
            label::PROXY_SUBNET.name: "10.7.0.0/16",
        });

        let output = update(stored, "").await;

        assert_eq!(posted(&output), json!({"RefuseRisks": true, "CheckRequests": true}));
        assert!(output.err.contains("keeps --data-path-encryption=false"), "{}", output.err);
    }

    #[tokio::test]
    async fn repeated_update_changes_nothing() {
        let output = update(preset_labels(), "").await;

        assert_eq!(posted(&output), json!({}));
        assert_eq!((output.out.as_str(), output.err.as_str()), ("Swarm updated.\n", ""));
    }
}
